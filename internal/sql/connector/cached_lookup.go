package connector

// A lookup sends each record through a repartition topic to the task that has its row. If the table is small, that costs more than all
// the rest. So a busy task of the stream joins its records itself, from the worker's cache of the table (table_cache.go), and writes their
// results in the transaction that commits their offsets. The cache has no state and no topic, and a task can stop using it at any record.
//
// The simple way is to take each row that the cache happens to have. That fails twice: the row may be outdated, and the result may
// overtake those of earlier records. Three rules prevent both.
//
// A record needs a lease that covers its offset. The cache grants one for the records that were committed when a refresh began, and has
// by then all that the table's topic had at that moment. That is what the repartition promises too.
//
// A task's first lease needs a handover. The task takes no records until those that it has sent are done, except for the parked ones.
// The way back needs no wait: the results from the cache are written before the lookup's tasks can read a later record.
//
// With a lease, only the misses that have to be parked take the repartition. So an earlier record can still be on its way only if its key
// had no row at the handover, or at a miss since. The cache numbers the rows as their keys appear, and a hit in a row that is newer than
// the first such moment ends the lease. That record and the later ones queue up behind the parked ones.
//
// The results of an input partition thus overtake only records whose rows were missing, which they do without the cache too.
// continuous.Plan.CachedLookup excludes the queries in which another step could depend on the order or the time of the records.

import (
	"context"
	"time"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/plan"
)

const (
	// busyInterval is the time in which a task must send cacheLimits.records to ask for the cache.
	busyInterval = 10 * time.Second
	// leaseAge is the age at which a lease is renewed in the background, so that a long backlog sees the table's changes.
	leaseAge = time.Second
	// turnWait is how long a task waits for a lease within its turn. That is enough unless the table has changed.
	turnWait = 10 * time.Millisecond
	// A task whose records have waited longer than these for a lease returns to the repartition.
	renewalWait, handoverWait = 2 * time.Second, 10 * time.Second
)

// cachedLookup is a lookup in one task of its stream.
type cachedLookup struct {
	*flow
	lookup *continuous.Lookup
	join   func(found row) error
	key    []byte

	lease   *lease // nil while all records take the repartition
	until   int64  // the offset before which it covers the records
	settled int64  // no record waits for a row with a number up to this
	request *leaseRequest

	partition int32
	head      int64 // the offset of the current record
	sent      int64 // the offset after the last record that has taken the repartition

	unanswered int       // the records without a lease since countedAt
	countedAt  time.Time // in the future during a pause
	pause      time.Duration
	startedAt  time.Time // when the cache was loaded, and then when the handover ended
	delayedAt  time.Time // when records last waited for a change of the table
	isLoaded   bool      // the next record begins the handover
	isUsed     bool      // the lease has covered a record since the last request
}

// leaseRequest runs in the background. A task has at most one.
type leaseRequest struct {
	answer   chan *lease // nil if the cache cannot be used
	cancel   context.CancelFunc
	deadline time.Time // zero until a record waits for it
}

// withCache gives the records of a lookup to send, unless it can join them and give them to next.
func withCache(l *continuous.Lookup, send, next consumer) consumer {
	return func(s *segment) stage {
		sendStage, nextStage := send(s), next(s)
		return func(f *flow) (take, error) {
			repartition, err := sendStage(f)
			if err != nil || f.cache == nil {
				return repartition, err
			}
			joined, err := nextStage(f)
			return f.newCachedLookup(l, joined).before(repartition), err
		}
	}
}

// newCachedLookup takes the operators that follow the lookup.
func (f *flow) newCachedLookup(l *continuous.Lookup, next take) *cachedLookup {
	c := &cachedLookup{flow: f, lookup: l}
	match, setRow := f.matcher(0), (&packer{flow: f, layout: l.Rows}).unpack
	var current pairRecord
	c.join = func(found row) error {
		current.Value.right = found
		f.env.NextRow()
		if passes, err := match(&current, f.row, f.env, setRow); !passes {
			return err
		}
		return next()
	}
	f.task.Admit(c.admits)
	f.task.OnTurn(c.work)
	f.c.onClose = chain(f.c.onClose, c.cancelRequest)
	return c
}

// before returns what joins the current record from the cache, or else passes it to send.
func (c *cachedLookup) before(send take) take {
	return func() error {
		found, isKnown := c.find()
		if !isKnown {
			c.sent = c.head + 1
			return send()
		}
		c.hasLeft = true
		c.tally.cached.add(int64(c.partition))
		return c.join(found)
	}
}

