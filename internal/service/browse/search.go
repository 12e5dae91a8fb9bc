package browse

import (
	"container/heap"
	"context"
	"math"
	"slices"

	"github.com/gregorhq/gregor/internal/service/admin"
)

// Kafka reads only forwards and one partition at a time, but people want the newest matches of a whole topic first.
// Reading everything and sorting it would take too long, and splitting the topic into time ranges would rely on
// timestamps, which producers choose. A Search instead reads each partition in chunks of offsets, and merges the
// partitions by time. It always continues with the partition that is likely to hold the newest remaining record,
// judging by the timestamps read so far. Each partition's matches come in offset order, so the part that remains to be
// searched is a single offset range per partition, whatever the timestamps are, or two with Scope.Late. The cursor consists
// of those ranges, so a resumed search neither repeats nor skips a record.

const (
	// maxPending limits the number of matches that have been found but not returned, in all partitions together.
	maxPending = 2048
	// Chunks double in size until they have maxChunk offsets or maxChunkBytes bytes.
	maxChunk, maxChunkBytes = 1 << 18, 64 << 20
)

// Search finds matching records in timestamp order. T is the type that the caller converts each match to.
type Search[T any] struct {
	source  *Source
	filter  *Filter
	convert func(*Record) (T, error)
	keep    int // the maximum number of pending matches of one partition
	all     []*strand[T]
	order   strands[T]
}

// strand is the state of a search in one partition.
type strand[T any] struct {
	unread  admin.Range
	pending []match[T] // in the order in which Next returns them
	reached int64      // the rank of the last record that was read
	chunk   int64      // the number of offsets to read next
	isLate  bool       // see Scope.Late
}

type match[T any] struct {
	offset, rank int64
	value        T
}

func (p *strand[T]) rank() int64 {
	if len(p.pending) > 0 {
		return p.pending[0].rank
	}
	return p.reached
}

// strands is a heap of the unfinished partitions, with the lowest rank first.
type strands[T any] struct {
	list      []*strand[T]
	backwards bool
}

func (h *strands[T]) Len() int      { return len(h.list) }
func (h *strands[T]) Swap(i, j int) { h.list[i], h.list[j] = h.list[j], h.list[i] }
func (h *strands[T]) Push(x any)    { h.list = append(h.list, x.(*strand[T])) }
func (h *strands[T]) Pop() any      { h.list = h.list[:len(h.list)-1]; return nil }

func (h *strands[T]) Less(i, j int) bool {
	a, b := h.list[i], h.list[j]
	if a.isLate != b.isLate {
		return b.isLate
	}
	return a.rank() < b.rank()
}

// rank converts a timestamp to its rank, or a rank back to its timestamp. A rank is a sort key: the search returns
// records with lower ranks first, whether it runs forwards or backwards.
func (h *strands[T]) rank(n int64) int64 {
	if h.backwards {
		return ^n
	}
	return n
}

// NewSearch returns a search of a scope, and gives the source its period. limit is how many matches the caller expects
// to take.
func NewSearch[T any](source *Source, scope Scope, filter *Filter, newestFirst bool, limit int,
	convert func(*Record) (T, error)) *Search[T] {
	source.Period = scope.Period
	n := max(len(scope.Ranges), len(scope.Late), 1)
	s := &Search[T]{source: source, filter: filter, convert: convert, keep: max(min(maxPending/n, limit), 1),
		order: strands[T]{backwards: newestFirst}}
	for i, r := range slices.Concat(scope.Ranges, scope.Late) {
		if r.From < r.To {
			s.all = append(s.all, &strand[T]{unread: r, reached: math.MinInt64, chunk: int64(min(s.keep, limit/n+2)),
				isLate: i >= len(scope.Ranges)})
		}
	}
	s.order.list = slices.Clone(s.all)
	return s
}

// Finished reports whether all matches have been returned.
func (s *Search[T]) Finished() bool { return s.order.Len() == 0 }

// Reached returns the timestamp that the search has reached in all partitions, going forwards or backwards.
func (s *Search[T]) Reached() (ms int64, ok bool) {
	if s.Finished() || s.order.list[0].isLate || s.order.list[0].rank() == math.MinInt64 {
		return 0, false
	}
	return s.order.rank(s.order.list[0].rank()), true
}

