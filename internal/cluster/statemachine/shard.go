package statemachine

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/must"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

const (
	// loadStep is the number of bytes that are replayed in one turn of the loop while loading.
	loadStep = 1 << 20
	// maxUncommitted limits the bytes that have been appended but not yet committed. Once it is reached, further
	// decisions wait, so that a log that cannot commit does not keep growing.
	maxUncommitted = 8 << 20
)

// Shard runs one state machine on one log, in one leader epoch. Its methods may be called from any goroutine. The
// functions that are passed to them run on the shard's loop, one at a time.
type Shard[R any, M Machine[R]] interface {
	// Epoch returns the leader epoch.
	Epoch() int32
	// Loading reports whether the shard is still replaying the log. Decisions fail until the replay is complete.
	Loading() bool
	// Ended reports whether the shard has ended. A shard never restarts.
	Ended() bool
	// OnLoaded runs f on the loop when the log has been replayed, for example to start timers. f does not run if the
	// shard ends before that.
	OnLoaded(f func(m M))
	// Decide runs a decision, that is, a function that inspects the machine's state and returns the records to write. The
	// shard appends these records to the log as one atomic batch and replays them on the machine. It calls answered(nil)
	// once they are committed. If there are no records, it calls answered(nil) once all earlier records are committed.
	//
	// The shard calls answered exactly once, on its loop. Successful decisions are answered in order. The error is
	//
	//   - RequestTimedOut if the commit took too long; decide may not have run, or its records may still be committed.
	//   - CoordinatorLoadInProgress while the log is being loaded; decide has not run.
	//   - NotCoordinator when the shard has ended; decide may have run, and its records may still be committed.
	//   - the error of the codec or the log if the batch was rejected, for example because of its size; nothing has changed.
	Decide(decide func(m M) []R, answered func(error))
	// After runs a decision after d, unless the shard ends before that. stop cancels the timer. Once the timer has fired,
	// calling stop has no effect, even if the decision is still waiting because too many bytes are uncommitted.
	After(d time.Duration, decide func(m M) []R) (stop func())
	// Resign ends the shard because this node no longer leads the log. All unanswered decisions, and all later ones, fail
	// with NotCoordinator. When Resign returns, another shard can use the same log.
	Resign()
}

type shard[R any, M Machine[R]] struct {
	rt      loop.Runtime
	loop    loop.Loop
	name    string
	epoch   int32
	log     Log
	codec   Codec[R]
	machine M
	ended   func(error)

	commitTimeout time.Duration // how long a decision may wait for its commit; 0 means no timeout

	phase       atomic.Int32 // one of the phases below; written only on the loop
	committed   atomic.Int64 // the highest committed offset that the log has reported
	unsubscribe sync.Once    // runs when the shard stops listening to the log
	turnQueued  atomic.Bool  // a loop turn that will read s.committed is queued

	// The fields below are only used on the loop.

	end         int64                    // the offset after the last replayed record
	parked      []parkedAnswer           // answers waiting for a commit, in decision order
	deferred    []deferredDecision[R, M] // decisions waiting for s.uncommitted to drop below the limit
	uncommitted int64                    // bytes that were appended but not committed
	onLoaded    []func(m M)              // functions to call when loading is complete
	resume      int64                    // while loading, the offset of the next batch
	expiring    bool                     // a timer that calls expire is running
}

type phase = int32

const (
	loading phase = iota
	leading
	stopped
)

// deferredDecision is a decision that has not run yet.
type deferredDecision[R any, M Machine[R]] struct {
	decide   func(m M) [][]R
	answered func(error)
	since    time.Time // when the decision was submitted; zero if it does not time out
}

// parkedAnswer is an answer that waits until the log is committed up to end.
type parkedAnswer struct {
	end      int64
	size     int64       // bytes that the decision has appended
	answered func(error) // nil after the decision has timed out
	since    time.Time   // as in deferredDecision
}

// Lead starts a new machine on a log in a leader epoch. It returns immediately, and the shard loads the log in steps.
// When the shard has ended, it calls the ended callback on its loop. The argument is nil if Resign ended the shard,
// and an error otherwise. After an error, the owner may start another shard with a new machine.
func Lead[R any, M Machine[R]](
	rt loop.Runtime, name string, epoch int32, log Log, codec Codec[R], m M, ended func(error),
) Shard[R, M] {
	return lead(rt, name, epoch, log, codec, m, ended)
}

func lead[R any, M Machine[R]](rt loop.Runtime, name string, epoch int32, log Log, codec Codec[R], m M, ended func(error)) *shard[R, M] {
	s := &shard[R, M]{
		rt: rt, loop: rt.Loop(name), name: name, epoch: epoch,
		log: log, codec: codec, machine: m, ended: ended,
	}
	s.loop.Do(s.load)
	log.OnCommitted(s.committedTo)
	return s
}

func (s *shard[R, M]) Epoch() int32 { return s.epoch }

func (s *shard[R, M]) Loading() bool { return s.phase.Load() == loading }

