package storage

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"math"
	"path"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// erasedMark holds the number of the last erasure that the log's files have had.
const erasedMark = "erased.number"

// Erased returns what MarkErased has stored, or 0.
func (r *Rewriter) Erased() int64 {
	number, _ := readMark(r.dir.fs, r.path, []string{erasedMark}, erasedMark)
	return number
}

// MarkErased stores the number of an erasure.
func (r *Rewriter) MarkErased(number int64) error {
	return writeMark(r.dir.essential, r.path, erasedMark, number)
}

// Suspects returns the files with damaged bytes that were set aside, which an erasure cannot read.
func (r *Rewriter) Suspects() (all []string, _ error) {
	names, err := r.dir.fs.List(r.path)
	for _, name := range names {
		if strings.HasSuffix(name, suspectSuffix) {
			all = append(all, path.Join(r.path, name))
		}
	}
	return all, err
}

// ErrSegmentChanged means that the segment of an Erasure was truncated, compacted or deleted. The caller begins again at
// the same offset.
var ErrSegmentChanged = errRetired

// Erasure rewrites one segment without the records to erase. Unlike compaction, it keeps every batch, so offsets, producers
// and aborted transactions stay as they are.
//
// Reading and copying a segment takes too long to hold the partition's mutex. But the segment may be active, and may have
// records that are not committed, so appends and truncations must wait at some points. The caller therefore takes the
// steps one by one: Needed, Seal, Copy and Commit, and in any case Close. Only Seal and Commit need the mutex.
type Erasure struct {
	OffsetRange      // of the segment
	Last        bool // no segment followed it

	*home
	log    rewrittenLog
	eraser *record.Eraser
	old    *segment
	name   string   // of the copy's file; empty before Copy
	fresh  *segment // the copy, or nil
}

// NewErasure returns the erasure for the segment that holds an offset. The caller must hold the partition's mutex,
// so that the segments and the log's end agree.
func (r *Rewriter) NewErasure(e *record.Eraser, offset int64) (*Erasure, error) {
	list := r.log.list()
	i := findSegment(list, offset)
	x := &Erasure{home: r.home, log: r.log, eraser: e, old: list[i]}
	x.From, x.To, x.Last = list[i].base, r.log.End(), i == len(list)-1
	if !x.Last {
		x.To = list[i+1].base
	}
	return x, r.log.usable()
}

// Needed reads the segment, and reports whether it has records to erase.
func (x *Erasure) Needed() (bool, error) {
	err := eachBatchOf(x.old, func(b record.Batch) error {
		rest, err := x.without(b)
		if rest != nil {
			return errFound
		}
		return cmp.Or(err, x.log.usable())
	})
	if err == errFound {
		return true, nil
	}
	return false, err
}

// without is Eraser.Erase. It reports damage to the log, so that the replica is replaced.
func (x *Erasure) without(b record.Batch) (record.Batch, error) {
	rest, err := x.eraser.Erase(b)
	if err != nil {
		err = fmt.Errorf("the batch at offset %d: %w", b.BaseOffset(), cmp.Or(x.log.VerifyBatch(b.BaseOffset()), err))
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
	return s.explain(w.each(func(_ int64, b record.Batch) error { return visit(b) }))
}

// Seal ends the appends to the segment. The caller must hold the partition's mutex.
func (x *Erasure) Seal() error {
	release := x.log.holdSegments() // after a move, the mutex does not keep the old log from being deleted
	defer release()
	if list := x.log.list(); list[len(list)-1] != x.old {
		return nil
	}
	return x.log.Roll(x.dir.runtime.Now().UnixMilli())
}

// Copy writes and syncs the copy.
func (x *Erasure) Copy() error {
	if err := cmp.Or(x.log.syncFiles(), x.log.leaveJournal()); err != nil {
		return err
	}
	x.name = x.old.path + ".erased.tmp"
	file, err := x.dir.fs.Create(x.name)
	if err != nil {
		return err
	}
	x.fresh = newSegment(x.dir.fs, x.dir.indexes, x.path, x.old.base)
	x.fresh.index.Store(&index{})
	x.fresh.file.Store(&openFile{file})
	x.fresh.timesKnown.Store(true)
	out := bufio.NewWriterSize(io.NewOffsetWriter(file, 0), int(min(x.old.size.Load(), maxWriteBytes)))
	err = eachBatchOf(x.old, func(b record.Batch) error {
		rest, err := x.without(b)
		if rest != nil {
			b = rest
		}
		size := int64(len(b))
		x.fresh.indexBatch(b, x.fresh.size.Add(size)-size, size, x.log.Options().IndexIntervalBytes)
		_, unwritten := out.Write(b)
		return cmp.Or(err, unwritten, x.log.usable())
	})
	err = cmp.Or(err, out.Flush(), syncDraft(file))
	x.fresh.inheritArrival(x.name, x.dir.runtime.Now().UnixMilli(), x.old)
	return err
}

// Commit puts the copy in the place of the segment. The caller must hold the partition's mutex.
func (x *Erasure) Commit() error {
	err := x.log.replaceSegment(x.old, x.fresh, x.name)
	if err == nil || slices.Contains(x.log.list(), x.fresh) {
		x.fresh = nil // it belongs to the log
	}
	return err
}

// Close removes a copy that the log has not taken.
func (x *Erasure) Close() {
	if x.fresh != nil {
		x.fresh.retire()
	}
	if x.name != "" {
		_ = x.dir.fs.Remove(x.name) // after a commit, it is gone
	}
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
	d.journal.Condemn()
	err := cmp.Or(d.Checkpoint(), d.RemoveDeleted(math.MaxInt64))
	for _, l := range logs {
		if l.dir == d {
			if outdated := l.rewriter.outdatedCopy(); outdated != nil {
				outdated.done.Wait()
			}
			err = cmp.Or(err, d.fs.SyncDir(l.path))
		}
	}
	return err
}

// Purged removes the condemned files that recovery no longer needs, and reports whether all are gone. It returns an error while
// a deleted file remains, or one that the directory or one of the logs has replaced.
func (d *Directory) Purged(logs []*Log) (bool, error) {
	if done, err := d.journal.Purged(); !done || err != nil {
		return false, err
	}
	err := cmp.Or(d.deletions.obstacle(), vfs.RemoveHidden(d.fs, d.path))
	for _, l := range logs {
		if l.dir == d && err == nil {
			err = vfs.RemoveHidden(d.fs, l.path)
		}
	}
	return err == nil, err
}
