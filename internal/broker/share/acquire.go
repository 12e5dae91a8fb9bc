package share

import (
	"slices"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/delay"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// maxReads limits the number of separate log ranges that one response contains for a partition.
	maxReads = 64
	// maxBatchesRead limits the number of batch headers that a fetch reads from a partition at a time.
	maxBatchesRead = 2 * maxWindow
	// smallWindow replaces share.partition.max.record.locks while memory is low.
	smallWindow = 50
	// maxTimedBytes limits the size of one read from a topic with timed delivery, because the batches of such a topic
	// have to be copied into memory.
	maxTimedBytes = 128 << 10
	// maxCopiedBytes limits the rest of a response once the node is so short of file descriptors that it copies records.
	maxCopiedBytes = 2 << 20
)

// budget is what a fetch may still acquire.
type budget struct {
	records, bytes int
	empty          bool // nothing has been acquired yet, so the first batch may exceed the byte limit
	strict         bool // the record limit also applies within a batch (KIP-1206)
	batchSize      int64
}

// readLimit returns the offset up to which the group may read.
func (p *partition) readLimit() int64 {
	if p.g.settings().ReadCommitted {
		return p.replica.LastStableOffset()
	}
	return p.replica.HighWatermark()
}

// windowLimits returns two offsets that limit which records may be delivered for the first time. A fetch normally stops
// at the soft limit, but it may continue up to the hard limit in order to finish a batch.
func (p *partition) windowLimits() (soft, hard int64) {
	start, widest := p.window.start(), p.widest()
	return start + min(p.g.settings().MaxLocks+p.room, widest), start + widest
}

// widest returns the width that the window must not exceed.
func (p *partition) widest() int64 {
	if !p.account.hasMemory(maxForWindows) {
		return smallWindow
	}
	return maxWindow
}

// candidates returns the records that a fetch could acquire now, before key ordering is taken into account.
func (p *partition) candidates() []run {
	p.retime()
	if start := p.replica.LogStart(); start > p.window.start() {
		p.warnOfDeleted(start)
		p.window.skip(0, start-1) // the records have been deleted
		p.window.compact()
	}
	if p.room = 0; p.g.settings().backsOff() {
		p.room = p.window.backoffRoom(p.g.settings(), p.widest())
	}
	soft, hard := p.windowLimits()
	runs := p.window.deliverable(nil, min(p.readLimit(), max(hard, p.window.end())))
	return slices.DeleteFunc(runs, func(r run) bool { return r.count == 0 && r.first >= soft })
}

// warnOfDeleted logs the records before the log's start that still wait for a delivery, because the protocol has no way to
// tell the workers.
func (p *partition) warnOfDeleted(start int64) {
	var first, last, retries int64
	for _, s := range p.window.spans {
		if s.first >= start || s.state != available || s.count == 0 {
			continue
		}
		if retries == 0 {
			first = s.first
		}
		last = min(s.last, start-1)
		retries += last - s.first + 1
	}
	if retries > 0 {
		p.g.m.Logger.Warn("records were deleted before a share group retried them", "group", p.g.id,
			"partition", p.replica.TopicPartition, "from", first, "to", last, "records", retries)
	}
	if undelivered := p.window.end(); undelivered < start {
		p.g.m.Logger.Warn("records were deleted before a share group read them", "group", p.g.id,
			"partition", p.replica.TopicPartition, "from", undelivered, "to", start-1)
	}
}

// mayDeliver reports whether a fetch may find records to acquire.
func (p *partition) mayDeliver() bool { return len(p.candidates()) > 0 }

// readableBytes estimates how many bytes a fetch would get, up to a limit.
func (p *partition) readableBytes(limit int) int {
	runs := p.candidates()
	if len(runs) == 0 {
		return 0
	}
	found, _, _ := p.replica.Read(runs[0].first, limit, p.readLimit(), true, false)
	defer found.Release()
	if found.Size > 0 && found.NextOffset < p.readLimit() {
		return limit
	}
	return found.Size
}

