package streams

import (
	"fmt"
	"iter"
	"math"
	"time"

	"github.com/gregorhq/gregor/streams/internal/order"
)

// Windows assigns records to time windows (Java's Windows). [Tumbling], [Hopping] and [Unlimited] return the usual
// kinds. Implement the interface for other kinds, such as calendar days in a time zone.
type Windows interface {
	// WindowsFor returns the start and end of each window that contains the time t, ordered by start. The start is
	// inclusive and the end is exclusive. No two windows may have the same start.
	WindowsFor(t time.Time) iter.Seq2[time.Time, time.Time]
	// Size returns the length of the longest window.
	Size() time.Duration
	// GracePeriod returns how long a window still accepts late records after it has ended.
	GracePeriod() time.Duration
}

// TimeWindows are windows of a fixed size. They are aligned to the epoch: each starts at a multiple of the advance
// interval.
type TimeWindows struct {
	size, advance, grace time.Duration
	hasGrace             bool
}

// Tumbling returns windows that follow each other without gaps or overlaps (TimeWindows.ofSizeAndGrace). They need
// [TimeWindows.WithGrace].
func Tumbling(size time.Duration) TimeWindows { return TimeWindows{size: size, advance: size} }

// Hopping returns overlapping windows: a new one starts every advance interval (TimeWindows.advanceBy). They need
// [TimeWindows.WithGrace].
func Hopping(size, advance time.Duration) TimeWindows {
	return TimeWindows{size: size, advance: advance}
}

// WithGrace sets how long a window still accepts late records after it has ended, measured in stream time. There is no
// default. With 0, a record that is 1 ms out of order can be dropped.
func (w TimeWindows) WithGrace(d time.Duration) TimeWindows {
	w.grace, w.hasGrace = d, true
	return w
}

func (w TimeWindows) namesGrace() bool { return w.hasGrace }

// Size implements Windows.
func (w TimeWindows) Size() time.Duration { return w.size }

// GracePeriod implements Windows.
func (w TimeWindows) GracePeriod() time.Duration { return w.grace }

// WindowsFor implements Windows.
func (w TimeWindows) WindowsFor(t time.Time) iter.Seq2[time.Time, time.Time] {
	return func(yield func(_, _ time.Time) bool) {
		size, advance, at := w.size.Milliseconds(), w.advance.Milliseconds(), t.UnixMilli()
		for start := max(0, at-size+advance) / advance * advance; start <= at; start += advance {
			if !yield(time.UnixMilli(start), time.UnixMilli(start+size)) {
				return
			}
		}
	}
}

// Unlimited returns a single window that never ends, which contains all records since start (Java's UnlimitedWindows).
func Unlimited(start time.Time) Windows { return unlimited{start} }

type unlimited struct{ start time.Time }

func (w unlimited) Size() time.Duration        { return math.MaxInt64 }
func (w unlimited) GracePeriod() time.Duration { return 0 }
func (w unlimited) WindowsFor(t time.Time) iter.Seq2[time.Time, time.Time] {
	return func(yield func(_, _ time.Time) bool) {
		if !t.Before(w.start) {
			yield(w.start, time.UnixMilli(math.MaxInt64))
		}
	}
}

// SlidingWindows are windows of a fixed size that are aligned to the records instead of the epoch (Java's
// SlidingWindows, KIP-450). For each record, one window ends at its timestamp. Another starts 1 ms after that
// timestamp, unless that window would be empty. Start and end are both inclusive.
type SlidingWindows struct {
	difference, grace time.Duration
	hasGrace          bool
}

// Sliding returns windows of records whose timestamps differ by at most d (SlidingWindows.ofTimeDifferenceAndGrace).
// They need [SlidingWindows.WithGrace].
func Sliding(d time.Duration) SlidingWindows { return SlidingWindows{difference: d} }

// WithGrace sets how long a window still accepts late records after it has ended, measured in stream time. There is no
// default. With 0, a record that is 1 ms out of order can be dropped.
func (w SlidingWindows) WithGrace(d time.Duration) SlidingWindows {
	w.grace, w.hasGrace = d, true
	return w
}

// SessionWindows group each key's records into sessions. A session ends when no record arrives for longer than the
// inactivity gap (Java's SessionWindows).
type SessionWindows struct {
	gap, grace time.Duration
	hasGrace   bool
}

// Sessions returns session windows with the given inactivity gap (SessionWindows.ofInactivityGapAndGrace). They need
// [SessionWindows.WithGrace].
func Sessions(gap time.Duration) SessionWindows { return SessionWindows{gap: gap} }

// WithGrace sets how long a session still accepts late records after its inactivity gap has passed, measured in stream
// time. There is no default.
func (w SessionWindows) WithGrace(d time.Duration) SessionWindows {
	w.grace, w.hasGrace = d, true
	return w
}

