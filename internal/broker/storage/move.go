package storage

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// A move copies a log's files to another log directory while the log is in use. Until the move is finished, the copy is
// in a temporary subdirectory, called the future directory (KIP-113).
//
// The existing bytes of a segment never change: appends only add bytes, and a truncation or a compaction replaces the
// segment object with a new one. So the move remembers how much it has copied of each segment object, and copies a file
// again from its start if the object has been replaced. When little is left to copy, the caller stops the writer, and
// Finish copies the rest, opens the copy and changes the placement (the stored record of which log directory holds the
// log). That change is the commit point: it alone decides which log is used after a crash. Before the change, the
// source has all records, and the copy is a stray: a leftover log that is not used. After the change, the copy has all
// records on disk, and the source is the stray.

const (
	futureSuffix = "-future"
	// MoveBytes is the maximum number of bytes that Finish copies while the writer waits.
	MoveBytes = 4 << 20
	copyPiece = 256 << 10
)

// Move is a log that is being copied to another directory. Its methods must not be called concurrently, except for
// Progress.
type Move struct {
	set    *Directories
	source *Log
	to     *Directory
	path   string // of the future directory
	copies map[int64]*segmentCopy

	size, end atomic.Int64 // see Progress
}

// segmentCopy is the copy of one segment.
type segmentCopy struct {
	of       *segment
	size     int64
	created  bool
	complete bool // the segment is sealed, and all of its files have been copied
}

// StartMove creates the future directory for a log.
func (s *Directories) StartMove(l *Log, to *Directory) (*Move, error) {
	name, _ := to.uniqueName(l.tp, futureSuffix)
	m := &Move{set: s, source: l, to: to, path: name, copies: map[int64]*segmentCopy{}}
	m.end.Store(l.LogStart())
	err := to.fs.MkdirAll(m.path)
	if err == nil {
		err = writeTopicID(to.fs, m.path, l.id)
	}
	if err == nil {
		err = to.fs.SyncDirs([]string{m.path, to.path})
	}
	if err != nil {
		err = to.health.diskError(err)
		m.Cancel()
		return nil, err
	}
	return m, nil
}

func (m *Move) Source() *Log       { return m.source }
func (m *Move) Target() *Directory { return m.to }

// Progress returns the size of the copy, and an offset below which all of the log's records have been copied.
func (m *Move) Progress() (size, end int64) { return m.size.Load(), m.end.Load() }

// InActiveSegment reports whether the copy has reached the source's last segment.
func (m *Move) InActiveSegment() bool { return m.end.Load() >= m.source.active().base }

// Copy copies and syncs about limit bytes, and returns how many bytes it copied. If that is less than limit, the copy
// has caught up. After an error, the caller must cancel the move.
func (m *Move) Copy(limit int64) (copied int64, err error) {
	if m.source.Offline() || m.to.Failed() != nil {
		return 0, kafka.KafkaStorageError
	}
	end, list := m.source.End(), m.source.settledList()
	if err := m.dropOutdated(list); err != nil {
		return 0, m.to.health.diskError(err)
	}
	for i, s := range list {
		c := m.copies[s.base]
		if c == nil {
			c = &segmentCopy{of: s}
			m.copies[s.base] = c
		}
		n, err := m.copySegment(c, i < len(list)-1, limit-copied)
		if err != nil && s.isRetired() {
			return limit, nil // the next call drops the copy
		}
		if copied += n; err != nil || copied >= limit {
			m.end.Store(s.base)
			return copied, err
		}
	}
	m.end.Store(end)
	return copied, nil
}

// dropOutdated removes the copies of the segments that are no longer in the list.
func (m *Move) dropOutdated(list []*segment) error {
	for _, base := range slices.Sorted(maps.Keys(m.copies)) {
		c := m.copies[base]
		if list[findSegment(list, base)] == c.of {
			continue
		}
		for _, name := range append(c.of.files(), snapshotName(m.path, base)) {
			if err := m.to.fs.Remove(m.future(name)); err != nil && !errors.Is(err, vfs.ErrNotExist) {
				return err
			}
		}
		m.size.Add(-c.size)
		delete(m.copies, base)
	}
	return nil
}

// future returns the name of the copy of a file.
func (m *Move) future(name string) string { return path.Join(m.path, path.Base(name)) }