// acquire locks records for a member, and adds them to the result. For each acquired record, the result contains the
// entire batch that holds the record, as a byte range of a log file. The client ignores the records in these batches
// that it has not acquired.
func (p *partition) acquire(holder *member, b *budget, result *Result) {
	s, now := p.g.settings(), p.g.m.Runtime.Now()
	a := acquisition{p: p, settings: s, holder: holder, budget: b, result: result, runs: p.candidates(),
		now: now.UnixNano(), until: now.Add(s.LockDuration).UnixNano()}
	a.soft, _ = p.windowLimits()
	var err error
	if s.KeyOrdering && len(a.runs) > 0 {
		a.runs, err = p.inKeyOrder(a.runs)
	}
	for reads := 0; err == nil && reads < maxReads && a.wantsMore(); reads++ {
		err = a.read()
	}
	for _, r := range result.Acquired {
		if r.Count == 1 {
			p.window.markBatch(r.First, r.Last)
		}
	}
	if a.isolating {
		b.records = 0
	}
	if len(result.Acquired) > 0 && holder.holds[p.id] == nil {
		holder.holds[p.id], p.holders = p, append(p.holders, holder)
	}
	switch {
	case kafka.AsErrorCode(err) == kafka.OffsetOutOfRange || a.skipped:
		p.wake() // the window has moved or is about to, so there may be more to deliver
	case err != nil && err != tier.ErrPending && len(result.Acquired) == 0:
		result.Fetch = kafka.Error{Code: kafka.KafkaStorageError, Message: "The broker cannot read the partition's log."}
	}
	if len(result.Acquired) > 0 || p.window.dirty {
		p.changed()
	}
}

// acquisition is one call to partition.acquire.
type acquisition struct {
	p          *partition
	settings   *Settings
	holder     *member
	now, until int64
	budget     *budget
	result     *Result

	runs    []run // the candidates that are left
	soft    int64 // see windowLimits
	batches int   // headers read so far
	skipped bool  // offsets without deliverable records have been archived
	done    bool

	// If isolating is set, the fetch gets nothing but records that keep failing, up to the offset isolateTo.
	isolating bool
	isolateTo int64
}

func (a *acquisition) wantsMore() bool {
	return !a.done && len(a.runs) > 0 && (a.runs[0].count > 0 || a.runs[0].first < a.soft) &&
		a.budget.records > 0 && a.batches < maxBatchesRead
}

// read reads the log, starting at the next candidate. It acquires records until it reaches a batch from which the
// member acquires nothing. It then adds the part of the log that contains the acquired records to the result.
func (a *acquisition) read() (err error) {
	var found storage.Range
	var aborted storage.AbortedTransactions
	log, from, maxBytes := a.p.replica.Log(), a.runs[0].first, max(a.budget.bytes, 0)
	timed := a.p.replica.Settings().Limits.Timed
	if timed || !log.CanLend() {
		maxBytes = min(maxBytes, maxTimedBytes)
	}
	found, aborted, err = a.p.replica.Read(from, maxBytes, a.p.readLimit(), a.budget.empty, a.settings.ReadCommitted)
	if err == nil && timed {
		found, err = delay.Visible(log, found, a.p.g.m.Replicas.Reached())
	}
	if err == nil {
		var copied bool
		if copied, err = found.Lend(); copied || from < log.LogStart() {
			a.budget.bytes = min(a.budget.bytes, maxCopiedBytes)
		}
	}
	if err != nil || found.File == nil {
		a.done = true
		return err
	}
	sent := wire.Range{File: found.File}
	err = found.Headers(func(position int64, b record.Batch) bool {
		a.batches++
		a.skipTo(b.BaseOffset()) // compaction has removed the offsets in between
		if aborted.Contain(b) || b.Control() || b.Count() == 0 {
			a.skipTo(b.LastOffset() + 1)
		} else if a.takeVisible(found.File, position, b) {
			if sent.Size == 0 {
				sent.Position = position
			}
			sent.Size = int(position + b.Size() - sent.Position)
		} else {
			return false
		}
		return a.wantsMore()
	})
	if sent.Size == 0 {
		found.Release()
		return err
	}
	a.budget.bytes, a.budget.empty = a.budget.bytes-sent.Size, false
	if buffer, ok := sent.File.(*vfs.Buffer); ok { // the response must not keep the rest of the buffer in memory
		sent.File, sent.Position = vfs.NewBuffer(slices.Clone(buffer.Bytes()[sent.Position:][:sent.Size])), 0
	}
	a.result.Records = append(a.result.Records, sent)
	return err
}