// requireGrace records an error for a window whose grace period was not chosen. No default suits all inputs: a short one drops
// records, and a long one delays final results.
func requireGrace(b *Builder, hasGrace bool) {
	if !hasGrace {
		b.fail("the window has no grace period: add WithGrace, with the longest time by which a record can be out of order; " +
			"version 0.9 used WithGrace(0), which loses such records, and either choice keeps the state")
	}
}

// check records an error if the sessions are invalid.
func (w SessionWindows) check(b *Builder) {
	requireGrace(b, w.hasGrace)
	if w.gap < time.Millisecond {
		b.fail("the inactivity gap of sessions must be at least 1ms (got %v)", w.gap)
	}
}

// windowSpec describes time windows or sliding windows, and when their results are emitted. Either windows or sliding
// is set.
type windowSpec struct {
	windows         Windows
	sliding         *SlidingWindows
	emitOnClose     bool
	segmentedExpiry bool // set by WithRocksDBExpiry: closed windows may expire before their results are emitted
}

// check records an error if the windows are invalid.
func (w windowSpec) check(b *Builder) {
	if w.sliding != nil {
		requireGrace(b, w.sliding.hasGrace)
	} else if fixed, ok := w.windows.(interface{ namesGrace() bool }); ok { // other kinds have their own GracePeriod
		requireGrace(b, fixed.namesGrace())
	}
	if t, ok := w.windows.(TimeWindows); ok && (t.size < time.Millisecond || t.advance < time.Millisecond || t.advance > t.size) {
		b.fail("invalid windows: size %v, advance %v; the advance must be between 1ms and the size", t.size, t.advance)
	}
	if w.sliding != nil && w.sliding.difference < 0 {
		b.fail("the time difference of sliding windows must not be negative (got %v)", w.sliding.difference)
	}
}

// describe returns what determines the bounds of the windows. Manifests store the text.
func (w windowSpec) describe() string {
	switch kind := w.windows.(type) {
	case nil:
		return fmt.Sprintf("sliding %v", w.sliding.difference)
	case TimeWindows:
		return fmt.Sprintf("%v every %v", kind.size, kind.advance)
	case unlimited:
		return fmt.Sprintf("since %v", kind.start.UTC().Format(time.RFC3339Nano))
	}
	return fmt.Sprintf("up to %v", w.windows.Size())
}

// maxRetention is effectively infinite, but small enough that sums do not overflow.
const maxRetention = math.MaxInt64 / 8

func (w windowSpec) size() int64 {
	if w.sliding != nil {
		return w.sliding.difference.Milliseconds()
	}
	if w.windows.Size() == math.MaxInt64 {
		return maxRetention
	}
	return w.windows.Size().Milliseconds()
}

func (w windowSpec) grace() int64 {
	if w.sliding != nil {
		return w.sliding.grace.Milliseconds()
	}
	return w.windows.GracePeriod().Milliseconds()
}

// slack returns the extra time, in ms, for which a store keeps windows whose results are emitted on close. Without this
// extra time, a window could expire at the moment it closes, and its result would be lost. Java's in-memory stores lose
// results in this way.
func (w windowSpec) slack() int64 { return max(w.size(), 60_000) }

func (w windowSpec) retention() int64 {
	r := w.size() + w.grace()
	if w.sliding != nil {
		r += w.size() // a record may change the windows of earlier records
	}
	return min(r, maxRetention)
}

// extraRetention returns the time, in ms, that the store adds to its retention. This extra time does not apply to the
// changelog topic, whose settings must match Java's.
func (w windowSpec) extraRetention() int64 {
	switch {
	case w.emitOnClose && w.segmentedExpiry:
		return 1 // Java's store for this case also keeps rows 1 ms longer
	case w.emitOnClose:
		return w.slack()
	case w.sliding != nil && !w.segmentedExpiry:
		return 1 // a record at the very end of the grace period still needs the window that ends where its own starts
	}
	return 0
}

// finalAfter returns how long after its end a window closes.
func (w windowSpec) finalAfter() int64 {
	if w.sliding != nil {
		return w.grace() + 1 // its end is inclusive
	}
	return w.grace()
}

// earliestOpenStart returns a time before which no open window starts. The close argument is as for closed.
func (w windowSpec) earliestOpenStart(close int64) int64 {
	if w.sliding != nil {
		return max(close-w.size(), 0)
	}
	for start := range w.windows.WindowsFor(time.UnixMilli(close)) {
		return start.UnixMilli()
	}
	return close
}

// windowEnd returns the end of the window with the given start.
func (w windowSpec) windowEnd(start int64) int64 {
	if w.sliding != nil {
		return start + w.size()
	}
	for s, e := range w.windows.WindowsFor(time.UnixMilli(start)) {
		if s.UnixMilli() == start {
			return e.UnixMilli()
		}
	}
	return start + w.size()
}

