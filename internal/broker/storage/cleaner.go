package storage

import (
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"math"
	"strings"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// Compaction
//
// Compaction keeps only the last record of each key. The remaining records keep their offsets, so a compacted log has
// gaps in its offsets. The simple approach is to build a map from every key in the log to its last offset, and then
// copy the log without the older records. But that map would grow with the log. Also, a crash during the copy must not
// lose anything.
//
// The map therefore has a limited size, and holds the keys of the part that compaction has not processed yet (the "dirty"
// part). That is enough, because each key is already unique in the part that has been compacted. If the map fills up,
// this run ends at the offset that it has reached, and the next run continues from there. A run has three steps:
//
//  1. Read the keys of the dirty part into the map.
//  2. Copy all segments up to the end of the part that was read, without the records whose key has a later offset in the
//     map. Small segments are merged.
//  3. Replace the old segments with the copies. Renaming a copy from .log.cleaned to .log.swap commits the replacement.
//     If the process crashes earlier, the old segments are still there. If it crashes later, the next start completes
//     the replacement.
//
// Compaction also removes the records of aborted transactions. To do so, it must know the outcome of each transaction,
// so it never goes beyond the last stable offset. A rewritten segment contains no aborted records, and therefore needs
// no index of aborted transactions. A commit or abort marker is kept as long as any batch of its transaction remains,
// and then for another delete.retention.ms, because consumers that have read such a batch still need the marker.
//
// Compaction works on sealed segments below an offset that the caller knows to be committed. It runs concurrently with
// the writer and readers. A run can take hours, so it neither holds up retention and erasures, nor begins again because
// of them. It goes through the log by offset, and repeats only the copy whose segments they have changed.

// CleanerStats is the result of one compaction.
type CleanerStats struct {
	Segments         int // the number of segments that were rewritten
	BytesBefore      int64
	BytesAfter       int64
	FirstDirtyOffset int64 // the first offset that has not been compacted
	MapFull          bool  // the run left dirty records, because their keys did not fit in the map
	Interrupted      bool  // the run was stopped, or the log was truncated or closed
}

// Backlog describes the part of a log that may be compacted.
type Backlog struct {
	CleanBytes, DirtyBytes int64
	// Due reports whether the log should be compacted now: because the dirty fraction has reached
	// min.cleanable.dirty.ratio, or because the first batch of a dirty segment is older than max.compaction.lag.ms.
	Due bool
}

// Backlog examines the log below upTo (the high watermark or last stable offset). It does not wait for a compaction.
func (r *Rewriter) Backlog(nowMs, upTo int64) (b Backlog) {
	o := r.log.Options()
	if !o.Compact || r.log.usable() != nil || r.flaws.first(r.log) != nil {
		return b
	}
	list, cleanedTo := r.log.list(), r.cleanedTo.Load()
	cleanable, err := r.cleanable(list, nowMs, min(upTo, r.log.syncedEnd()))
	if err != nil {
		return b
	}
	overdue := false
	for i, s := range list[:cleanable] {
		if list[i+1].base <= cleanedTo {
			b.CleanBytes += s.size.Load()
			continue
		}
		clean := s.bytesBelow(cleanedTo) // a run whose map was full has ended inside a segment
		b.CleanBytes += clean
		b.DirtyBytes += s.size.Load() - clean
		if !overdue && o.MaxCompactionLagMs < math.MaxInt64 {
			ms, err := r.timestamps.firstOf(s)
			overdue = err == nil && ms >= 0 && nowMs-ms > o.MaxCompactionLagMs
		}
	}
	if b.DirtyBytes > 0 {
		ratio := float64(b.DirtyBytes) / float64(b.CleanBytes+b.DirtyBytes)
		b.Due = overdue || ratio >= o.MinCleanableDirtyRatio
	}
	return b
}

// cleanable returns the number of segments at the start of the list that may be compacted: they are sealed, below upTo
// and old enough.
func (r *Rewriter) cleanable(list []*segment, nowMs, upTo int64) (int, error) {
	lag := r.log.Options().MinCompactionLagMs
	for i, s := range list {
		if i == len(list)-1 || list[i+1].base > upTo {
			return i, nil
		}
		if lag <= 0 {
			continue
		}
		ms, err := r.timestamps.largestOf(s)
		if err != nil {
			return 0, err
		}
		if ms > nowMs-lag {
			return i, nil
		}
		if s.base < r.cleanedTo.Load() {
			continue
		}
		if old, err := r.timestamps.olderThan(s, nowMs-lag+1, thoroughly); err != nil || !old {
			return i, err
		}
	}
	return 0, nil
}

// Clean is CleanWithin with the default limits.
func (r *Rewriter) Clean(nowMs, upTo int64) (CleanerStats, error) {
	return r.CleanWithin(CleanerLimits{MapBytes: DefaultMapBytes, LoadFactor: DefaultLoadFactor}, nowMs, upTo)
}

// CleanWithin compacts the log below upTo. The caller need not hold the partition's mutex. If another compaction of the
// same log is running, it waits for that to finish. If the log is truncated or deleted during the compaction, it stops
// without an error.
func (r *Rewriter) CleanWithin(limits CleanerLimits, nowMs, upTo int64) (CleanerStats, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.log.usable(); err != nil {
		return CleanerStats{}, err
	}
	release := r.log.holdSegments()
	r.truncatedTo.Store(math.MaxInt64)
	list, from := r.log.list(), r.cleanedTo.Load()
	upTo = min(upTo, r.log.syncedEnd(), r.log.FirstUnstable()) // a truncation may have outdated the caller's limit
	release()
	count, err := r.cleanable(list, nowMs, upTo)
	if err != nil || count == 0 {
		return CleanerStats{FirstDirtyOffset: from}, err
	}
	end := list[count].base
	keys, err := newOffsetMap(end-from, limits.MapBytes, limits.LoadFactor)
	if err != nil {
		return CleanerStats{FirstDirtyOffset: from}, err
	}
	defer keys.free()
	c := compaction{
		rewriter: r, log: r.log, nowMs: nowMs, options: r.log.Options(), keys: keys, limits: limits,
		last: map[int64]int64{}, lastMarker: map[int64]int64{}, kept: map[int64]bool{},
		notedFrom: min(from, end), sealedEnd: end, end: end, piece: workPiece{began: r.dir.runtime.Now()},
	}
	err = c.run(from)
	switch {
	case errors.Is(err, errRetired) || errors.Is(err, errInterrupted) || err != nil && r.log.isClosed():
		c.stats.Interrupted, err = true, nil
	case errors.Is(err, errCorruptLog):
		err = r.log.unreadable(c.at, err)
	case err != nil:
		err = r.dir.health.diskError(err)
	}
	c.stats.FirstDirtyOffset = r.cleanedTo.Load()
	return c.stats, err
}

// compaction is the state of one run.
type compaction struct {
	rewriter *Rewriter
	log      rewrittenLog
	nowMs    int64
	options  *Options
	limits   CleanerLimits
	piece    workPiece
	keys     *offsetMap
	last     map[int64]int64 // by producer ID: the last offset of the producer's last batch with records
	// Transaction state, by producer ID: the offset of the last marker, the aborted transactions in marker order, and
	// whether the output contains a batch from the producer's current transaction.
	lastMarker map[int64]int64
	aborted    map[int64][]endedTransaction
	kept       map[int64]bool
	notedFrom  int64 // last and lastMarker cover the batches from this offset up to end
	sealedEnd  int64 // the offset after the last segment that may be compacted
	end        int64 // the first offset that this run does not compact; below sealedEnd if the map is full
	stats      CleanerStats

	at      *segment // the segment that is being read
	scratch *segment // the copy that is being written
	written int64    // the size of its file
	out     []byte   // output that is not in the file yet
}

// run compacts a log whose dirty part begins at an offset.
func (c *compaction) run(from int64) error {
	if err := c.findAborted(); err != nil {
		return err
	}
	if err := c.readKeys(from); err != nil {
		return err
	}
	if err := c.log.leaveJournal(); err != nil {
		return err
	}
	if err := c.log.ensureRecoveryPoint(c.sealedEnd); err != nil {
		return err
	}
	if err := c.rewriter.markCompacted(c.sealedEnd); err != nil {
		return err
	}
	if err := c.rewriteAll(); err != nil {
		return err
	}
	release := c.log.holdSegments()
	if c.end > from && !c.truncated() {
		c.rewriter.cleanedTo.Store(c.end)
	}
	release()
	_ = c.throttle() // the work is done, so it does not matter if the run is stopped
	return nil
}

// rewriteAll rewrites the segments below c.end, the oldest first.
func (c *compaction) rewriteAll() error {
	for from := int64(0); ; {
		list, err := c.segmentsFrom(from)
		if err != nil || list[0].base >= c.end {
			return err
		}
		group, kept := c.group(list), maps.Clone(c.kept)
		switch err := c.rewrite(group); {
		case err == nil:
			from = list[len(group)].base
		case errors.Is(err, errRetired) && !c.rewriter.inLog(group):
			c.kept = kept
		default:
			return err
		}
	}
}

// group returns the segments at the start of a list that can be merged into one: their total size and their offset
// range both fit into a single segment.
func (c *compaction) group(list []*segment) []*segment {
	count, bytes := 1, list[0].size.Load()
	for ; list[count].base < c.end; count++ {
		bytes += list[count].size.Load()
		if bytes > c.options.SegmentBytes || list[count+1].base-list[0].base > math.MaxInt32 {
			break
		}
	}
	return list[:count]
}

// rewrite copies a group of segments to <first>.log.cleaned and replaces them with the copy.
func (c *compaction) rewrite(group []*segment) error {
	r, fs := c.rewriter, c.rewriter.dir.fs
	end := r.beginCopy(group)
	defer end()
	name := group[0].path + logSuffix + cleanedSuffix
	if err := fs.Remove(name); err != nil && !errors.Is(err, vfs.ErrNotExist) {
		return err
	}
	file, err := fs.Create(name)
	if err != nil {
		return err
	}
	c.out, c.written = c.out[:0], 0
	c.scratch = newSegment(fs, r.dir.indexes, r.path, group[0].base)
	c.scratch.index.Store(&index{})
	var before int64
	for _, s := range group {
		before += s.size.Load()
		if err = c.eachBatch(s, 0, func(b record.Batch) error { return c.writeRetained(file, b) }); err != nil {
			break
		}
	}
	if err == nil {
		err = c.flush(file)
	}
	if err == nil {
		c.scratch.file.Store(&openFile{file})
		c.scratch.size.Store(c.written)
		c.scratch.timesKnown.Store(true)
		c.scratch.inheritArrival(name, r.dir.runtime.Now().UnixMilli(), group...)
		err = c.swap(group)
	}
	if err != nil {
		file.Release()
		if c.log.usable() == nil {
			_ = fs.Remove(name) // if the log is unusable, the next start removes the file
		}
		return err
	}
	c.stats.Segments += len(group)
	c.stats.BytesBefore += before
	c.stats.BytesAfter += c.written
	return nil
}

// swap puts the finished copy in the place of a group.
func (c *compaction) swap(group []*segment) error {
	release := c.log.holdSegments()
	defer release()
	if c.truncated() {
		return errInterrupted
	}
	return c.log.swap(group, c.scratch)
}

// writeRetained writes what remains of a batch: all of it, some of its records, only its header, or nothing. At or
// above c.end, it removes only aborted records. If those stayed, consumers would see them, because the rewritten
// segment has no index of aborted transactions.
func (c *compaction) writeRetained(file vfs.File, b record.Batch) error {
	switch {
	case !b.Control() && c.isAborted(b):
		return c.writeEmptied(file, b)
	case b.BaseOffset() >= c.end:
		return c.write(file, b)
	case b.Control():
		return c.writeMarker(file, b)
	}
	horizon, hasHorizon := b.DeleteHorizon()
	kept, dropped, tombstones := 0, 0, false
	retained := func(r record.Record) bool {
		switch {
		case r.Offset >= c.end:
			return true
		case r.Key == nil || c.keys.latest(r.Key) > r.Offset:
			return false
		case r.Value == nil:
			return !hasHorizon || c.nowMs < horizon
		default:
			return true
		}
	}
	if err := b.Records(c.rewriter.timestamps.decompression(), func(r record.Record) error {
		if !retained(r) {
			dropped++
			return nil
		}
		kept++
		tombstones = tombstones || r.Value == nil
		return nil
	}); undecodable(err) {
		return c.write(file, b)
	} else if err != nil {
		return err
	}
	tombstones = tombstones && b.LastOffset() < c.end // their time counts from the run that finishes the batch
	stamp := !hasHorizon && (tombstones || dropped > 0 && c.options.StampThinned)
	switch {
	case kept == 0:
		return c.writeEmptied(file, b)
	case dropped == 0 && !stamp:
		return c.write(file, b)
	}
	options := record.BatchOptionsOf(b)
	if stamp {
		options.DeleteHorizon = c.newHorizon()
	}
	builder := record.NewBuilder(options)
	if err := b.Records(c.rewriter.timestamps.decompression(), func(r record.Record) error {
		if retained(r) {
			builder.AddRecord(r)
		}
		return nil
	}); err != nil {
		return err
	}
	builder.ExtendTo(b.LastOffset())
	return c.write(file, builder.Build())
}

// newHorizon returns the time at which the tombstones and markers that this compaction meets first may go.
func (c *compaction) newHorizon() int64 {
	from := c.nowMs
	if stamp := c.rewriter.dir.stamp; stamp != nil {
		from = max(from, stamp())
	}
	return from + min(c.options.DeleteRetentionMs, math.MaxInt64-from)
}

// writeEmptied handles a batch that has no records left. If the batch is its producer's last batch, writeEmptied writes
// the batch header alone. Without that header, the producer's sequence numbers would be lost (KIP-98). If the producer
// has expired, the header is not needed.
func (c *compaction) writeEmptied(file vfs.File, b record.Batch) error {
	if needed, err := c.isLastOfLiveProducer(b); err != nil || !needed && !c.mayEndLog(b) {
		return err
	}
	return c.write(file, headerOnly(b))
}

// mayEndLog reports whether a batch is the last one of the sealed segments. Something of it must stay: if nothing follows, a new
// follower could otherwise never reach the log's end, and so never join the ISR.
func (c *compaction) mayEndLog(b record.Batch) bool { return b.LastOffset()+1 == c.sealedEnd }

// headerOnly returns a batch with the same header, but with no records and with the compression bits cleared.
func headerOnly(b record.Batch) record.Batch {
	e := make(record.Batch, record.HeaderSize)
	copy(e, b)
	binary.BigEndian.PutUint32(e[8:], record.HeaderSize-record.LengthOverhead)
	binary.BigEndian.PutUint16(e[21:], uint16(b.Attributes())&^7)
	binary.BigEndian.PutUint32(e[57:], 0)
	e.UpdateCRC()
	return e
}

func (c *compaction) write(file vfs.File, b record.Batch) error {
	if b.Transactional() && !b.Control() {
		c.kept[b.Producer().ID] = true
	}
	c.scratch.indexBatch(b, c.written+int64(len(c.out)), int64(len(b)), c.options.IndexIntervalBytes)
	c.out = append(c.out, b...)
	c.piece.bytes += int64(len(b))
	if len(c.out) >= maxWriteBytes {
		return c.flush(file)
	}
	return nil
}

// flush writes the output, and syncs it. A single sync at the end would keep the disk busy long enough to delay other
// requests.
func (c *compaction) flush(file vfs.File) error {
	if _, err := file.WriteAt(c.out, c.written); err != nil {
		return err
	}
	if err := syncDraft(file); err != nil {
		return err
	}
	c.written += int64(len(c.out))
	c.out = c.out[:0]
	return nil
}

func (s *segment) isRetired() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.retired
}

