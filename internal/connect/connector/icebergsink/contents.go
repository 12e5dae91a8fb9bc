package icebergsink

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"

	"github.com/gregorhq/gregor/internal/connect/iceberg"
	"github.com/gregorhq/gregor/internal/connect/keyindex"
)

// contents are the files of one snapshot, and which of their rows are deleted. That takes one bit of memory for each row of a
// file that has deletes.
type contents struct {
	snapshot int64
	data     map[string]*dataFile   // by path
	byID     map[uint64]*dataFile   // the same
	deletes  map[string]*deleteFile // by path
	// revivals counts the snapshots in which deleted rows have come back.
	revivals int
}

type dataFile struct {
	iceberg.File
	id      uint64 // a hash of the path
	deleted rowSet
}

func (f *dataFile) liveRows() int64 { return f.Rows - f.deleted.count }

type deleteFile struct {
	iceberg.File
	targets  []string // the paths of its data files that were live when it was read
	isShared bool     // it names several data files
}

func currentID(table *iceberg.Table) int64 {
	if table.Current == nil {
		return 0
	}
	return table.Current.ID
}

func fileID(path string) uint64 {
	hash := keyindex.HashOf([]byte(path))
	return max(binary.LittleEndian.Uint64(hash[:]), 1)
}

// advance moves to a table's current snapshot. After an error, the contents are empty.
func (c *contents) advance(ctx context.Context, table *iceberg.Table, isOwnStep bool) (err error) {
	if c.snapshot == currentID(table) {
		return nil
	}
	before := *c
	*c = contents{snapshot: currentID(table), revivals: before.revivals,
		data: map[string]*dataFile{}, byID: map[uint64]*dataFile{}, deletes: map[string]*deleteFile{}}
	if err = c.fill(ctx, table, &before, isOwnStep); err != nil {
		*c = contents{revivals: before.revivals + 1}
	}
	return err
}

func (c *contents) fill(ctx context.Context, table *iceberg.Table, before *contents, isOwnStep bool) error {
	files, err := table.Files(ctx)
	if err != nil {
		return err
	}
	// Only the sink's own commits are known to keep each deleted row deleted. After another, all deletes are read again.
	known := before
	if !isOwnStep {
		known = &contents{}
	}
	var unread []*deleteFile
	for _, f := range files {
		switch {
		case f.Content == iceberg.EqualityDeletes:
			return fmt.Errorf("another writer has added the equality deletes in %s, which a rewrite of its files would remove", f.Path)
		case c.data[f.Path] != nil:
			return fmt.Errorf("it lists the file %s twice", f.Path)
		case f.Content == iceberg.Data:
			c.addData(f, known.data[f.Path])
		case known.deletes[f.Path] != nil:
			c.deletes[f.Path] = known.deletes[f.Path]
		default:
			c.deletes[f.Path] = &deleteFile{File: f}
			unread = append(unread, c.deletes[f.Path])
		}
	}
	if err := c.apply(ctx, table, unread); err != nil {
		return err
	}
	for path, old := range before.data {
		if f := c.data[path]; f != nil && f != old && old.deleted.countWithout(&f.deleted) > 0 {
			c.revivals = before.revivals + 1
		}
	}
	return nil
}

func (c *contents) addData(f iceberg.File, known *dataFile) {
	if known == nil {
		known = &dataFile{File: f, id: fileID(f.Path)}
	}
	c.data[f.Path], c.byID[known.id] = known, known
}

func (c *contents) apply(ctx context.Context, table *iceberg.Table, unread []*deleteFile) error {
	var mu sync.Mutex
	return inParallel(unread, func(d *deleteFile) error {
		found, named, err := c.readDeletes(ctx, table, &d.File)
		d.isShared = named > 1
		mu.Lock()
		defer mu.Unlock()
		for target, deleted := range found {
			d.targets = append(d.targets, target.Path)
			f := c.data[target.Path]
			for row := range deleted.all() {
				f.deleted.add(row)
			}
		}
		return err
	})
}

// find returns a data file, or nil. It reads only what never changes, so a copy of the contents can serve another goroutine.
func (c *contents) find(path string) *iceberg.File {
	if f := c.data[path]; f != nil {
		return &f.File
	}
	return nil
}

// holder returns the file of an entry's row, or nil if the table no longer has that row.
func (c *contents) holder(e keyindex.Entry) *dataFile {
	if f := c.byID[e.File]; f != nil && !f.deleted.has(e.Row) {
		return f
	}
	return nil
}

// isNeededWithout reports whether a delete file has a data file apart from the removed ones.
func (c *contents) isNeededWithout(d *deleteFile, removed map[string]bool) bool {
	return slices.ContainsFunc(d.targets, func(path string) bool { return c.data[path] != nil && !removed[path] })
}

func (c *contents) sharedDeletes() (shared []*deleteFile) {
	for _, d := range c.deletes {
		if d.isShared {
			shared = append(shared, d)
		}
	}
	return shared
}

func (c *contents) liveRows() (sum int64) {
	for _, f := range c.data {
		sum += f.liveRows()
	}
	return sum
}

func (c *contents) files() (all []iceberg.File) {
	for _, f := range c.data {
		all = append(all, f.File)
	}
	for _, d := range c.deletes {
		all = append(all, d.File)
	}
	return all
}
