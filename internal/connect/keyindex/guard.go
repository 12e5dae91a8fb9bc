package keyindex

// Pebble answers a failed write by retrying without a pause, or with a panic in one of its own goroutines, which would end all
// connectors of the process. So it never sees one. The first goes to the index, and that write and all later ones are dropped. What
// stays on the disk is what a crash would have left.

import (
	"errors"
	"io/fs"
	"path/filepath"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

type guardedFS struct {
	vfs.FS
	fail      func(error)
	hasFailed atomic.Bool
}

// change always returns nil.
func (g *guardedFS) change(do func() error) error {
	if !g.hasFailed.Load() {
		g.note(do())
	}
	return nil
}

func (g *guardedFS) note(err error) {
	if err != nil {
		g.fail(err)
		g.hasFailed.Store(true)
	}
}

func (g *guardedFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	isLog := filepath.Ext(name) == ".log" // it stays empty, and tools would take it for a broker's segment
	if !isLog && !g.hasFailed.Load() {
		f, err := g.FS.Create(name, category)
		if err == nil {
			return guardedFile{f, g}, nil
		}
		g.note(err)
	}
	f, err := vfs.NewMem().Create("dropped", category)
	return guardedFile{f, g}, err
}

func (g *guardedFS) OpenDir(name string) (vfs.File, error) {
	f, err := g.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return guardedFile{f, g}, nil
}

func (g *guardedFS) Rename(from, to string) error {
	return g.change(func() error { return g.FS.Rename(from, to) })
}

func (g *guardedFS) Remove(name string) error {
	return g.change(func() error {
		if err := g.FS.Remove(name); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	})
}

type guardedFile struct {
	vfs.File
	fs *guardedFS
}

func (f guardedFile) Write(p []byte) (int, error) {
	return len(p), f.fs.change(func() error {
		_, err := f.File.Write(p)
		return err
	})
}

func (f guardedFile) Sync() error                    { return f.fs.change(f.File.Sync) }
func (f guardedFile) SyncData() error                { return f.fs.change(f.File.SyncData) }
func (f guardedFile) SyncTo(int64) (bool, error)     { return false, nil }
func (f guardedFile) Preallocate(int64, int64) error { return nil }

func (f guardedFile) Close() error {
	f.fs.note(f.File.Close())
	return nil
}
