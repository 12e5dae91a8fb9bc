package store

import (
	"cmp"
	"iter"
	"math"
	"slices"

	"github.com/tidwall/btree"
)

// minSegment is the minimum length of a segment in milliseconds, as in Java's RocksDB stores.
const minSegment = 60_000

// Expiry determines how long a store keeps rows. A row expires once the store has seen a timestamp that is at least
// Retention milliseconds later than the row's time.
//
// If Exactly is set, no method returns an expired row, as in Java's in-memory stores. Otherwise, the store deletes rows
// in segments of at least a minute, as in Java's RocksDB stores: until the whole segment has expired, [Session].FindAll
// still returns an expired row. The other methods never return expired rows.
type Expiry struct {
	Retention int64
	Exactly   bool
	Horizon   *Horizon
}

// SegmentSize returns the length of a segment in milliseconds.
func (e Expiry) SegmentSize() int64 { return max(e.Retention/2, minSegment) }

// Span is a row of a window or session store. Time determines when the row expires. Rest distinguishes rows with the
// same key and time: it is the sequence number in a window store, and the session start in a session store.
type Span struct {
	Key   string
	Time  int64
	Rest  int64
	Value []byte
}

func byKey(a, b Span) bool {
	return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Time, b.Time), cmp.Compare(a.Rest, b.Rest)) < 0
}

// CompareSpans orders spans by time, then by Rest, then by key.
func CompareSpans(a, b Span) int {
	return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.Rest, b.Rest), cmp.Compare(a.Key, b.Key))
}

// SpanStore stores spans in memory or on disk.
type SpanStore interface {
	// Put sets a row. A nil value deletes it. Put returns false if the row is too old to be stored.
	Put(row Span) bool
	// Get returns the value of a row, or nil.
	Get(key []byte, time, rest int64) []byte
	// Fetch returns the rows of a key with from <= time <= to, ordered by time.
	Fetch(key []byte, from, to int64) []Span
	// FetchAll returns the rows of all keys with from <= time <= to, in the order of [CompareSpans].
	FetchAll(from, to int64) []Span
	// LaterSegments returns the rows of the segments after that of Observed. The store must not change meanwhile.
	LaterSegments() iter.Seq[Span]
	// Observed returns the store's time: the highest that it has seen within its horizon, or -1 before the first row.
	Observed() int64
	// Oldest returns the earliest time that has not expired.
	Oldest() int64
	// OldestStored returns the earliest time for which rows are still stored; see [Expiry].
	OldestStored() int64
}

// spans implements SpanStore in memory. Rows are grouped into segments, which expire as a whole, and are ordered by key
// within a segment. The time index speeds up queries for all keys in a time range. Aggregations that emit their results
// when a window closes use such queries.
type spans struct {
	expiry   Expiry
	observed int64
	segments btree.Map[int64, *btree.BTreeG[Span]]
	times    *btree.BTreeG[Span]
}

func newSpans(e Expiry, timeIndex bool) *spans {
	s := &spans{expiry: e, observed: -1}
	if timeIndex {
		s.times = btree.NewBTreeG(func(a, b Span) bool { return CompareSpans(a, b) < 0 })
	}
	return s
}

func (s *spans) Observed() int64     { return s.observed }
func (s *spans) Oldest() int64       { return s.expiry.Oldest(s.observed) }
func (s *spans) OldestStored() int64 { return s.expiry.OldestStored(s.observed) }

// Oldest returns the earliest time that has not expired. observed is the highest time that the store has seen, or -1
// before the first row.
func (e Expiry) Oldest(observed int64) int64 {
	if observed < 0 {
		return math.MinInt64
	}
	return observed - e.Retention + 1
}

// OldestStored returns the earliest time for which rows are still stored.
func (e Expiry) OldestStored(observed int64) int64 {
	if observed < 0 || e.Exactly {
		return e.Oldest(observed)
	}
	return e.Segment(observed-e.Retention) * e.SegmentSize()
}

// Segment returns the number of the segment that contains the given time. It rounds down, even for negative times.
func (e Expiry) Segment(time int64) int64 {
	size := e.SegmentSize()
	if time < 0 {
		return -1 - (-1-time)/size
	}
	return time / size
}

