package storage

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// erasedMark holds the number of the last erasure that the log's files have had.
const erasedMark = "erased.number"

// Erased returns what MarkErased has stored, or 0.
func (l *Log) Erased() int64 {
	number, _ := l.readMark([]string{erasedMark}, erasedMark)
	return number
}

// MarkErased stores the number of an erasure.
func (l *Log) MarkErased(number int64) error { return l.writeMark(erasedMark, number) }

// Suspects returns the files with damaged bytes that were set aside, which an erasure cannot read.
func (l *Log) Suspects() (all []string, _ error) {
	names, err := l.dir.fs.List(l.path)
	for _, name := range names {
		if strings.HasSuffix(name, suspectSuffix) {
			all = append(all, path.Join(l.path, name))
		}
	}
	return all, err
}

// Erase rewrites the segments that have records to erase. Unlike compaction, it keeps every batch, so offsets, producers and
// aborted transactions stay as they are. It skips the offsets for which may returns false. partition is the partition's
// mutex, which the caller does not hold.
func (l *Log) Erase(e *record.Eraser, may func(from, to int64) bool, partition sync.Locker) error {
	for at := int64(0); at < e.End; {
		partition.Lock() // during a truncation, the last segment looks empty
		end, list := l.End(), l.list()
		partition.Unlock()
		i, err := findSegment(list, at), l.usable()
		if i < len(list)-1 {
			end = list[i+1].base
		}
		if err == nil && list[i].base < e.End && may(list[i].base, min(end, e.End)) {
			err = eachBatchOf(list[i], func(b record.Batch) error {
				rest, err := l.without(b, e)
				if rest != nil {
					return errFound
				}
				return cmp.Or(err, l.usable())
			})
		}
		if err == errFound {
			err = l.rewriteWithout(list[i], e, partition)
		}
		switch {
		case errors.Is(err, errRetired): // look again
		case err != nil || i == len(list)-1:
			return err
		default:
			at = end
		}
	}
	return nil
}

// without is Eraser.Erase. It reports damage to the log, so that the replica is replaced.
func (l *Log) without(b record.Batch, e *record.Eraser) (record.Batch, error) {
	rest, err := e.Erase(b)
	if err != nil {
		err = fmt.Errorf("the batch at offset %d: %w", b.BaseOffset(), cmp.Or(l.VerifyBatch(b.BaseOffset()), err))
	}
	return rest, err
}

func eachBatchOf(s *segment, visit func(record.Batch) error) error {
	file, err := s.acquire()
	if err != nil {
		return err
	}
	defer file.Release()
	w := newScanner(file, 0, s.size.Load())
	defer w.close()
	return w.each(func(_ int64, b record.Batch) error { return visit(b) })
}

func (l *Log) rewriteWithout(old *segment, e *record.Eraser, partition sync.Locker) (err error) {
	partition.Lock()
	if l.active() == old {
		err = l.Roll(l.dir.runtime.Now().UnixMilli())
	}
	partition.Unlock()
	if err = cmp.Or(err, l.syncFiles(), l.leaveJournal()); err != nil {
		return err
	}
	fs, name := l.dir.fs, old.path+".erased.tmp"
	defer fs.Remove(name)
	file, err := fs.Create(name)
	if err != nil {
		return err
	}
	fresh, out := newSegment(fs, l.dir.indexes, l.path, old.base), bufio.NewWriterSize(io.NewOffsetWriter(file, 0), int(min(old.size.Load(), maxWriteBytes)))
	fresh.index.Store(&index{})
	fresh.file.Store(&openFile{file})
	fresh.timesKnown.Store(true)
	err = eachBatchOf(old, func(b record.Batch) error {
		rest, err := l.without(b, e)
		if rest != nil {
			b = rest
		}
		fresh.indexBatch(b, fresh.size.Add(int64(len(b)))-int64(len(b)), int64(len(b)), l.Options().IndexIntervalBytes)
		_, unwritten := out.Write(b)
		return cmp.Or(err, unwritten, l.usable())
	})
	if err = cmp.Or(err, out.Flush(), file.Sync()); err == nil {
		partition.Lock() // the segment may have records that are not committed, so a truncation must wait
		err = l.replaceSegment(old, fresh, name)
		partition.Unlock()
	}
	if err != nil && !slices.Contains(l.list(), fresh) {
		fresh.retire()
	}
	return err
}

