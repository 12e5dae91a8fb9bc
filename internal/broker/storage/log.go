package storage

import (
	"cmp"
	"errors"
	"path"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// Log is the log of one partition. It has one writer at a time: the goroutine that holds the partition's mutex. That
// mutex is not part of Log; the caller provides it.
//
// Log itself appends, reads, truncates and flushes, and it alone changes the list of segments. All other work belongs
// to parts, which have their own state and see the log only through an interface.
type Log struct {
	home
	id      kafka.TopicID
	options atomic.Pointer[Options]

	epochs     epochs
	flaws      flaws
	timestamps Timestamps
	retainer   Retainer
	rewriter   Rewriter

	// Written by the log's writer, read without a lock.
	segments atomic.Pointer[[]*segment] // never empty; replaced, never modified
	logStart atomic.Int64
	nextEnd  atomic.Int64 // the log end offset after the current append; see publish
	end      atomic.Int64
	durable  atomic.Int64 // everything below it survives a power cut
	unstable atomic.Int64 // see FirstUnstable
	synced   atomic.Int64 // everything below it is on disk in the log's own files, and not only in the journal
	size     atomic.Int64
	broken   atomic.Pointer[failure] // set once, when the log is damaged and goes offline

	highWatermark atomic.Int64
	checkpointed  atomic.Int64  // upper bound on the recovery point in the checkpoint file
	recoverable   atomic.Int64  // lower bound on the recovery point in the checkpoint file
	truncatesTo   atomic.Int64  // see ExpectTruncation; 0 for none
	dirty         atomic.Bool   // the flusher has to sync the log
	generation    atomic.Uint64 // counts segment truncations, compactions and deletions; changed only with mu held
	announcing    atomic.Bool   // a call of onDurable is queued
	onDurable     atomic.Pointer[func(int64)]

	// reshaping keeps compaction, which lacks the partition's mutex, from replacing segments while the writer decides which to remove.
	reshaping sync.Mutex

	mu          sync.Mutex // held while the segment list is replaced; guards the fields below
	closed      bool
	unsynced    []*segment // sealed segments whose files are not synced
	stable      stablePart
	truncating  bool       // the flusher must skip the log
	filesMade   uint64     // counts the files created in the log's directory
	filesSynced uint64     // value of filesMade that the last sync of the directory covered
	flushedAt   logVersion // a clean shutdown skips the log if it is still at this version

	submitted submittedPart // written by the round that is collecting its jobs, with Journal.mu held

	counted atomic.Int64 // how many of this log's producers are charged to Directory.producers

	// Used by the writer only.
	producers *ProducerTable
	snapshots snapshots
	batches   []record.Batch // staged for the next write
	buffers   [][]byte       // the same batches, for the vectored write
}

// home is where a log's files are.
type home struct {
	dir  *Directory
	tp   kafka.TopicPartition
	path string
}

// segmentSource is what every part may see of its log. None of it needs a lock.
type segmentSource interface {
	Options() *Options
	LogStart() int64
	End() int64
	list() []*segment
	endOf(*segment) int64
	usable() error
	unreadable(*segment, error) error
}

// newLog returns a log without segments.
func (d *Directory) newLog(tp kafka.TopicPartition, id kafka.TopicID, options Options) *Log {
	l := &Log{home: home{d, tp, path.Join(d.path, tp.String())}, id: id}
	l.options.Store(&options)
	l.stable.size = -1
	l.epochs.starts.Store(&[]epochStart{})
	l.flaws = flaws{home: &l.home}
	l.timestamps = Timestamps{dir: d, log: l}
	l.retainer = Retainer{log: l, timestamps: &l.timestamps}
	l.rewriter = Rewriter{home: &l.home, log: l, timestamps: &l.timestamps, flaws: &l.flaws}
	l.snapshots = snapshots{home: &l.home, log: l}
	return l
}

// stablePart describes how much of the active segment is durable: the first size bytes of the segment with the given
// base offset. size is -1 if unknown.
type stablePart struct{ base, size int64 }

// fail takes the log offline.
func (l *Log) fail(err error) {
	if l.broken.CompareAndSwap(nil, &failure{err}) {
		l.dir.logger.Error("partition is damaged and offline", "partition", l.tp.String(), "directory", l.dir.path,
			"error", err)
	}
}

// unreadable handles an error from reading a segment and returns the error to report to the caller. It takes the log
// offline, unless the process has too many open files, or the segment was truncated, compacted or deleted during the
// read.
func (l *Log) unreadable(s *segment, err error) error {
	if vfs.IsTooManyFiles(err) {
		return l.dir.health.diskError(err)
	}
	if l.dir.Failed() == nil && !s.isRetired() {
		if s.flaw.Load() != nil && (errors.Is(err, errCorruptLog) || errors.Is(err, vfs.ErrNotExist)) {
			return kafka.KafkaStorageError // the flaw is known
		}
		l.fail(err)
		if errors.Is(err, errCorruptLog) {
			l.flaws.record(s, flawFrom(s.base, l.endOf(s), 0, err.Error()))
		} else {
			l.dir.health.fileUnreadable(s.path+logSuffix, err)
		}
	}
	return kafka.KafkaStorageError
}

// endOf returns the offset at which the segment after s starts, or the end of the log.
func (l *Log) endOf(s *segment) int64 {
	list := l.list()
	if i := findSegment(list, s.base); i+1 < len(list) {
		return list[i+1].base
	}
	return l.end.Load()
}

// usable returns nil, or KafkaStorageError if the log is offline.
func (l *Log) usable() error {
	if l.dir.health.failure.Load() != nil || l.broken.Load() != nil {
		return kafka.KafkaStorageError
	}
	return nil
}

func (l *Log) list() []*segment { return *l.segments.Load() }

// settledList is like list, for callers that open the segments' files by name. It waits until a replacement has renamed them.
func (l *Log) settledList() []*segment {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.list()
}

// holdSegments waits for a truncation, a deletion or a swap of compacted segments, and prevents others until the caller releases it.
func (l *Log) holdSegments() (release func()) {
	l.reshaping.Lock()
	return l.reshaping.Unlock
}

func (l *Log) active() *segment {
	list := l.list()
	return list[len(list)-1]
}

// findSegment returns the index of the segment that contains offset.
func findSegment(list []*segment, offset int64) int {
	i, exact := slices.BinarySearchFunc(list, offset, func(s *segment, o int64) int { return cmp.Compare(s.base, o) })
	if !exact {
		i--
	}
	return max(i, 0)
}

// publish makes appended batches visible to readers. The order of the stores matters. A reader loads end, the segment's
// size, and nextEnd. If end equals nextEnd, no append happened in between, so the size is consistent with that end
// offset; see Read.
func (l *Log) publish(s *segment, size, end int64) {
	l.nextEnd.Store(end)
	l.size.Add(size - s.size.Load())
	s.size.Store(size)
	l.end.Store(end)
}

func (l *Log) Partition() kafka.TopicPartition { return l.tp }
func (l *Log) TopicID() kafka.TopicID          { return l.id }
func (l *Log) Directory() *Directory           { return l.dir }
func (l *Log) Options() *Options               { return l.options.Load() }

// Timestamps returns the part that searches the log by time.
func (l *Log) Timestamps() *Timestamps { return &l.timestamps }

// Retainer returns the part that deletes expired segments.
func (l *Log) Retainer() *Retainer { return &l.retainer }

// Rewriter returns the part that compacts the log, and erases records in it.
func (l *Log) Rewriter() *Rewriter { return &l.rewriter }

// SetOptions replaces the log's options. The caller must hold the partition's mutex.
func (l *Log) SetOptions(o Options) {
	if old := l.options.Swap(&o); old.AckAfterSync && !o.AckAfterSync {
		// The held records may now be acknowledged before their sync, so they must survive a kill.
		_ = l.active().flushTail() // an error takes the directory offline
	}
}

// Offline reports whether the log is damaged or its directory has failed. All operations then return KafkaStorageError.
func (l *Log) Offline() bool { return l.usable() != nil }

// Damaged reports whether durable data of this log was lost or cannot be read, while the directory itself is healthy.
func (l *Log) Damaged() bool {
	failure := l.broken.Load()
	return failure != nil && failure.err != errClosed && l.dir.Failed() == nil
}

// LogStart returns the log start offset: the first offset that may be read.
func (l *Log) LogStart() int64 { return l.logStart.Load() }

// End returns the log end offset: the offset of the next record.
func (l *Log) End() int64 { return l.end.Load() }

// Durable returns the offset below which everything is on stable storage.
func (l *Log) Durable() int64 { return l.durable.Load() }

// syncedEnd returns the offset below which everything is on disk in the log's own files.
func (l *Log) syncedEnd() int64 { return l.synced.Load() }

// Size returns the size of all segments in bytes.
func (l *Log) Size() int64 { return l.size.Load() }

// OnDurable sets a function that is called with the durable offset after that offset has advanced. Calls may overlap, and one
// may stand for several advances. No lock is held during a call. The function is not called for the current durable offset, so
// callers should call OnDurable first and then read Durable.
func (l *Log) OnDurable(f func(end int64)) {
	if f == nil {
		l.onDurable.Store(nil)
		return
	}
	l.onDurable.Store(&f)
}

// SetHighWatermark sets the high watermark, which determines when transactions become stable. The next checkpoint
// persists it. The caller must hold the partition's mutex.
func (l *Log) SetHighWatermark(offset int64) {
	l.highWatermark.Store(offset)
	if len(l.producers.ended) > 0 {
		l.updateUnstable()
	}
}

// HighWatermark returns the last high watermark that was set, or the one that the previous process checkpointed.
func (l *Log) HighWatermark() int64 { return l.highWatermark.Load() }

// Roll seals the active segment and starts a new one, unless the active one is empty. The caller must hold the
// partition's mutex.
func (l *Log) Roll(nowMs int64) error {
	if err := l.usable(); err != nil {
		return err
	}
	return l.roll(l.end.Load(), nowMs)
}

// roll starts a segment at base, which is the log end offset.
func (l *Log) roll(base, nowMs int64) error {
	if err := l.tryRoll(base, nowMs); err != nil {
		return l.dir.health.diskError(err)
	}
	return nil
}

// tryRoll is like roll, but leaves errors to the caller. It may be repeated after an error.
func (l *Log) tryRoll(base, nowMs int64) error {
	old := l.active()
	if old.size.Load() == 0 && old.base == base {
		return nil
	}
	if err := l.cutTornEnd(old); err != nil {
		return err
	}
	fresh, err := l.createSegment(base, nowMs)
	if err != nil {
		return err
	}
	if err = old.seal(); err == nil {
		err = l.snapshots.write(l.producers, base)
	}
	if err != nil {
		// The old segment will grow past base, so the new file must not stay: it would hide these records after a restart.
		fresh.retire()
		return errors.Join(err, fresh.unlink(), l.dir.fs.SyncDir(l.path))
	}
	l.mu.Lock()
	l.unsynced = append(l.unsynced, old)
	l.filesMade++
	list := l.list()
	list = append(list[:len(list):len(list)], fresh)
	l.segments.Store(&list)
	l.mu.Unlock()
	old.timesKnown.Store(true)
	old.tail.Store(nil)
	l.dir.indexes.add(old, old.index.Load())
	if l.synced.Load() < l.durable.Load() {
		l.dir.Flush(l) // compaction can only process segments whose files are synced
	}
	return nil
}

// createSegment creates the file for a new active segment. It replaces any existing file, which is either left over
// from an earlier attempt or belongs to an old segment that is awaiting removal.
func (l *Log) createSegment(base, nowMs int64) (*segment, error) {
	s := newSegment(l.dir.fs, l.dir.indexes, l.path, base)
	file, err := l.dir.fs.Create(s.path + logSuffix)
	if errors.Is(err, vfs.ErrExist) {
		l.dir.deletions.cancel(s.path)
		if err := s.unlink(); err != nil {
			return nil, err
		}
		file, err = l.dir.fs.Create(s.path + logSuffix)
	}
	if err != nil {
		return nil, err
	}
	s.file.Store(&openFile{vfs.NewTail(file)})
	s.activate(l, nowMs)
	return s, nil
}

// activate prepares a segment for appends.
func (s *segment) activate(l *Log, nowMs int64) {
	if s.index.Load() == nil {
		s.index.Store(&index{})
	}
	s.tail.Store(newRing(minRingSize))
	s.timesKnown.Store(true)
	s.began = beginning{ms: nowMs}
	if jitter := min(l.Options().SegmentJitterMs, l.Options().maxSegmentMs()); jitter > 0 {
		s.jitterMs = l.dir.runtime.Rand().Int64N(jitter)
	}
}

// close closes the log's files. Readers that hold a Range can still read it.
func (l *Log) close() {
	l.epochs.file.Lock() // wait until leader-epoch-checkpoint is written
	defer l.epochs.file.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return
	}
	l.closed = true
	l.generation.Add(1)
	l.broken.CompareAndSwap(nil, &failure{errClosed})
	l.countProducers(0)
	for _, s := range l.list() {
		s.retire()
	}
}

// isClosed reports whether the log is closed. Background tasks use it to distinguish a file that was deleted with its
// log from a disk error.
func (l *Log) isClosed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.closed
}

var errClosed = errors.New("log is closed")
