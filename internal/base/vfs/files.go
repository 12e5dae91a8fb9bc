package vfs

import (
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
)

// ReadFile returns the content of a file. It fails if the file is larger than limit.
func ReadFile(fs FS, name string, limit int64) ([]byte, error) {
	f, err := fs.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Release()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	if size > limit {
		return nil, pathError("read", name, fmt.Errorf("file size %d exceeds the limit of %d bytes", size, limit))
	}
	data := make([]byte, size)
	n, err := f.ReadAt(data, 0)
	if err != nil && (err != io.EOF || int64(n) < size) {
		return nil, err
	}
	return data, nil
}

// WriteFile replaces a file atomically and durably. It writes a temporary file, syncs it, renames it, and syncs the
// directory. After a crash, the file has either the old or the new content.
func WriteFile(fs FS, name string, data []byte) error {
	if err := ReplaceFile(fs, name, data, true); err != nil {
		return err
	}
	return fs.SyncDir(path.Dir(name))
}

// FileContent pairs a file name with its contents.
type FileContent struct {
	Name string
	Data []byte
}

// WriteFiles is like WriteFile for many files. It syncs the files together, and then their directories, which is much
// faster than syncing them one by one. The names must be distinct. After an error, each file has either the old or the
// new content.
func WriteFiles(fs FS, all []FileContent) error {
	files := make([]File, 0, len(all))
	var err error
	for _, whole := range all {
		var f File
		if f, err = writeTemporary(fs, whole.Name, whole.Data); err != nil {
			break
		}
		files = append(files, f)
	}
	if err == nil {
		err = fs.SyncFiles(files)
	}
	for _, f := range files {
		if released := f.Release(); err == nil {
			err = released
		}
	}
	if err != nil {
		return err
	}
	var dirs []string
	for _, whole := range all {
		if err := fs.Rename(whole.Name+temporarySuffix, whole.Name); err != nil {
			return err
		}
		if dir := path.Dir(whole.Name); !slices.Contains(dirs[max(0, len(dirs)-1):], dir) {
			dirs = append(dirs, dir)
		}
	}
	return fs.SyncDirs(dirs)
}

const temporarySuffix = ".tmp"

// writeTemporary writes data to a new temporary file, which the caller renames to name. It does not sync or close the
// file.
func writeTemporary(fs FS, name string, data []byte) (File, error) {
	temporary := name + temporarySuffix
	if err := fs.Remove(temporary); err != nil && !errors.Is(err, ErrNotExist) {
		return nil, err
	}
	f, err := fs.Create(temporary)
	if err != nil {
		return nil, err
	}
	if _, err := f.WriteAt(data, 0); err != nil {
		f.Release()
		return nil, err
	}
	return f, nil
}

// ReplaceFile replaces a file atomically. It does not sync the directory, and syncs the file only if sync is true.
// Syncing is unnecessary for files that are validated on read and can be rebuilt.
func ReplaceFile(fs FS, name string, data []byte, sync bool) error {
	f, err := writeTemporary(fs, name, data)
	if err != nil {
		return err
	}
	if sync {
		err = f.Sync()
	}
	if released := f.Release(); err == nil {
		err = released
	}
	if err != nil {
		return err
	}
	return fs.Rename(name+temporarySuffix, name)
}

// MkdirAllSync creates a directory and its missing parents, and makes them durable. If the directory already exists,
// its parent is synced anyway: the process that created it may have crashed before syncing the parent.
func MkdirAllSync(fs FS, name string) error {
	parent := path.Dir(name)
	if _, err := fs.List(parent); errors.Is(err, ErrNotExist) && parent != name {
		if err := MkdirAllSync(fs, parent); err != nil {
			return err
		}
	}
	if err := fs.MkdirAll(name); err != nil {
		return err
	}
	if parent == name {
		return nil
	}
	return fs.SyncDir(parent)
}
