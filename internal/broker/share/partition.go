package share

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/sharestate"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// partition is a share partition: the state of one share group for one partition that this node leads. It exists as
// long as a session uses it or it still has unfinished work. After an error it is closed, and the next fetch loads a
// new one.
type partition struct {
	g       *group
	id      PartitionID
	replica *replica.Partition
	unwatch func()
	woken   atomic.Bool // a call to settle is queued

	leaderEpoch, stateEpoch int32
	loaded                  bool
	reopened                bool        // see begin
	closed                  kafka.Error // why the partition was closed
	window                  window
	keys                    keyIndex
	bytes                   int64    // charged to account
	account                 *account // of a client that reads the partition; nil once the partition is closed

	subscribers []*subscription // in the order in which they will get records
	holders     []*member       // the members that may hold records

	// At most one write to the share coordinator is in progress. The changes that arrive in the meantime go into the
	// next write.
	writing          bool
	written, pending []func(kafka.Error) // callbacks of the write in progress, and of the next one
	// The next write waits until it has the expected number of callbacks, but not beyond lingerEnd. See lingers.
	expected  int
	lingerEnd time.Time
	lingering bool // a timer is set for lingerEnd

	timerAt   int64 // when the timer fires, in Unix nanoseconds; 0 if there is none
	stopTimer func()
	delays    [2]time.Duration // the first and the longest redelivery delay, as of the last call to retime
	room      int64            // see window.backoffRoom; as of the last call to candidates

	sendingLetters bool
	letterFailures int // consecutive errors that an operator has to fix
}

// retryDelay is the pause before a partition retries an operation that has failed.
const retryDelay = 100 * time.Millisecond

// partition returns the share partition for a replica that this node leads, and starts loading it if necessary. A new
// partition is charged to a.
func (g *group) partition(id PartitionID, r *replica.Partition, a *account) (*partition, kafka.Error) {
	if p := g.partitions[id]; p != nil && p.checkLeader() {
		return p, kafka.Error{}
	}
	if !a.hasMemory(maxForSessions) {
		return nil, kafka.Error{Code: kafka.KafkaStorageError, Message: "The broker has no memory for more share partitions of this client."}
	}
	p := &partition{g: g, id: id, replica: r, leaderEpoch: r.State().LeaderEpoch}
	p.unwatch = r.Watch(p.wake)
	g.partitions[id] = p
	p.chargeTo(g.m.openAccount(a.client))
	p.charge()
	p.begin()
	return p, kafka.Error{}
}

func (p *partition) open() bool { return p.closed.Code == kafka.None }

// call applies an operation to the partition's stored state. It calls done on the loop, unless the partition has been
// closed.
func (p *partition) call(op sharestate.Operation, arg sharestate.State, done func(sharestate.Result)) {
	arg.LeaderEpoch, arg.StateEpoch = p.leaderEpoch, p.stateEpoch
	key := kafka.SharePartition{Group: p.g.id, Topic: p.id.Topic, Partition: p.id.Number}
	p.g.m.States.Do(op, key, arg, func(r sharestate.Result) {
		p.g.loop.Do(func() {
			if p.open() {
				done(r)
			}
		})
	})
}

// after runs f on the loop after a delay, if this node still leads the partition by then.
func (p *partition) after(d time.Duration, f func()) (stop func()) {
	return p.g.loop.After(d, func() {
		if p.checkLeader() {
			f()
		}
	})
}

// begin loads the partition. First it finds out whether this leader has had it open before. If so, the default backoff of
// all stored records has passed. It must not start over, or workers that stay only briefly would never get them.
func (p *partition) begin() {
	if !p.g.settings().backsOff() {
		p.load()
		return
	}
	p.call(sharestate.Summarize, sharestate.State{}, func(r sharestate.Result) {
		p.reopened = r.Code == kafka.None && r.LeaderEpoch == p.leaderEpoch
		p.load()
	})
}

// load reads the state, which also fences the previous leaders.
func (p *partition) load() {
	p.call(sharestate.Read, sharestate.State{}, func(r sharestate.Result) {
		start := r.Start
		if r.Code == kafka.None && start < 0 {
			start, r.Code = p.firstOffset()
		}
		switch r.Code {
		case kafka.None:
			p.loaded, p.stateEpoch = true, r.StateEpoch
			p.delays = [2]time.Duration{p.g.settings().RedeliveryDelay, p.g.settings().MaxDelay}
			p.window = newWindow(start, r.Batches, p.g.settings(), p.g.m.Runtime.Now(), p.reopened)
			// A new start offset must be stored before the first delivery. Otherwise the next leader might choose a
			// later start offset.
			if p.window.dirty = p.window.dirty || r.Start < 0; !p.window.dirty {
				p.written, p.pending = p.pending, nil
				p.completeWrite(kafka.Error{})
			}
			p.settle()
			p.sendLetters()
		case kafka.CoordinatorNotAvailable, kafka.OffsetNotAvailable, kafka.RequestTimedOut:
			p.after(retryDelay, p.load)
		case kafka.InvalidRequest:
			p.close(kafka.Error{Code: kafka.UnknownTopicOrPartition, Message: "The partition has not been assigned to the share group."})
		default:
			p.close(reloading)
		}
	})
}

