package disk

import (
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// closedDirs is a file system whose open directories hold no descriptors. Pebble opens a database's directory five times, only to sync
// it, and a process can have thousands of databases.
type closedDirs struct{ vfs.FS }

// OpenDir implements vfs.FS.
func (fs closedDirs) OpenDir(name string) (vfs.File, error) {
	dir, err := fs.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return closedDir{File: dir, fs: fs.FS, name: name}, dir.Close()
}

// closedDir can only be synced. Its other methods return the errors of a closed file.
type closedDir struct {
	vfs.File
	fs   vfs.FS
	name string
}

// Sync implements vfs.File.
func (d closedDir) Sync() error {
	dir, err := d.fs.OpenDir(d.name)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// Close implements vfs.File.
func (closedDir) Close() error { return nil }
