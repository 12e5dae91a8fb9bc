package replica

import (
	"slices"

	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Hang is the state of a node with a hung disk. A partition's lock is held while its log is written, so nothing in this
// file waits for one.
type Hang struct {
	Disks []wire.HungDisk
	// Stuck is set while a call is overdue. Any partition's lock may then be held for ever.
	Stuck bool
	// Withdrawn is set while the node is stuck and fenced. It leads no partition then, even if it cannot apply the metadata
	// that says so.
	Withdrawn bool
	// Abandoned are the directories for which requests no longer wait, even if no other node takes over.
	Abandoned []*storage.Directory
}

// Hang returns what SetHang has set, or the zero value.
func (m *Manager) Hang() Hang {
	if h := m.hang.Load(); h != nil {
		return *h
	}
	return Hang{}
}

// SetHang sets the state of the node's disks. It never blocks.
func (m *Manager) SetHang(h Hang) {
	if len(h.Disks) == 0 {
		m.hang.Store(nil)
		return
	}
	m.hang.Store(&h)
}

// Hung returns the retriable error for a request that must not wait for the partition's disk, or kafka.None. Callers ask
// before they call a method that takes the partition's lock. p may be nil.
func (p *Partition) Hung() kafka.ErrorCode {
	if p == nil {
		return kafka.None
	}
	h := p.manager.hang.Load()
	if h == nil {
		return kafka.None
	}
	if h.Withdrawn {
		return kafka.NotLeaderOrFollower
	}
	if log := p.log.Load(); log != nil && slices.Contains(h.Abandoned, log.Directory()) {
		return kafka.KafkaStorageError
	}
	return kafka.None
}

// FailHung fails the requests that wait for partitions whose Hung returns an error. It skips the partitions that are locked;
// their clients have to be disconnected.
func (m *Manager) FailHung() {
	m.Partitions(func(p *Partition) {
		code := p.Hung()
		if code == kafka.None || !p.mu.TryLock() {
			return
		}
		var done completions
		p.failAll(code, &done)
		p.mu.Unlock()
		// A fetch that wakes up reads its other partitions too, which may be locked.
		m.rt.Loop("hung requests").Do(done.run)
	})
}
