package iceberg

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/gregorhq/gregor/internal/connect/host"
)

// Storage holds the files of a table. A missing file or directory gives fs.ErrNotExist. Writers and readers keep their context.
type Storage interface {
	Create(ctx context.Context, path string) (FileWriter, error)
	Open(ctx context.Context, path string, size int64) (FileReader, error)
	// ReadFile returns the whole content of a metadata file.
	ReadFile(ctx context.Context, path string) ([]byte, error)
	// Delete tries all paths, ignores missing files, and returns the first error.
	Delete(ctx context.Context, paths ...string) error
}

// FileWriter writes a new file. It holds only memory until it has several megabytes.
type FileWriter interface {
	io.Writer
	// Close makes the file durable.
	Close() error
	// Abort tries to remove what has been written, unless Close has succeeded.
	Abort()
	// Buffered returns the bytes of memory that the writer holds.
	Buffered() int
}

// FileReader reads exactly the ranges that it is asked for.
type FileReader interface {
	io.ReaderAt
	io.Closer
}

const (
	maxMetadataBytes = 256 << 20 // of a table's metadata, a manifest or a manifest list
	maxRequests      = 8         // at a time, for work on many small files
)

// fileSystem is a disk or an object store.
type fileSystem interface {
	create(ctx context.Context, path string) (FileWriter, error)
	readFile(ctx context.Context, path string) ([]byte, error)
	readAt(ctx context.Context, path string, p []byte, offset int64) error
	remove(ctx context.Context, path string) error
}

// storage chooses the file system by a path's scheme.
type storage struct {
	disk    disk
	buckets *buckets // nil without a REST catalog
}

func (s storage) system(path string) (fileSystem, error) {
	if _, ok := localPath(path); ok {
		return s.disk, nil
	}
	scheme, _, _ := strings.Cut(path, "://")
	if isS3 := scheme == "s3" || scheme == "s3a" || scheme == "s3n"; isS3 && s.buckets != nil {
		return s.buckets, nil
	}
	return nil, fmt.Errorf("cannot reach %s: a table must be in a directory, or in S3 with a REST catalog", path)
}

func (s storage) Create(ctx context.Context, path string) (FileWriter, error) {
	system, err := s.system(path)
	if err != nil {
		return nil, err
	}
	return system.create(ctx, path)
}

func (s storage) Open(ctx context.Context, path string, size int64) (FileReader, error) {
	system, err := s.system(path)
	if err != nil {
		return nil, err
	}
	return &fileReader{ctx: ctx, system: system, path: path, size: size}, nil
}

func (s storage) ReadFile(ctx context.Context, path string) ([]byte, error) {
	system, err := s.system(path)
	if err != nil {
		return nil, err
	}
	return system.readFile(ctx, path)
}

func (s storage) Delete(ctx context.Context, paths ...string) error {
	return inParallel(paths, func(_ int, path string) error {
		system, err := s.system(path)
		if err != nil {
			return err
		}
		return system.remove(ctx, path)
	})
}

type fileReader struct {
	ctx    context.Context
	system fileSystem
	path   string
	size   int64
}

func (r *fileReader) ReadAt(p []byte, offset int64) (int, error) {
	n := int(min(int64(len(p)), max(r.size-offset, 0)))
	if n > 0 {
		if err := r.system.readAt(r.ctx, r.path, p[:n], offset); err != nil {
			return 0, err
		}
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

func (r *fileReader) Close() error { return nil }

func writeFile(ctx context.Context, s Storage, path string, content []byte) error {
	w, err := s.Create(ctx, path)
	if err != nil {
		return err
	}
	defer w.Abort()
	if _, err := w.Write(content); err != nil {
		return err
	}
	return w.Close()
}

var errTooLarge = fmt.Errorf("it is larger than %d MiB", maxMetadataBytes>>20)

func readMetadata(r io.Reader) ([]byte, error) {
	content, err := io.ReadAll(io.LimitReader(r, maxMetadataBytes+1))
	if len(content) > maxMetadataBytes {
		return nil, errTooLarge
	}
	return content, err
}

// inParallel calls do for all items, and returns the first error.
func inParallel[T any](items []T, do func(i int, item T) error) error {
	var group errgroup.Group
	group.SetLimit(maxRequests)
	for i, item := range items {
		group.Go(func() error { return host.Guard(func() error { return do(i, item) }) })
	}
	return group.Wait()
}

// readCache remembers what was derived from each file of the last call to get.
type readCache[T any] struct {
	mu     sync.Mutex
	values map[string]T // replaced, never changed
}

// get returns a value for each path. It calls read with the index of each path that is new.
func (c *readCache[T]) get(paths []string, read func(i int) (T, error)) ([]T, error) {
	c.mu.Lock()
	known := c.values
	c.mu.Unlock()
	values := make([]T, len(paths))
	var missing []int
	for i, path := range paths {
		var found bool
		if values[i], found = known[path]; !found {
			missing = append(missing, i)
		}
	}
	err := inParallel(missing, func(_, i int) (err error) {
		values[i], err = read(i)
		return err
	})
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.values = make(map[string]T, len(paths))
	for i, path := range paths {
		c.values[path] = values[i]
	}
	return values, nil
}