// skipTo archives the offsets from the next candidate up to, but not including, the given offset. Archived offsets are
// never delivered.
func (a *acquisition) skipTo(offset int64) {
	if len(a.runs) > 0 && a.runs[0].first < offset {
		a.p.window.skip(a.runs[0].first, offset-1)
		a.skipped = true
		a.dropTo(offset)
	}
}

// dropTo removes the candidates below an offset.
func (a *acquisition) dropTo(offset int64) {
	for len(a.runs) > 0 && a.runs[0].last < offset {
		a.runs = a.runs[1:]
	}
	if len(a.runs) > 0 {
		a.runs[0].first = max(a.runs[0].first, offset)
	}
}

// takeVisible acquires the candidates in a batch, and reports whether there were any. It archives the offsets of the
// delayed and expired records that delay.Visible has removed, so that they cannot become dead letters.
func (a *acquisition) takeVisible(file vfs.File, position int64, header record.Batch) (took bool) {
	buffer, ok := file.(*vfs.Buffer)
	if !ok || header.Count() > header.LastOffsetDelta() || header.Codec() != record.Uncompressed {
		return a.takeTo(header.LastOffset(), false)
	}
	// Visible has parsed the records, so they are well formed.
	_ = record.Batch(buffer.Bytes()[position:][:header.Size()]).Encoded(func(r record.Record, _ int, _ []byte) bool {
		a.skipTo(r.Offset)
		took = a.takeTo(r.Offset, took)
		return !a.done
	})
	if !a.done {
		a.skipTo(header.LastOffset() + 1)
	}
	return took
}

// takeTo acquires the candidates in a batch, up to and including the offset "last". The took argument says whether
// earlier calls have acquired any records from this batch. takeTo reports whether this call or an earlier one has
// acquired any.
func (a *acquisition) takeTo(last int64, took bool) bool {
	for !a.done && len(a.runs) > 0 && a.runs[0].first <= last {
		r := a.runs[0]
		n := min(r.last, last) - r.first + 1
		if a.budget.strict && r.count == 0 {
			n = min(n, a.soft-r.first)
		}
		if a.budget.strict {
			n = min(n, int64(a.budget.records))
		}
		if limit := a.isolation(r); limit > 0 && !a.isolating {
			if len(a.result.Acquired) > 0 || !a.budget.empty {
				n = 0
			} else {
				a.isolating, a.isolateTo = true, min(r.last, r.first+limit-1)
			}
		}
		if a.isolating {
			n = min(n, a.isolateTo-r.first+1)
		}
		if n <= 0 {
			a.done = true
			break
		}
		a.take(r.first, r.first+n-1, r.count+1, !took)
		took, a.done = true, a.isolating && r.first+n > a.isolateTo
	}
	return took
}

// isolation returns how many records of a run may be delivered together, apart from all other records, or 0 if the run
// needs no special treatment. If a record crashes its consumer, the records that were delivered with it fail too. As in
// Kafka, records that keep failing are therefore delivered in halves of their first delivery, then in quarters, and on
// their last attempt one by one.
func (a *acquisition) isolation(r run) int64 {
	limit := a.settings.DeliveryLimit
	threshold := max(2, (limit+1)/2)
	switch {
	case r.count < threshold:
		return 0
	case r.count >= limit-1:
		return 1
	}
	return max(1, int64(r.batch)>>(r.count-threshold+1))
}

// take acquires records. newBatch is set if they are the first ones that it takes from their batch.
func (a *acquisition) take(first, last int64, count int16, newBatch bool) {
	a.p.window.acquire(first, last, a.holder, a.now, a.until)
	a.p.g.m.Stats.Delivered.Add(last - first + 1)
	a.budget.records -= int(last - first + 1)
	a.dropTo(last + 1)
	if n := len(a.result.Acquired) - 1; n >= 0 {
		previous := &a.result.Acquired[n]
		full := newBatch && !a.budget.strict && previous.Last-previous.First+1 >= a.budget.batchSize
		if previous.Last+1 == first && previous.Count == count && !full {
			previous.Last = last
			return
		}
	}
	a.result.Acquired = append(a.result.Acquired, wire.AcquiredRecords{First: first, Last: last, Count: count})
}
