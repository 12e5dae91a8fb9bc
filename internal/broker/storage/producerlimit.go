package storage

// Clients can use any number of producer ids, so their state needs a bound. But a log that forgets a producer stores that
// producer's retries twice. It matters, therefore, which producers go.
//
// The idle ones go first, from all logs, and well before the memory runs out. An append holds its own partition's mutex, so it
// only asks for that; package replica then visits one log at a time. Idleness is measured by the node's clock, because a
// record's timestamp says nothing about when it was sent. A producer that is loaded from disk counts as seen at that time.
//
// If recent producers fill the memory all the same, a log that goes on gaining producers forgets its own oldest. A flood of ids
// thus harms the log that it goes to. These producers are counted, so that the node can report them.
//
// That begins a little before the memory runs out. The rest is headroom, in which the other logs can gain a few producers unharmed.
// Only open transactions, and a log that has less than its equal share, can overdraw the memory. The alternative would be to
// forget the recent producers of a log that has no part in the flood.

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/memory"
)

const (
	// RetryWindow is how long a producer may still retry a batch. By default, Java's gives up after two minutes, and
	// librdkafka after five.
	RetryWindow = 15 * time.Minute
	// producerBytes is the estimated memory used by one producer's state.
	producerBytes = 200
	// minProducers is how many producers a log can always have, and how many it can gain in the headroom.
	minProducers = 16
	// headroomPercent is the part of the memory that a flood of one log leaves to the others.
	headroomPercent = 5
	// crowdedPercent is the use of the memory from which on idle producers are forgotten.
	crowdedPercent = 70
	// A log forgets one in evictionShare of its producers at a time, because it has to sort them for that.
	evictionShare = 4
)

// ForgottenProducers counts the producers that logs have forgotten for lack of memory, once for each log.
type ForgottenProducers struct {
	Idle, Recent int64
	LastRecent   time.Time
}

// producerLimit bounds the producer state of a directory's logs. Directories can share the pool.
type producerLimit struct {
	pool    *memory.Pool
	clock   loop.Runtime
	began   time.Time
	crowded func() // may be nil

	mu        sync.Mutex
	forgotten ForgottenProducers
}

// now returns a positive time that does not jump when the machine's clock is set.
func (m *producerLimit) now() time.Duration { return max(m.clock.Now().Sub(m.began), 0) + 1 }

func (m *producerLimit) count(idle, recent int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.forgotten.Idle += int64(idle)
	m.forgotten.Recent += int64(recent)
	if recent > 0 {
		m.forgotten.LastRecent = m.clock.Now()
	}
}

// ProducerMemory returns the pool for the state of producers.
func (d *Directory) ProducerMemory() *memory.Pool { return d.producers.pool }

// ForgottenProducers returns the totals since the directories were opened.
func (ds *Directories) ForgottenProducers() (total ForgottenProducers) {
	for _, d := range ds.All() {
		d.producers.mu.Lock()
		own := d.producers.forgotten
		d.producers.mu.Unlock()
		total.Idle += own.Idle
		total.Recent += own.Recent
		if own.LastRecent.After(total.LastRecent) {
			total.LastRecent = own.LastRecent
		}
	}
	return total
}

// limitProducers must be called whenever the number of producers changes. The caller must hold the partition's mutex.
func (l *Log) limitProducers() {
	p, limit := l.producers, &l.dir.producers
	if isNew := p.now == 0; isNew {
		p.markLoaded(limit.now())
	}
	gained := l.countProducers(len(p.byID))
	if limit.crowded != nil && limit.pool.Used() > limit.pool.Limit()/100*crowdedPercent {
		limit.crowded()
	}
	headroom, free := limit.pool.Limit()/100*headroomPercent, limit.pool.Free()
	if free >= headroom {
		p.excess = 0
		return
	}
	p.excess += max(gained, 0)
	fitsHeadroom := p.excess <= minProducers && free >= headroom/2 // the other half is for the logs below their share
	if gained <= 0 || fitsHeadroom {
		return
	}
	fairShare := max(int((limit.pool.Limit()-headroom)/producerBytes)/max(l.dir.openLogs(), 1), minProducers)
	if len(p.byID) > fairShare {
		missing := int((headroom - free) / producerBytes)
		l.forgetOldestProducers(min(p.excess, missing, len(p.byID)-fairShare))
		p.excess = 0
	}
}

func (p *ProducerTable) markLoaded(now time.Duration) {
	p.now, p.oldest = now, now
	for _, s := range p.byID { // any order
		s.seen = now
	}
}

// countProducers charges the memory pool for n producers in the place of the log's previous charge, and returns the difference.
func (l *Log) countProducers(n int) (gained int) {
	gained = n - int(l.counted.Swap(int64(n)))
	l.dir.producers.pool.Add(producerBytes * int64(gained))
	return gained
}

// forgetOldestProducers forgets at least n producers, as far as they have no open transaction.
func (l *Log) forgetOldestProducers(n int) {
	p := l.producers
	idle := l.ForgetIdleProducers(RetryWindow)
	if idle >= n {
		return
	}
	closed := slices.DeleteFunc(p.sorted(), func(s *producerState) bool { return s.txnFirstOffset >= 0 })
	slices.SortStableFunc(closed, func(a, b *producerState) int {
		return cmp.Or(cmp.Compare(a.seen, b.seen), cmp.Compare(a.lastOffset(), b.lastOffset()))
	})
	recent := min(max(n-idle, len(closed)/evictionShare), len(closed))
	for _, s := range closed[:recent] {
		delete(p.byID, s.id)
	}
	l.countProducers(len(p.byID))
	l.dir.producers.count(0, recent)
}

// ForgetIdleProducers forgets the producers that have not written for the given time and have no open transaction. It returns
// their number. The caller must hold the partition's mutex.
func (l *Log) ForgetIdleProducers(idle time.Duration) (forgotten int) {
	p, now := l.producers, l.dir.producers.now()
	if now-p.oldest < idle {
		return 0
	}
	p.oldest = now
	for id, s := range p.byID { // any order
		if now-s.seen >= idle && s.txnFirstOffset < 0 {
			delete(p.byID, id)
			forgotten++
		} else {
			p.oldest = min(p.oldest, s.seen)
		}
	}
	l.countProducers(len(p.byID))
	l.dir.producers.count(forgotten, 0)
	l.snapshots.noteForgotten(forgotten)
	return forgotten
}