func (s *shard[R, M]) Ended() bool { return s.phase.Load() == stopped }

func (s *shard[R, M]) OnLoaded(f func(m M)) {
	s.loop.Do(func() {
		switch s.phase.Load() {
		case loading:
			s.onLoaded = append(s.onLoaded, f)
		case leading:
			f(s.machine)
		}
	})
}

func (s *shard[R, M]) Decide(decide func(m M) []R, answered func(error)) {
	s.decideBatches(oneBatch(decide), answered)
}

// decideBatches is like Decide, but for a decision that returns several batches. The batches are appended before any
// other decision runs. If a batch cannot be appended, the batches before it remain in the log.
func (s *shard[R, M]) decideBatches(decide func(m M) [][]R, answered func(error)) {
	s.loop.Do(func() { s.submit(decide, answered, false) })
}

// oneBatch converts a decision that returns records into one that returns batches.
func oneBatch[R any, M Machine[R]](decide func(m M) []R) func(m M) [][]R {
	return func(m M) [][]R {
		if records := decide(m); len(records) > 0 {
			return [][]R{records}
		}
		return nil
	}
}

func (s *shard[R, M]) After(d time.Duration, decide func(m M) []R) (stop func()) {
	return s.loop.After(d, func() { s.submit(oneBatch(decide), func(error) {}, true) })
}

func (s *shard[R, M]) Resign() {
	s.stopListening()
	s.loop.Do(func() { s.finish(nil) })
}

// stopListening unsubscribes the shard from the log. When it returns, the shard is unsubscribed, even if another
// goroutine made the first call. Later calls do nothing, so they cannot unsubscribe the next shard on the same log.
func (s *shard[R, M]) stopListening() { s.unsubscribe.Do(func() { s.log.OnCommitted(nil) }) }

// errStepDone stops reading the log at the end of a loading step.
var errStepDone = errors.New("end of a loading step")

// load replays one part of the log and queues the next, so that the loop can answer decisions in between.
func (s *shard[R, M]) load() {
	if s.phase.Load() != loading {
		return
	}
	size, more := 0, false
	err := s.log.Read(s.resume, func(offset int64, batch []byte) error {
		if size > loadStep {
			s.resume, more = offset, true // the next step starts with this batch
			return errStepDone
		}
		size += len(batch)
		s.end = max(s.end, offset+1)
		return s.replay(offset, batch)
	})
	switch {
	case more:
		s.loop.Do(s.load)
	case err != nil:
		s.finish(fmt.Errorf("load %s: %w", s.name, err))
	default:
		s.lead()
	}
}

func (s *shard[R, M]) replay(offset int64, batch []byte) error {
	err := s.codec.Decode(offset, batch, func(offset int64, record R) {
		s.end = max(s.end, offset+1)
		s.machine.Replay(offset, record)
	})
	if err != nil {
		return fmt.Errorf("batch at offset %d: %w", offset, err)
	}
	return nil
}

func (s *shard[R, M]) lead() {
	s.phase.Store(leading)
	for _, f := range s.onLoaded {
		f(s.machine)
	}
	s.onLoaded = nil
}

// submit runs a decision, or defers it while too many bytes are uncommitted. A decision triggered by a timer never
// times out, because nothing would retry it.
func (s *shard[R, M]) submit(decide func(m M) [][]R, answered func(error), timer bool) {
	switch s.phase.Load() {
	case loading:
		answered(kafka.CoordinatorLoadInProgress)
	case stopped:
		answered(kafka.NotCoordinator)
	default:
		since := time.Time{}
		if !timer {
			since = s.startTimeout()
		}
		if s.uncommitted >= maxUncommitted || len(s.deferred) > 0 {
			s.deferred = append(s.deferred, deferredDecision[R, M]{decide, answered, since})
			return
		}
		s.execute(decide, answered, since)
		s.answerCommitted()
	}
}

// execute runs a decision, appends and replays its records, and parks the answer.
func (s *shard[R, M]) execute(decide func(m M) [][]R, answered func(error), since time.Time) {
	size := int64(0)
	for _, records := range decide(s.machine) {
		batch, err := s.codec.Encode(records, s.rt.Now().UnixMilli())
		if err != nil {
			s.park(size, failWhenCommitted(answered, err), since)
			return
		}
		next, err := s.log.Append(s.epoch, batch)
		switch {
		case rejected(err):
			s.park(size, failWhenCommitted(answered, err), since)
			return
		case err != nil:
			s.parked = append(s.parked, parkedAnswer{answered: answered})
			s.finish(fmt.Errorf("append to %s in epoch %d: %w", s.name, s.epoch, err))
			return
		}
		must.Be(next > s.end, "%s: append returned end offset %d, but the log already ended at %d", s.name, next, s.end)
		s.end = next
		size += int64(len(batch))
		if err := s.replay(next-s.span(records), batch); err != nil {
			s.parked = append(s.parked, parkedAnswer{answered: answered})
			s.finish(fmt.Errorf("replay records appended to %s: %w", s.name, err))
			return
		}
	}
	s.park(size, answered, since)
}

