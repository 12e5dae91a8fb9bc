package icebergsink

import (
	"context"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/iceberg"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

const (
	// maxTransfers is how many files of a table are read or written at once.
	maxTransfers = 8
	maxRowGroup  = 8 << 20
	// fileOverhead is about the memory of an open file without rows.
	fileOverhead = 1 << 10
)

// layout says how files are written.
type layout struct {
	table    *iceberg.Table
	content  iceberg.Content
	schema   *rows.Schema
	options  rows.WriterOptions
	fileSize int64
}

// fileSet writes rows to new files, of which each partition has one open.
type fileSet struct {
	layout
	ctx    context.Context
	charge func(bytes int64)

	open   map[iceberg.Partition]*openFile
	held   int // the memory of the open files
	closed []iceberg.File
}

type openFile struct {
	iceberg.File
	out     iceberg.FileWriter
	encoder *rows.Writer
	written int64
	held    int
}

func (f *openFile) Write(p []byte) (int, error) {
	f.written += int64(len(p))
	return f.out.Write(p)
}

func (s *fileSet) write(partition iceberg.Partition, row rows.Row) error {
	f, err := s.fileFor(partition)
	if err != nil {
		return err
	}
	if err := f.encoder.Write(row); err != nil {
		return err
	}
	s.account(f, fileOverhead+f.encoder.Buffered()+f.out.Buffered())
	if f.written >= s.fileSize {
		return s.close([]*openFile{f})
	}
	return nil
}

func (s *fileSet) fileFor(partition iceberg.Partition) (f *openFile, err error) {
	if f = s.open[partition]; f != nil {
		return f, nil
	}
	f = &openFile{File: iceberg.File{Path: s.table.NewFilePath(), Content: s.content, Partition: partition}}
	if f.encoder, err = rows.NewWriter(f, s.schema, s.options); err != nil {
		return nil, err
	}
	if f.out, err = s.table.Storage.Create(s.ctx, f.Path); err != nil {
		return nil, err
	}
	if s.open == nil {
		s.open = map[iceberg.Partition]*openFile{}
	}
	s.open[partition] = f
	return f, nil
}

func (s *fileSet) account(f *openFile, held int) {
	if growth := held - f.held; growth != 0 {
		s.charge(int64(growth))
		s.held += growth
		f.held = held
	}
}

func (s *fileSet) closeAll() error { return s.close(slices.Collect(maps.Values(s.open))) }

// closeLargest frees a quarter of the memory, so that many small files are uploaded side by side.
func (s *fileSet) closeLargest() error {
	files := slices.SortedFunc(maps.Values(s.open), func(a, b *openFile) int { return b.held - a.held })
	count := 0
	for freed := 0; freed <= s.held/4 && count < len(files); count++ {
		freed += files[count].held
	}
	return s.close(files[:count])
}

func (s *fileSet) close(files []*openFile) error {
	err := inParallel(files, func(f *openFile) (err error) {
		if f.FileStats, err = f.encoder.Close(); err != nil {
			return err
		}
		if err := f.out.Close(); err != nil {
			return err
		}
		f.encoder, f.out = nil, nil // their buffers need not wait for the other files
		return nil
	})
	if err != nil {
		return err
	}
	for _, f := range files {
		s.account(f, 0)
		delete(s.open, f.Partition)
		s.closed = append(s.closed, f.File)
	}
	return nil
}

// abort discards the open files.
func (s *fileSet) abort() {
	for _, f := range s.open {
		if f.out != nil {
			f.out.Abort()
		}
		s.account(f, 0)
	}
	clear(s.open)
}

// inParallel calls transfer for each item, and begins no further call after an error.
func inParallel[T any](items []T, transfer func(T) error) error {
	group, failed := errgroup.WithContext(context.Background())
	group.SetLimit(maxTransfers)
	for _, item := range items {
		if failed.Err() != nil {
			break
		}
		group.Go(func() error { return host.Guard(func() error { return transfer(item) }) })
	}
	return group.Wait()
}
