package storage

import (
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/protocol/record"
)

// Counting records
//
// The difference between two offsets is not a number of records. Transaction markers and aborted records have offsets
// too, and compaction leaves gaps. The headers of the batches have the true number, but monitors ask about every
// partition and every group every few seconds, so a node cannot read the headers each time.
//
// Each segment therefore remembers the ranges that have been counted, and reads only the headers that these ranges do
// not cover. It reads none for the plain batches that this process has appended last, in which every offset is a record.
// A truncation or compaction replaces the segment, which discards what it remembered. Nothing is stored on disk.
//
// A budget limits the work for one request. When it is used up, each remaining offset counts as a record, and the
// result is an upper bound. The next request continues where this one has stopped.

const (
	countChunk    = 256 << 10 // the size of the part of a log whose headers are read at a time
	countReadCost = 4 << 10   // what starting such a read counts as, in bytes
	// A segment remembers up to maxCounted ranges. When it has to join two, it keeps the boundaries that the last
	// recentCounts counts have used, because a group that has stopped asks for the same offset again and again.
	maxCounted, recentCounts = 128, 48
)

// CountBudget limits the work of several calls to Log.Count.
type CountBudget struct {
	Bytes int64 // to read
	Steps int   // remembered ranges to look at
}

// NewCountBudget returns the budget for one request.
func NewCountBudget() *CountBudget { return &CountBudget{Bytes: 32 << 20, Steps: 4 << 20} }

// Counted is a number of records.
type Counted struct {
	Records int64
	Partial bool // some offsets were not examined, and count as records
	Timed   bool // some of the records may be hidden from consumers, because they are delayed or have expired
}

func (c *Counted) add(other Counted) {
	c.Records, c.Partial, c.Timed = c.Records+other.Records, c.Partial || other.Partial, c.Timed || other.Timed
}

// countedRange is the number of records in the offsets [from, to).
type countedRange struct {
	from, to int64
	Counted
	used int64 // the value of segmentCounts.clock when a count last began or ended at from
}

// dense reports whether every offset is a record that consumers see.
func (r *countedRange) dense() bool { return r.Records == r.to-r.from && !r.Timed }

// segmentCounts is what a segment knows about the number of its records.
type segmentCounts struct {
	// Every offset in [plainFrom, plainTo) is a record outside a transaction. Both only grow. The writer stores plainFrom
	// first, and readers load it last, so readers never see too large a range.
	plainFrom, plainTo atomic.Int64

	mu     sync.Mutex
	ranges []countedRange // ascending and disjoint; all below the last stable offset
	clock  int64
}

// appended notes a batch that the writer has added to the segment.
func (c *segmentCounts) appended(b record.Batch) {
	end := b.LastOffset() + 1
	if b.Transactional() || b.Control() || b.Timed() || int64(b.Count()) != end-b.BaseOffset() {
		c.plainFrom.Store(end)
	} else if b.BaseOffset() != c.plainTo.Load() {
		c.plainFrom.Store(b.BaseOffset())
	}
	c.plainTo.Store(end)
}

// Count returns the number of records that the log has at the offsets [from, to). It leaves out transaction markers and
// the records of aborted transactions. It includes the records of open transactions. Offsets from highWatermark on are
// not examined. Count may run concurrently with the writer.
func (l *Log) Count(from, to, highWatermark int64, budget *CountBudget) (total Counted) {
	stable := min(highWatermark, l.FirstUnstable())
	end := l.end.Load()
	list, readable := l.list(), min(to, highWatermark, end)
	from = max(from, l.LogStart())
	for i := findSegment(list, from); from < readable && i < len(list) && budget.Steps > 0; i++ {
		c := counter{log: l, segmentCounts: &list[i].counts, end: end, budget: budget}
		if i+1 < len(list) {
			c.end = list[i+1].base
		}
		stop := min(readable, c.end)
		if middle := min(stop, stable); from < middle {
			total.add(c.remembered(from, middle))
			from = middle
		}
		if from < stop {
			total.add(c.afresh(from, stop)) // an open transaction may yet be aborted
			from = stop
		}
	}
	total.add(unexamined(from, to))
	return total
}

func unexamined(from, to int64) Counted {
	if from >= to {
		return Counted{}
	}
	return Counted{Records: to - from, Partial: true}
}

// counter counts in one segment.
type counter struct {
	*segmentCounts
	log    *Log
	end    int64 // the offset after the segment's last batch
	budget *CountBudget
}