// segmentEnd returns the last time in the segment of the given one.
func (e Expiry) segmentEnd(time int64) int64 {
	start := e.Segment(time) * e.SegmentSize()
	return min(start, math.MaxInt64-e.SegmentSize()+1) + e.SegmentSize() - 1
}

func (s *spans) Put(row Span) (kept bool) {
	s.observed = max(s.observed, s.expiry.Horizon.Limit(row.Time))
	s.expire()
	if row.Time < s.OldestStored() {
		return false
	}
	id := s.expiry.Segment(row.Time)
	segment, ok := s.segments.Get(id)
	if !ok {
		if row.Value == nil {
			return true
		}
		segment = btree.NewBTreeG(byKey)
		s.segments.Set(id, segment)
	}
	if row.Value == nil {
		segment.Delete(row)
		if s.times != nil {
			s.times.Delete(row)
		}
		return true
	}
	segment.Set(row)
	if s.times != nil {
		s.times.Set(row)
	}
	return true
}

func (s *spans) expire() {
	limit := s.expiry.Segment(s.OldestStored())
	for {
		id, segment, ok := s.segments.Min()
		if !ok || id >= limit {
			return
		}
		s.segments.Delete(id)
		if s.times != nil {
			segment.Scan(func(row Span) bool {
				s.times.Delete(row)
				return true
			})
		}
	}
}

func (s *spans) Get(key []byte, time, rest int64) []byte {
	if time < s.Oldest() {
		return nil
	}
	segment, ok := s.segments.Get(s.expiry.Segment(time))
	if !ok {
		return nil
	}
	row, _ := segment.Get(Span{Key: string(key), Time: time, Rest: rest})
	return row.Value
}

func (s *spans) Fetch(key []byte, from, to int64) (rows []Span) {
	from = max(from, s.Oldest())
	s.segments.Ascend(s.expiry.Segment(from), func(id int64, segment *btree.BTreeG[Span]) bool {
		segment.Ascend(Span{Key: string(key), Time: from, Rest: math.MinInt64}, func(row Span) bool {
			if row.Key != string(key) || row.Time > to {
				return false
			}
			rows = append(rows, row)
			return true
		})
		return id < s.expiry.Segment(to)
	})
	return rows
}

func (s *spans) LaterSegments() iter.Seq[Span] {
	return func(yield func(Span) bool) {
		more := true
		s.segments.Ascend(s.expiry.Segment(s.observed)+1, func(_ int64, segment *btree.BTreeG[Span]) bool {
			segment.Scan(func(row Span) bool {
				more = yield(row)
				return more
			})
			return more
		})
	}
}

func (s *spans) FetchAll(from, to int64) (rows []Span) {
	if s.times != nil {
		s.times.Ascend(Span{Time: from, Rest: math.MinInt64}, func(row Span) bool {
			if row.Time > to {
				return false
			}
			rows = append(rows, row)
			return true
		})
		return rows
	}
	s.segments.Ascend(s.expiry.Segment(from), func(id int64, segment *btree.BTreeG[Span]) bool {
		segment.Scan(func(row Span) bool {
			if from <= row.Time && row.Time <= to {
				rows = append(rows, row)
			}
			return true
		})
		return id < s.expiry.Segment(to)
	})
	slices.SortFunc(rows, CompareSpans)
	return rows
}

// A WindowRow is a row of a window store.
type WindowRow struct {
	Key   []byte
	Start int64
	Value []byte
}

// Window is a window store. Its rows are identified by key, window start and sequence number. The sequence number is 0
// unless the store allows several rows with the same key and start.
type Window interface {
	// Put sets a row. A nil value deletes it. Put returns false if the row is too old to be stored.
	Put(key []byte, start int64, seq int32, value []byte) bool
	// Get returns the value of a window with sequence number 0, or nil.
	Get(key []byte, start int64) []byte
	// GetNumbered is like Get, for any sequence number.
	GetNumbered(key []byte, start int64, seq int32) []byte
	// Fetch returns the windows of a key that start in [from, to], ordered by start.
	Fetch(key []byte, from, to int64) []WindowRow
	// FetchAll returns the windows of all keys that start in [from, to], ordered by start and key.
	FetchAll(from, to int64) []WindowRow
	// Oldest returns the earliest start that has not expired.
	Oldest() int64
}

