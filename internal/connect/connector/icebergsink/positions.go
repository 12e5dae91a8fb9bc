package icebergsink

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"math"
	"math/bits"
	"slices"
	"sync"

	"github.com/parquet-go/parquet-go"

	"github.com/gregorhq/gregor/internal/connect/iceberg"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

// rowSet has a bit for each row of a file. Its zero value is empty.
type rowSet struct {
	words []uint64
	count int64
}

func (s *rowSet) has(row int64) bool {
	return row/64 < int64(len(s.words)) && s.words[row/64]&(1<<(row%64)) != 0
}

func (s *rowSet) add(row int64) {
	if missing := int(row/64) + 1 - len(s.words); missing > 0 {
		s.words = append(s.words, make([]uint64, missing)...)
	}
	if !s.has(row) {
		s.words[row/64] |= 1 << (row % 64)
		s.count++
	}
}

func (s *rowSet) clone() rowSet { return rowSet{slices.Clone(s.words), s.count} }

// all yields the rows in ascending order.
func (s *rowSet) all() iter.Seq[int64] {
	return func(yield func(int64) bool) {
		for i, word := range s.words {
			for ; word != 0; word &= word - 1 {
				if !yield(int64(64*i + bits.TrailingZeros64(word))) {
					return
				}
			}
		}
	}
}

// countWithout returns how many of the rows are not in another set.
func (s *rowSet) countWithout(other *rowSet) int64 {
	count := s.count
	for i := range min(len(s.words), len(other.words)) {
		count -= int64(bits.OnesCount64(s.words[i] & other.words[i]))
	}
	return count
}

// positions are rows of data files.
type positions map[*iceberg.File]*rowSet

func (p positions) add(f *iceberg.File, row int64) {
	if p[f] == nil {
		p[f] = new(rowSet)
	}
	p[f].add(row)
}

// deleteSchema has the ids that the format reserves for position deletes.
var deleteSchema = &rows.Schema{Columns: []rows.Column{
	{ID: 2147483546, Name: "file_path", Required: true, Type: rows.Type{Kind: rows.String}},
	{ID: 2147483545, Name: "pos", Required: true, Type: rows.Type{Kind: rows.Long}},
}}

// deletePageBytes keeps the buffers of delete files small, because several are written at once.
const deletePageBytes = 256 << 10

// writeDeletes writes a delete file for each data file, with the context and the codec of a set of data files.
func writeDeletes(like *fileSet, deleted positions) (written []iceberg.File, _ error) {
	form := layout{table: like.table, content: iceberg.PositionDeletes, schema: deleteSchema, fileSize: math.MaxInt64}
	form.options = rows.WriterOptions{Codec: like.options.Codec, PageBytes: deletePageBytes}
	var mu sync.Mutex
	err := inParallel(slices.Collect(maps.Keys(deleted)), func(f *iceberg.File) error {
		out := &fileSet{ctx: like.ctx, charge: like.charge, layout: form}
		defer out.abort()
		row := rows.Row{parquet.ByteArrayValue([]byte(f.Path)), {}}
		for position := range deleted[f].all() {
			row[1] = parquet.Int64Value(position)
			if err := out.write(f.Partition, row); err != nil {
				return err
			}
		}
		err := out.closeAll()
		mu.Lock()
		defer mu.Unlock()
		written = append(written, out.closed...)
		return err
	})
	return written, err
}

// readDeletes returns the rows that a delete file removes from live data files, and how many files it names in all.
func (c *contents) readDeletes(ctx context.Context, table *iceberg.Table, deletes *iceberg.File) (_ positions, named int, _ error) {
	found := positions{}
	var path string
	var target *iceberg.File
	err := scanFile(ctx, table, deletes, deleteSchema, func(_ int64, row rows.Row) error {
		if path != string(row[0].ByteArray()) { // the format sorts the rows by path
			path = string(row[0].ByteArray())
			target = c.find(path)
			named++
		}
		applies := target != nil && target.Sequence <= deletes.Sequence
		if position := row[1].Int64(); applies && position >= 0 && position < target.Rows {
			found.add(target, position)
		}
		return nil
	})
	return found, named, err
}

// readFile calls read with a file of a table, and adds its path to an error.
func readFile(ctx context.Context, table *iceberg.Table, f *iceberg.File, read func(*rows.File) error) error {
	if f.Format != "" {
		return fmt.Errorf("%s has the format %s; rewrite it as Parquet", f.Path, f.Format)
	}
	source, err := table.Storage.Open(ctx, f.Path, f.Bytes)
	if err != nil {
		return err
	}
	defer source.Close()
	file, err := rows.OpenFile(source, f.Bytes)
	if err == nil && file.Rows() != f.Rows {
		err = fmt.Errorf("it has %d rows, but its manifest says %d", file.Rows(), f.Rows)
	}
	if err == nil {
		err = read(file)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", f.Path, err)
	}
	return nil
}

// scanFile calls each for all rows of a file, including the deleted ones.
func scanFile(ctx context.Context, table *iceberg.Table, f *iceberg.File, schema *rows.Schema, each func(int64, rows.Row) error) error {
	return readFile(ctx, table, f, func(file *rows.File) error {
		position := int64(-1)
		return file.Scan(schema, func(row rows.Row) error {
			position++
			return each(position, row)
		})
	})
}