// remembered counts a range, and remembers the result.
func (c *counter) remembered(from, to int64) (total Counted) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clock++
	c.split(from)
	c.split(to)
	for from < to {
		c.budget.Steps--
		i := c.find(from)
		if i < len(c.ranges) && c.ranges[i].from <= from {
			r := &c.ranges[i]
			part := r.Counted
			if stop := min(r.to, to); r.from < from || stop < r.to {
				part.Records, part.Partial = min(r.Records, stop-from), !r.dense() && r.Records > 0
			}
			total.add(part)
			from = r.to
			continue
		}
		stop := to
		if i < len(c.ranges) {
			stop = min(to, c.ranges[i].from)
		}
		r, ok := c.read(from, stop)
		if !ok {
			r = countedRange{to: stop, Counted: unexamined(from, stop)}
		} else if i > 0 && c.ranges[i-1].to == from && c.ranges[i-1].dense() && r.dense() {
			c.ranges[i-1].to, c.ranges[i-1].Records = r.to, c.ranges[i-1].Records+r.Records
		} else {
			c.ranges = slices.Insert(c.ranges, i, r)
		}
		total.add(r.Counted)
		from = r.to
	}
	for len(c.ranges) > maxCounted {
		c.joinShortest()
	}
	return total
}

// find returns the index of the first range that ends after an offset.
func (c *counter) find(offset int64) int {
	return sort.Search(len(c.ranges), func(i int) bool { return c.ranges[i].to > offset })
}

// split divides the range that contains an offset, by counting its shorter side again.
func (c *counter) split(offset int64) {
	i := c.find(offset)
	if i == len(c.ranges) || c.ranges[i].from > offset {
		return
	}
	whole := c.ranges[i]
	if whole.from == offset {
		c.ranges[i].used = c.clock
		return
	} else if whole.dense() || whole.Records == 0 {
		return
	}
	left, right := whole, whole
	left.to, right.from, right.used = offset, offset, c.clock
	read, other := &right, &left
	if offset-whole.from < whole.to-offset && whole.from >= c.log.LogStart() {
		read, other = &left, &right
	}
	if read.Counted = c.afresh(read.from, read.to); !read.Partial {
		other.Records -= read.Records
		c.ranges[i] = left
		c.ranges = slices.Insert(c.ranges, i+1, right)
	}
}

// joinShortest joins the two neighboring ranges that are shortest together.
func (c *counter) joinShortest() {
	best, least := 1, int64(-1)
	for j := 1; j < len(c.ranges); j++ {
		recent := c.ranges[j].used > 0 && c.clock-c.ranges[j].used < recentCounts
		if length := c.ranges[j].to - c.ranges[j-1].from; !recent && (least < 0 || length < least) {
			best, least = j, length
		}
	}
	if first, second := &c.ranges[best-1], c.ranges[best]; first.to == second.from { // otherwise, the second is forgotten
		first.to = second.to
		first.add(second.Counted)
	}
	c.ranges = slices.Delete(c.ranges, best, best+1)
}

// afresh counts a range without the remembered ranges.
func (c *counter) afresh(from, to int64) (total Counted) {
	for from < to {
		r, ok := c.read(from, to)
		if !ok {
			break
		}
		total.add(r.Counted)
		from = r.to
	}
	total.add(unexamined(from, to))
	return total
}

// read counts the first part of a range. It fails if the budget is used up, or if the log cannot be read.
func (c *counter) read(from, to int64) (r countedRange, ok bool) {
	plainTo := c.plainTo.Load()
	if plainFrom := c.plainFrom.Load(); plainFrom <= from && from < plainTo {
		to = min(to, plainTo)
		return countedRange{from: from, to: to, Counted: Counted{Records: to - from}}, true
	} else if from < plainFrom {
		to = min(to, plainFrom)
	}
	if c.budget.Bytes <= 0 {
		return r, false
	}
	c.budget.Bytes -= countReadCost
	batches, list, err := c.log.ReadCommitted(from, countChunk, c.end, true)
	if err != nil || batches.File == nil {
		return countedRange{from: from, to: to}, err == nil
	}
	defer batches.Release()
	r, ok = countedRange{from: from, to: min(to, batches.NextOffset)}, true
	aborted := AbortedTransactions(list)
	err = batches.Headers(func(position int64, b record.Batch) bool {
		c.budget.Bytes -= min(b.Size(), walkBufferSize)
		if b.BaseOffset() >= r.to {
			return false
		}
		if !aborted.Contain(b) && !b.Control() {
			var n int64
			n, ok = c.inBatch(batches, position, b, r.from, r.to)
			r.add(Counted{Records: n, Timed: b.Timed()})
		}
		return ok
	})
	return r, ok && err == nil && r.to > from
}

// inBatch returns how many records of a batch have offsets in [from, to).
func (c *counter) inBatch(batches Range, position int64, header record.Batch, from, to int64) (n int64, ok bool) {
	first, end := header.BaseOffset(), header.LastOffset()+1
	switch count := int64(header.Count()); {
	case count == end-first:
		return max(min(end, to)-max(first, from), 0), true
	case count == 0 || from <= first && end <= to:
		return count, true
	}
	// Compaction has removed some records, and only the remaining ones say which.
	whole := make(record.Batch, header.Size())
	c.budget.Bytes -= header.Size()
	if got, _ := batches.File.ReadAt(whole, position); got < len(whole) {
		return 0, false
	}
	err := whole.Records(c.log.timestamps.decompression(), func(r record.Record) error {
		if from <= r.Offset && r.Offset < to {
			n++
		}
		return nil
	})
	return n, err == nil
}
