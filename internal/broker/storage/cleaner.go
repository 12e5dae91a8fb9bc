package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"runtime"
	"strings"
	"time"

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
// The map therefore has a fixed size, and holds the keys of the part that compaction has not processed yet (the "dirty"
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
// the writer and readers.

// keyMapBytes is the maximum size of the map. That is enough for 1.25 million keys.
const keyMapBytes = 32 << 20

// Compaction pauses after each piece of compactionPiece bytes. With these pauses, it uses on average 1/compactionShare
// of the machine's total CPU capacity, but never more than one core.
const (
	compactionPiece    = 64 << 10
	compactionShare    = 6
	maxCompactionPause = 100 * time.Millisecond
)

// errTooManyKeys means that compaction cannot proceed, because the next batch alone fills the map.
var errTooManyKeys = errors.New("a single batch has more keys than compaction can handle")

// CleanerStats is the result of one compaction.
type CleanerStats struct {
	Segments         int // the number of segments that were rewritten
	BytesBefore      int64
	BytesAfter       int64
	FirstDirtyOffset int64 // the first offset that has not been compacted
}

// CleanableRatio returns the fraction of dirty bytes among the bytes below upTo (the high watermark or last stable
// offset). due reports whether the log should be compacted now: because the ratio has reached
// min.cleanable.dirty.ratio, or because the first batch of a dirty segment is older than max.compaction.lag.ms.
func (r *Rewriter) CleanableRatio(nowMs, upTo int64) (ratio float64, due bool) {
	o := r.log.Options()
	if !o.Compact || r.log.usable() != nil || r.flaws.first(r.log) != nil {
		return 0, false
	}
	list := r.log.list()
	cleanable, err := r.cleanable(list, nowMs, min(upTo, r.log.syncedEnd()))
	if err != nil {
		return 0, false
	}
	var clean, dirty int64
	overdue := false
	for i := range cleanable {
		s := list[i]
		if s.base < r.cleanedTo.Load() {
			clean += s.size.Load()
			continue
		}
		dirty += s.size.Load()
		if !overdue && o.MaxCompactionLagMs < math.MaxInt64 {
			ms, err := r.timestamps.firstOf(s)
			overdue = err == nil && ms >= 0 && nowMs-ms > o.MaxCompactionLagMs
		}
	}
	if dirty == 0 {
		return 0, false
	}
	ratio = float64(dirty) / float64(clean+dirty)
	return ratio, overdue || ratio >= o.MinCleanableDirtyRatio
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

// Clean compacts the log below upTo. The caller need not hold the partition's mutex. If another compaction of the same
// log is running, Clean waits for it to finish. If the log is truncated or deleted during the compaction, Clean stops
// without an error.
func (r *Rewriter) Clean(nowMs, upTo int64) (CleanerStats, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.log.usable(); err != nil {
		return CleanerStats{}, err
	}
	list := r.log.list()
	count, err := r.cleanable(list, nowMs, min(upTo, r.log.syncedEnd()))
	if err != nil || count == 0 {
		return CleanerStats{FirstDirtyOffset: r.cleanedTo.Load()}, err
	}
	end := list[count].base
	keys, err := newOffsetMap(end-r.cleanedTo.Load(), keyMapBytes)
	if err != nil {
		return CleanerStats{FirstDirtyOffset: r.cleanedTo.Load()}, err
	}
	defer keys.free()
	c := compaction{
		rewriter: r, log: r.log, nowMs: nowMs, options: r.log.Options(), keys: keys,
		last: map[int64]int64{}, lastMarker: map[int64]int64{}, kept: map[int64]bool{},
		list: list[:count], listEnd: end, end: end,
	}
	err = c.run()
	switch {
	case errors.Is(err, errRetired) || err != nil && r.log.isClosed():
		err = nil
	case errors.Is(err, errTooManyKeys):
		err = fmt.Errorf("batch at offset %d: %w", c.end, err)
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
	keys     *offsetMap
	last     map[int64]int64 // by producer ID: the last offset of the producer's last batch with records
	// Transaction state, by producer ID: the offset of the last marker, the aborted transactions in marker order, and
	// whether the output contains a batch from the producer's current transaction.
	lastMarker map[int64]int64
	aborted    map[int64][]endedTransaction
	kept       map[int64]bool
	list       []*segment
	listEnd    int64 // the offset after the last segment in list
	end        int64 // the first offset that this run does not compact; below listEnd if the map is full
	stats      CleanerStats

	at      *segment // the segment that is being read
	scratch *segment // the copy that is being written
	written int64    // the size of its file
	out     []byte   // output that is not in the file yet
}

func (c *compaction) run() error {
	if err := c.findAborted(); err != nil {
		return err
	}
	if err := c.readKeys(); err != nil {
		return err
	}
	if err := c.log.leaveJournal(); err != nil {
		return err
	}
	if err := c.log.ensureRecoveryPoint(c.listEnd); err != nil {
		return err
	}
	if err := c.rewriter.markCompacted(c.listEnd); err != nil {
		return err
	}
	for len(c.list) > 0 && c.list[0].base < c.end {
		group := c.group()
		if err := c.rewrite(group); err != nil {
			return err
		}
		c.list = c.list[len(group):]
	}
	if c.end > c.rewriter.cleanedTo.Load() {
		c.rewriter.cleanedTo.Store(c.end)
	}
	return nil
}

// readKeys fills the map from the dirty part, and finds each producer's last batch.
func (c *compaction) readKeys() error {
	from := c.rewriter.cleanedTo.Load()
	full := false
	for _, s := range c.list {
		if err := c.eachBatch(s, func(b record.Batch) error {
			switch id := b.Producer().ID; {
			case id < 0:
			case b.Control():
				c.lastMarker[id] = b.LastOffset()
			default:
				c.last[id] = b.LastOffset()
			}
			if full || b.LastOffset() < from || b.Control() || c.isAborted(b) {
				return nil
			}
			err := b.Records(c.rewriter.timestamps.decompression(), func(r record.Record) error {
				if r.Key != nil && !full && !c.keys.put(r.Key, r.Offset) {
					full, c.end = true, b.BaseOffset()
				}
				return nil
			})
			if undecodable(err) {
				return nil // writeRetained keeps the whole batch
			}
			return err
		}); err != nil {
			return err
		}
	}
	if full && c.end <= from {
		return errTooManyKeys
	}
	return nil
}

// eachBatch calls visit for each batch of a segment, and pauses regularly. Without the pauses, the latency of other
// requests would triple on a machine with two cores.
func (c *compaction) eachBatch(s *segment, visit func(record.Batch) error) error {
	c.at = s
	file, err := s.acquire()
	if err != nil {
		return err
	}
	defer file.Release()
	w := newScanner(file, 0, s.size.Load())
	defer w.close()
	now := c.rewriter.dir.runtime.Now
	// Each pause is proportional to the time that the preceding piece took. GOMAXPROCS alone does not give the number
	// of cores, because a node sets GOMAXPROCS higher than that number.
	pauses := max(float64(compactionShare)/float64(min(runtime.NumCPU(), runtime.GOMAXPROCS(0)))-1, 0)
	began, bytes := now(), 0
	return w.each(func(position int64, b record.Batch) error {
		if b.CRC() != b.ComputeCRC() { // rewriting the batch would give the wrong bytes a valid checksum
			reason := fmt.Sprintf("%s at position %d: checksum mismatch", file.Name(), position)
			c.rewriter.flaws.set(s, flawFrom(max(b.BaseOffset(), s.base), min(b.LastOffset()+1, c.log.endOf(s)), position, reason))
			return errCorruptLog
		}
		if bytes += len(b); bytes >= compactionPiece {
			c.rewriter.dir.runtime.Sleep(min(time.Duration(pauses*float64(now().Sub(began))), maxCompactionPause))
			began, bytes = now(), 0
		}
		return visit(b)
	})
}

// group returns the next run of segments that can be merged into one: their total size and their offset range both fit
// into a single segment.
func (c *compaction) group() []*segment {
	var bytes int64
	for i, s := range c.list {
		bytes += s.size.Load()
		next := c.listEnd
		if i+1 < len(c.list) {
			next = c.list[i+1].base
		}
		if i > 0 && (bytes > c.options.SegmentBytes || s.base >= c.end || next-c.list[0].base > math.MaxInt32) {
			return c.list[:i]
		}
	}
	return c.list
}

// rewrite copies a group of segments to <first>.log.cleaned and replaces them with the copy.
func (c *compaction) rewrite(group []*segment) error {
	r, fs := c.rewriter, c.rewriter.dir.fs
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
		if err = c.eachBatch(s, func(b record.Batch) error { return c.writeRetained(file, b) }); err != nil {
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
		err = c.log.swap(group, c.scratch)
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
	id := b.Producer().ID
	if id < 0 || c.last[id] != b.LastOffset() || c.nowMs-b.MaxTimestamp() >= c.options.ProducerExpirationMs {
		return nil
	}
	return c.write(file, headerOnly(b))
}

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
