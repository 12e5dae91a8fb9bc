package share

import (
	"slices"
	"sort"
	"time"

	"github.com/gregorhq/gregor/internal/broker/sharestate"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// window is the delivery state of all offsets from a share partition's start offset on. It does no I/O and has no
// clock.
//
// Members usually acquire and acknowledge many adjacent records at once, so the window stores spans of offsets instead
// of single offsets. The spans are sorted and adjacent. The last one, the tail, contains the offsets that have never
// been delivered, and has no end. Changing a range of offsets splits the spans at both ends of the range, and
// window.compact later merges adjacent spans that have the same status.
type window struct {
	spans []span
	dirty bool // there are changes that takeChanges has not returned yet
}

// span is a range of offsets with the same status.
type span struct {
	first, last int64
	status
}

type status struct {
	holder *member // the member that has acquired the records, if any
	// until is when the lock of acquired records expires, or when available records can be delivered again. It is in
	// Unix nanoseconds, and 0 if it does not apply.
	until int64
	// since is when acquired records were delivered, or when the wait of available records began, if until is set.
	since int64
	count int16 // deliveries so far
	// batch is the number of records that were first delivered together with these; see acquisition.isolation. It is 0
	// for records that have not been delivered, or are done.
	batch    int16
	state    sharestate.Delivery
	dirty    bool // the share coordinator does not know this status yet
	rejected bool // the records are archiving because of a rejection, not the delivery limit
}

const (
	available    = sharestate.Available
	acquired     = sharestate.Acquired
	acknowledged = sharestate.Acknowledged
	archiving    = sharestate.Archiving
	archived     = sharestate.Archived
)

// maxWindow limits how far beyond the start offset records are delivered, and thus the number of spans. It is also the
// highest valid value of share.partition.max.record.locks. A fetch may exceed that setting to complete a batch, but it
// never exceeds maxWindow.
const maxWindow = 10_000

// newWindow returns the window for a stored state. The state does not say when records were released, so they wait
// for a full redelivery delay, unless they are known to have waited.
func newWindow(start int64, stored []sharestate.Batch, s *Settings, now time.Time, waited bool) window {
	w := window{spans: []span{{first: start, last: sharestate.MaxOffset}}}
	for _, b := range stored {
		w.change(max(b.First, start), b.Last, func(st *status) {
			st.state, st.count, st.rejected = b.State, b.Count, b.State == archiving && b.Count < s.DeliveryLimit
			if b.State == available || b.State == acquired {
				st.state = available
				if !waited {
					st.wait(s, now.UnixNano())
				}
				if b.Count > 0 {
					st.batch = int16(min(b.Last-b.First+1, maxWindow))
				}
			}
		})
	}
	w.compact()
	return w
}

// wait sets when available records can be delivered again.
func (st *status) wait(s *Settings, released int64) {
	st.since, st.until = 0, 0
	if delay := s.delay(st.count); delay > 0 {
		st.since, st.until = released, released+int64(delay)
	}
}

// retime gives the records that wait for a redelivery the delay of new settings.
func (w *window) retime(s *Settings) {
	for i := range w.spans {
		if st := &w.spans[i].status; st.isWaiting() {
			st.wait(s, st.since)
		}
	}
}

// start returns the offset of the first record that is not done.
func (w *window) start() int64 { return w.spans[0].first }

// end returns the offset after the last record that has been delivered or skipped.
func (w *window) end() int64 { return w.spans[len(w.spans)-1].first }

// find returns the index of the span that contains an offset, or 0 for an offset below the start.
func (w *window) find(offset int64) int {
	return sort.Search(len(w.spans), func(i int) bool { return w.spans[i].last >= offset })
}

// split makes sure that a span begins at an offset, and returns the index of that span.
func (w *window) split(offset int64) int {
	i := w.find(offset)
	if w.spans[i].first >= offset {
		return i
	}
	w.spans = slices.Insert(w.spans, i, w.spans[i])
	w.spans[i].last, w.spans[i+1].first = offset-1, offset
	return i + 1
}

// change calls f for the status of the offsets from first to last. It ignores offsets below the start.
func (w *window) change(first, last int64, f func(*status)) {
	if last < max(first, w.start()) {
		return
	}
	from := w.split(first)
	for i, to := from, w.split(last+1); i < to; i++ {
		f(&w.spans[i].status)
		w.dirty = w.dirty || w.spans[i].dirty
	}
}

// compact joins adjacent spans with the same status, and moves the start past the records that are done.
func (w *window) compact() {
	kept := w.spans[:0]
	for _, s := range w.spans {
		switch n := len(kept) - 1; {
		case n < 0 && s.state.Done():
			w.dirty = true
		case n >= 0 && kept[n].status == s.status:
			kept[n].last = s.last
		default:
			kept = append(kept, s)
		}
	}
	clear(w.spans[len(kept):])
	if w.spans = kept; cap(kept) > 64 && cap(kept) > 4*len(kept) {
		w.spans = slices.Clone(kept)
	}
}

// acquire gives available records to a member.
func (w *window) acquire(first, last int64, holder *member, now, until int64) {
	w.change(first, last, func(st *status) {
		st.state, st.holder, st.since, st.until = acquired, holder, now, until
		st.count++
	})
}

// markBatch records that a range of records has been delivered together, for the first time.
func (w *window) markBatch(first, last int64) {
	w.change(first, last, func(st *status) { st.batch = int16(min(last-first+1, maxWindow)) })
}

// skip archives the available offsets in a range, because they have no records to deliver.
func (w *window) skip(first, last int64) {
	w.change(first, last, func(st *status) {
		if st.state == available {
			*st = status{state: archived, count: st.count, dirty: true}
		}
	})
}

// release makes acquired records available again, unless they have reached the delivery limit.
func (st *status) release(s *Settings, now time.Time) {
	if st.count >= s.DeliveryLimit {
		st.giveUp(s, false)
		return
	}
	*st = status{state: available, count: st.count, batch: st.batch, dirty: true}
	st.wait(s, now.UnixNano())
}

// giveUp archives records. If the group has a dead letter topic, they stay in the archiving state until their dead
// letters are written.
func (st *status) giveUp(s *Settings, rejected bool) {
	*st = status{state: archived, count: st.count, dirty: true}
	if s.DeadLetters != "" {
		st.state, st.rejected = archiving, rejected
	}
}

// releaseAll releases all records that a member holds.
func (w *window) releaseAll(holder *member, s *Settings, now time.Time) {
	for i := range w.spans {
		if st := &w.spans[i].status; st.holder == holder {
			st.release(s, now)
			w.dirty = true
		}
	}
}

// expire releases the records whose locks have expired, and ends the redelivery delays that have passed.
func (w *window) expire(s *Settings, now time.Time) {
	for i := range w.spans {
		switch st := &w.spans[i].status; {
		case st.until == 0 || st.until > now.UnixNano():
		case st.state == acquired:
			st.release(s, now)
			w.dirty = true
		default:
			st.since, st.until = 0, 0
		}
	}
}

// nextDeadline returns the earliest time at which expire has something to do, or 0.
func (w *window) nextDeadline() (at int64) {
	for i := range w.spans {
		if until := w.spans[i].until; until != 0 && (at == 0 || until < at) {
			at = until
		}
	}
	return at
}

// has reports whether any record is in the given state.
func (w *window) has(state sharestate.Delivery) bool {
	return slices.ContainsFunc(w.spans, func(s span) bool { return s.state == state })
}

// The types of acknowledgements.
const (
	ackGap     = 0 // the offset has no record
	ackAccept  = 1
	ackRelease = 2
	ackReject  = 3
	ackRenew   = 4 // KIP-1222
)

// Acknowledgement acknowledges a range of offsets. Types has either a single element that applies to all offsets, or
// one element per offset.
type Acknowledgement struct {
	First, Last int64
	Types       []int8
}

// check returns an error unless a member holds all records that it acknowledges. Records below the start are done, and
// are ignored.
func (w *window) check(holder *member, acks []Acknowledgement) kafka.Error {
	for _, a := range acks {
		if a.Last < w.start() {
			continue
		}
		if a.Last >= w.end() {
			code := kafka.InvalidRequest
			if w.start() == w.end() { // as in Kafka; a new leader has no records in flight
				code = kafka.InvalidRecordState
			}
			return kafka.Error{Code: code, Message: "The record has not been acquired from this leader."}
		}
		for i := w.find(a.First); w.spans[i].first <= a.Last; i++ {
			if w.spans[i].holder != holder {
				return kafka.Error{Code: kafka.InvalidRecordState,
					Message: "The member does not hold the record. Its lock may have expired."}
			}
		}
	}
	return kafka.Error{}
}

// acknowledge applies acknowledgements that have passed check.
func (w *window) acknowledge(acks []Acknowledgement, s *Settings, now time.Time) {
	succeeded := int64(0) // the time of the latest delivery that is accepted
	for _, a := range acks {
		for from := 0; from < len(a.Types); {
			kind, to := a.Types[from], from+1
			for to < len(a.Types) && a.Types[to] == kind {
				to++
			}
			first, last := a.First+int64(from), a.First+int64(to)-1
			if len(a.Types) == 1 {
				last = a.Last
			}
			w.change(first, last, func(st *status) {
				if kind == ackAccept {
					succeeded = max(succeeded, st.since)
				}
				st.acknowledge(kind, s, now)
			})
			from = to
		}
	}
	if succeeded != 0 && s.backsOff() {
		w.endBackoff(s, succeeded)
	}
}

func (st *status) acknowledge(kind int8, s *Settings, now time.Time) {
	switch kind {
	case ackGap:
		*st = status{state: archived, count: st.count, dirty: true}
	case ackAccept:
		*st = status{state: acknowledged, count: st.count, dirty: true}
	case ackRelease:
		st.release(s, now)
	case ackReject:
		st.giveUp(s, true)
	case ackRenew:
		st.until = now.Add(s.LockDuration).UnixNano()
	}
}

// takeChanges returns the changes that have not been sent to the share coordinator yet. The caller must call
// window.compact first. Locks are not stored, so an acquired record is stored as available, with the delivery count
// that it had before it was acquired.
func (w *window) takeChanges() sharestate.State {
	change, complete := sharestate.State{Start: w.start()}, int64(0)
	for i := range w.spans {
		s := &w.spans[i]
		b := sharestate.Batch{First: s.first, Last: s.last, State: s.state, Count: s.count}
		if s.state == acquired {
			b.State, b.Count = available, s.count-1
		}
		if s.dirty && (b.State != available || b.Count > 0) {
			change.Batches = append(change.Batches, b)
		}
		if s.dirty = false; s.state.Done() {
			complete += s.last - s.first + 1
		}
	}
	change.Complete, w.dirty = int32(min(complete, 1<<31-1)), false
	if w.end() == 0 {
		change.Complete = nothingDelivered
	}
	return change
}

// restoreChanges undoes takeChanges, after a write has failed.
func (w *window) restoreChanges() {
	for i := range w.spans {
		s := &w.spans[i]
		s.dirty = s.count > 0 || s.state != available
	}
	w.dirty = true
}

// run is a range of records that can be acquired.
type run struct {
	first, last int64
	count       int16 // deliveries so far
	batch       int16 // see status.batch
}

// deliverable appends the records below limit that can be acquired now.
func (w *window) deliverable(to []run, limit int64) []run {
	for _, s := range w.spans {
		if s.first >= limit {
			break
		}
		if s.state != available || s.until != 0 {
			continue
		}
		if n := len(to) - 1; n >= 0 && to[n].last+1 == s.first && to[n].count == s.count && to[n].batch == s.batch {
			to[n].last = min(s.last, limit-1)
		} else {
			to = append(to, run{s.first, min(s.last, limit-1), s.count, s.batch})
		}
	}
	return to
}