// closed reports whether a window with this end has closed. The close argument is stream time minus the grace period.
func (w windowSpec) closed(end, close int64) bool {
	if w.sliding != nil {
		return end < close
	}
	return end <= close
}

// WindowedBy groups the stream by time window as well as by key (KGroupedStream.windowedBy).
func (g *GroupedStream[K, V]) WindowedBy(w Windows) *WindowedStream[K, V] {
	spec := windowSpec{windows: w}
	spec.check(g.s.b)
	return &WindowedStream[K, V]{g: g, w: spec}
}

// WindowedBySliding groups the stream by sliding window as well as by key (KGroupedStream.windowedBy).
func (g *GroupedStream[K, V]) WindowedBySliding(w SlidingWindows) *WindowedStream[K, V] {
	spec := windowSpec{sliding: &w}
	spec.check(g.s.b)
	return &WindowedStream[K, V]{g: g, w: spec}
}

// WindowedBySession groups the stream by session as well as by key (KGroupedStream.windowedBy).
func (g *GroupedStream[K, V]) WindowedBySession(w SessionWindows) *SessionWindowedStream[K, V] {
	w.check(g.s.b)
	return &SessionWindowedStream[K, V]{g: g, w: w}
}

// A WindowedStream is a stream grouped by key and time window (Java's TimeWindowedKStream). Aggregate it with
// [CountByWindow], [ReduceByWindow] or [AggregateByWindow].
type WindowedStream[K, V any] struct {
	g *GroupedStream[K, V]
	w windowSpec
}

// EmitOnWindowClose emits only the final result of each window, when stream time has passed its end and grace period
// (EmitStrategy.onWindowClose, KIP-825). By default, every update is emitted.
func (g *WindowedStream[K, V]) EmitOnWindowClose() *WindowedStream[K, V] {
	c := *g
	c.w.emitOnClose = true
	return &c
}

// A SessionWindowedStream is a stream grouped by key and session (Java's SessionWindowedKStream). Aggregate it with
// [CountBySession], [ReduceBySession] or [AggregateBySession].
type SessionWindowedStream[K, V any] struct {
	g       *GroupedStream[K, V]
	w       SessionWindows
	onClose bool
}

// EmitOnWindowClose emits only the final result of each session, when stream time has passed its end, inactivity gap
// and grace period.
func (g *SessionWindowedStream[K, V]) EmitOnWindowClose() *SessionWindowedStream[K, V] {
	c := *g
	c.onClose = true
	return &c
}

// closeEmitter decides when the results of closed windows are emitted.
type closeEmitter struct {
	enabled   bool
	task      *streamTask
	store     string
	slack     int64
	next      int64  // wall clock time, in ms, at which results are next due
	closeTime *int64 // see streamTask.closeTime
	clock     *heldClock
}

func newCloseEmitter(t *streamTask, store string, on bool, slack, expired int64) closeEmitter {
	return closeEmitter{enabled: on, task: t, store: store, slack: slack, closeTime: t.closeTime(store, expired)}
}

// startClock lets windows close only up to the operator's horizon. When that moves, their results do not wait for
// Config.EmitInterval, because the operators after this one move on too.
func (c *closeEmitter) startClock(operator timedOperator) {
	operator.store = c.store
	operator.catchUp = func(to int64) {
		c.next = 0
		operator.advance(to)
	}
	c.clock = c.task.heldClock(operator)
	// A suppression has one time for all inputs of a cogroup. None of them may change a window that it has emitted.
	if n := c.clock.node; n.isSuppressed && n.sharesStores {
		shared := c.task.clockOf[c.task.topology.writersOf(c.store)[0]]
		if shared.closeTime == nil {
			shared.closeTime = c.closeTime
		}
		*shared.closeTime = max(*shared.closeTime, *c.closeTime)
		c.closeTime = shared.closeTime
	}
}

// heldFrom returns the earliest timestamp of an open window, unless all records were earlier.
func (c *closeEmitter) heldFrom(earliestOpen int64) int64 {
	if earliestOpen > *c.clock.seen {
		return order.NothingHeld
	}
	return earliestOpen
}

// emittedUntil returns the time up to which the results of closed windows have been emitted, or -1 if none have. The
// task commits this time together with its input offsets.
func (c *closeEmitter) emittedUntil() int64 {
	if at, ok := c.task.emitted[c.store]; ok {
		return at
	}
	return -1
}

// due reports whether it is time to emit the results of the windows that have closed since results were last emitted.
// It returns true at most once per Config.EmitInterval, unless stream time has advanced so far that windows could
// expire before their results are emitted. The close argument is stream time minus the grace period.
func (c *closeEmitter) due(close int64) bool {
	if !c.enabled || close <= c.emittedUntil() {
		return false
	}
	if c.task.now < c.next && close-max(c.emittedUntil(), 0) < c.slack {
		return false
	}
	c.next = c.task.now + c.task.config.EmitInterval.Milliseconds()
	return true
}
