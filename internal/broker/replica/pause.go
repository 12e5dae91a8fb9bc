package replica

import (
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Watermark is where a partition's committed records ended during a pause.
type Watermark struct {
	Partition  *Partition
	Epoch      int32
	Log        *storage.Log
	Generation uint64 // of the log
	Start, End int64  // the local start and the high watermark
	Written    int64  // the end of the log
}

// Pause stops the high watermarks of the partitions that this node leads from rising, until Resume or for a limited
// time, and returns them. It leaves out partitions whose new leader does not know yet what is committed.
func (m *Manager) Pause(limit time.Duration) (all []Watermark) {
	all = make([]Watermark, 0, m.countPartitions()) // before the pause, during which producers wait
	began := new(m.rt.Now())
	m.paused.Store(began)
	m.after(limit, func() { m.endPause(began) }) // first, because a partition's lock may be held for long
	m.Partitions(func(p *Partition) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if log, end := p.log.Load(), p.watermark.Load(); p.leads(-1) == kafka.None && end >= p.lead.EpochStart {
			all = append(all, Watermark{p, p.leaderEpoch, log, log.Generation(), min(log.LogStart(), end), end, log.End()})
		}
	})
	return all
}

func (m *Manager) countPartitions() (n int) {
	m.Partitions(func(*Partition) { n++ })
	return n
}

// heldBack lists the partitions whose high watermarks may rise when the pause ends.
type heldBack struct {
	mu         sync.Mutex
	partitions []*Partition
}

func (h *heldBack) take() (all []*Partition) {
	h.mu.Lock()
	defer h.mu.Unlock()
	all, h.partitions = h.partitions, nil
	return all
}

// waitsForPause reports whether there is a pause, whose end then advances the high watermark. The partition's lock is held.
func (p *Partition) waitsForPause() bool {
	m := p.manager
	if m.paused.Load() == nil {
		return false
	}
	m.heldBack.mu.Lock()
	defer m.heldBack.mu.Unlock()
	paused := m.paused.Load() != nil // its end may have taken the list meanwhile
	if paused && !p.heldByPause {
		p.heldByPause = true
		m.heldBack.partitions = append(m.heldBack.partitions, p)
	}
	return paused
}

// Resume ends a pause, and reports whether that had lasted until now.
func (m *Manager) Resume() bool { return m.endPause(m.paused.Load()) }

func (m *Manager) endPause(began *time.Time) bool {
	if began == nil || !m.paused.CompareAndSwap(began, nil) {
		return false
	}
	m.remote.PausedMicros.Add(max(m.rt.Now().Sub(*began).Microseconds(), 0))
	var busy []*Partition
	for _, p := range m.heldBack.take() {
		if p.mu.TryLock() {
			p.advanceAndUnlock()
		} else {
			busy = append(busy, p)
		}
	}
	for _, p := range busy {
		p.mu.Lock()
		p.advanceAndUnlock()
	}
	return true
}

func (p *Partition) advanceAndUnlock() {
	var done completions
	p.heldByPause = false
	if log := p.log.Load(); log != nil && !log.Offline() {
		p.advance(log, &done)
	}
	p.mu.Unlock()
	done.run()
}

// HoldCompaction keeps compaction below an offset until a time. It replaces an earlier hold.
func (p *Partition) HoldCompaction(below int64, until time.Time) {
	p.compactionHold.Store(&compactionHold{below, until})
}

type compactionHold struct {
	below int64
	until time.Time
}

// compactionLimit returns the offset up to which the log may be compacted.
func (p *Partition) compactionLimit() int64 {
	if _, tiered := p.Tier(); tiered {
		return 0 // older values in the bucket would come back to life
	}
	if s := p.settings.Load(); s.CompactionWaits || s.Closed != nil && s.Link == "" {
		return 0
	}
	if hold := p.compactionHold.Load(); hold != nil && p.manager.rt.Now().Before(hold.until) {
		return min(hold.below, p.LastStableOffset())
	}
	return p.LastStableOffset()
}

// Held reports whether retention waits for the end of a restore or a link.
func (p *Partition) Held() bool {
	return p.settings.Load().Closed != nil || p.manager.Image().Archive().Held
}