// reloading is the error of a partition that has been fenced. It makes clients refresh their metadata and retry.
var reloading = kafka.Error{Code: kafka.NotLeaderOrFollower, Message: "The leader or the state of the share partition has changed."}

// firstOffset applies share.auto.offset.reset.
func (p *partition) firstOffset() (int64, kafka.ErrorCode) {
	s, timestamp := p.g.settings(), int64(replica.LatestTimestamp)
	if s.Reset.Earliest {
		timestamp = replica.EarliestTimestamp
	}
	found, code := p.replica.OffsetFor(timestamp, -1, s.ReadCommitted)
	if code == kafka.None && s.Reset.ByDuration {
		timestamp = max(p.g.m.Replicas.Reached()-s.Reset.Age.Milliseconds(), 0)
		if recent, code := p.replica.OffsetFor(timestamp, -1, s.ReadCommitted); code != kafka.None ||
			recent.Offset >= 0 {
			return recent.Offset, code
		}
	}
	return found.Offset, code
}

// checkLeader closes the partition unless this node has led it without interruption. It reports whether the partition
// is still open.
func (p *partition) checkLeader() bool {
	if !p.open() {
		return false
	}
	code := p.replica.CheckLeader(p.leaderEpoch)
	if code == kafka.FencedLeaderEpoch && p.loaded && p.replica.CheckLeader(p.leaderEpoch+1) == kafka.None {
		p.leaderEpoch++ // no other node can have led in between, so the locks stay valid
		return true
	}
	if code != kafka.None {
		p.close(reloading)
	}
	return p.open()
}

// wake queues a call to settle. It may be called from any goroutine.
func (p *partition) wake() {
	if p.woken.CompareAndSwap(false, true) {
		p.g.loop.Do(func() {
			p.woken.Store(false)
			if p.checkLeader() {
				p.settle()
			}
		})
	}
}

// settle does everything that a change may have made possible: it serves the waiting fetches, stores the changes, and
// closes the partition if it is no longer needed.
func (p *partition) settle() {
	if p.loaded && p.open() {
		p.window.compact()
		p.serve()
	}
	if p.loaded && p.open() {
		p.changed()
	}
	idle := !p.loaded || !p.writing && !p.sendingLetters && !p.window.has(acquired) && !p.window.has(archiving)
	if len(p.subscribers) == 0 && idle && !p.isBackingOff() {
		p.close(reloading)
	}
}

// retime applies a change of the redelivery delay to the records that already wait.
func (p *partition) retime() {
	s := p.g.settings()
	if delays := [2]time.Duration{s.RedeliveryDelay, s.MaxDelay}; delays != p.delays {
		p.delays = delays
		p.window.retime(s)
		p.wake() // sets the timer
	}
}

// changed must be called after the window has changed.
func (p *partition) changed() {
	p.window.compact()
	p.write()
	p.charge()
	at := p.window.nextDeadline()
	if at == 0 || p.timerAt != 0 && p.timerAt <= at {
		return
	}
	if p.timerAt != 0 {
		p.stopTimer()
	}
	p.timerAt = at
	p.stopTimer = p.after(max(time.Duration(at-p.g.m.Runtime.Now().UnixNano()), time.Millisecond), func() {
		p.timerAt = 0
		p.window.expire(p.g.settings(), p.g.m.Runtime.Now())
		p.settle()
	})
}

// serve lets the waiting fetches acquire records. Members take turns: those that get records go to the end of the
// queue.
func (p *partition) serve() {
	for i, left := 0, len(p.subscribers); left > 0 && i < len(p.subscribers); left-- {
		sub := p.subscribers[i]
		f := sub.session.fetch
		if f == nil || !f.waiting || !sub.ready {
			i++
			continue
		}
		if !p.mayDeliver() {
			return
		}
		if f.try(); !p.open() {
			return
		} else if f.waiting {
			i++
		} else {
			p.subscribers = append(slices.Delete(p.subscribers, i, i+1), sub)
		}
	}
}

// afterWrite calls done once all changes so far are stored.
func (p *partition) afterWrite(done func(kafka.Error)) {
	switch {
	case !p.loaded || p.window.dirty:
		p.pending = append(p.pending, done)
	case p.writing:
		p.written = append(p.written, done)
	default:
		done(kafka.Error{})
	}
}