// Next takes one step: it either returns the next match, or reads a chunk. The search must not be finished.
func (s *Search[T]) Next(ctx context.Context) (value T, found bool, err error) {
	p := s.order.list[0]
	if found = len(p.pending) > 0; found {
		value, p.pending = p.pending[0].value, p.pending[1:]
	} else if err := s.read(ctx, p); err != nil {
		return value, false, err
	}
	if len(p.pending) == 0 && p.unread.From >= p.unread.To {
		heap.Pop(&s.order)
	} else {
		heap.Fix(&s.order, 0)
	}
	return value, found, nil
}

// read reads the next chunk of a partition. If the chunk has more matches than the search can keep, the surplus stays
// unread.
func (s *Search[T]) read(ctx context.Context, p *strand[T]) error {
	backwards, from, to := s.order.backwards, p.unread.From, min(p.unread.From+p.chunk, p.unread.To)
	if backwards {
		from, to = max(p.unread.To-p.chunk, p.unread.From), p.unread.To
	}
	var found []match[T]
	read, bytes, reached, first := s.source.Read, s.source.Bytes, p.reached, true
	err := s.source.Scan(ctx, p.unread.Partition, from, to, func(r *Record) error {
		rank := s.order.rank(r.Timestamp)
		if first || !backwards {
			reached, first = rank, false
		}
		if ok, err := s.filter.Match(ctx, r); !ok {
			return err
		}
		if len(found) == s.keep && !backwards {
			to = r.Offset
			return ErrStop
		} else if len(found) == s.keep {
			from, reached, found = found[0].offset+1, found[0].rank, found[1:]
		}
		value, err := s.convert(r)
		found = append(found, match[T]{r.Offset, rank, value})
		return err
	})
	if err != nil {
		return err
	}
	s.source.Read = read + to - from
	if backwards {
		slices.Reverse(found)
		p.unread.To = from
	} else {
		p.unread.From = to
	}
	p.pending, p.reached, p.chunk = found, reached, max(to-from, 1)
	if len(found) <= s.keep/2 && s.source.Bytes-bytes < maxChunkBytes {
		if s.source.keys == nil {
			p.chunk = min(2*p.chunk, maxChunk)
		} else { // the offsets of other keys cost nothing
			p.chunk = min(4*p.chunk, p.unread.To)
		}
	}
	return nil
}

// Newest appends the newest n matches in the ranges to found, newest first. It returns the total number of matches.
// Without a filter or a period, the total is the number of offsets in the ranges, and only the newest records are read.
func Newest[T any](ctx context.Context, source *Source, ranges []admin.Range, filter *Filter, n int,
	convert func(*Record) (T, error), found *[]T) (matches int64, err error) {
	s := NewSearch(source, Scope{Ranges: ranges, Period: source.Period}, filter, true, n, convert)
	for matches < int64(n) && !s.Finished() {
		value, ok, err := s.Next(ctx)
		if err != nil {
			return matches, err
		} else if ok {
			*found, matches = append(*found, value), matches+1
		}
	}
	if filter == nil && source.keys == nil && source.Period.IsAll() {
		return Length(ranges), nil
	}
	for _, p := range s.all {
		matches += int64(len(p.pending))
		if err := source.Scan(ctx, p.unread.Partition, p.unread.From, p.unread.To, func(r *Record) error {
			ok, err := filter.Match(ctx, r)
			if ok {
				matches++
			}
			return err
		}); err != nil {
			return matches, err
		}
	}
	return matches, nil
}

// Cursor encodes what is left to search, and the id of the topic. ParseCursor reads it.
func (s *Search[T]) Cursor() string {
	scope := Scope{Period: s.source.Period}
	for _, p := range s.all {
		left := p.unread
		if len(p.pending) > 0 && s.order.backwards {
			left.To = p.pending[0].offset + 1
		} else if len(p.pending) > 0 {
			left.From = p.pending[0].offset
		}
		switch {
		case left.From >= left.To:
		case p.isLate:
			scope.Late = append(scope.Late, left)
		default:
			scope.Ranges = append(scope.Ranges, left)
		}
	}
	return scope.cursor(s.source.id)
}
