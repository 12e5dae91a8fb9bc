package iceberg

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/gregorhq/gregor/connect"
)

// diskChunk is how much of a file waits in memory.
const diskChunk = 4 << 20

// passingErrors can go away without a change of the connector.
var passingErrors = []syscall.Errno{syscall.EIO, syscall.ENOSPC, syscall.EDQUOT, syscall.EROFS, syscall.EMFILE, syscall.ENFILE,
	syscall.ENOMEM, syscall.ESTALE, syscall.ETIMEDOUT, syscall.ENOTCONN, syscall.EAGAIN, syscall.EBUSY}

// localPath returns the file that an absolute path or a file: location names. Iceberg's locations have no escapes.
func localPath(location string) (path string, ok bool) {
	if rest, found := strings.CutPrefix(location, "file:"); found {
		location = strings.TrimPrefix(rest, "//")
	}
	return filepath.Clean(location), filepath.IsAbs(location)
}

// disk reaches the files that the node allows connectors to use. It checks each path, because metadata can name any.
type disk struct{ *caller }

// attempt repeats steps on a file until they succeed, or fail for good.
func (d disk) attempt(ctx context.Context, verb, location string, steps func(path string) error) error {
	path, _ := localPath(location)
	what := "the disk to " + verb + " " + path
	return d.persist(ctx, what, func() error {
		defer d.host.Wait(what)()
		err := d.host.Files.Check(path)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			err = fmt.Errorf("%s %s: %w", verb, path, errors.Unwrap(err))
		case err != nil:
			err = fmt.Errorf("%s %s: %w", verb, path, err)
		default:
			err = steps(path)
		}
		if number, ok := errors.AsType[syscall.Errno](err); ok && slices.Contains(passingErrors, number) {
			return &connect.RetryError{Err: err}
		}
		return err
	})
}

// call is attempt for a single step.
func (d disk) call(ctx context.Context, call Call, do func(path string) error) error {
	return d.attempt(ctx, call.Kind, call.Path, func(path string) error {
		return d.observe(call, func() error { return do(path) })
	})
}

func (d disk) withFile(ctx context.Context, call Call, do func(*os.File) error) error {
	return d.call(ctx, call, func(path string) error {
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		return do(f)
	})
}

func (d disk) readFile(ctx context.Context, path string) (content []byte, err error) {
	err = d.call(ctx, Call{Kind: "read", Path: path}, func(path string) error {
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		if info.Size() > maxMetadataBytes {
			return fmt.Errorf("read %s: %w", path, errTooLarge)
		}
		content, err = os.ReadFile(path)
		return err
	})
	return content, err
}

func (d disk) readAt(ctx context.Context, path string, p []byte, offset int64) error {
	return d.withFile(ctx, Call{Kind: "read", Path: path, Bytes: int64(len(p))}, func(f *os.File) error {
		_, err := f.ReadAt(p, offset)
		if err == io.EOF {
			return fmt.Errorf("%s is shorter than its table says", path)
		}
		return err
	})
}

func (d disk) list(ctx context.Context, dir string) (names []string, err error) {
	err = d.withFile(ctx, Call{Kind: "list", Path: dir}, func(f *os.File) (err error) {
		names, err = f.Readdirnames(0)
		return err
	})
	return names, err
}

func (d disk) remove(ctx context.Context, path string) error {
	err := d.call(ctx, Call{Kind: "delete", Path: path}, os.Remove)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (d disk) syncDirectory(ctx context.Context, dir string) error {
	return d.withFile(ctx, Call{Kind: "sync", Path: dir}, (*os.File).Sync)
}

// makeDirectory creates a directory unless it exists. Its parent must exist.
func (d disk) makeDirectory(ctx context.Context, dir string) error {
	created := false
	err := d.call(ctx, Call{Kind: "mkdir", Path: dir}, func(path string) error {
		err := os.Mkdir(path, 0o777)
		created = created || err == nil
		if errors.Is(err, fs.ErrExist) {
			return nil
		}
		return err
	})
	if err != nil || !created {
		return err
	}
	return d.syncDirectory(ctx, filepath.Dir(dir))
}

// writeAt writes and syncs a part of a file. A failed sync can drop the data, so each attempt does both.
func (d disk) writeAt(ctx context.Context, location string, data []byte, offset int64) error {
	flags := os.O_WRONLY
	if offset == 0 { // a file that has vanished must not come back with a hole
		flags |= os.O_CREATE | os.O_TRUNC
	}
	return d.attempt(ctx, "write", location, func(path string) error {
		var f *os.File
		defer func() { _ = f.Close() }()
		err := d.observe(Call{Kind: "write", Path: location, Bytes: int64(len(data))}, func() (err error) {
			if f, err = os.OpenFile(path, flags, 0o666); err != nil {
				return err
			}
			_, err = f.WriteAt(data, offset)
			return err
		})
		if err != nil {
			return err
		}
		return d.observe(Call{Kind: "sync", Path: location}, f.Sync)
	})
}

func (d disk) create(ctx context.Context, location string) (FileWriter, error) {
	path, _ := localPath(location)
	return &diskWriter{ctx: ctx, disk: d, path: path}, nil
}

type diskWriter struct {
	ctx        context.Context
	disk       disk
	path       string
	buffer     []byte
	written    int64
	incomplete bool // a part of the file may be on the disk
	closed     bool
}

func (w *diskWriter) Buffered() int { return cap(w.buffer) }

func (w *diskWriter) Write(p []byte) (int, error) {
	w.buffer = append(w.buffer, p...)
	if len(w.buffer) < diskChunk {
		return len(p), nil
	}
	return len(p), w.flush()
}

func (w *diskWriter) flush() error {
	w.incomplete = true
	err := w.disk.writeAt(w.ctx, w.path, w.buffer, w.written)
	if errors.Is(err, fs.ErrNotExist) && w.written == 0 {
		// Only one level is made, so a table's directory that has gone stays away.
		if err := w.disk.makeDirectory(w.ctx, filepath.Dir(w.path)); err != nil {
			return err
		}
		err = w.disk.writeAt(w.ctx, w.path, w.buffer, 0)
	}
	if err != nil {
		return err
	}
	w.written += int64(len(w.buffer))
	w.buffer = w.buffer[:0]
	return nil
}

func (w *diskWriter) Close() error {
	if w.closed {
		return nil
	}
	if err := w.flush(); err != nil {
		return err
	}
	if err := w.disk.syncDirectory(w.ctx, filepath.Dir(w.path)); err != nil {
		return err
	}
	w.buffer, w.incomplete, w.closed = nil, false, true
	return nil
}

func (w *diskWriter) Abort() {
	if w.incomplete {
		w.disk.discard(w.path)
	}
	w.buffer, w.incomplete = nil, false
}

// discard makes one attempt to delete a file that no table names.
func (d disk) discard(path string) {
	defer d.host.Wait("the disk to delete " + path)()
	if d.host.Files.Check(path) == nil {
		_ = d.observe(Call{Kind: "delete", Path: path}, func() error { return os.Remove(path) })
	}
}
