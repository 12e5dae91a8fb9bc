package replica

import (
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/storage"
)

const (
	// sweptPercent is the use of the producers' memory at which a sweep ends.
	sweptPercent = 50
	// sweepPause follows a sweep that has found too few idle producers.
	sweepPause = 10 * time.Second
)

// idleTimes are the passes of a sweep: the producers that have been idle for longest go first, in all logs.
var idleTimes = []time.Duration{16 * time.Hour, 4 * time.Hour, time.Hour, storage.RetryWindow}

// producerSweep frees the memory of idle producers. See producerlimit.go in package storage.
type producerSweep struct {
	busy atomic.Bool
	loop loop.Loop // nil before the first sweep; guarded by busy
}

// ForgetIdleProducers starts a sweep, unless one is under way. The caller may hold a partition's mutex.
func (m *Manager) ForgetIdleProducers() {
	s := &m.producerSweep
	if s.busy.Load() || s.busy.Swap(true) {
		return
	}
	if s.loop == nil {
		s.loop = m.rt.Loop("idle producers")
	}
	s.loop.Do(func() {
		if m.sweepProducers() {
			s.busy.Store(false)
		} else {
			s.loop.After(sweepPause, func() { s.busy.Store(false) })
		}
	})
}

// sweepProducers reports whether it has freed enough memory.
func (m *Manager) sweepProducers() bool {
	pool := m.Directory().ProducerMemory()
	isEnough := func() bool { return pool.Used() <= pool.Limit()/100*sweptPercent || m.stopped.Load() }
	for _, idle := range idleTimes {
		m.Partitions(func(p *Partition) {
			if !isEnough() {
				p.forgetIdleProducers(idle)
			}
		})
	}
	return isEnough()
}

func (p *Partition) forgetIdleProducers(idle time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if log := p.log.Load(); log != nil && !log.Offline() && p.role != roleDeleted {
		log.ForgetIdleProducers(idle)
	}
}
