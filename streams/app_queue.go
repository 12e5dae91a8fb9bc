package streams

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// inputQueue holds the records that have been fetched for one input but not yet processed.
type inputQueue struct {
	partition
	source  *source // nil until the task runs
	waiting []*kgo.Record
	bytes   int   // size of the waiting records
	time    int64 // timestamp of the first waiting record, if timed is set
	timed   bool
	paused  bool

	// next is the offset after the last processed record and any transaction markers that follow it. It is -1 while the
	// task is still at the committed offset.
	next      int64
	fetched   int64 // offset after the last fetched record
	committed int64
	metadata  string // of the committed offset
	purged    int64  // offset up to which purge has deleted the records of a repartition topic
	first     int64  // offset at which the task started, or -1 until the client has chosen it
	end       int64  // high watermark from the last fetch, or -1 before the first fetch
	missing   bool   // the broker did not know the topic in the last fetch

	// See app_order.go.
	listed    int64     // end offset when the task last asked for it
	hollow    int64     // there is no record between fetched and this offset
	idleSince time.Time // when the task began waiting for the next record; zero if it is not waiting

	// See app_order_held.go.
	upstream *upstream
	sorts    bool
	sorter   *sorter // its records come before the waiting ones
}

func newQueue(p partition) *inputQueue {
	return &inputQueue{partition: p, next: -1, committed: -1, first: -1, end: -1}
}

// An input that exceeds one of these limits gets one more fetch, and then pauses (buffered.records.per.partition).
// Pausing any earlier would make the client discard each fetch that it has made in advance.
const maxBufferedRecords, maxBufferedBytes = 5000, 4 << 20

func (q *inputQueue) isFull() bool {
	return len(q.waiting) > maxBufferedRecords || q.bytes > maxBufferedBytes || q.sorter.isFull()
}

func (q *inputQueue) hasRoom() bool {
	return len(q.waiting) < maxBufferedRecords/2 && q.bytes < maxBufferedBytes/2 && !q.sorter.isFull()
}

// restartFrom returns the offset from which the input is read again if its task restarts, or -1 if it is not known.
func (q *inputQueue) restartFrom() int64 {
	if q.committed >= 0 {
		return q.committed
	}
	return q.first
}

// push adds fetched records, and returns how many of them have to be processed. It may keep and change the slice.
func (q *inputQueue) push(records []*kgo.Record) (added int) {
	if q.first < 0 {
		q.first = records[0].Offset
	}
	if len(q.waiting) == 0 {
		q.waiting = records[:0:len(records)]
	}
	for _, r := range records {
		if r.Offset < q.fetched {
			continue
		}
		q.fetched = r.Offset + 1
		if !r.Attrs.IsControl() {
			q.waiting = append(q.waiting, r)
			q.bytes += len(r.Key) + len(r.Value)
			added++
		}
	}
	q.idleSince = time.Time{}
	q.skipMarkers()
	return added
}

// head returns the record that is processed next, or nil.
func (q *inputQueue) head() *kgo.Record {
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

// settle moves q.next to the first record that has not been processed, wherever the sorter has it.
func (q *inputQueue) settle() {
	next := q.fetched
	if len(q.waiting) > 0 {
		next = q.waiting[0].Offset
	}
	if q.first >= 0 {
		q.next = q.sorter.lowestOffset(next)
	}
}

// pop removes the head, which has been processed. The caller settles an input that has a sorter.
func (q *inputQueue) pop() {
	if q.sorter != nil && len(q.sorter.batch) > 0 {
		q.sorter.pop()
		return
	}
	r := q.waiting[0]
	q.waiting[0] = nil
	q.waiting, q.timed = q.waiting[1:], false
	q.bytes -= len(r.Key) + len(r.Value)
	q.next = r.Offset + 1
	q.skipMarkers()
}

// skipMarkers advances q.next to the end of the fetched records if only transaction markers remain in between.
// Otherwise, the committed offset would never reach the end of a transactional input.
func (q *inputQueue) skipMarkers() {
	switch {
	case len(q.waiting) > 0:
	case q.sorter != nil:
		q.settle()
	default:
		q.next = q.fetched
	}
}

// moveTo makes the input continue at an offset, after the records that are waiting.
func (q *inputQueue) moveTo(offset int64) {
	if offset < q.fetched {
		q.sorter.forgetProgress()
	}
	q.fetched, q.listed, q.hollow = offset, 0, 0
	q.skipMarkers()
}