// find returns the row of the current record, or nil if that is to be joined without one.
func (c *cachedLookup) find() (found row, isKnown bool) {
	if c.lease == nil {
		c.unanswered++
		return nil, false
	}
	key, hasNull, err := plan.AppendKey(c.key[:0], c.lookup.Left, c.env)
	if err != nil || hasNull {
		return nil, err == nil
	}
	c.key = key
	found, number, isCached := c.lease.rows.get(key)
	switch {
	case !isCached, found != nil && number > c.settled:
		c.giveUp()
		return nil, false
	case found == nil && c.lookup.Parks:
		c.settled = min(c.settled, number)
		return nil, false
	}
	return found, true
}

// admits reports whether the task can take a record now, with or without the cache.
func (c *cachedLookup) admits(partition int32, offset int64) bool {
	if offset < c.head { // the offsets have changed their meaning
		c.giveUp()
	}
	c.partition, c.head = partition, offset
	for c.needsLease() {
		if !c.awaitLease() {
			return false
		}
	}
	c.isUsed = true
	return true
}

func (c *cachedLookup) needsLease() bool {
	if c.lease == nil {
		return c.isLoaded
	}
	return c.head >= c.until
}

// awaitLease returns false if the request for a lease is still under way.
func (c *cachedLookup) awaitLease() (isOver bool) {
	var patience time.Duration
	if c.request == nil {
		c.ask(c.head)
		patience = turnWait
	}
	r, wait := c.request, renewalWait
	if c.lease == nil {
		wait = handoverWait
	}
	if r.deadline.IsZero() {
		r.deadline = time.Now().Add(wait)
	}
	select {
	case next := <-r.answer:
		c.accept(next)
	case <-time.After(patience):
		if time.Now().Before(r.deadline) {
			return false
		}
		c.giveUp()
	}
	return true
}

// ask requests a lease that covers an offset. Without a lease, that first loads the cache, and then hands over.
func (c *cachedLookup) ask(offset int64) {
	partition, sent, isHandover := c.partition, c.sent, c.lease == nil && c.isLoaded
	c.isUsed = false
	c.request = c.cache.start(func(ctx context.Context) (l *lease, err error) {
		if isHandover {
			l, err = c.cache.handOver(ctx, partition, sent)
		} else {
			l, err = c.cache.refresh()
		}
		if err == nil && c.cache.endOf(l, partition) <= offset {
			return nil, errUncovered
		}
		return l, err
	})
}

// accept takes the answer to the task's request.
func (c *cachedLookup) accept(next *lease) {
	wasAwaited := !c.request.deadline.IsZero()
	c.cancelRequest()
	switch {
	case next == nil, c.lease != nil && next.rows != c.lease.rows:
		c.giveUp()
	case c.lease != nil:
		c.renew(next, wasAwaited)
	case c.isLoaded:
		c.lease, c.until = next, c.cache.endOf(next, c.partition)
		c.settled, c.startedAt = next.settled, time.Now()
	default:
		c.isLoaded, c.startedAt = true, time.Now()
	}
}

// renew gives up on a table that keeps changing, since a change takes longer to reach the cache than the lookup's own tasks.
func (c *cachedLookup) renew(next *lease, wasAwaited bool) {
	isDelayed := wasAwaited && next.changes != c.lease.changes
	c.lease, c.until = next, c.cache.endOf(next, c.partition)
	if !isDelayed {
		return
	}
	if time.Since(c.delayedAt) < c.cache.limits.calm {
		c.giveUp()
	}
	c.delayedAt = time.Now()
}

// work is called in each turn. It starts and finishes the requests that no record waits for.
func (c *cachedLookup) work(func() bool) error {
	switch now := time.Now(); {
	case c.request != nil:
		select {
		case next := <-c.request.answer:
			c.accept(next)
		default:
		}
	case c.lease != nil:
		if age := now.Sub(c.lease.begunAt); age > c.cache.limits.idle {
			c.giveUp()
		} else if age > leaseAge && c.isUsed && c.head+1 < c.until {
			c.ask(c.head)
		}
	case c.isLoaded:
		if now.Sub(c.startedAt) > busyInterval {
			c.giveUp()
		}
	case now.Before(c.countedAt):
		c.unanswered = 0
	case c.unanswered >= c.cache.limits.records:
		c.ask(c.head)
	case now.Sub(c.countedAt) > busyInterval:
		c.unanswered, c.countedAt = 0, now
	}
	return nil
}

// giveUp returns to the repartition. A handover delays records, so the pause before the next one grows while leases are short.
func (c *cachedLookup) giveUp() {
	limits := c.cache.limits
	if c.lease != nil && time.Since(c.startedAt) > limits.idle {
		c.pause = 0
	} else {
		c.pause = backoff.Double(c.pause, limits.firstPause, limits.longestPause)
	}
	c.cancelRequest()
	c.lease, c.isLoaded = nil, false
	c.unanswered, c.countedAt = 0, time.Now().Add(c.pause)
}

func (c *cachedLookup) cancelRequest() {
	if c.request != nil {
		c.request.cancel()
		c.request = nil
	}
}
