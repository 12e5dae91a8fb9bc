package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// Recovery
//
// After a crash, the end of a log may hold anything: half a batch, a hole where a page was never written, or old data.
// The simple approach is to read each log from its start and check every batch, which takes minutes on a node with a
// terabyte of data.
//
// Each log therefore has a recovery point on disk: the offset up to which its files were synced at the last checkpoint.
// For segments below that point, recovery usually needs only the file names and sizes. It reads and checks only the
// batches above it, that is, whatever was appended since the checkpoint. Before doing so, it restores the records that
// were durable in the journal but not yet in the log's own files.
//
// After a write error, a batch can be readable without being on the disk, even for the next process. So recovery also
// compares the batches above the recovery point with the disk, and writes those again that it lacks; see vfs.Settle.
//
// The recovery point and the journal also determine what an invalid batch means. If neither of them covers the batch,
// the batch was never reported as durable, and recovery truncates the log there. Otherwise, durable data is lost, and
// truncating the log would only hide the loss. The log goes offline instead. Its files are left untouched until an
// operator repairs them or the node replaces them with a fresh copy from a replica.
//
// Everything else is derived from the batches. Indexes, producer snapshots and the leader epoch file only speed things
// up; recovery checks each of them and rebuilds what is damaged or stale.

// ErrTopicIDMismatch is returned if a partition's directory belongs to a different topic with the same name.
var ErrTopicIDMismatch = errors.New("topic id mismatch")

// ErrRecoveryStopped is returned for a log that was not opened because of StopRecovery.
var ErrRecoveryStopped = errors.New("recovery stopped: the log directory is being closed")

// RecoveryReport describes what OpenLog found.
type RecoveryReport struct {
	Unclean        bool   // the last process did not shut down cleanly
	BatchesScanned int    // batches that were read and checked
	TruncatedBytes int64  // invalid bytes that were removed from the log
	Suspect        bool   // the truncated tail contained valid batches; a copy of the tail was kept
	Damaged        bool   // durable data is lost, and the log is offline
	Reason         string // why the log was truncated or is damaged
}

// OpenLog opens the log of a partition. It creates the log if it does not exist, and recovers it after an unclean
// shutdown. Different logs may be opened concurrently. If durable data is lost, OpenLog still returns the log, but the
// log is offline.
func (d *Directory) OpenLog(tp kafka.TopicPartition, id kafka.TopicID, options Options) (l *Log, report RecoveryReport, err error) {
	if l, report, err = d.openLog(tp, id, options); vfs.IsNoSpace(err) {
		if exists, _ := d.has(tp); exists { // it may have to be opened before its records can be deleted
			err = d.reserve.UseMost(func() error { l, report, err = d.openLog(tp, id, options); return err })
		}
	}
	return l, report, err
}

func (d *Directory) openLog(tp kafka.TopicPartition, id kafka.TopicID, options Options) (*Log, RecoveryReport, error) {
	if d.Failed() != nil {
		return nil, RecoveryReport{}, kafka.KafkaStorageError
	}
	if d.IsOpen(tp) {
		return nil, RecoveryReport{}, fmt.Errorf("partition %s is already open", tp)
	}
	if err := d.spellings.claim(tp); err != nil {
		return nil, RecoveryReport{}, fmt.Errorf("open %s in %s: %w", tp, d.path, err)
	}
	r := d.newRecovery(tp, id, options)
	err := r.open()
	if err == nil {
		err = r.settleRescan()
	}
	if err == nil {
		return r.register(), r.report, nil
	}
	if r.log.segments.Load() != nil {
		r.log.close()
	}
	if !errors.Is(err, ErrRecoveryStopped) {
		err = fmt.Errorf("open %s in %s: %w", tp, d.path, err)
		d.failToOpen(err)
	}
	return nil, r.report, err
}

// failToOpen takes the directory offline after an error from opening logs, unless the disk is not to blame.
func (d *Directory) failToOpen(err error) {
	if !errors.Is(err, ErrTopicIDMismatch) && !vfs.IsNoSpace(err) && !vfs.IsTooManyFiles(err) {
		d.health.fail(vfs.WithRemountAdvice(err))
	}
}

