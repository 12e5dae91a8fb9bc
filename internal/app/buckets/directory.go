package buckets

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/base/vfs"
)

// directory has the blocking calls of a mount. It must exist. It is never created, because it may be a disk that is not mounted.
type directory string

const (
	unfinishedPrefix = ".unfinished-"
	// abandonedAfter is the age at which List removes the file of a write that a crash has interrupted.
	abandonedAfter = time.Hour
)

func (d directory) file(name string) string { return filepath.Join(string(d), name) }

func (d directory) check() error {
	if _, err := os.Stat(string(d)); err != nil {
		return fmt.Errorf("%w: create or mount the directory", err)
	}
	return nil
}

func (d directory) explain(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return cmp.Or(d.check(), bucket.ErrMissing)
	}
	return err
}

func (d directory) put(name string, size int64, body io.Reader) error {
	parent, disk := filepath.Dir(d.file(name)), vfs.OS(false)
	if err := d.check(); err != nil {
		return err
	}
	if err := vfs.MkdirAllSync(disk, parent); err != nil {
		return err
	}
	f, err := os.CreateTemp(parent, unfinishedPrefix)
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	_, err = io.CopyN(f, body, size)
	if err = cmp.Or(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return cmp.Or(os.Rename(f.Name(), d.file(name)), disk.SyncDir(parent))
}

func (d directory) get(name string, offset, length int64) (io.ReadCloser, error) {
	f, err := os.Open(d.file(name))
	if err != nil || length == bucket.Whole {
		return f, d.explain(err)
	}
	return struct {
		io.Reader
		io.Closer
	}{io.NewSectionReader(f, offset, length), f}, nil
}

// list also removes the unfinished files from some age on.
func (d directory) list(dir string, age time.Duration, progress func()) (names []string, err error) {
	err = fs.WalkDir(os.DirFS(string(d)), path.Clean(dir), func(name string, entry fs.DirEntry, err error) error {
		progress()
		switch {
		case err != nil || entry.IsDir():
		case !strings.HasPrefix(entry.Name(), unfinishedPrefix):
			names = append(names, name)
		default:
			if info, err := entry.Info(); err == nil && (age == 0 || time.Since(info.ModTime()) > age) {
				_ = os.Remove(d.file(name)) // the reader of a backup may lack the permission
			}
		}
		return unlessMissing(d.explain(err))
	})
	slices.Sort(names)
	return names, err
}

func (d directory) remove(name string) error {
	return unlessMissing(d.explain(os.Remove(d.file(name))))
}

func (d directory) size(name string) (int64, error) {
	info, err := os.Stat(d.file(name))
	if err != nil {
		return 0, d.explain(err)
	}
	return info.Size(), nil
}
