package disk

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"iter"
	"math"
	"slices"

	"github.com/tidwall/btree"

	"github.com/gregorhq/gregor/streams/internal/store"
)

// Window implements store.Database.
func (d *database) Window(name string, e store.Expiry, timeIndex bool) store.Window {
	return store.WindowOver(newSpans(d, name, e, timeIndex))
}

// Session implements store.Database.
func (d *database) Session(name string, e store.Expiry, timeIndex bool) store.Session {
	return store.SessionOver(newSpans(d, name, e, timeIndex), e)
}

// spans implements store.SpanStore. Rows are ordered by segment and then by the Key, Time and Rest fields of
// [store.Span], so that a single range deletion removes all expired segments. If the store has a time index, each row
// is stored a second time, ordered by Time, Rest and Key.
type spans struct {
	expiry   store.Expiry
	observed *int64
	rows     *table
	times    *table // nil without a time index
	segments btree.Set[int64]
}

// timeIndexSuffix makes the name of a store that of its time index.
const timeIndexSuffix = "/times"

func newSpans(d *database, name string, e store.Expiry, timeIndex bool) *spans {
	s := &spans{expiry: e, observed: d.Number(name, "observed", -1), rows: d.table(name)}
	if timeIndex {
		s.times = d.table(name + timeIndexSuffix)
	}
	for at := int64(math.MinInt64); ; {
		found := false
		s.rows.scan(appendOrdered(nil, at), nil, false, func(key, _ []byte) bool {
			at, found = parseOrdered(key), true
			if e.Segment(spanOf(key, nil).Time) != at { // the size of segments follows the retention
				check(fmt.Errorf("%w: store %s has another retention", store.ErrFormat, name))
			}
			return false
		})
		if !found {
			return s
		}
		s.segments.Insert(at)
		at++
	}
}

// appendOrdered appends n in an encoding whose byte order matches numeric order.
func appendOrdered(b []byte, n int64) []byte {
	return binary.BigEndian.AppendUint64(b, uint64(n)^1<<63)
}

func parseOrdered(b []byte) int64 { return int64(binary.BigEndian.Uint64(b) ^ 1<<63) }

func (s *spans) Observed() int64     { return *s.observed }
func (s *spans) Oldest() int64       { return s.expiry.Oldest(*s.observed) }
func (s *spans) OldestStored() int64 { return s.expiry.OldestStored(*s.observed) }

func (s *spans) rowKey(segment int64, key []byte, time, rest int64) []byte {
	b := make([]byte, 0, 24+len(key))
	return appendOrdered(appendOrdered(append(appendOrdered(b, segment), key...), time), rest)
}

func timeKey(time, rest int64, key string) []byte {
	b := make([]byte, 0, 16+len(key))
	return append(appendOrdered(appendOrdered(b, time), rest), key...)
}

func (s *spans) Put(row store.Span) (kept bool) {
	if at := s.expiry.Horizon.Limit(row.Time); at > *s.observed {
		*s.observed = at
		s.expire()
	}
	if row.Time < s.OldestStored() {
		return false
	}
	id := s.expiry.Segment(row.Time)
	if row.Value != nil {
		s.segments.Insert(id)
	} else if !s.segments.Contains(id) {
		return true
	}
	s.rows.Put(s.rowKey(id, []byte(row.Key), row.Time, row.Rest), row.Value)
	if s.times != nil {
		s.times.Put(timeKey(row.Time, row.Rest, row.Key), row.Value)
	}
	return true
}

func (s *spans) expire() {
	limit := s.expiry.Segment(s.OldestStored())
	if first, ok := s.segments.Min(); !ok || first >= limit {
		return
	}
	for id, ok := s.segments.Min(); ok && id < limit; id, ok = s.segments.Min() {
		s.segments.Delete(id)
	}
	s.rows.deleteBefore(appendOrdered(nil, limit))
	if s.times != nil {
		s.times.deleteBefore(appendOrdered(nil, limit*s.expiry.SegmentSize()))
	}
}

func (s *spans) Get(key []byte, time, rest int64) []byte {
	if time < s.Oldest() || !s.segments.Contains(s.expiry.Segment(time)) {
		return nil
	}
	return s.rows.Get(s.rowKey(s.expiry.Segment(time), key, time, rest))
}

func (s *spans) Fetch(key []byte, from, to int64) (rows []store.Span) {
	from = max(from, s.Oldest())
	last := s.expiry.Segment(to)
	s.segments.Ascend(s.expiry.Segment(from), func(id int64) bool {
		if id > last {
			return false
		}
		low, high := s.rowKey(id, key, from, math.MinInt64), s.rowKey(id, key, to, math.MaxInt64)
		s.rows.scan(low, high, false, func(k, v []byte) bool {
			// The range may also contain longer keys that start with this one.
			if len(k) == len(low) && bytes.Equal(k[8:8+len(key)], key) {
				rows = append(rows, spanOf(k, v))
			}
			return true
		})
		return true
	})
	return rows
}

func (s *spans) LaterSegments() iter.Seq[store.Span] {
	return func(yield func(store.Span) bool) {
		next := appendOrdered(nil, s.expiry.Segment(*s.observed)+1)
		s.rows.scan(next, nil, false, func(k, v []byte) bool { return yield(spanOf(k, v)) })
	}
}

// spanOf decodes a row that was written with rowKey. It copies the value.
func spanOf(k, v []byte) store.Span {
	n := len(k) - 16
	return store.Span{Key: string(k[8:n]), Time: parseOrdered(k[n:]), Rest: parseOrdered(k[n+8:]), Value: append([]byte{}, v...)}
}

func (s *spans) FetchAll(from, to int64) (rows []store.Span) {
	if s.times != nil {
		s.times.scan(appendOrdered(nil, from), prefixEnd(appendOrdered(nil, to)), false, func(k, v []byte) bool {
			time := parseOrdered(k)
			if time > to {
				return false
			}
			rows = append(rows, store.Span{Key: string(k[16:]), Time: time, Rest: parseOrdered(k[8:]), Value: append([]byte{}, v...)})
			return true
		})
		return rows
	}
	last := s.expiry.Segment(to)
	s.segments.Ascend(s.expiry.Segment(from), func(id int64) bool {
		if id > last {
			return false
		}
		s.rows.scan(appendOrdered(nil, id), prefixEnd(appendOrdered(nil, id)), false, func(k, v []byte) bool {
			if row := spanOf(k, v); row.Time >= from && row.Time <= to && parseOrdered(k) == id {
				rows = append(rows, row)
			}
			return true
		})
		return true
	})
	slices.SortFunc(rows, store.CompareSpans)
	return rows
}