func (d *Directory) newRecovery(tp kafka.TopicPartition, id kafka.TopicID, options Options) *recovery {
	last := d.offsetsOf(tp)
	l := d.newLog(tp, id, options)
	l.rewriter.cleanedTo.Store(last.cleanerOffset)
	// A checkpointed high watermark never exceeds the synced offset, so everything below it was synced, even if the
	// recovery point file is lost.
	durable := max(last.recoveryPoint, last.highWatermark)
	l.checkpointed.Store(durable)
	l.recoverable.Store(durable)
	return &recovery{log: l, last: last, durable: durable, promised: durable, start: last.logStart,
		report: RecoveryReport{Unclean: !d.identity.cleanStart}}
}

// register adds the log to its directory, once it has been loaded or created.
func (r *recovery) register() *Log {
	l, d, tp, last := r.log, r.log.dir, r.log.tp, r.last
	if r.report.Damaged && (last.hasRecoveryPoint || r.promised > r.durable) {
		l.synced.Store(r.promised) // the next checkpoint records this, so the next start detects the damage again
		l.durable.Store(r.promised)
	}
	l.highWatermark.Store(max(last.highWatermark, l.logStart.Load()))
	if d.checkpoints.cleanerOffsetsLost && len(l.list()) > 1 {
		_ = l.rewriter.markCompacted(l.End()) // any gap may come from compaction; after an error, it is reported as damage
	}
	l.limitProducers()
	l.updateUnstable()
	if r.logReport(); r.report.Suspect && !r.report.Damaged {
		r.cut.From, r.cut.Reason, r.cut.generation = l.End(), r.report.Reason, l.generation.Load()
		l.rewriter.cut.Store(new(r.cut))
	}
	d.mu.Lock()
	d.logs[tp] = l
	d.mu.Unlock()
	d.checkpoints.forget(tp) // only once the log is in d.logs, so that no checkpoint omits it
	d.journal.LogOpened(l.tp, journaledLog{l}, l.End())
	if r.flush {
		d.Flush(l)
	}
	return l
}

// recovery holds the state of a single OpenLog call.
type recovery struct {
	log      *Log
	last     lastOffsets
	durable  int64 // the recovery point: everything below it was in the log's synced files
	promised int64 // the offset below which everything was durable, according to the checkpoints and the journal
	start    int64 // the log start offset from the last checkpoint
	report   RecoveryReport
	cut      Cut
	rescan   bool // durable comes from the rescan mark
	flush    bool // the log contains data that may not be on disk yet
}

// stopped returns ErrRecoveryStopped once StopRecovery has been called. Recovery polls it between batches.
func (r *recovery) stopped() error {
	if r.log.dir.stopping.Load() {
		return ErrRecoveryStopped
	}
	return nil
}

func (r *recovery) logReport() {
	report := r.report
	if report.TruncatedBytes == 0 && !report.Damaged && !report.Suspect {
		return
	}
	r.log.dir.logger.Warn("partition log was truncated or is damaged", "partition", r.log.tp.String(), "end", r.log.End(),
		"scanned", report.BatchesScanned, "truncated_bytes", report.TruncatedBytes, "suspect", report.Suspect, "damaged", report.Damaged,
		"reason", report.Reason)
}

func (r *recovery) open() error {
	if err := r.stopped(); err != nil {
		return err
	}
	l, fs := r.log, r.log.dir.fs
	names, err := fs.List(l.path)
	if errors.Is(err, vfs.ErrNotExist) {
		return l.dir.create([]*recovery{r})
	}
	if err == nil && l.dir.leftovers.Load() {
		err = fs.SyncDir(l.dir.path)
	}
	if err != nil {
		return err
	}
	id, err := readTopicID(fs, l.path)
	switch {
	case errors.Is(err, vfs.ErrNotExist):
		if err := writeTopicID(fs, l.path, l.id); err != nil {
			return err
		}
		if err := fs.SyncDir(l.path); err != nil {
			return err
		}
	case errors.Is(err, errBadTopicID):
		defer r.markDamaged(err.Error()) // the log may belong to an earlier topic with the same name
	case err != nil:
		return err
	case id != l.id:
		return fmt.Errorf("%s has topic id %s, not %s: %w", l.path, id, l.id, ErrTopicIDMismatch)
	}
	if to, ok := readMark(l.dir.fs, l.path, names, compactedMark); ok {
		l.rewriter.rewrittenTo.Store(to)
	}
	swapping := slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, swapSuffix) })
	if names, err = l.rewriter.finishSwaps(names); err != nil {
		return err
	}
	end, err := l.replayJournal(r.durable)
	if err != nil {
		return err
	}
	r.promised = max(r.promised, end)
	if !swapping {
		if names, err = r.replaceMissing(names); err != nil {
			return err
		}
	}
	if from, ok := readMark(l.dir.fs, l.path, names, rescanMark); ok {
		r.rescan, r.durable = true, min(r.durable, from)
	}
	list, err := r.listSegments(names)
	if err != nil {
		return err
	}
	if len(list) == 0 {
		if err := r.startEmpty(max(r.start, 0)); err != nil {
			return err
		}
		return fs.SyncDir(l.path)
	}
	l.segments.Store(&list)
	return r.load(list)
}

