package replica

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// timingInterval is the minimum time between two timed produce requests in a list of deadlines. Timing all of them would
// cost each request an extra clock read.
const timingInterval = 5 * time.Millisecond

// Acknowledgements returns how long produce requests with acks=all waited to be acknowledged, based on a sample of the
// requests. A request counts as waiting for replicas if a follower was the last to store one of its batches, and
// otherwise as waiting for the disk.
func (m *Manager) Acknowledgements() (disk, replicas loop.Latencies) {
	for i := range m.deadlines {
		list := &m.deadlines[i]
		list.mu.Lock()
		disk.Merge(&list.disk)
		replicas.Merge(&list.replicas)
		list.mu.Unlock()
	}
	return disk, replicas
}

// Traffic counts what clients have written to a topic and read from it on this node. There are no separate counters for
// the whole node: its totals are computed by adding up the counters of all topics.
type Traffic struct {
	BatchesIn, RecordsIn, BytesIn atomic.Int64
	BytesOut                      atomic.Int64 // to consumers
	ProduceErrors, FetchErrors    loop.Tally[kafka.ErrorCode]
}

// Totals is the sum of the traffic of all topics, including deleted ones.
type Totals struct{ RecordsIn, BytesIn, BytesOut int64 }

func (t *Totals) add(one *Traffic) {
	t.RecordsIn += one.RecordsIn.Load()
	t.BytesIn += one.BytesIn.Load()
	t.BytesOut += one.BytesOut.Load()
}

// Totals returns the traffic since the node started.
func (m *Manager) Totals() Totals {
	m.mu.RLock()
	defer m.mu.RUnlock()
	sum := m.deletedTraffic
	for _, t := range m.byID { // any order
		sum.add(&t.Traffic)
	}
	return sum
}

// Topics returns the topics that may have replicas on this node, sorted by name.
func (m *Manager) Topics() []*Topic { return slices.Clone(m.topics()) }

// ReplicaLag returns the longest time since any out-of-sync follower was last caught up, across the partitions that
// this node leads. It ignores in-sync followers: while a partition is idle, the leader does not hear from its
// followers, so they would appear to lag.
func (m *Manager) ReplicaLag() (lag time.Duration) {
	now := m.rt.Now()
	m.Partitions(func(p *Partition) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.role != roleLeader || p.lead == nil {
			return
		}
		for _, f := range p.lead.Followers {
			if !slices.Contains(p.lead.ISR, f.ID) {
				lag = max(lag, now.Sub(f.CaughtUp))
			}
		}
	})
	return lag
}