// finishSwap removes the files of the old segments and gives the new one its final name. The removals must be durable
// before the rename: a crash could otherwise bring back an old segment whose offsets lie within the new one.
func (r *Rewriter) finishSwap(group []*segment, base int64) error {
	fs := r.dir.fs
	for _, s := range group {
		names := s.files()
		if s.base == base {
			names = names[1:] // the rename replaces the .log file
		}
		for _, name := range names {
			if err := fs.Remove(name); err != nil && !errors.Is(err, vfs.ErrNotExist) {
				return err
			}
		}
	}
	if err := fs.SyncDir(r.path); err != nil {
		return err
	}
	name := segmentPath(r.path, base) + logSuffix
	if err := fs.Rename(name+swapSuffix, name); err != nil {
		return err
	}
	return fs.SyncDir(r.path)
}

// finishSwaps completes compactions that a crash interrupted. It returns the updated list of names in the log's
// directory.
func (r *Rewriter) finishSwaps(names []string) ([]string, error) {
	fs := r.dir.fs
	changed := false
	for _, name := range names {
		if base, ok := parseCopyName(name, cleanedSuffix); ok {
			changed = true
			if err := fs.Remove(segmentPath(r.path, base) + logSuffix + cleanedSuffix); err != nil {
				return nil, err
			}
		}
	}
	for _, name := range names {
		base, ok := parseCopyName(name, swapSuffix)
		if !ok {
			continue
		}
		changed = true
		end, err := r.swapEnd(base)
		if err != nil {
			return nil, err
		}
		var group []*segment
		for _, other := range names {
			if at, ok := parseSegmentName(other); ok && at >= base && (at == base || at < end) {
				group = append(group, newSegment(fs, r.dir.indexes, r.path, at))
			}
		}
		if err := r.finishSwap(group, base); err != nil {
			return nil, err
		}
	}
	if !changed {
		return names, nil
	}
	return fs.List(r.path)
}

// parseCopyName returns the base offset of a .log.cleaned or .log.swap file.
func parseCopyName(name, suffix string) (base int64, ok bool) {
	name, ok = strings.CutSuffix(name, suffix)
	if !ok {
		return 0, false
	}
	return parseSegmentName(name)
}

// swapEnd returns the offset after the last batch of a .swap file.
func (r *Rewriter) swapEnd(base int64) (int64, error) {
	file, err := r.dir.fs.Open(segmentPath(r.path, base) + logSuffix + swapSuffix)
	if err != nil {
		return 0, err
	}
	defer file.Release()
	size, err := file.Size()
	if err != nil {
		return 0, err
	}
	w := newWalker(file, 0, size)
	defer w.close()
	end := base
	for {
		b, err := w.peek()
		if err == io.EOF {
			return end, nil
		}
		if err != nil {
			return 0, err
		}
		end = b.LastOffset() + 1
		w.skip(b)
	}
}
