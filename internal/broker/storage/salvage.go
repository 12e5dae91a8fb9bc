package storage

import (
	"errors"
	"fmt"
	"io"
	"math"
	"path"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// When the only copy of a log is damaged, an operator can accept the loss. The simple approach is to truncate the log
// at the damage. But that discards all intact records after it, and gives their offsets to new records, which consumers
// that are further ahead would skip.
//
// Instead, a salvage rewrites the damaged segments with their intact batches, at their old offsets. The result looks
// like a compacted log. If the end of a segment is lost, a transaction marker without a producer takes its last offset.
// Consumers skip the marker, and it tells scrubs and followers that nothing else is missing. Each segment is replaced
// atomically, so a salvage that is interrupted can be repeated.

// suspectSuffix marks files with bytes that were removed from a log. They stay until the log is deleted.
const suspectSuffix = ".suspect"

// OffsetRange is the offsets from From up to, but not including, To.
type OffsetRange struct{ From, To int64 }

// Cut describes batches that recovery has removed from the end of a log, although some of them were intact. After a
// power failure, they were never acknowledged. But a damaged file can look the same.
type Cut struct {
	From   int64 // where the log ended afterwards
	Reason string

	generation uint64
	tail       bool    // the rest of the active segment is in a .suspect file
	segments   []int64 // the base offsets of the later segments, which are in .suspect files
}

// Cut returns what recovery has removed from the log, or nil.
func (r *Rewriter) Cut() *Cut { return r.cut.Load() }

// ForgetCut makes Cut return nil.
func (r *Rewriter) ForgetCut() { r.cut.Store(nil) }

// restorable returns the log's Cut if the log still ends there.
func (r *Rewriter) restorable() *Cut {
	if c := r.cut.Load(); c != nil && c.From == r.log.End() && c.generation == r.log.Generation() {
		return c
	}
	return nil
}

// remains is what is left of one segment.
type remains struct {
	base    int64
	path    string
	segment *segment // nil if the log has no such segment
	suspect bool     // more batches are in the .suspect file
}

// salvage is one run over a log's segments.
type salvage struct {
	rewriter  *Rewriter
	epochs    *epochs
	producers *ProducerTable // nil unless write is set
	known     int64          // the log has had all offsets below it
	maxEpoch  int32
	write     bool
	lost      []OffsetRange
	end       int64 // the offset after everything that has been salvaged

	epoch     int32 // of the last intact batch
	timestamp int64

	aborted []endedTransaction // whose markers are in the current segment, at or after end
}

func newSalvage(l *Log, maxEpoch int32) *salvage {
	return &salvage{rewriter: &l.rewriter, epochs: &l.epochs, maxEpoch: max(maxEpoch, l.LatestEpoch()),
		known: max(l.End(), l.Durable(), l.syncedEnd())}
}

// Loss returns the offsets that Salvage would give up. It changes nothing. maxEpoch is the partition's leader epoch.
func (d *Directory) Loss(l *Log, maxEpoch int32) ([]OffsetRange, error) {
	s := newSalvage(l, maxEpoch)
	err := s.run()
	return s.lost, err
}

// Salvage removes the damage from a log's files, and closes the log, which must be offline. The next OpenLog finds an
// intact log with the same start and end. Salvage returns the offsets whose records are lost. After an error, the log
// is still open and offline.
func (d *Directory) Salvage(l *Log, maxEpoch int32) (lost []OffsetRange, err error) {
	err = d.closeAfter(l, func() (end int64, err error) {
		s := newSalvage(l, maxEpoch)
		s.write, s.producers = true, l.producers
		if c := l.rewriter.restorable(); c != nil { // recovery has never seen the batches that come back
			err = writeMark(l.dir.essential, l.path, rescanMark, c.From)
		}
		if err == nil {
			err = s.run()
		}
		if err == nil {
			err = writeTopicID(d.essential, l.path, l.id)
		}
		if err == nil {
			err = d.fs.SyncDir(l.path)
		}
		lost = s.lost
		return s.end, err
	})
	return lost, err
}

// CloseOffline closes a suspended log, so that OpenLog can open it again.
func (d *Directory) CloseOffline(l *Log) error {
	return d.closeAfter(l, func() (int64, error) { return l.End(), nil })
}

// closeAfter syncs a log that is offline, lets change work on its files, and closes it. change returns the log's end.
func (d *Directory) closeAfter(l *Log, change func() (end int64, err error)) error {
	l.rewriter.mu.Lock()
	defer l.rewriter.mu.Unlock()
	if d.Failed() != nil {
		return kafka.KafkaStorageError
	}
	var end int64
	err := l.syncDamaged()
	if err == nil {
		err = d.writeEpochs([]*Log{l})
	}
	if last, used := d.journal.LastFrame(); err == nil && used { // the journal's positions may become wrong
		err = d.journal.Forget(l.tp, last)
	}
	if err == nil {
		end, err = change()
	}
	if err != nil {
		return fmt.Errorf("repair %s: %w", l.tp, err)
	}
	d.checkpoints.writing.Lock() // a checkpoint in progress may have seen neither the log nor its new offsets
	defer d.checkpoints.writing.Unlock()
	d.release(l)
	d.checkpoints.expect(l.tp, lastOffsets{recoveryPoint: end, logStart: l.LogStart(),
		highWatermark: min(l.HighWatermark(), end), cleanerOffset: l.rewriter.cleanedTo.Load()})
	return nil
}

func (s *salvage) run() error {
	all, known := s.rewriter.remains(), s.known
	s.timestamp = s.rewriter.dir.runtime.Now().UnixMilli()
	for i, r := range all {
		limit, last := r.base+math.MaxInt32, i == len(all)-1
		if !last {
			known, limit = max(known, all[i+1].base), all[i+1].base
			if r.segment != nil && !r.suspect && s.intact(r.segment, limit) {
				continue
			}
		}
		end := limit
		if last {
			end = max(known, r.base)
		}
		if err := s.segment(r, limit, end, last); err != nil {
			return err
		}
	}
	return nil
}

// remains lists the segments that the log should have.
func (r *Rewriter) remains() (all []remains) {
	list := r.log.list()
	if start := r.log.LogStart(); start < list[0].base {
		all = append(all, remains{base: start, path: segmentPath(r.path, start)})
	}
	for _, s := range list {
		all = append(all, remains{base: s.base, path: s.path, segment: s})
	}
	if c := r.restorable(); c != nil {
		all[len(all)-1].suspect = c.tail
		for _, base := range c.segments {
			all = append(all, remains{base: base, path: segmentPath(r.path, base), suspect: true})
		}
	}
	return all
}

// intact reports whether a sealed segment has no known flaw and ends with intact batches at the limit. Reading all of
// each segment could take hours, so other damage is left for the next scrub to find.
func (s *salvage) intact(seg *segment, limit int64) bool {
	file, err := seg.openByName()
	if err != nil {
		return false
	}
	defer file.Release()
	check := Scrub{segment: seg, size: seg.size.Load(), limit: limit}
	_, err = check.read(file, math.MaxInt64, s.epochs.latest())
	return err == nil && check.flaw == nil && seg.flaw.Load() == nil && (check.next == limit || !s.rewriter.neverCompacted(seg.base))
}

// segment salvages one segment. Its offsets are below limit, and it had all offsets below end.
func (s *salvage) segment(r remains, limit, end int64, last bool) (err error) {
	out := &segmentWriter{fs: s.rewriter.dir.fs, path: r.path, enabled: s.write}
	defer func() { err = out.close(err) }()
	s.end, s.aborted = r.base, nil
	if r.segment != nil && s.write {
		if _, err := r.segment.findAborted(r.base, func(e endedTransaction) bool {
			s.aborted = append(s.aborted, e)
			return true
		}); err != nil && !errors.Is(err, vfs.ErrNotExist) {
			return err
		}
	}
	if r.segment != nil {
		if end, err = s.copyFrom(r.segment.acquire, r.segment.size.Load(), out, limit, end); err != nil {
			return err
		}
	}
	if r.suspect {
		open := func() (vfs.File, error) { return s.rewriter.dir.fs.Open(r.path + logSuffix + suspectSuffix) }
		if end, err = s.copyFrom(open, math.MaxInt64, out, limit, end); err != nil {
			return err
		}
	}
	if s.end >= end {
		return nil
	}
	if end-r.base > math.MaxInt32 {
		return fmt.Errorf("more than %d offsets are missing after %s: restore some of the segments", math.MaxInt32, r.path+logSuffix)
	}
	if last || r.segment == nil || s.rewriter.neverCompacted(r.segment.base) {
		s.lose(s.end, end)
	}
	if err := s.restoreAborts(out, end); err != nil || s.end == end {
		return err
	}
	return s.writeMarker(out, end-1, record.DefaultBatchOptions(), record.Marker{Commit: true})
}

// restoreAborts writes the abort markers that are lost below an offset, as far as the segment's index knows them.
// Without its marker, a consumer would also skip the producer's next transaction.
func (s *salvage) restoreAborts(out *segmentWriter, to int64) error {
	for ; len(s.aborted) > 0 && s.aborted[0].marker < to; s.aborted = s.aborted[1:] {
		e, options, marker := s.aborted[0], record.DefaultBatchOptions(), record.Marker{}
		if e.marker < s.end {
			continue
		}
		options.Producer = kafka.Producer{ID: e.producer}
		if p := s.producers.byID[e.producer]; p != nil {
			options.Producer.Epoch, marker.CoordinatorEpoch = p.epoch, p.coordinatorEpoch
		}
		if err := s.writeMarker(out, e.marker, options, marker); err != nil {
			return err
		}
	}
	return nil
}

func (s *salvage) writeMarker(out *segmentWriter, offset int64, options record.BatchOptions, marker record.Marker) error {
	options.BaseOffset, options.LeaderEpoch, s.end = offset, s.epoch, offset+1
	return out.write(record.NewMarkerBatch(options, marker, s.timestamp))
}

// copyFrom copies the intact batches in the first size bytes of a file. A missing file counts as empty. It returns end,
// or a higher offset if the file ends with a damaged batch that claims to reach that far.
func (s *salvage) copyFrom(open func() (vfs.File, error), size int64, out *segmentWriter, limit, end int64) (int64, error) {
	file, err := open()
	if errors.Is(err, vfs.ErrNotExist) {
		return end, nil
	} else if err != nil {
		return end, err
	}
	defer file.Release()
	actual, err := file.Size()
	if err != nil {
		return end, err
	}
	c := newChecker(file, 0, min(size, actual), s.end, limit, s.maxEpoch)
	defer c.close()
	c.epoch = max(s.epoch, s.epochs.at(s.end-1))
	for s.epoch = c.epoch; !c.done(); {
		v, err := c.check()
		if err != nil {
			return end, err
		}
		if b := v.header; b != nil {
			if err := errors.Join(s.restoreAborts(out, b.BaseOffset()), out.write(b),
				c.pieces(record.HeaderSize, b.Size(), out.write)); err != nil {
				return end, err
			}
			c.accept(b)
			s.end, s.epoch, s.timestamp = c.next, c.epoch, b.MaxTimestamp()
			continue
		}
		from, claimed := c.w.position, record.Batch(c.header[:])
		claimedEnd := int64(0)
		if plausible(claimed) && claimed.BaseOffset() == s.end && claimed.Count() == claimed.LastOffsetDelta()+1 {
			claimedEnd = min(claimed.LastOffset()+1, limit)
		}
		to, err := c.skipDamage()
		if err == nil {
			err = out.keep(c, from)
		}
		if err != nil {
			return end, err
		}
		if c.done() {
			end = max(end, claimedEnd)
			to = end
		}
		s.lose(s.end, to)
	}
	return end, nil
}

// lose records lost offsets. It merges adjacent ranges, and leaves out offsets that had been deleted anyway.
func (s *salvage) lose(from, to int64) {
	from = max(from, s.rewriter.log.LogStart())
	if n := len(s.lost); n > 0 && from <= s.lost[n-1].To {
		s.lost[n-1].To = max(s.lost[n-1].To, to)
	} else if from < to {
		s.lost = append(s.lost, OffsetRange{from, to})
	}
}

// segmentWriter writes the replacement of a segment, and keeps the bytes that are left out in a .suspect file.
type segmentWriter struct {
	fs      vfs.FS
	path    string
	enabled bool // if not, it writes nothing

	file    vfs.File
	written int64
	pending []byte
}

func (w *segmentWriter) name() string { return w.path + logSuffix + cleanedSuffix }

func (w *segmentWriter) write(p []byte) error {
	if w.enabled {
		w.pending = append(w.pending, p...)
	}
	if len(w.pending) < maxWriteBytes {
		return nil
	}
	return w.flush()
}

func (w *segmentWriter) flush() (err error) {
	if w.file == nil {
		if err := w.fs.RemoveAll(w.name()); err != nil {
			return err
		}
		if w.file, err = w.fs.Create(w.name()); err != nil {
			return err
		}
	}
	_, err = w.file.WriteAt(w.pending, w.written)
	w.written, w.pending = w.written+int64(len(w.pending)), w.pending[:0]
	return err
}

// keep saves the bytes from a position up to the checker's current one.
func (w *segmentWriter) keep(c *checker, from int64) error {
	if !w.enabled {
		return nil
	}
	name, at := fmt.Sprintf("%s%s.%d%s", w.path, logSuffix, from, suspectSuffix), int64(0)
	err := c.pieces(from-c.w.position, 0, func(piece []byte) error {
		at += int64(len(piece))
		return appendFile(w.fs, name, piece, at-int64(len(piece)))
	})
	if err == io.EOF {
		return nil
	}
	return err
}

// close replaces the segment, unless err is not nil. It returns err or its own error.
func (w *segmentWriter) close(err error) error {
	if !w.enabled {
		return err
	}
	if err == nil {
		err = w.flush()
	}
	if w.file != nil {
		if err == nil {
			err = syncDraft(w.file)
		}
		err = errors.Join(err, w.file.Release())
	}
	// The old indexes must be gone before the new file appears, and the record of the flaw only afterwards.
	for _, step := range []func() error{
		func() error {
			return errors.Join(w.fs.RemoveAll(indexName(w.path)), w.fs.RemoveAll(timeIndexName(w.path)))
		},
		func() error { return w.fs.SyncDir(path.Dir(w.path)) },
		func() error { return w.fs.Rename(w.name(), w.path+logSuffix) },
		func() error { return w.fs.SyncDir(path.Dir(w.path)) },
		func() error { return w.fs.RemoveAll(w.path + flawSuffix) },
	} {
		if err == nil {
			err = step()
		}
	}
	if err != nil {
		_ = w.fs.Remove(w.name()) // otherwise, the next start removes it
	}
	return err
}

// syncDamaged syncs the files of a log that is offline, so that they no longer depend on the journal.
func (l *Log) syncDamaged() error {
	for _, s := range l.list() {
		if err := s.flushTail(); err != nil {
			return err
		}
		for _, suffix := range []string{logSuffix, abortedSuffix} {
			file, err := l.dir.fs.Open(s.path + suffix)
			if err == nil {
				err = errors.Join(l.dir.health.sync(file), file.Release())
			}
			if err != nil && !errors.Is(err, vfs.ErrNotExist) {
				return err
			}
		}
	}
	err := l.dir.fs.SyncDir(l.path)
	if err == nil {
		l.synced.Store(max(l.synced.Load(), l.end.Load()))
	}
	return err
}
