package icebergsink

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"math/bits"
	"slices"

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

// writeDeletes writes the delete files for some rows, with the context and the codec of a set of data files.
func writeDeletes(like *fileSet, deleted positions) ([]iceberg.File, error) {
	out := &fileSet{ctx: like.ctx, charge: like.charge, layout: like.layout}
	out.content, out.schema, out.options = iceberg.PositionDeletes, deleteSchema, rows.WriterOptions{Codec: like.options.Codec}
	defer out.abort()
	byPath := func(a, b *iceberg.File) int { return cmp.Compare(a.Path, b.Path) }
	for _, f := range slices.SortedFunc(maps.Keys(deleted), byPath) {
		row := rows.Row{parquet.ByteArrayValue([]byte(f.Path)), {}}
		for position := range deleted[f].all() {
			row[1] = parquet.Int64Value(position)
			if err := out.write(f.Partition, row); err != nil {
				return nil, err
			}
		}
	}
	err := out.closeAll()
	return out.closed, err
}

// readDeletes returns the rows that a delete file removes from data files, which it finds by their paths.
func readDeletes(ctx context.Context, table *iceberg.Table, deletes *iceberg.File, find func(string) *iceberg.File) (positions, error) {
	found := positions{}
	var path string
	var target *iceberg.File
	return found, scanFile(ctx, table, deletes, deleteSchema, func(_ int64, row rows.Row) error {
		if path != string(row[0].ByteArray()) {
			path = string(row[0].ByteArray())
			target = find(path)
		}
		applies := target != nil && target.Sequence <= deletes.Sequence
		if position := row[1].Int64(); applies && position >= 0 && position < target.Rows {
			found.add(target, position)
		}
		return nil
	})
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
