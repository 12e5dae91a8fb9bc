package storage

import (
	"syscall"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

func closeAllIdle(d *Directory) {
	for range 2 {
		d.closeIdle(func() bool { return false })
	}
}

// Logs that wait for their sync can hold all file descriptors, while the flusher needs one to sync their directories.
func TestUnsyncedFilesAreClosedWithoutADescriptor(t *testing.T) {
	rt, disk, d, l, failures := newFaultyLog(t)
	mustAppend(t, l, 0, sized(100))
	check(t, l.Roll(0))
	mustAppend(t, l, 0, sized(100))
	d.Flush(l)
	for _, op := range []string{"open", "syncdir"} {
		disk.Add(vfs.Rule{Op: op, Err: syscall.EMFILE})
	}
	rt.runSome(5)
	closeAllIdle(d)
	for _, s := range l.list() {
		if s.file.Load() != nil {
			t.Errorf("segment %d is still open", s.base)
		}
	}
	if l.Durable() == l.End() {
		t.Error("the records count as durable before their directory is synced")
	}
	disk.Clear()
	rt.run()
	if l.Durable() != l.End() || len(*failures) > 0 {
		t.Errorf("durable up to %d of %d; failures: %v", l.Durable(), l.End(), *failures)
	}
}

func TestFailedSyncOfAnIdleFileIsNotForgotten(t *testing.T) {
	rt, disk, d, l, _ := newFaultyLog(t)
	mustAppend(t, l, 0, sized(100))
	disk.Add(vfs.Rule{Op: "sync", Err: syscall.EIO, Times: 1})
	closeAllIdle(d)
	d.Flush(l)
	rt.run()
	if l.Durable() == l.End() || d.Failed() == nil {
		t.Errorf("durable up to %d of %d; the directory's error is %v", l.Durable(), l.End(), d.Failed())
	}
}