// copySegment copies up to limit bytes of a segment. If that completes a sealed segment, it also copies the segment's
// other files, which are much smaller.
func (m *Move) copySegment(c *segmentCopy, sealed bool, limit int64) (n int64, err error) {
	s, size := c.of, c.of.size.Load()
	if n = min(size-c.size, limit); n > 0 || !c.created {
		file, err := s.acquire()
		if err != nil {
			return 0, m.source.unreadable(s, err)
		}
		defer file.Release()
		if err := m.copyBytes(s, file, s.path+logSuffix, c.size, n); err != nil {
			return 0, err
		}
		arrived := time.UnixMilli(s.lastArrival(m.to.runtime.Now().UnixMilli()))
		_ = m.to.fs.SetModTime(m.future(s.path+logSuffix), arrived) // after an error, the records stay longer
		c.size, c.created = c.size+n, true
		m.size.Add(n)
	}
	if !sealed || c.size < size || c.complete {
		return n, nil
	}
	c.complete = true
	return n + 1, m.copyIndexes(s) // add 1 so that even empty segments count toward the limit
}

// copyIndexes copies a segment's indexes, and the producer snapshot at its start.
func (m *Move) copyIndexes(s *segment) error {
	for _, name := range append(s.files()[1:], snapshotName(m.source.path, s.base)) {
		if err := m.copyFile(s, name); err != nil {
			return err
		}
	}
	return nil
}

// copyFile copies a whole file, if it exists. A missing file is an error only if it is the index of aborted
// transactions and the segment has entries in that index.
func (m *Move) copyFile(s *segment, name string) error {
	file, err := m.to.fs.Open(name)
	aborted := strings.HasSuffix(name, abortedSuffix)
	if errors.Is(err, vfs.ErrNotExist) && (!aborted || s.abortedSize.Load() == 0) {
		return nil
	}
	if err != nil {
		return m.source.unreadable(s, err)
	}
	defer file.Release()
	size, err := file.Size()
	if err != nil {
		return m.source.unreadable(s, err)
	}
	return m.copyBytes(s, file, name, 0, size)
}

// copyBytes appends a range of a file to its copy, and syncs the copy. If the range starts at 0, copyBytes first
// empties the copy.
func (m *Move) copyBytes(s *segment, from vfs.File, name string, at, n int64) error {
	to, err := m.to.fs.Open(m.future(name))
	if errors.Is(err, vfs.ErrNotExist) && at == 0 {
		to, err = m.to.fs.Create(m.future(name))
	}
	if err != nil {
		return m.to.health.diskError(err)
	}
	defer to.Release()
	if at == 0 {
		err = to.Truncate(0)
	}
	buffer := make([]byte, min(n, copyPiece))
	for end := at + n; at < end && err == nil; at += int64(len(buffer)) {
		buffer = buffer[:min(end-at, copyPiece)]
		if read, err := from.ReadAt(buffer, at); read < len(buffer) {
			return m.source.unreadable(s, fmt.Errorf("read %s at %d: %w", name, at, err))
		}
		_, err = to.WriteAt(buffer, at)
	}
	if err == nil {
		err = syncDraft(to)
	}
	if err != nil {
		return m.to.health.diskError(err)
	}
	return nil
}

// Finish completes the move and returns the new log, whose records are all durable. The caller must hold the
// partition's mutex, must not write to the source afterwards, and must delete the source from its Directory. If the
// copy is too far behind, or the source is being compacted, Finish returns a nil log and no error. After an error, the
// caller must cancel the move.
func (m *Move) Finish() (*Log, error) {
	old := m.source
	if !old.rewriter.mu.TryLock() {
		return nil, nil
	}
	defer old.rewriter.mu.Unlock()
	if n, err := m.Copy(MoveBytes); err != nil || n >= MoveBytes {
		return nil, err
	}
	if err := m.copyState(); err != nil {
		return nil, m.to.health.diskError(err)
	}
	l, err := m.open()
	if err != nil {
		return nil, err
	}
	if err = m.to.Checkpoint(); err == nil {
		err = m.set.placements.set(l.name(), m.to)
	}
	switch {
	case err != nil && m.set.First().Failed() != nil:
		// The next process may use either log, so both have to stay as they are.
		old.fail(m.set.First().Failed())
		return nil, err
	case err != nil:
		_ = m.to.DeleteLog(l) // if this fails, the copy is left behind as a stray
		return nil, err
	}
	// Some state is only in memory: the transactions that ended above the high watermark, a leader epoch that has
	// no batches yet, and the age of the active segment.
	l.active().began = beginning{ms: old.beganMs(m.to.runtime.Now().UnixMilli()), known: true}
	l.producers = old.producers
	l.limitProducers()
	l.epochs.set(old.epochs.list())
	l.highWatermark.Store(old.HighWatermark())
	l.updateUnstable()
	return l, nil
}

