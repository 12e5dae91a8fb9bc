package storage

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Files are not removed as soon as a log no longer needs them. They go on a list, and RemoveDeleted removes them after
// file.delete.delay.ms. There are two cases:
//
// A segment that retention dropped may be removed only after a checkpoint with the new log start offset. A crash can
// undo any removal that was not synced. If the next process still used the old log start offset, it would find a log
// with holes.
//
// The directory of a deleted log has already been renamed, so no log depends on its files. These files are removed
// without a checkpoint, which frees space even on a disk that is too full to write one. Only the empty directory stays
// until the checkpoint files no longer list the log. Until then, the directory's name tells the next process that the
// log's entries in the checkpoint files belong to a deleted log (see forgetDeleted).
//
// A removal can fail on a healthy disk. A network file system keeps an open file under a hidden name, so its directory cannot
// be removed until the last reader is done. Such an item stays on the list, and each RemoveDeleted tries it again.

// overdueMs is how long a removal may keep failing before the node warns of it.
const overdueMs = 60_000

// deletions lists the files and directories that will be removed.
//
// Removing a directory can take minutes, because file systems are slow to free large files. During that time, other
// logs must be able to delete and truncate files, so the mutex is not held during a removal. For the same reason,
// the cancel method waits for a removal only if its caller may reuse the name that is being removed.
type deletions struct {
	fs     vfs.FS
	health *health
	logs   atomic.Int64 // counts the directories that were added

	mu       sync.Mutex // guards the fields below
	finished sync.Cond  // signaled when a removal finishes
	pending  []deletion
	removing string // the file or directory that is being removed
	closed   bool   // no more removals: another process may own the directory
}

type deletion struct {
	name      string
	directory bool
	dueMs     int64
	covered   bool // added before RemoveDeleted's checkpoint; items added later wait for the next checkpoint
	emptied   bool // for a directory: its files have been removed
	unlisted  bool // for a directory: the checkpoint files no longer list its log

	obstacle    error // why the last attempt has failed, or nil
	firstFailMs int64 // when the first attempt failed
	warned      bool
}

func (d *deletions) add(deleted ...deletion) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.pending = append(d.pending, deleted...)
	for _, item := range deleted {
		if item.directory {
			d.logs.Add(1)
		}
	}
}

// cancel drops the pending deletions whose names start with prefix, because new files may take those names. If such a
// file is being removed, cancel waits. It returns the names that it has dropped.
func (d *deletions) cancel(prefix string) (names []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.pending = slices.DeleteFunc(d.pending, func(item deletion) bool {
		if !strings.HasPrefix(item.name, prefix) {
			return false
		}
		names = append(names, item.name)
		return true
	})
	d.wait(prefix)
	return names
}

// wait waits until no file or directory whose name starts with prefix is being removed. The caller holds mu.
func (d *deletions) wait(prefix string) {
	for d.removing != "" && strings.HasPrefix(d.removing, prefix) {
		d.finished.Wait()
	}
}

// disown takes a partition's name out of the names of its deleted directories, because it gets a new log. Otherwise,
// the next process would take a loss of the new log's directory for a deletion. log is the path of that directory.
func (d *deletions) disown(log string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	prefix := log + "."
	for i := range d.pending {
		item := &d.pending[i]
		rest, ok := strings.CutPrefix(item.name, prefix)
		if !ok || !item.directory || strings.Contains(rest, ".") || item.name == d.removing {
			continue
		}
		if to := path.Join(path.Dir(log), rest); d.fs.Rename(item.name, to) == nil { // if not, it goes away later
			item.name, item.unlisted = to, true
		}
	}
}

// directories returns the names of the pending directories.
func (d *deletions) directories() map[string]bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	names := map[string]bool{}
	for _, item := range d.pending {
		if item.directory {
			names[item.name] = true
		}
	}
	return names
}

// setUnlisted records that the checkpoint files no longer list the logs of these directories.
func (d *deletions) setUnlisted(directories map[string]bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for i := range d.pending {
		if item := &d.pending[i]; item.directory && directories[item.name] {
			item.unlisted = true
		}
	}
}

// cover marks everything on the list as covered by the next checkpoint. It reports whether any directory is due, and
// whether any file is due.
func (d *deletions) cover(dueDirectory, dueFile func(deletion) bool) (directories, files bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for i := range d.pending {
		d.pending[i].covered = true
		directories = directories || dueDirectory(d.pending[i])
		files = files || dueFile(d.pending[i])
	}
	return directories, files
}

// removeAll tries once to remove each file and directory that is due. If a directory must stay for now, it removes only
// the files in it.
func (d *deletions) removeAll(due func(deletion) bool) error {
	postponed := map[string]bool{}
	for {
		item, ok := d.start(func(item deletion) bool { return due(item) && !postponed[item.name] })
		if !ok {
			return nil
		}
		err := d.remove(item)
		if canRemoveLater(err) {
			postponed[item.name] = true
			d.postpone(err)
			continue
		}
		d.finish(item)
		if err != nil && !errors.Is(err, vfs.ErrNotExist) {
			return d.health.diskError(err)
		}
	}
}

