package order

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams/internal/buffers"
)

// Queue holds the records that have been fetched for one input but not yet processed.
type Queue struct {
	Partition
	Rank int // among the inputs of its task

	// Next is the offset after the last processed record and any transaction markers that follow it. It is -1 while the
	// task is still at the committed offset.
	Next    int64
	Fetched int64 // offset after the last fetched record
	First   int64 // offset at which the task started, or -1 until the client has chosen it
	End     int64 // high watermark from the last fetch, or -1 before the first fetch

	// TimeOf returns the timestamp of the first waiting record. An extractor may depend on the records before it.
	TimeOf       func(*kgo.Record) int64
	HasExtractor bool
	Ready        func(key, value []byte) bool // whether a record can be decoded without waiting; may be nil

	source  *Source
	waiting []*kgo.Record
	bytes   int   // size of the waiting records
	time    int64 // timestamp of the first waiting record, if timed is set
	timed   bool

	// See limit.go.
	size    int64 // the memory of the waiting records
	maxSize int64 // 0 if there is no such limit

	refillUntil int64     // see Refill
	listed      int64     // the offset up to which it could be read when the task last asked
	emptyUntil  int64     // there is no record between Fetched and this offset
	idleSince   time.Time // when the task began waiting for the next record; zero if it is not waiting

	open openEnd // see transactions.go

	// See tables.go.
	peers     []*Queue // the inputs with which it is ordered by time, itself included
	gate      int64
	admission admission

	// See held.go.
	upstream *upstream
	sorts    bool
	sorter   *sorter // its records come before the waiting ones
}

// NewQueue returns an empty queue.
func NewQueue(p Partition) *Queue {
	return &Queue{Partition: p, Next: -1, First: -1, End: -1, TimeOf: millisOf}
}

// An input that exceeds one of these limits gets one more fetch, and then pauses (buffered.records.per.partition).
// Pausing any earlier would make the client discard each fetch that it has made in advance.
const maxBufferedRecords, maxBufferedBytes = 5000, 4 << 20

// IsFull reports whether fetching should pause.
func (q *Queue) IsFull() bool {
	return len(q.waiting) > maxBufferedRecords || q.bytes > maxBufferedBytes || q.sorter.isFull() || q.IsOverLimit()
}

// HasRoom reports whether fetching should resume.
func (q *Queue) HasRoom() bool {
	fitsLimit := q.maxSize == 0 || q.size <= q.maxSize/2
	return len(q.waiting) < maxBufferedRecords/2 && q.bytes < maxBufferedBytes/2 && !q.sorter.isFull() && fitsLimit
}

func memoryOf(r *kgo.Record) int64 { return buffers.SizeOf(r.Key, r.Value, r.Headers) }

// push adds fetched records, and returns how many of them have to be processed. It may keep and change the slice.
func (q *Queue) push(records []*kgo.Record) (added int) {
	if q.First < 0 {
		q.First = records[0].Offset
	}
	if len(q.waiting) == 0 {
		q.waiting = records[:0:len(records)]
	}
	for _, r := range records {
		if r.Offset < q.Fetched {
			continue
		}
		q.Fetched = r.Offset + 1
		if !r.Attrs.IsControl() {
			q.waiting = append(q.waiting, r)
			q.bytes += len(r.Key) + len(r.Value)
			q.size += memoryOf(r)
			added++
		}
	}
	q.idleSince = time.Time{}
	q.skipMarkers()
	return added
}

// Head returns the record that is processed next, or nil.
func (q *Queue) Head() *kgo.Record {
	if q.sorter != nil {
		if r := q.sorter.head(); r != nil {
			return r
		}
	}
	if len(q.waiting) == 0 {
		return nil
	}
	return q.waiting[0]
}

// settle moves q.Next to the first record that has not been processed, wherever the sorter has it.
func (q *Queue) settle() {
	next := q.Fetched
	if len(q.waiting) > 0 {
		next = q.waiting[0].Offset
	}
	if q.First >= 0 {
		q.Next = q.sorter.lowestOffset(next)
	}
}

// pop removes the head, which has been processed. The caller settles an input that has a sorter.
func (q *Queue) pop() {
	if q.sorter != nil && len(q.sorter.batch) > 0 {
		q.sorter.pop()
		return
	}
	r := q.waiting[0]
	q.waiting[0] = nil
	q.waiting, q.timed = q.waiting[1:], false
	q.bytes -= len(r.Key) + len(r.Value)
	q.size -= memoryOf(r)
	if len(q.waiting) == 0 {
		q.waiting = nil // behind its end, the array can still point into a batch
	}
	q.Next = r.Offset + 1
	q.skipMarkers()
}

// skipMarkers advances q.Next to the end of the fetched records if only transaction markers remain in between.
// Otherwise, the committed offset would never reach the end of a transactional input.
func (q *Queue) skipMarkers() {
	switch {
	case len(q.waiting) > 0:
	case q.sorter != nil:
		q.settle()
	default:
		q.Next = q.Fetched
	}
}

// moveTo makes the input continue at an offset, after the records that are waiting.
func (q *Queue) moveTo(offset int64) {
	if offset < q.Fetched {
		q.sorter.forgetProgress()
	}
	q.Fetched, q.listed, q.emptyUntil = offset, 0, 0
	q.skipMarkers()
}

// SetEmptyUntil notes that the log has no record between Fetched and an offset, as after compaction.
func (q *Queue) SetEmptyUntil(offset int64) { q.emptyUntil = max(q.emptyUntil, offset) }

// HasProcessed reports, between turns, whether all records before an offset are done.
func (q *Queue) HasProcessed(end int64) bool {
	switch {
	case q.Head() == nil:
		return max(q.Fetched, q.emptyUntil) >= end
	case q.sorter == nil:
		return q.Head().Offset >= end
	}
	return q.Next >= end
}

func (q *Queue) isReady() bool { return q.Ready == nil || q.Ready(q.Head().Key, q.Head().Value) }

// isBehind reports whether the broker has records that have not been fetched.
func (q *Queue) isBehind() bool { return q.First >= 0 && q.listed > max(q.Fetched, q.emptyUntil) }

func (q *Queue) headTime() int64 {
	if q.sorter != nil { // a repartition topic has no extractor
		return millisOf(q.Head())
	}
	if q.waiting[0].Offset < q.refillUntil {
		return 0
	}
	if !q.timed {
		q.time, q.timed = q.TimeOf(q.waiting[0]), true
	}
	return q.time
}

// HasUnsorted reports whether fetched records wait outside a sorter.
func (q *Queue) HasUnsorted() bool { return len(q.waiting) > 0 }
