package order

import (
	"cmp"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A record that is joined with a table has to come after the earlier updates, and before the later ones. In a repartition
// topic, it can be behind later records of another upstream task. So a sorter holds the fetched records, and hands out
// batches: all records up to the time of the task's next other input. Within a batch, they keep the order of the log.
//
// Some records beyond the first unprocessed one are then done. The commit has the offset of that first record, and its
// metadata says which to skip. Two cuts suffice, because a batch includes all times of the one before it. Java and earlier
// releases would process those records again, so nothing is sorted while the application has commits from them.

// cut is the set of the records before an offset whose timestamps are at most a time.
type cut struct{ end, time int64 }

func (c cut) has(r *kgo.Record) bool { return r.Offset < c.end && millisOf(r) <= c.time }

// sortProgress says which records are done: all of the earlier cut, and those of the current one before the cursor.
type sortProgress struct {
	earlier, current cut
	cursor           int64
}

func (p *sortProgress) isDone(r *kgo.Record) bool {
	return p.earlier.has(r) || p.current.has(r) && r.Offset < p.cursor
}

// entries returns the fields by their names in a commit.
func (p *sortProgress) entries() map[string]*int64 {
	const prefix = entryPrefix + "sort."
	return map[string]*int64{prefix + "end0": &p.earlier.end, prefix + "time0": &p.earlier.time,
		prefix + "end1": &p.current.end, prefix + "time1": &p.current.time, prefix + "cursor": &p.cursor}
}

// sorter holds the records of an input that have left its queue, but are not processed yet.
type sorter struct {
	sortProgress
	held      byTime
	batch     []heldRecord // what is left of the current cut
	spare     []heldRecord // the memory of the batch
	batchTime int64        // the lowest timestamp that the batch began with
	bytes     int
	maxBytes  int
	size      int64 // its memory, which also has the headers
	skipped   bool  // the current cut has left records behind
	highest   int64 // the highest offset that may be done
	resuming  bool  // the records of the current cut are being fetched again
}

func newSorter() *sorter { return &sorter{highest: -1} }

func millisOf(r *kgo.Record) int64 { return r.Timestamp.UnixMilli() }

// maxSortedBytes limits a sorter. lead.go keeps it below, unless a backlog was written without that limit.
const maxSortedBytes = 128 << 20

func (s *sorter) isFull() bool { return s != nil && s.bytes > s.maxBytes && !s.resuming }

func heldSize(r *kgo.Record) int { return len(r.Key) + len(r.Value) + RecordOverhead }

// head returns the next record of the batch, or else the earliest one, or nil.
func (s *sorter) head() *kgo.Record {
	if len(s.batch) > 0 {
		return s.batch[0].Record
	}
	if len(s.held) > 0 {
		return s.held[0].Record
	}
	return nil
}

// lowestTime returns a time that no record of the sorter is before.
func (s *sorter) lowestTime() int64 {
	lowest := int64(math.MaxInt64)
	if s == nil {
		return lowest
	}
	if len(s.held) > 0 {
		lowest = s.held[0].time
	}
	if len(s.batch) > 0 {
		lowest = min(lowest, s.batchTime)
	}
	return lowest
}

// lowestOffset returns the offset of the sorter's first record, or the given one if that is lower.
func (s *sorter) lowestOffset(lowest int64) int64 {
	if len(s.batch) > 0 {
		lowest = min(lowest, s.batch[0].Offset)
	}
	for _, r := range s.held {
		lowest = min(lowest, r.offset)
	}
	return lowest
}

// sortWaiting moves the waiting records to the sorter, without those that an earlier owner has processed.
func (q *Queue) sortWaiting() {
	s := q.sorter
	for _, r := range q.waiting {
		if s.resuming && s.isDone(r) {
			continue
		}
		s.held.push(heldRecord{millisOf(r), r.Offset, r})
		s.bytes += heldSize(r)
		s.size += memoryOf(r)
	}
	q.waiting, q.bytes, q.size, q.timed = nil, 0, 0, false
	logIsShorter := q.End >= 0 && q.End < s.current.end
	if s.resuming && (max(q.Fetched, q.emptyUntil) >= s.current.end || logIsShorter) {
		s.resuming = false
		s.fillBatch()
	}
}

// startBatch hands out the records up to a time. All records before the end have been sorted.
func (s *sorter) startBatch(end, upTo int64) {
	s.earlier = cut{}
	if s.skipped {
		s.earlier, upTo = s.current, max(upTo, s.current.time)
	}
	s.current = cut{end, upTo}
	highest := s.fillBatch()
	s.current.time = max(s.earlier.time, highest) // the next cut has to include this one, so it is no higher than it must be
	s.cursor = s.batch[0].Offset
}

// fillBatch takes the records of the current cut, and returns their highest timestamp.
func (s *sorter) fillBatch() (highest int64) {
	s.batchTime = s.lowestTime()
	s.batch = s.spare[:0]
	var beyond []heldRecord
	for len(s.held) > 0 && s.held[0].time <= s.current.time {
		r := s.held.pop()
		if r.offset < s.current.end {
			s.batch, highest = append(s.batch, r), r.time
		} else {
			beyond = append(beyond, r)
		}
	}
	for _, r := range beyond {
		s.held.push(r)
	}
	s.spare = s.batch
	slices.SortFunc(s.batch, func(x, y heldRecord) int { return cmp.Compare(x.offset, y.offset) })
	s.skipped = slices.ContainsFunc(s.held, func(r heldRecord) bool { return r.offset < s.current.end })
	return highest
}

// pop removes the first record of the batch, which has been processed.
func (s *sorter) pop() {
	r := s.batch[0].Record
	s.batch[0] = heldRecord{}
	s.batch = s.batch[1:]
	s.bytes -= heldSize(r)
	s.size -= memoryOf(r)
	s.cursor, s.highest = r.Offset+1, max(s.highest, r.Offset)
}

// forgetProgress is called when the log was cut back, so that its offsets will belong to other records.
func (s *sorter) forgetProgress() {
	if s != nil {
		s.sortProgress, s.highest, s.skipped, s.resuming = sortProgress{}, -1, false, false
	}
}

// describe adds the progress to the entries of a commit, if records beyond its offset are done.
func (s *sorter) describe(entries map[string]int64, offset int64) {
	if s == nil || s.highest < offset {
		return
	}
	for name, field := range s.entries() {
		entries[name] = *field
	}
}

// resumeSorter returns a sorter that goes on after a commit, or nil if the commit describes none.
func resumeSorter(entries map[string]int64) *sorter {
	s := newSorter()
	for name, field := range s.entries() {
		value, ok := entries[name]
		if !ok {
			return nil
		}
		*field = value
	}
	s.resuming, s.highest = true, s.current.end-1
	return s
}