// write sends the changes to the share coordinator. The window is never rolled back: if a write fails, its callbacks
// get an error, and the next write includes the same changes.
func (p *partition) write() {
	if p.writing || !p.window.dirty || p.lingers() {
		return
	}
	p.writing, p.written, p.pending, p.lingering = true, p.pending, nil, false
	change, began := p.window.takeChanges(), p.g.m.Runtime.Now()
	p.keys.beginWrite(change)
	p.call(sharestate.Write, change, func(r sharestate.Result) {
		switch r.Code {
		case kafka.None:
			now := p.g.m.Runtime.Now()
			p.expected, p.lingerEnd = len(p.written)+len(p.pending), now.Add(min(now.Sub(began), maxLinger))
			p.keys.endWrite()
			p.sendLetters()
			p.completeWrite(kafka.Error{})
		case kafka.CoordinatorNotAvailable:
			p.window.restoreChanges()
			p.completeWrite(kafka.Error{Code: r.Code, Message: "The share coordinator is unavailable. The request may still take effect."})
		default:
			p.close(reloading)
		}
		if p.checkLeader() {
			p.settle()
		}
	})
}

// maxLinger is the longest time that a write waits for more acknowledgements. It is below a millisecond, because the
// loop's longer timers are less precise.
const maxLinger = 900 * time.Microsecond

// lingers reports whether the next write should wait. A member that waits for each confirmation sends its next
// acknowledgement just after a write has ended. If the next write began at once, that member would have to wait for
// two writes. So a write waits until it has as many requests as were in flight when the previous write ended. It never
// waits longer than the previous write took.
func (p *partition) lingers() bool {
	if len(p.pending) >= p.expected || len(p.subscribers) < 2 {
		return false
	}
	rest := p.lingerEnd.Sub(p.g.m.Runtime.Now())
	if rest <= 0 || rest > maxLinger { // the clock may have been set back
		return false
	}
	if !p.lingering {
		p.lingering = true
		end := p.lingerEnd
		p.after(rest, func() {
			if p.lingerEnd.Equal(end) {
				p.expected = 0
				p.settle()
			}
		})
	}
	return true
}

func (p *partition) completeWrite(f kafka.Error) {
	callbacks := p.written
	p.writing, p.written = false, nil
	for _, done := range callbacks {
		done(f)
	}
}

// acknowledge applies all of a member's acknowledgements or none, and calls done once they are stored.
func (p *partition) acknowledge(holder *member, acks []Acknowledgement, done func(kafka.Error)) {
	if f := p.window.check(holder, acks); f.Code != kafka.None {
		done(f)
		return
	}
	p.window.acknowledge(acks, p.g.settings(), p.g.m.Runtime.Now())
	p.g.m.Stats.acknowledged(acks)
	p.afterWrite(done)
	p.settle()
}

// release releases the records of a member whose session has ended.
func (p *partition) release(holder *member) {
	p.holders = slices.DeleteFunc(p.holders, func(m *member) bool { return m == holder })
	p.window.releaseAll(holder, p.g.settings(), p.g.m.Runtime.Now())
	p.settle()
}

// charge updates the memory accounting.
func (p *partition) charge() {
	if !p.open() {
		p.chargeTo(nil)
		return
	}
	// If the client that loaded the partition no longer reads it, another reader pays.
	pays := func(sub *subscription) bool { return sub.session.account == p.account }
	if len(p.subscribers) > 0 && !slices.ContainsFunc(p.subscribers, pays) {
		p.chargeTo(p.g.m.openAccount(p.subscribers[0].session.account.client))
	}
	bytes := partitionBytes + p.keys.size()
	if p.loaded {
		bytes += offsetBytes * min(p.window.end()-p.window.start(), maxWindow)
	}
	p.account.charge(bytes - p.bytes)
	p.bytes = bytes
}

// close discards the partition with all its locks, and fails the requests that wait for it.
func (p *partition) close(why kafka.Error) {
	if !p.open() {
		return
	}
	p.closed = why
	p.unwatch()
	if p.timerAt != 0 {
		p.stopTimer()
	}
	p.charge()
	delete(p.g.partitions, p.id)
	for _, m := range p.holders {
		delete(m.holds, p.id)
	}
	subscribers := p.subscribers
	p.subscribers, p.holders = nil, nil
	for _, sub := range subscribers {
		sub.partition, sub.ready, sub.failure = nil, false, why
	}
	p.written, p.pending = append(p.written, p.pending...), nil
	p.completeWrite(why)
	for _, sub := range subscribers {
		if f := sub.session.fetch; f != nil {
			p.g.loop.Do(f.try) // not at once, because the caller may be that fetch
		}
	}
	p.g.loop.Do(func() { p.g.forgetIfUnused(0) })
}