// replaceSegment puts a synced copy in the place of a sealed segment.
func (l *Log) replaceSegment(old, fresh *segment, name string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	list, fs := slices.Clone(l.list()), l.dir.fs
	i := slices.Index(list, old)
	if l.closed || i < 0 || i == len(list)-1 {
		return errRetired
	}
	list[i] = fresh
	fresh.abortedSize.Store(old.abortedSize.Load())
	l.segments.Store(&list)
	l.size.Add(fresh.size.Load() - old.size.Load())
	old.retire()
	l.generation.Add(1)
	l.unsynced = slices.DeleteFunc(l.unsynced, func(s *segment) bool { return s == old })
	// The old indexes must be gone before the new file appears.
	err := cmp.Or(fs.RemoveAll(indexName(old.path)), fs.RemoveAll(timeIndexName(old.path)), fs.SyncDir(l.path))
	if err == nil {
		err = cmp.Or(fs.Rename(name, old.path+logSuffix), fs.SyncDir(l.path))
	}
	if err != nil {
		l.dir.health.fail(fmt.Errorf("erasure in %s: %w", l.tp, err))
		return kafka.KafkaStorageError
	}
	if err := fresh.seal(); err != nil {
		l.dir.health.diskError(err)
	}
	l.dir.indexes.add(fresh, fresh.index.Load())
	return nil
}

// DeletedLogs counts the logs that were deleted since the start. Their files stay for a while.
func (s *Directories) DeletedLogs() (n int64) {
	for _, d := range s.all {
		n += d.deletions.logs.Load()
	}
	return n
}

// BeginPurge removes the files of deleted segments and logs at once, and condemns the journal's files, which hold second
// copies of small writes. logs are those whose removals must survive a power cut.
func (d *Directory) BeginPurge(logs []*Log) error {
	j := d.journal
	j.mu.Lock()
	for _, f := range j.allFiles() {
		f.condemned = true
	}
	j.mu.Unlock()
	j.loop.Do(j.releaseEarlier)
	err := cmp.Or(d.Checkpoint(), d.RemoveDeleted(math.MaxInt64))
	for _, l := range logs {
		if l.dir == d {
			l.cleaning.Lock() // a compaction in progress has a copy
			err = cmp.Or(err, d.fs.SyncDir(l.path))
			l.cleaning.Unlock()
		}
	}
	return err
}

func (j *journal) allFiles() []*journalFile {
	all := append(j.files(), j.spare...)
	if j.earlier != nil {
		all = append(all, j.earlier.files...)
	}
	return all
}

// Purged removes the condemned files that recovery no longer needs, and reports whether all are gone.
func (d *Directory) Purged() (bool, error) {
	j := d.journal
	if _, used := j.lastFrame(); used {
		// This frame moves on to a new file, and says which frames are still needed.
		if err := j.appendNow(func() error { return j.writeEntries() }); err != nil {
			return false, err
		}
	}
	var err error
	var gone []*journalFile
	j.mu.Lock()
	j.spare = slices.DeleteFunc(j.spare, func(f *journalFile) bool {
		if f.condemned && f.last < j.needed && !j.closed {
			gone = append(gone, f)
			j.size.Add(-f.size)
		}
		return slices.Contains(gone, f)
	})
	done := !slices.ContainsFunc(j.allFiles(), func(f *journalFile) bool { return f.condemned })
	j.mu.Unlock()
	for _, f := range gone {
		err = cmp.Or(err, f.file.Release(), d.fs.Remove(f.file.Name()))
	}
	if err = cmp.Or(err, d.fs.SyncDir(d.path)); err != nil && !vfs.IsTooManyFiles(err) {
		d.health.fail(err) // the next start finds the file again
	}
	return done, cmp.Or(err, d.Failed())
}