// copyState writes the files that change with each append, and syncs the future directory.
func (m *Move) copyState() error {
	old := m.source
	if err := m.copyIndexes(old.active()); err != nil {
		return err
	}
	for _, offset := range old.snapshots.offsets {
		if m.copies[offset] == nil {
			if err := m.copyFile(old.active(), snapshotName(old.path, offset)); err != nil {
				return err
			}
		}
	}
	files := []vfs.FileContent{
		{Name: snapshotName(m.path, old.End()), Data: old.producers.encode()},
		{Name: path.Join(m.path, leaderEpochFile), Data: old.epochs.encode()},
	}
	if to := old.rewriter.rewrittenTo.Load(); to > 0 {
		files = append(files, vfs.FileContent{Name: path.Join(m.path, compactedMark), Data: encodeMark(to)})
	}
	return vfs.WriteFiles(m.to.fs, files)
}

// open renames the future directory to the log's regular directory name, and opens the log in it.
func (m *Move) open() (*Log, error) {
	old, d := m.source, m.to
	if err := d.RemoveStray(old.tp); err != nil {
		return nil, err
	}
	if err := d.spellings.claim(old.tp); err != nil {
		return nil, err
	}
	err := d.journal.LogCreated(old.tp)
	if err == nil {
		err = d.fs.Rename(m.path, path.Join(d.path, old.tp.String()))
	}
	if err != nil {
		d.spellings.free(old.tp)
		return nil, d.health.diskError(err)
	}
	if err := d.fs.SyncDir(d.path); err != nil {
		d.health.fail(err)
		return nil, kafka.KafkaStorageError
	}
	d.checkpoints.expect(old.tp, lastOffsets{recoveryPoint: old.End(), logStart: old.LogStart(),
		highWatermark: min(old.HighWatermark(), old.End()), cleanerOffset: old.rewriter.cleanedTo.Load()})
	l, report, err := d.OpenLog(old.tp, old.id, *old.Options())
	switch {
	case err != nil:
		return nil, errors.Join(err, d.RemoveStray(old.tp))
	case report.Damaged || l.End() != old.End() || l.Size() != old.Size():
		err = fmt.Errorf("the copy ends at offset %d instead of %d: %s", l.End(), old.End(), report.Reason)
		return nil, errors.Join(err, d.DeleteLog(l))
	}
	return l, nil
}

// Cancel removes the future directory.
func (m *Move) Cancel() { m.to.RemoveFuture(Future{path: m.path}) }

// Future is the future directory of a move that an earlier process did not finish. TopicID is zero if the move was
// canceled.
type Future struct {
	TopicID   kafka.TopicID
	Partition int32
	path      string
}

// Futures returns the future directories that existed when the directory was opened.
func (d *Directory) Futures() []Future { return d.futures }

// loadFuture remembers a future directory.
func (d *Directory) loadFuture(name string) {
	f := Future{path: path.Join(d.path, name)}
	if tp, ok := parsePartitionDirectory(name[:max(strings.LastIndexByte(name, '.'), 0)]); ok {
		f.Partition = tp.Partition
		f.TopicID, _ = readTopicID(d.fs, f.path) // without an id, the directory is removed
	}
	d.futures = append(d.futures, f)
}

// RemoveFuture schedules the removal of a future directory. It removes the topic id at once, so that the next process
// does not resume the move.
func (d *Directory) RemoveFuture(f Future) {
	if d.Failed() != nil {
		return
	}
	err := d.fs.Remove(path.Join(f.path, topicIDFile))
	if err == nil {
		err = d.fs.SyncDir(f.path)
	}
	if err != nil && !errors.Is(err, vfs.ErrNotExist) {
		_ = d.health.diskError(err)
	}
	d.deletions.add(deletion{name: f.path, directory: true, unlisted: true})
}