// NewWindow returns an in-memory store. If timeIndex is set, it keeps an index by time, which makes FetchAll fast.
//
//go:noinline
func NewWindow(e Expiry, timeIndex bool) Window { return &window{newSpans(e, timeIndex)} }

type window struct{ rows SpanStore }

// WindowOver returns a window store backed by s.
func WindowOver(s SpanStore) Window { return &window{s} }

func (w *window) Put(key []byte, start int64, seq int32, value []byte) bool {
	return w.rows.Put(Span{Key: string(key), Time: start, Rest: int64(seq), Value: value})
}

func (w *window) Oldest() int64 { return w.rows.Oldest() }

func (w *window) Get(key []byte, start int64) []byte { return w.rows.Get(key, start, 0) }

func (w *window) GetNumbered(key []byte, start int64, seq int32) []byte {
	return w.rows.Get(key, start, int64(seq))
}

func (w *window) Fetch(key []byte, from, to int64) []WindowRow {
	return windowRows(w.rows.Fetch(key, from, to))
}

func (w *window) FetchAll(from, to int64) []WindowRow {
	return windowRows(w.rows.FetchAll(max(from, w.rows.Oldest()), to))
}

func windowRows(rows []Span) []WindowRow {
	out := make([]WindowRow, len(rows))
	for i, row := range rows {
		out[i] = WindowRow{[]byte(row.Key), row.Time, row.Value}
	}
	return out
}

// A SessionRow is a row of a session store.
type SessionRow struct {
	Key        []byte
	Start, End int64
	Value      []byte
}

// Session is a session store. Its rows are identified by key, session end and session start, and expire based on their
// end time.
type Session interface {
	// Put sets the value of a session. A nil value deletes it.
	Put(key []byte, start, end int64, value []byte)
	// Get returns the value of a session, or nil.
	Get(key []byte, start, end int64) []byte
	// Find returns the sessions of a key that end at earliestEnd or later and start at latestStart or earlier, ordered
	// by end.
	Find(key []byte, earliestEnd, latestStart int64) []SessionRow
	// FindAll returns the sessions of all keys that end in [from, to], ordered by end, start and key.
	FindAll(from, to int64) []SessionRow
	// Oldest returns the earliest end that has not expired.
	Oldest() int64
}

// NewSession returns an in-memory store. If timeIndex is set, it keeps an index by time, which makes FindAll fast.
//
//go:noinline
func NewSession(e Expiry, timeIndex bool) Session { return SessionOver(newSpans(e, timeIndex), e) }

type session struct {
	rows SpanStore
	long longSessions
}

// SessionOver returns a session store backed by s, whose expiry is e.
func SessionOver(s SpanStore, e Expiry) Session {
	return &session{s, longSessions{rows: s, expiry: e, forgottenUntil: -1}}
}

func (s *session) Put(key []byte, start, end int64, value []byte) {
	row := Span{Key: string(key), Time: end, Rest: start, Value: value}
	s.rows.Put(row)
	s.long.note(row)
}

func (s *session) Oldest() int64 { return s.rows.Oldest() }

func (s *session) Get(key []byte, start, end int64) []byte { return s.rows.Get(key, end, start) }

func (s *session) Find(key []byte, earliestEnd, latestStart int64) (rows []SessionRow) {
	long := s.long.of(key)
	until := s.long.expiry.segmentEnd(max(latestStart, s.long.searchedUntil()))
	for _, row := range s.rows.Fetch(key, earliestEnd, until) {
		if row.Rest <= latestStart {
			rows = append(rows, SessionRow{[]byte(row.Key), row.Rest, row.Time, row.Value})
		}
	}
	for _, b := range long {
		if b.end > until && b.end >= earliestEnd && b.start <= latestStart {
			rows = append(rows, SessionRow{slices.Clone(key), b.start, b.end, s.Get(key, b.start, b.end)})
		}
	}
	return rows
}

func (s *session) FindAll(from, to int64) (rows []SessionRow) {
	for _, row := range s.rows.FetchAll(max(from, s.rows.OldestStored()), to) {
		rows = append(rows, SessionRow{[]byte(row.Key), row.Rest, row.Time, row.Value})
	}
	return rows
}