// startEmpty creates the first segment of a log that has none. If the previous process reported data as durable,
// startEmpty marks the log as damaged. The caller must sync the log's directory.
func (r *recovery) startEmpty(at int64) error {
	l := r.log
	if r.promised > at {
		r.markDamaged(fmt.Sprintf("all segments are missing, but the log was durable up to offset %d", r.promised))
	}
	l.producers = newProducers()
	s, err := l.createSegment(at, l.dir.runtime.Now().UnixMilli())
	if err != nil {
		return err
	}
	l.segments.Store(&[]*segment{s})
	l.logStart.Store(at)
	l.nextEnd.Store(at)
	l.end.Store(at)
	l.durable.Store(at)
	l.synced.Store(at)
	l.stable = stablePart{at, 0}
	if len(l.snapshots.offsets) == 0 {
		l.flushedAt = l.version()
	}
	return nil
}

func (r *recovery) markDamaged(reason string) {
	r.report.Damaged, r.report.Reason = true, reason
	r.log.fail(errors.New(reason))
}

// replaceMissing creates an empty .log file for each .txnindex file whose segment is missing although it was durable.
// Without the index, consumers would get aborted records from the other segments. It returns the new list of names.
func (r *recovery) replaceMissing(names []string) ([]string, error) {
	l, follows := r.log, false
	for _, name := range slices.Clone(names) {
		if _, ok := parseSegmentName(name); ok {
			follows = true
		}
		stem, isAborted := strings.CutSuffix(name, abortedSuffix)
		if !isAborted || !follows {
			continue
		}
		at, exists := slices.BinarySearch(names, stem+logSuffix)
		if base, ok := parseSegmentName(stem + logSuffix); ok && !exists && base < r.promised && l.rewriter.neverCompacted(base) {
			if err := vfs.WriteFile(l.dir.essential, path.Join(l.path, stem+logSuffix), nil); err != nil {
				return nil, err
			}
			names = slices.Insert(names, at, stem+logSuffix)
		}
	}
	return names, nil
}

// listSegments returns a segment for each .log file, and collects the snapshots in l.snapshots. It removes temporary
// files and .txnindex files without a .log file, and schedules the removal of segments below the log start offset.
func (r *recovery) listSegments(names []string) ([]*segment, error) {
	l, fs := r.log, r.log.dir.fs
	var list []*segment
	for _, name := range names {
		if offset, ok := parseSnapshotName(name); ok {
			l.snapshots.offsets = append(l.snapshots.offsets, offset)
		}
		log, isAborted := strings.CutSuffix(name, abortedSuffix)
		if strings.HasSuffix(name, ".tmp") || isAborted && !slices.Contains(names, log+logSuffix) {
			if err := fs.Remove(path.Join(l.path, name)); err != nil && !errors.Is(err, vfs.ErrNotExist) {
				return nil, err
			}
		}
		base, ok := parseSegmentName(name)
		if !ok {
			continue
		}
		s := newSegment(fs, l.dir.indexes, l.path, base)
		size, err := fs.Size(s.path + logSuffix)
		if err != nil {
			return nil, err
		}
		s.size.Store(size)
		if _, flawed := slices.BinarySearch(names, path.Base(s.path)+flawSuffix); flawed {
			l.flaws.load(s)
		}
		if aborted, err := fs.Size(s.path + abortedSuffix); err == nil {
			s.abortedSize.Store(aborted)
		} else if !errors.Is(err, vfs.ErrNotExist) {
			return nil, err
		}
		list = append(list, s)
	}
	slices.Sort(l.snapshots.offsets)
	slices.SortFunc(list, func(a, b *segment) int { return int(min(max(a.base-b.base, -1), 1)) })
	for len(list) > 1 && list[1].base <= r.start {
		for _, name := range list[0].files() {
			l.dir.deletions.add(deletion{name: name})
		}
		list = list[1:]
	}
	return list, nil
}