// canRemoveLater reports whether a removal has failed for a reason that can pass.
func canRemoveLater(err error) bool {
	return vfs.IsInUse(err) || vfs.IsNoSpace(err) || vfs.IsTooManyFiles(err)
}

func (d *deletions) remove(item deletion) error {
	if item.directory {
		return d.removeDirectory(item)
	}
	return d.fs.Remove(item.name)
}

// removeSoon removes a file whose name is never used again, or else puts it on the list.
func (d *deletions) removeSoon(name string) error {
	err := d.fs.Remove(name)
	if !canRemoveLater(err) {
		return err
	}
	d.add(deletion{name: name, obstacle: err, firstFailMs: d.health.runtime.Now().UnixMilli()})
	return nil
}

// start returns the next file or directory that is due. The caller must call finish or postpone after the removal.
func (d *deletions) start(due func(deletion) bool) (item deletion, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.wait("")
	i := slices.IndexFunc(d.pending, due)
	if i < 0 || d.closed {
		return deletion{}, false
	}
	d.removing = d.pending[i].name
	return d.pending[i], true
}

// end ends the removal in progress. It returns the item's place in the list, or -1 if it was canceled. The caller holds mu.
func (d *deletions) end() int {
	i := slices.IndexFunc(d.pending, func(item deletion) bool { return item.name == d.removing })
	d.removing = ""
	d.finished.Broadcast()
	return i
}

// finish takes an item off the list, unless it is a directory that was only emptied.
func (d *deletions) finish(item deletion) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch i := d.end(); {
	case i < 0:
	case item.directory && !item.unlisted:
		d.pending[i].emptied, d.pending[i].obstacle = true, nil
	default:
		d.pending = slices.Delete(d.pending, i, i+1)
	}
}

// postpone leaves the item that could not be removed on the list.
func (d *deletions) postpone(obstacle error) {
	nowMs := d.health.runtime.Now().UnixMilli()
	d.mu.Lock()
	defer d.mu.Unlock()
	i := d.end()
	if i < 0 {
		return
	}
	item := &d.pending[i]
	if item.obstacle == nil {
		item.firstFailMs = nowMs
	}
	item.obstacle, item.dueMs = obstacle, 0
	if !item.warned && nowMs-item.firstFailMs >= overdueMs {
		item.warned = true
		d.health.logger.Warn("cannot remove a deleted file, retrying; check whether another program uses it", "error", obstacle)
	}
}

// obstacle returns an error if a file remains that should have been removed.
func (d *deletions) obstacle() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, item := range d.pending {
		if item.obstacle != nil {
			return fmt.Errorf("cannot remove a deleted file yet: %w", item.obstacle)
		}
	}
	return nil
}

// removeDirectory removes the files of a deleted log, and then its directory, unless the checkpoint files still list
// the log. It stops early if the Directory is closed; the next process finishes the job.
func (d *deletions) removeDirectory(item deletion) error {
	names, err := d.fs.List(item.name)
	if err != nil {
		return err
	}
	var obstacle error
	for _, name := range names {
		if d.isClosed() {
			return nil
		}
		if err := d.fs.RemoveAll(path.Join(item.name, name)); canRemoveLater(err) {
			obstacle = err
		} else if err != nil {
			return err
		}
	}
	if obstacle != nil || !item.unlisted || d.isClosed() {
		return obstacle
	}
	return d.fs.RemoveAll(item.name)
}

func (d *deletions) isClosed() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.closed
}

// close waits for the removal in progress, and prevents further ones.
func (d *deletions) close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closed = true
	d.wait("")
}

// RemoveDeleted removes the files and directories whose delay has passed. If the disk is almost full, it ignores the
// delay, because the space is needed now. That is safe, because a reader can still use a removed file that it has open.
func (d *Directory) RemoveDeleted(nowMs int64) error {
	if d.Failed() != nil {
		return kafka.KafkaStorageError
	}
	defer d.checkRoom()
	if d.reserve.Short() {
		defer d.reserve.Refill()
	}
	if err := d.journal.Shrink(); err != nil {
		return err
	}
	urgent := d.LowOnSpace()
	due := func(item deletion) bool { return item.covered && (item.dueMs <= nowMs || urgent) }
	dueDirectory := func(item deletion) bool { return item.directory && due(item) && (item.unlisted || !item.emptied) }
	dueFile := func(item deletion) bool { return !item.directory && due(item) }
	directories, files := d.deletions.cover(dueDirectory, dueFile)
	// Remove directories first, because that frees the space that a checkpoint needs.
	if directories {
		if err := d.deletions.removeAll(dueDirectory); err != nil {
			return err
		}
	}
	if !files {
		return nil
	}
	if err := d.Checkpoint(); err != nil {
		return err
	}
	return d.deletions.removeAll(dueFile)
}

// LowOnSpace reports whether the disk is full or nearly so. Small writes may still succeed on a disk that refused a
// large one, so LowOnSpace checks the free space as well as the result of the last write.
func (d *Directory) LowOnSpace() bool {
	total, free, err := d.Usage()
	return d.Full() || err == nil && free < total/50
}
