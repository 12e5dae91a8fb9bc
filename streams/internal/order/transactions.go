package order

import "time"

// An open transaction hides an input's records from its first one on, including those of other producers. They are a backlog like any
// other: the task's other inputs wait for them, and the task is not idle.
//
// But an exactly-once writer nearly always has an open transaction, so the task may never come to that input's high watermark. As a
// sweep does, the task therefore fixes the high watermark at one moment, and waits only until it has come that far. Then it can process
// all that its other inputs had at that moment. Transaction markers are fetched, so an aborted transaction passes too.

// listing is the state of a task when it asked for its end offsets.
type listing struct {
	at         time.Time
	streamTime int64
	written    map[*Queue]int64 // the records before these offsets existed before the request
}

// openEnd is what a task knows of the records in and behind an input's open transactions.
type openEnd struct {
	highWatermark int64 // from the latest listing

	awaited    *listing // nil until the next listing once the input has come to awaitedEnd
	awaitedEnd int64
	passed     listing // the latest one whose records in this input have been processed
}

// noteHighWatermarks must precede the update of Queue.listed, since brokers do not answer at the same moment.
func (t *Task) noteHighWatermarks(highWatermarks map[Partition]int64, now time.Time) {
	var current *listing
	for _, q := range t.inputs {
		end, known := highWatermarks[q.Partition]
		q.open.highWatermark = end
		if q.passListing(); !known || q.open.awaited != nil {
			continue
		}
		if current == nil {
			current = t.newListing(now)
		}
		q.open.awaited, q.open.awaitedEnd = current, end
	}
}

func (t *Task) newListing(now time.Time) *listing {
	l := &listing{at: now, streamTime: t.operators.StreamTime(), written: make(map[*Queue]int64, len(t.inputs))}
	for _, q := range t.inputs {
		l.written[q] = max(q.Fetched, q.listed)
	}
	return l
}

// forgetListings is called when offsets change their meaning.
func (t *Task) forgetListings() {
	for _, q := range t.inputs {
		q.open = openEnd{}
	}
}

// hasCome reports whether an input has been processed up to an offset. Where the client has chosen to start at the end, the last stable
// offset stands in for the position.
func (q *Queue) hasCome(to int64) bool { return q.HasProcessed(to) || q.First < 0 && q.listed >= to }

// passListing returns the latest listing whose records in this input have been processed.
func (q *Queue) passListing() *listing {
	if o := &q.open; o.awaited != nil && q.hasCome(o.awaitedEnd) {
		o.passed, o.awaited = *o.awaited, nil
	}
	return &q.open.passed
}

// hasHidden reports whether an open transaction hid records at the latest listing, and these have yet to be processed. The
// transactions in a repartition topic are the application's own, and sweeps order their records.
func (q *Queue) hasHidden() bool {
	return q.open.highWatermark > q.listed && !q.hasCome(q.open.highWatermark) && !q.source.isRepartition()
}

// HiddenSince returns since when an open transaction has kept an input from being read, or the zero time.
func (q *Queue) HiddenSince() time.Time {
	if q.passListing(); q.open.awaited == nil || !q.hasHidden() || q.Head() != nil || q.isBehind() {
		return time.Time{}
	}
	return q.open.awaited.at
}

// hidesRecordsBefore reports whether the head of another input has to wait for the records behind an open transaction.
func (q *Queue) hidesRecordsBefore(other *Queue) bool {
	return q.hasHidden() && other.Head().Offset >= q.passListing().written[other]
}

// timeToCome returns a time that the records which the task has yet to fetch for an input are taken to be after.
func (t *Task) timeToCome(q *Queue) int64 {
	at := t.operators.PartitionTime(q.Topic)
	if q.hasHidden() && !q.isBehind() {
		return max(at, q.passListing().streamTime)
	}
	return at
}