func parseSegmentName(name string) (int64, bool) {
	digits, ok := strings.CutSuffix(name, logSuffix)
	if !ok || len(digits) != 20 {
		return 0, false
	}
	var base int64
	for _, c := range digits {
		if c < '0' || c > '9' {
			return 0, false
		}
		base = base*10 + int64(c-'0')
	}
	return base, base >= 0
}

// load loads the log from its files. It reads and checks all batches above the recovery point. It reads batch headers
// below that point only if the leader epoch file is lost or the newest usable producer snapshot predates the recovery
// point.
func (r *recovery) load(list []*segment) error {
	l := r.log
	epochs, err := readEpochs(l.dir.fs, l.path)
	if err != nil {
		l.dir.logger.Warn("leader epoch file is damaged; reading epochs from the log", "partition", l.tp.String(), "error", err)
	}
	if epochs == nil {
		if epochs, err = r.scanEpochs(list); err != nil {
			return err
		}
		l.epochs.dirty.Store(true)
	}
	// The log's start is checkpointed before retention removes a file. Only a full truncation can leave an older start
	// in the checkpoint, and it empties the list of epochs before the recovery point can pass that start.
	headless := list[0].base > r.start && r.durable > r.start && len(epochs) > 0 && epochs[0].start < list[0].base &&
		!l.dir.checkpoints.logStartsLost
	for n := len(epochs); n > 0 && epochs[n-1].start >= r.durable; n-- {
		epochs = epochs[:n-1] // scan adds them again if their batches are still there
	}
	l.epochs.starts.Store(&epochs)
	var from int64
	if l.producers, from, err = l.snapshots.load(max(r.durable, list[0].base)); err != nil {
		return err
	}
	if err := r.replayProducers(list, from); err != nil {
		return err
	}
	first := findSegment(list, r.durable)
	for _, s := range list[:first] {
		l.size.Add(s.size.Load())
	}
	end := list[first].base
	for i := first; i < len(list); i++ {
		s := list[i]
		// All segments after a truncated one are dropped. So are those after a gap: above the recovery point, a gap
		// means that a segment was lost. Compaction also leaves gaps, but only below the recovery point. If the
		// recovery points are lost, a gap may come from compaction, so the segments after it are kept.
		far := i > first && list[i-1].size.Load() == 0 && s.base-end > farGap
		compacted := l.dir.checkpoints.recoveryPointsLost || (r.rescan || far) && !l.rewriter.neverCompacted(end)
		if cut := r.report.TruncatedBytes > 0 || r.report.Suspect; i > first && (cut || s.base != end && !compacted) {
			if end < r.promised {
				break // the log is damaged, so leave its files untouched
			}
			r.report.Reason = cmp.Or(r.report.Reason, gapReason(list[i-1], end, s.base))
			if list, err = r.dropFrom(list, i); err != nil {
				return err
			}
			break
		}
		if i > first {
			if err := r.sealPrevious(list[i-1]); err != nil {
				return err
			}
		}
		if end, err = r.loadSegment(s, s.base, max(from, r.durable)); err != nil {
			return err
		}
		if r.report.Damaged {
			break
		}
	}
	if end < r.promised && !r.report.Damaged {
		r.markDamaged(fmt.Sprintf("the log ends at offset %d, but was durable up to %d", end, r.promised))
	}
	if headless && !r.report.Damaged {
		r.markDamaged(fmt.Sprintf("the first segments, with offsets %d to %d, are missing", r.start, list[0].base-1))
	}
	if err = r.finish(list, end); headless {
		l.logStart.Store(r.start) // the next start must find the damage again
	}
	if err == nil && !r.report.Damaged {
		l.snapshots.dropForgotten(l.producers, from)
	}
	return err
}

// sealPrevious seals a segment that was loaded as if it were the active one, but is followed by another segment.
func (r *recovery) sealPrevious(s *segment) error {
	s.tail.Store(nil)
	r.log.unsynced = append(r.log.unsynced, s)
	return s.seal()
}