// rejected reports whether the log rejected a batch without writing anything, because the batch is too large, its
// producer has been fenced, or it is a transaction marker from a fenced coordinator.
func rejected(err error) bool {
	switch kafka.AsErrorCode(err) {
	case kafka.MessageTooLarge, kafka.RecordListTooLarge, kafka.InvalidProducerEpoch, kafka.TransactionCoordinatorFenced:
		return true
	}
	return false
}

// span returns the number of offsets that the records occupy as one batch.
func (s *shard[R, M]) span(records []R) int64 {
	if _, ok := s.codec.(BatchNumbered); ok {
		return 1
	}
	return int64(len(records))
}

// failWhenCommitted wraps answered so that it reports err instead of success. The shard calls the returned function
// once all records before the decision are committed.
func failWhenCommitted(answered func(error), err error) func(error) {
	return func(ended error) {
		if ended != nil {
			err = ended
		}
		answered(err)
	}
}

func (s *shard[R, M]) park(size int64, answered func(error), since time.Time) {
	s.uncommitted += size
	s.parked = append(s.parked, parkedAnswer{end: s.end, size: size, answered: answered, since: since})
}

// startTimeout returns the current time, and makes sure that a timer will call expire. If decisions do not time out, it
// returns the zero time.
func (s *shard[R, M]) startTimeout() time.Time {
	if s.commitTimeout == 0 {
		return time.Time{}
	}
	if !s.expiring {
		s.expiring = true
		s.loop.After(s.commitTimeout, s.expire)
	}
	return s.rt.Now()
}

// expire fails the decisions that have timed out. If a decision has already appended records, they may still be
// committed, so its entry stays in s.parked with a nil callback.
func (s *shard[R, M]) expire() {
	s.expiring = false
	if s.phase.Load() != leading {
		return
	}
	oldest := s.rt.Now().Add(-s.commitTimeout)
	var expired []func(error)
	next := time.Time{} // when the oldest remaining decision was submitted
	for n := range s.parked {
		switch p := &s.parked[n]; {
		case p.answered == nil || p.since.IsZero():
		case p.since.After(oldest):
			next = p.since
		default:
			expired = append(expired, p.answered)
			p.answered = nil
		}
		if !next.IsZero() {
			break
		}
	}
	s.parked = slices.DeleteFunc(s.parked, func(p parkedAnswer) bool { return p.answered == nil && p.size == 0 })
	s.deferred = slices.DeleteFunc(s.deferred, func(d deferredDecision[R, M]) bool {
		if d.since.After(oldest) && next.IsZero() {
			next = d.since
		}
		if d.since.IsZero() || d.since.After(oldest) {
			return false
		}
		expired = append(expired, d.answered)
		return true
	})
	if !next.IsZero() {
		s.expiring = true
		s.loop.After(next.Sub(oldest), s.expire)
	}
	for _, answered := range expired {
		answered(kafka.RequestTimedOut)
	}
}

// committedTo stores the offset up to which the log is committed. The log calls it often and from any goroutine, so it
// queues at most one turn of the loop at a time.
func (s *shard[R, M]) committedTo(end int64) {
	for {
		known := s.committed.Load()
		if end <= known {
			return
		}
		if s.committed.CompareAndSwap(known, end) {
			break
		}
	}
	if s.turnQueued.CompareAndSwap(false, true) {
		s.loop.Do(func() {
			s.turnQueued.Store(false)
			s.answerCommitted()
		})
	}
}

// answerCommitted answers the decisions whose records are committed, and runs deferred decisions while the uncommitted
// bytes stay below maxUncommitted.
func (s *shard[R, M]) answerCommitted() {
	for s.phase.Load() == leading {
		committed, done := s.committed.Load(), 0
		for done < len(s.parked) && s.parked[done].end <= committed {
			s.uncommitted -= s.parked[done].size
			done++
		}
		ready := s.parked[:done:done]
		s.parked = s.parked[done:]
		for _, p := range ready {
			if p.answered != nil {
				p.answered(nil)
			}
		}
		if len(s.deferred) == 0 || s.uncommitted >= maxUncommitted {
			return
		}
		next := s.deferred[0]
		s.deferred = s.deferred[1:]
		s.execute(next.decide, next.answered, next.since)
	}
}

// finish ends the shard and fails all unanswered decisions.
func (s *shard[R, M]) finish(err error) {
	if s.phase.Load() == stopped {
		return
	}
	s.phase.Store(stopped)
	s.stopListening()
	parked, deferred := s.parked, s.deferred
	s.parked, s.deferred, s.onLoaded, s.uncommitted = nil, nil, nil, 0
	for _, p := range parked {
		if p.answered != nil {
			p.answered(kafka.NotCoordinator)
		}
	}
	for _, d := range deferred {
		d.answered(kafka.NotCoordinator)
	}
	if s.ended != nil {
		s.ended(err)
	}
}
