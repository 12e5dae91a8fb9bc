package keyindex

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

var step = flag.Int64("step", 23, "distance between the calls at which a fault is tried")

// hookedFS asks its hook whether a call fails. To be quick, it does not sync.
type hookedFS struct {
	vfs.FS
	hook func() error
}

func (h hookedFS) file(open func() (vfs.File, error)) (vfs.File, error) {
	if err := h.hook(); err != nil {
		return nil, err
	}
	f, err := open()
	if err != nil {
		return nil, err
	}
	return hookedFile{f, h.hook}, nil
}

func (h hookedFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return h.file(func() (vfs.File, error) { return h.FS.Create(name, category) })
}

func (h hookedFS) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	return h.file(func() (vfs.File, error) { return h.FS.Open(name, options...) })
}

func (h hookedFS) OpenDir(name string) (vfs.File, error) {
	return h.file(func() (vfs.File, error) { return h.FS.OpenDir(name) })
}

type hookedFile struct {
	vfs.File
	hook func() error
}

func (f hookedFile) Sync() error     { return f.hook() }
func (f hookedFile) SyncData() error { return f.hook() }

func (f hookedFile) Write(p []byte) (int, error) {
	if err := f.hook(); err != nil {
		return 0, err
	}
	return f.File.Write(p)
}

func (f hookedFile) ReadAt(p []byte, offset int64) (int, error) {
	n, err := f.File.ReadAt(p, offset)
	return n, cmp.Or(f.hook(), err)
}

// recovers checks that one restart is enough.
func (f *fixture) recovers(last byte) {
	f.Helper()
	_, err := f.attempt(last)
	f.mayRestart(err)
	f.fill(last)
}

func TestFaultAtAnyCallCostsARebuild(t *testing.T) {
	const files = mergedLayers + 2
	for _, fault := range []string{"one error", "lasting errors", "deletion"} {
		t.Run(fault, func(t *testing.T) {
			var calls atomic.Int64
			for at := int64(1); at == 1 || at <= calls.Load()+*step; at += *step {
				f := newFixture(t)
				sound := f.disk.files
				calls.Store(0)
				f.disk.files = hookedFS{sound, func() error {
					switch call := calls.Add(1); {
					case call == at && fault == "deletion":
						_ = os.RemoveAll(f.host.StateDir)
					case call == at, call > at && fault == "lasting errors":
						return syscall.EIO
					}
					return nil
				}}
				for range 2 {
					_, err := f.attempt(files)
					f.mayRestart(err)
				}
				f.disk.files = sound
				f.recovers(files)
			}
		})
	}
}

func TestDamageToAnyFileCostsARebuild(t *testing.T) {
	const files = 3
	edit := func(change func([]byte) []byte) func(string) error {
		return func(name string) error {
			data, err := os.ReadFile(name)
			if len(data) == 0 {
				return err
			}
			return os.WriteFile(name, change(data), 0o600)
		}
	}
	sound := newFixture(t)
	sound.fill(files)
	for name, damage := range map[string]func(string) error{
		"deleted":    os.Remove,
		"unreadable": func(name string) error { return cmp.Or(os.Remove(name), os.Mkdir(name, 0o700)) },
		"emptied":    edit(func([]byte) []byte { return nil }),
		"halved":     edit(func(b []byte) []byte { return b[:len(b)/2] }),
		"zeroed":     edit(func(b []byte) []byte { return make([]byte, len(b)) }),
		"middle":     edit(func(b []byte) []byte { b[len(b)/2]++; return b }),
		"footer":     edit(func(b []byte) []byte { b[max(len(b)-54, 0)] = 0xff; return b }),
	} {
		t.Run(name, func(t *testing.T) {
			for i := range sound.files() {
				f := newFixture(t)
				f.check(os.CopyFS(f.host.StateDir, os.DirFS(sound.host.StateDir)))
				f.check(damage(f.files()[i]))
				f.recovers(files)
			}
		})
	}
}

func TestWriteWithoutSpaceHasARemedy(t *testing.T) {
	f := newFixture(t)
	f.disk.files = hookedFS{f.disk.files, func() error { return syscall.ENOSPC }}
	if _, err := f.attempt(1); !strings.Contains(fmt.Sprint(err), "free space there") {
		t.Error(err)
	}
}

func TestFailedFlushEndsTheIndex(t *testing.T) {
	f := newFixture(t)
	var isBroken atomic.Bool
	f.disk.files = hookedFS{f.disk.files, func() error {
		if isBroken.Load() {
			return syscall.EIO
		}
		return nil
	}}
	table := f.open().Table("t")
	f.check(table.SetNote(t.Context(), []byte("note")))
	isBroken.Store(true)
	err := table.Put(t.Context(), entriesOf(1, fewEntries+1))
	f.mayRestart(err)
	isBroken.Store(false)
	if found := f.fill(1); err == nil || found != 0 {
		t.Errorf("%d files are known after the error %v", found, err)
	}
}