// finish publishes the loaded segments. Unless the log is damaged, it first removes the snapshots above the log end
// offset.
func (r *recovery) finish(list []*segment, end int64) error {
	l := r.log
	if !r.report.Damaged {
		known := len(l.snapshots.offsets)
		if err := l.snapshots.dropAfter(end); err != nil {
			return err
		}
		if known > len(l.snapshots.offsets) {
			if err := l.dir.fs.SyncDir(l.path); err != nil {
				return err
			}
		}
	}
	l.segments.Store(&list)
	l.logStart.Store(min(max(r.start, list[0].base), end))
	l.nextEnd.Store(end)
	l.end.Store(end)
	l.durable.Store(min(r.durable, end))
	if l.dir.identity.cleanStart && !r.rescan {
		l.durable.Store(end)
	}
	l.synced.Store(l.durable.Load())
	l.filesMade = 1
	r.flush = !r.report.Damaged && end > l.durable.Load()
	if l.dir.identity.cleanStart && !r.rescan && !r.report.Damaged && r.report.TruncatedBytes == 0 {
		if active := l.active(); end == r.durable { // so its first append can go to the journal
			l.stable, l.filesSynced = stablePart{active.base, active.size.Load()}, l.filesMade
		}
		l.flushedAt = l.version()
	}
	return nil
}

// dropFrom removes the segments in list[from:], but renames non-empty .log files to .log.suspect. It starts with
// the last segment, so that a crash never leaves a gap.
func (r *recovery) dropFrom(list []*segment, from int) ([]*segment, error) {
	fs := r.log.dir.fs
	for _, s := range slices.Backward(list[from:]) {
		r.report.TruncatedBytes += s.size.Load()
		if s.size.Load() > 0 {
			r.report.Suspect, r.cut.segments = true, slices.Insert(r.cut.segments, 0, s.base)
			if err := fs.Rename(s.path+logSuffix, s.path+logSuffix+suspectSuffix); err != nil {
				return nil, err
			}
		}
		if err := s.unlink(); err != nil {
			return nil, err
		}
		if err := fs.SyncDir(r.log.path); err != nil {
			return nil, err
		}
	}
	list = slices.Clone(list[:from])
	r.log.segments.Store(&list)
	return list, nil
}

// loadSegment loads a segment's index, then reads and checks the batches, starting at the last indexed batch. It uses
// only index entries below the recovery point. It truncates any invalid tail and returns the end offset.
func (r *recovery) loadSegment(s *segment, end, producersFrom int64) (int64, error) {
	l := r.log
	size := s.size.Load()
	s.activate(l, l.dir.runtime.Now().UnixMilli())
	file, err := s.acquire()
	if err != nil {
		return end, err
	}
	defer file.Release()
	file.DiscardErrors() // scan repairs what they have done; each would otherwise cost another restart
	if s.abortedSize.Load() > 0 {
		if err := r.trimAborted(s); err != nil {
			return end, err
		}
	}
	x, err := readIndexFiles(l.dir.fs, s.path, size)
	if err != nil {
		return end, err
	}
	x = r.durableEntries(s, x)
	if !l.dir.identity.cleanStart && x.lacksTimes(file, size) {
		x = &index{}
	}
	s.index.Store(x)
	s.indexWritten = x.len()
	s.timesWritten = 0
	var position int64
	if n := x.len(); n > 0 {
		e := x.at(n - 1)
		position = int64(e.position)
		s.maxTime.Store(e.maxTime)
		s.maxLast.Store(s.base + int64(e.maxLast))
		s.timesWritten = timeIndexSize(x)
		end = s.base + int64(e.last) // verifyLastEntry replaces end with the offset where reading starts
	}
	s.indexedSize = position
	if position > 0 {
		if position, end, err = r.verifyLastEntry(s, file, position, end); err != nil {
			return end, err
		}
		if err := r.readFirstTimestamp(s, file); err != nil {
			return end, err
		}
	}
	if !l.dir.identity.cleanStart || r.rescan {
		if err := s.trimIndexFiles(&l.dir.health); err != nil {
			return end, err
		}
	}
	return r.scan(s, file, position, end, producersFrom)
}

