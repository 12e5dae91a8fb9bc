package node

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Changes counts changes to partitions. Only the node that leads a partition after a change counts that change, so the
// sum over all nodes includes each change once.
type Changes struct {
	Shrinks, Expands             atomic.Int64 // of the in-sync replicas
	Preferred, Failover, Unclean atomic.Int64 // elections
}

func (c *Changes) count(self kafka.NodeID, delta *metadata.Delta) {
	for _, u := range delta.PartitionsChanged() {
		if u.Old == nil || u.New.Leader != self {
			continue
		}
		if len(u.New.ISR) < len(u.Old.ISR) {
			c.Shrinks.Add(1)
		} else if len(u.New.ISR) > len(u.Old.ISR) {
			c.Expands.Add(1)
		}
		switch {
		case u.Old.Leader == self:
		case u.New.Recovery == metadata.Recovering:
			c.Unclean.Add(1)
		case u.New.Replicas[0] == self && slices.Contains(u.New.ISR, u.Old.Leader):
			c.Preferred.Add(1)
		default:
			c.Failover.Add(1)
		}
	}
}

// Changes returns the counts since the node registered.
func (n *Node) Changes() *Changes { return &n.publisher.changes }

// MetadataBehind returns how long the node has had committed metadata that it has not applied yet.
func (n *Node) MetadataBehind() time.Duration {
	p := n.publisher
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.busy {
		return 0
	}
	return n.o.Runtime.Now().Sub(p.busySince)
}
