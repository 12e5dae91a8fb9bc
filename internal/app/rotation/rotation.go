// Package rotation replaces the certificate authority of a secure cluster while its clients run.
//
// Swapping the files would cut off every node and client that gets them a moment later. So there are three phases: the
// nodes trust both authorities, they switch to certificates of the new one, and they drop the old one. The operator
// starts each phase, because a node cannot see what clients trust.
//
// The metadata says which phase is wanted. Each node moves its own files towards that phase, and reports only what it has
// synced and loaded. The active controller's node starts a phase after all nodes have reported the one before. Nothing
// assumes progress, so any step can be repeated after a crash. A node never returns to an authority that it has left,
// although it replays old metadata when it starts.
//
// No key is in the metadata, which backups and old disks keep. The command leaves the new key in one node's secrets as an
// offer, and the other nodes fetch it, sealed with the old key. If the old key has leaked, that protects nothing: the
// operator then takes the offer to each machine, and nodes neither send keys nor honour invitations until the end.
package rotation

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// answerTime is how long a node waits for the reports or the key.
const answerTime = 2 * time.Second

// Command asks for a phase. Without one, it only asks for the status.
type Command struct {
	Phase metadata.RotationPhase `json:"phase,omitempty"`
	// New is the fingerprint of the new authority. It keeps a repeated command from acting on a later rotation.
	New     string         `json:"new,omitempty"`
	Leaked  bool           `json:"leaked,omitempty"`
	Without []kafka.NodeID `json:"without,omitempty"` // nodes that may be left behind if they are down
}

// Status is the answer to a Command. The reports are from before the command took effect.
type Status struct {
	metadata.Rotation
	Nodes []Report `json:"nodes"`
	// Tokens is the number of delegation tokens that end with the old authority.
	Tokens int `json:"tokens"`
}

// Report is what a node has synced and loaded. It names authorities by their fingerprints.
type Report struct {
	Node    kafka.NodeID `json:"node"`
	Serves  string       `json:"serves,omitempty"` // the issuer of its certificate
	Trusts  []string     `json:"trusts,omitempty"`
	Expires time.Time    `json:"expires,omitzero"` // the end of that issuer
	// StoresPassword is set if the node has the admin's current password on its disk.
	StoresPassword bool `json:"stores_password,omitempty"`
	// Down is set if the node neither answers nor sends heartbeats.
	Down bool `json:"down,omitempty"`
	// Error says why the node has not answered, or why it is behind.
	Error string `json:"error,omitempty"`
}

// Reached reports whether the node has done all that a rotation's phase asks for.
func (n Report) Reached(r metadata.Rotation) bool {
	switch r.Phase {
	case metadata.RotationTrusting:
		return slices.Contains(n.Trusts, r.New)
	case metadata.RotationSwitched:
		return n.Serves == r.New
	case metadata.RotationFinished:
		return n.Serves != "" && !slices.Contains(n.Trusts, r.Old)
	}
	return n.Serves != "" && !slices.Contains(n.Trusts, r.New)
}

// Short returns the start of a fingerprint, for people.
func Short(fingerprint string) string { return fingerprint[:min(len(fingerprint), 16)] }