// durableEntries returns the index entries below the recovery point. Later entries may refer to batches that have since
// been replaced.
func (r *recovery) durableEntries(s *segment, x *index) *index {
	i := x.lastMatch(func(e *indexEntry) bool { return s.base+int64(e.last) < r.durable })
	if i == x.len()-1 {
		return x
	}
	if i < 0 {
		return &index{}
	}
	return x.prefix(int64(x.at(i).position) + 1)
}

// timeIndexSize returns the size of the .timeindex file for an index.
func timeIndexSize(x *index) int64 {
	_, times := x.encode(0, record.NoTimestamp)
	return int64(len(times))
}

// verifyLastEntry checks the last index entry against the log, and clears the index if the entry is wrong. It returns
// the position and offset where reading starts.
func (r *recovery) verifyLastEntry(s *segment, file vfs.File, position, last int64) (int64, int64, error) {
	w := newWalker(file, position, s.size.Load())
	defer w.close()
	b, err := w.peek()
	if err == nil && b.LastOffset() == last {
		return position, b.BaseOffset(), nil
	}
	if err != nil && !errors.Is(err, errCorruptLog) {
		return 0, 0, err
	}
	s.index.Store(&index{})
	s.maxTime.Store(record.NoTimestamp)
	s.maxLast.Store(s.base)
	s.indexWritten, s.timesWritten, s.indexedSize = 0, 0, 0
	return 0, s.base, nil
}

// readFirstTimestamp reads the timestamp from which segment.ms is measured.
func (r *recovery) readFirstTimestamp(s *segment, file vfs.File) error {
	w := newWalker(file, 0, s.size.Load())
	defer w.close()
	b, err := w.peek()
	if err == nil {
		s.firstTimestamp = b.MaxTimestamp()
	} else if !errors.Is(err, errCorruptLog) && err != io.EOF {
		return err
	}
	return nil
}

// scanEpochs rebuilds the leader epochs from the batches in the durable part of the log. It is used when the leader
// epoch file is lost.
func (r *recovery) scanEpochs(list []*segment) ([]epochStart, error) {
	var epochs []epochStart
	err := r.walkDurable(list, list[0].base, func(b record.Batch) {
		if n := len(epochs); n == 0 || epochs[n-1].epoch < b.LeaderEpoch() {
			epochs = append(epochs, epochStart{b.LeaderEpoch(), b.BaseOffset()})
		}
	})
	return epochs, err
}

// replayProducers advances the producer state from a snapshot's offset to the recovery point. It reads only batch
// headers. scan handles the batches after the recovery point.
func (r *recovery) replayProducers(list []*segment, from int64) error {
	if from >= r.durable {
		return nil
	}
	// After a crash, this index can end long before its segment does. A lookup would then rebuild it from the start.
	s := list[findSegment(list, r.durable)]
	x, err := readIndexFiles(s.fs, s.path, s.size.Load())
	if err != nil {
		return err
	}
	s.index.Store(r.durableEntries(s, x))
	return r.walkDurable(list, from, func(b record.Batch) { r.log.producers.replay(b) })
}

// walkDurable calls visit for the header of each batch from the given offset up to the recovery point.
func (r *recovery) walkDurable(list []*segment, from int64, visit func(record.Batch)) error {
	err := walkHeaders(list, from, func(b record.Batch) bool {
		if b.BaseOffset() >= r.durable || r.stopped() != nil {
			return false
		}
		visit(b)
		return true
	})
	return cmp.Or(err, r.stopped())
}

// walkHeaders calls visit for the header of each batch starting at the given offset, until visit returns false or a
// batch is invalid.
func walkHeaders(list []*segment, from int64, visit func(record.Batch) bool) error {
	for i := findSegment(list, from); i < len(list); i++ {
		more, err := list[i].walkHeaders(from, visit)
		if err != nil || !more {
			return err
		}
	}
	return nil
}

func (s *segment) walkHeaders(from int64, visit func(record.Batch) bool) (more bool, err error) {
	file, err := s.acquire()
	if err != nil {
		return false, err
	}
	defer file.Release()
	size := s.size.Load()
	start, err := s.findBatch(file, from, size)
	if errors.Is(err, errCorruptLog) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	w := newWalker(file, start.position, size)
	defer w.close()
	for {
		b, err := w.peek()
		if err == io.EOF {
			return true, nil
		}
		if errors.Is(err, errCorruptLog) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
		if b.LastOffset() >= from && !visit(b) {
			return false, nil
		}
		w.skip(b)
	}
}
