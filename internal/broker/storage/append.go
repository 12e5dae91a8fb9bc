package storage

import (
	"fmt"
	"io"
	"slices"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// Limits for one write. An append with more data needs several writes.
const (
	maxWriteBytes   = 1 << 20
	maxWriteBatches = 512
)

// farGap is the largest gap inside a segment, whose index has 32 bits for offsets. An empty segment stands for a larger one.
const farGap = 1 << 30

// Append is one batch for AppendAsLeader, and its result.
type Append struct {
	// Batch has been validated. AppendAsLeader sets its base offset and leader epoch in place.
	Batch record.Batch
	// Coordinator is set if the batch comes from a coordinator on this node, and not from a client.
	Coordinator bool
	// Early is set if the producer is answered before the batch is committed.
	Early bool
	// TransactionVersion is the version of the transaction protocol that the producer uses. It is set only for markers.
	TransactionVersion int8

	Err        kafka.ErrorCode
	BaseOffset int64 // -1 on error
	LastOffset int64 // -1 on error
	AppendTime int64 // -1 unless the batch has LogAppendTime
	Duplicate  bool  // the batch is already in the log; the offsets are those of the first copy
}

func (a *Append) reject(code kafka.ErrorCode) {
	a.Err, a.BaseOffset, a.LastOffset, a.AppendTime, a.Duplicate = code, -1, -1, -1, false
}

// AppendAsLeader assigns offsets to batches and writes them in order. Each Append receives its own result. The returned
// error concerns the whole log: KafkaStorageError, or NotLeaderOrFollower if the epoch is stale. If there is such an
// error, it also becomes the result of every unwritten batch that has no error of its own. The records are not durable
// until the flusher has synced them; see Directory.Flush. The caller must hold the partition's mutex.
func (l *Log) AppendAsLeader(epoch int32, nowMs int64, appends []*Append) error {
	err := l.usable()
	if err == nil && epoch < l.LatestEpoch() {
		err = kafka.NotLeaderOrFollower
	}
	if err == nil {
		err = l.checkReserve()
	}
	if err != nil {
		rejectAll(appends, err)
		return err
	}
	w := appender{log: l, options: l.Options(), nowMs: nowMs, segment: l.active(), next: l.end.Load()}
	w.position = w.segment.size.Load()
	w.deferred = w.options.AckAfterSync && !slices.ContainsFunc(appends, func(a *Append) bool { return a.Early })
	l.producers.clearUndo()
	l.producers.now = l.dir.producers.now()
	l.producers.enter(epoch)
	first := 0 // the first append whose batch has not been written
	for i, a := range appends {
		b := a.Batch
		a.Err, a.Duplicate, a.AppendTime = kafka.None, false, record.NoTimestamp
		if b.LogAppendTime() {
			a.AppendTime = b.MaxTimestamp()
		}
		if b.Producer().ID >= 0 {
			seen, code := l.checkProducer(a, epoch)
			if code != kafka.None {
				a.reject(code)
				continue
			}
			if seen != nil {
				a.Duplicate, a.LastOffset = true, seen.lastOffset
				a.BaseOffset = seen.lastOffset - int64(seen.offsetDelta)
				if a.AppendTime != record.NoTimestamp {
					a.AppendTime = seen.timestamp
				}
				continue
			}
		}
		a.BaseOffset, a.LastOffset = w.next, w.next+int64(b.LastOffsetDelta())
		written, err := w.prepare(b, a.LastOffset)
		if written {
			first = i
		}
		if err != nil {
			l.producers.undo()
			rejectAll(appends[first:], err)
			return err
		}
		b.SetBaseOffset(a.BaseOffset)
		b.SetLeaderEpoch(epoch)
		w.stage(b, a.LastOffset)
	}
	if err := w.write(); err != nil {
		l.producers.undo()
		rejectAll(appends[first:], err)
		return err
	}
	l.limitProducers()
	l.snapshots.writeIfDue(l.producers)
	return nil
}

// checkReserve returns an error while the directory's reserve needs the free space. The coordinators' logs may use half
// of the reserve, because consumers cannot read unless they can join their groups and commit their offsets.
func (l *Log) checkReserve() error {
	if r := l.dir.reserve; !r.Short() || r.Refill() || kafka.IsInternal(l.tp.Topic) && r.Spare() {
		return nil
	}
	return l.dir.health.diskError(vfs.ErrNoSpace)
}

// checkProducer returns the earlier copy of a duplicate batch, or an error if the batch must not be written.
func (l *Log) checkProducer(a *Append, epoch int32) (seen *producerBatch, code kafka.ErrorCode) {
	switch {
	case a.Batch.Control():
		return nil, l.producers.checkMarker(a.Batch, a.TransactionVersion)
	case a.Coordinator:
		return nil, l.producers.checkCoordinator(a.Batch.Producer())
	case epoch >= RestoredEpoch:
		if seen = l.producers.restoredCopy(a.Batch); seen != nil {
			return seen, kafka.None
		}
	}
	return l.producers.check(a.Batch)
}

// rejectAll sets the error of all appends that do not have one yet.
func rejectAll(appends []*Append, err error) {
	for _, a := range appends {
		if a.Err == kafka.None {
			a.reject(kafka.AsErrorCode(err))
		}
	}
}

// AppendAsFollower writes batches with the offsets that the leader assigned. The caller must hold the partition's
// mutex, and must have checked the CRC of each batch. There may be gaps before and between the batches, because
// compaction has removed records from the leader's log. If a batch's offset or leader epoch goes backward,
// AppendAsFollower writes only the batches before the offending batch, and returns an error.
func (l *Log) AppendAsFollower(nowMs int64, batches []record.Batch) error {
	if err := l.usable(); err != nil {
		return err
	}
	if err := l.checkReserve(); err != nil {
		return err
	}
	w := appender{log: l, options: l.Options(), nowMs: nowMs, segment: l.active(), next: l.end.Load()}
	w.position, w.deferred = w.segment.size.Load(), w.options.AckAfterSync
	l.producers.clearUndo()
	l.producers.now = l.dir.producers.now()
	epoch := l.LatestEpoch()
	for _, b := range batches {
		if b.BaseOffset() < w.next || b.LeaderEpoch() < epoch {
			if err := w.write(); err != nil {
				l.producers.undo()
				return err
			}
			return fmt.Errorf("%s: batch at offset %d in leader epoch %d cannot be appended to a log that ends at offset %d in epoch %d: %w",
				l.tp, b.BaseOffset(), b.LeaderEpoch(), w.next, epoch, kafka.CorruptMessage)
		}
		epoch = b.LeaderEpoch()
		if _, err := w.prepare(b, b.LastOffset()); err != nil {
			l.producers.undo()
			return err
		}
		w.stage(b, b.LastOffset())
	}
	if err := w.write(); err != nil {
		l.producers.undo()
		return err
	}
	l.limitProducers()
	l.snapshots.writeIfDue(l.producers)
	return nil
}

// appender is the state of one append call. It stages batches and writes them to the active segment together.
type appender struct {
	log      *Log
	options  *Options
	nowMs    int64
	segment  *segment
	position int64              // size of the segment without the staged batches
	bytes    int64              // size of the staged batches
	next     int64              // the offset after the staged batches
	ended    []endedTransaction // transactions that the staged markers end
	deferred bool               // nobody relies on the batches until they are durable
}

// prepare gets the log ready for the next batch. If the batch needs a new segment, or would exceed the limits for one
// write, prepare first writes the staged batches. Then it rolls the segment if necessary. written reports whether
// prepare has written the staged batches.
func (w *appender) prepare(b record.Batch, last int64) (written bool, err error) {
	l := w.log
	size := int64(len(b))
	opens := l.producers.beginsEra(b.LeaderEpoch()) // what is staged could not be undone afterwards
	far := b.BaseOffset()-w.next > farGap && last == b.LastOffset()
	roll := far || !w.segment.fits(last, size, w.position+w.bytes, w.options) || w.rollByTime(b)
	if !roll && !opens && w.bytes+size <= maxWriteBytes && len(l.buffers) < maxWriteBatches {
		return false, nil
	}
	if len(l.buffers) > 0 {
		if err := w.write(); err != nil {
			return false, err
		}
		written = true
	}
	if far {
		if err := l.rewriter.markCompacted(b.BaseOffset()); err != nil {
			return written, l.dir.health.diskError(err)
		}
		if err := l.roll(w.next, w.nowMs); err != nil {
			return written, err
		}
		w.next = b.BaseOffset()
	}
	if roll {
		if err := l.roll(w.next, w.nowMs); err != nil {
			return written, err
		}
		w.segment = l.active()
		w.position = w.segment.size.Load()
	}
	if far {
		l.publish(w.segment, 0, w.next)
	}
	return written, nil
}

func (w *appender) stage(b record.Batch, last int64) {
	l := w.log
	l.buffers = append(l.buffers, b)
	l.batches = append(l.batches, b)
	if ended, ok := l.producers.apply(b); ok {
		w.ended = append(w.ended, ended)
	}
	w.bytes += int64(len(b))
	w.next = last + 1
}

// write appends the staged batches to the segment's file with one vectored write, and publishes them.
func (w *appender) write() error {
	l := w.log
	if len(l.batches) == 0 {
		return nil
	}
	defer func() {
		clear(l.batches)
		clear(l.buffers)
		l.batches, l.buffers = l.batches[:0], l.buffers[:0]
		w.bytes, w.ended = 0, w.ended[:0]
	}()
	s := w.segment
	if err := l.cutTornEnd(s); err != nil {
		return l.dir.health.diskError(err)
	}
	file, err := s.acquire()
	if err != nil {
		return l.dir.health.diskError(err)
	}
	defer file.Release()
	aborted := s.abortedSize.Load()
	if err := l.writeAborted(s, w.ended); err != nil {
		return l.dir.health.diskError(err)
	}
	if err := w.store(file); err != nil {
		s.undoAborted(aborted, &l.dir.health)
		return l.writeFailed(s, file, err)
	}
	s.arrivedMs.Store(w.nowMs)
	if w.position == 0 {
		s.began = beginning{ms: l.dir.runtime.Now().UnixMilli(), known: true}
	}
	for _, b := range l.batches {
		if epoch := b.LeaderEpoch(); epoch > l.LatestEpoch() {
			l.epochs.begin(epoch, b.BaseOffset())
		}
		s.indexBatch(b, w.position, int64(len(b)), w.options.IndexIntervalBytes)
		s.counts.appended(b)
		w.position += int64(len(b))
	}
	if l.dir.health.full.Load() && !l.dir.reserve.Short() {
		l.dir.health.full.Store(false)
	}
	l.producers.clearUndo() // written batches are never undone
	l.snapshots.appended += w.bytes
	l.producers.ended = append(l.producers.ended, w.ended...)
	l.updateUnstable()
	l.publish(s, w.position, w.next)
	if f := s.file.Load(); f == nil || f.File != file {
		// closeIdle has released the file during this write, so the file may be closed when this function returns. The
		// file must be synced before it is closed: once it has been reopened, a sync might not report an error from
		// this write.
		if err := l.dir.health.sync(file); err != nil {
			return err
		}
	}
	if err := s.maintain(file, w.position, w.options); err != nil {
		// The batches are in the log, so the append succeeded. If the disk is broken, the next write or sync reports
		// it.
		l.dir.health.diskError(err)
	}
	return nil
}

// store puts the staged batches into the file or its tail.
func (w *appender) store(file vfs.File) error {
	l := w.log
	if w.hold(file) {
		return nil
	}
	n, err := file.WritevAt(l.buffers, w.position)
	for err != nil && vfs.IsNoSpace(err) && kafka.IsInternal(l.tp.Topic) && l.dir.reserve.ReleaseSpare(err) {
		for i, b := range l.batches { // WritevAt has changed the list
			l.buffers[i] = b
		}
		n, err = file.WritevAt(l.buffers, w.position)
	}
	if err == nil && n != w.bytes {
		err = io.ErrShortWrite
	}
	return err
}

// writeFailed handles the error of a failed write. If the disk is merely full, it truncates the file to its size before
// the write, and the log stays usable. Where even that needs space, it is done before the segment's next change.
func (l *Log) writeFailed(s *segment, file vfs.File, err error) error {
	if !vfs.IsNoSpace(err) {
		return l.dir.health.diskError(fmt.Errorf("write to %s: %w", file.Name(), err))
	}
	s.torn = true
	if cut := l.cutTornEnd(s); cut != nil {
		return l.dir.health.diskError(cut)
	}
	return l.dir.health.diskError(err)
}

// cutTornEnd removes what a failed write has left at the end of the active segment's file.
func (l *Log) cutTornEnd(s *segment) error {
	if !s.torn {
		return nil
	}
	file, err := s.acquire()
	if err != nil {
		return err
	}
	defer file.Release()
	if err := file.Truncate(s.size.Load()); err != nil {
		return fmt.Errorf("truncate %s after a write failed: %w", file.Name(), err)
	}
	// Without the sync, a crash could mix bytes of that write with those of the next one, which would look like damage.
	if err := l.dir.health.sync(file); err != nil {
		return err
	}
	s.torn = false
	return nil
}
