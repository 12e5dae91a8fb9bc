package metadata

import (
	"strconv"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Intent is what an operator has said about a node. It lasts through restarts, and ends when the node is removed.
type Intent struct {
	// A Drained node gives up its replicas, AtOnce partitions at a time unless that is 0, and gets no new ones.
	Drained bool `json:"drained,omitempty"`
	AtOnce  int  `json:"at_once,omitempty"`
	// MaintenanceUntil is in Unix milliseconds, or 0. During maintenance, a node leads as little as possible, and its
	// replicas are not replaced.
	MaintenanceUntil int64 `json:"maintenance_until_ms,omitempty"`
}

// InMaintenance reports whether the node is in maintenance at the given time.
func (n Intent) InMaintenance(now time.Time) bool { return now.UnixMilli() < n.MaintenanceUntil }

// Record returns the record that stores the intent for a node.
func (n Intent) Record(id kafka.NodeID) Record {
	if n == (Intent{}) {
		return Document(IntentResource, strconv.Itoa(int(id)), nil)
	}
	return Document(IntentResource, strconv.Itoa(int(id)), n)
}

// Intent returns the intent for a node, which is zero for most.
func (i *Image) Intent(id kafka.NodeID) Intent {
	n, _ := lookUp(&i.intents, strconv.Itoa(int(id)))
	return n
}
