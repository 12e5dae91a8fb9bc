package metadata

import (
	"strconv"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// RotationPhase is how far the replacement of a certificate authority is.
type RotationPhase string

const (
	RotationTrusting  RotationPhase = "trusting" // nodes trust both authorities, and use certificates of the old one
	RotationSwitched  RotationPhase = "switched" // nodes trust both, and use certificates of the new one
	RotationFinished  RotationPhase = "finished"
	RotationCancelled RotationPhase = "cancelled"
)

// Rotation is the latest replacement of a secure cluster's certificate authority. It names authorities by their
// fingerprints, and never holds a key.
type Rotation struct {
	Number int           `json:"number"` // counts rotations; 0 if there has been none
	Phase  RotationPhase `json:"phase"`
	Old    string        `json:"old"`
	New    string        `json:"new"`
	// Leaked is set if the old key proves nothing. The new key then travels only in files.
	Leaked  bool     `json:"leaked,omitempty"`
	Retired []string `json:"retired,omitempty"` // all authorities that have been replaced
	// Missed has the nodes that were down at a switch, with their broker epochs at that time.
	Missed map[kafka.NodeID]int64 `json:"missed,omitempty"`
}

// InProgress reports whether nodes trust two authorities.
func (r Rotation) InProgress() bool {
	return r.Phase == RotationTrusting || r.Phase == RotationSwitched
}

// HasLeaked reports whether an operator has declared the authority with this fingerprint leaked. Cancelling its
// replacement does not undo that.
func (r Rotation) HasLeaked(fingerprint string) bool { return r.Leaked && r.Old == fingerprint }

// Record returns the record that stores the rotation.
func (r Rotation) Record() Record { return Document(RotationResource, "", r) }

// Rotation returns the latest rotation.
func (i *Image) Rotation() Rotation { return i.rotation }

// LeftOut returns the nodes that need an invitation to come back, because they have missed a whole rotation.
func (i *Image) LeftOut() (nodes []kafka.NodeID) {
	i.Brokers(func(b *Broker) bool {
		if epoch, missed := i.rotation.Missed[b.ID]; missed && epoch == b.Epoch && !i.rotation.InProgress() {
			nodes = append(nodes, b.ID)
		}
		return true
	})
	return nodes
}

// Removal says that nodes with one id have been removed. It stays when the id is used again.
type Removal struct {
	Count int `json:"count"`
}

// Record returns the record that stores the removal for a node id.
func (r Removal) Record(id kafka.NodeID) Record {
	return Document(RemovalResource, strconv.Itoa(int(id)), r)
}

// Removals returns how often a node with this id has been removed from a cluster with TLS.
func (i *Image) Removals(id kafka.NodeID) int {
	r, _ := lookUp(&i.removals, strconv.Itoa(int(id)))
	return r.Count
}

// IsWithdrawal reports whether the resource holds a Rotation or a Removal.
func (r Resource) IsWithdrawal() bool { return r.Type == RotationResource || r.Type == RemovalResource }
