package storage

import (
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

// newLogOnFaultyDisk returns a log with several segments, and a journal that is in use.
func newLogOnFaultyDisk(t *testing.T) (*manualRuntime, *vfs.Faulty, *Log) {
	rt, disk := newManualRuntime(1), vfs.NewFaulty(vfs.NewMemory())
	l, _ := openLog(t, openJournaled(t, rt, disk), smallSegments())
	for range 60 {
		mustAppend(t, l, 0, batch(1, kv{"key", "value"}))
		rt.run()
	}
	return rt, disk, l
}

// hasFile reports whether the log directory, or a directory in it, has a file whose name ends as given.
func hasFile(fs vfs.FS, dir, suffix string) bool {
	names, _ := fs.List(dir)
	return slices.ContainsFunc(names, func(name string) bool {
		return strings.HasSuffix(name, suffix) || strings.HasSuffix(name, "/") && hasFile(fs, dir+"/"+name, suffix)
	})
}

func TestFileThatCannotBeRemovedYetIsRetriedAndHoldsUpAPurge(t *testing.T) {
	const firstSegment = "00000000000000000000.log"
	for name, c := range map[string]struct {
		op, file string
		drop     func(*Log) error
	}{
		"deleted log":     {"removeall", firstSegment, func(l *Log) error { return l.dir.DeleteLog(l) }},
		"trimmed segment": {"remove", firstSegment, func(l *Log) error { return l.DeleteRecordsBefore(l.End()) }},
		"journal":         {"remove", "1.journal", func(*Log) error { return nil }},
	} {
		for _, obstacle := range []error{syscall.EBUSY, syscall.ENOTEMPTY, syscall.EPERM, vfs.ErrNoSpace} {
			rt, disk, l := newLogOnFaultyDisk(t)
			d := l.dir
			disk.Add(vfs.Rule{Op: c.op, Name: "*" + c.file, Err: obstacle})
			if err := errors.Join(c.drop(l), d.BeginPurge(nil)); err != nil {
				t.Fatalf("%s, %v: %v", name, obstacle, err)
			}
			purge := func() (done bool, err error) {
				for range 5 {
					rt.run()
					if done, err = d.Purged(nil); done || d.RemoveDeleted(0) != nil {
						break
					}
				}
				return done, err
			}
			if done, err := purge(); done || !errors.Is(err, obstacle) || d.Failed() != nil || !hasFile(disk, d.path, c.file) {
				t.Fatalf("%s, %v: the purge returns %t and %v; the directory has failed with %v", name, obstacle, done, err, d.Failed())
			}
			disk.Clear()
			if done, err := purge(); !done || err != nil || hasFile(disk, d.path, c.file) {
				t.Errorf("%s, after %v: the purge returns %t and %v", name, obstacle, done, err)
			}
		}
	}
}

func TestRemovalThatTheDiskFailsTakesDirectoryOffline(t *testing.T) {
	_, disk, l := newLogOnFaultyDisk(t)
	disk.Add(vfs.Rule{Op: "removeall", Err: syscall.EIO})
	if err := l.dir.DeleteLog(l); err != nil {
		t.Fatal(err)
	}
	if err := l.dir.RemoveDeleted(1e15); err == nil || !errors.Is(l.dir.Failed(), syscall.EIO) {
		t.Errorf("the removal returns %v, and the directory has failed with %v", err, l.dir.Failed())
	}
}

func TestRetriedRemovalSparesANewSegmentWithTheSameName(t *testing.T) {
	_, disk, l := newLogOnFaultyDisk(t)
	disk.Add(vfs.Rule{Op: "remove", Name: "*.log", Err: syscall.EBUSY})
	if err := errors.Join(l.DeleteRecordsBefore(l.End()), l.dir.RemoveDeleted(1e15)); err != nil {
		t.Fatal(err)
	}
	disk.Clear()
	if err := l.TruncateFullyAndStartAt(0); err != nil {
		t.Fatal(err)
	}
	mustAppend(t, l, 0, batch(1, kv{"key", "new"}))
	if err := l.dir.RemoveDeleted(1e15); err != nil {
		t.Fatal(err)
	}
	if size, err := disk.Size(l.active().path + logSuffix); err != nil || size == 0 {
		t.Errorf("the new segment has %d bytes: %v", size, err)
	}
}
