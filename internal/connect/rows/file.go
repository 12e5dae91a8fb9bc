package rows

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"
)

// File is a table's Parquet file, which any engine may have written.
type File struct {
	source io.ReaderAt
	file   *parquet.File
	schema Schema
}

// OpenFile reads a file's footer.
func OpenFile(r io.ReaderAt, size int64) (_ *File, err error) {
	defer guard(&err)
	file, err := parquet.OpenFile(r, size, parquet.SkipMagicBytes(true), parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
	if err != nil {
		return nil, err
	}
	columns, err := storedColumns(file.Root())
	if err != nil {
		return nil, err
	}
	return &File{source: r, file: file, schema: Schema{Columns: columns}}, nil
}

// Rows returns the number of rows.
func (f *File) Rows() int64 { return f.file.NumRows() }

// Schema returns the columns that the file has.
func (f *File) Schema() *Schema { return &f.schema }

func storedColumns(group *parquet.Column) (columns []Column, err error) {
	for _, c := range group.Columns() {
		if c.ID() == 0 {
			return nil, fmt.Errorf("the column %q has no field id", c.Name())
		}
		t, err := storedType(c)
		if err != nil {
			return nil, fmt.Errorf("column %q: %w", c.Name(), err)
		}
		columns = append(columns, Column{ID: c.ID(), Name: c.Name(), Required: c.Required(), Type: t})
	}
	return columns, nil
}

func storedType(c *parquet.Column) (t Type, err error) {
	if c.Repeated() {
		return t, errors.New("lists in Parquet's legacy layout are not supported")
	}
	if c.Leaf() {
		return storedLeaf(c.Type())
	}
	t.Kind = Struct
	if inner := c.Columns(); len(inner) == 1 && inner[0].Repeated() && !inner[0].Leaf() {
		c, t.Kind = inner[0], List
		if len(c.Columns()) == 2 {
			t.Kind = Map
		}
	}
	t.Fields, err = storedColumns(c)
	return t, err
}

var storedKinds = map[parquet.Kind]Kind{
	parquet.Boolean: Boolean, parquet.Int32: Int, parquet.Int64: Long, parquet.Float: Float, parquet.Double: Double,
	parquet.ByteArray: Binary, parquet.FixedLenByteArray: Fixed,
}

func storedLeaf(stored parquet.Type) (Type, error) {
	kind, supported := storedKinds[stored.Kind()]
	t := Type{Kind: kind}
	if kind == Fixed {
		t.Length = stored.Length()
	}
	switch l := cmp.Or(stored.LogicalType(), &format.LogicalType{}).Value.(type) {
	case *format.StringType, *format.EnumType, *format.JsonType:
		t.Kind = String
	case *format.DecimalType:
		t = Type{Kind: Decimal, Precision: int(l.Precision), Scale: int(l.Scale)}
	case *format.DateType:
		t.Kind = Date
	case *format.TimeType:
		t.Kind, supported = Time, l.Unit.Value.Duration() == time.Microsecond
	case *format.TimestampType:
		t.Kind, supported = Timestamp, l.Unit.Value.Duration() == time.Microsecond
		if l.IsAdjustedToUTC {
			t.Kind = ZonedTimestamp
		}
	case *format.IntType:
		supported = l.IsSigned || l.BitWidth < 32
	}
	if !supported {
		return t, fmt.Errorf("the Parquet type %s is none of Iceberg's", stored)
	}
	return t, nil
}

// Scan calls each for every row, converted to the schema s. It reads only the columns that s needs. A row is valid
// during the call.
func (f *File) Scan(s *Schema, each func(Row) error) error {
	r, err := f.newReader(s, each)
	if err != nil {
		return err
	}
	for i, group := range f.file.RowGroups() {
		r.openGroup(i)
		r.readAhead()
		for position := range group.NumRows() {
			if err := r.visit(position); err != nil {
				return err
			}
		}
	}
	return nil
}

// Pick is like Scan for the rows at ascending positions. If the file has an offset index, it reads only their pages.
func (f *File) Pick(s *Schema, positions []int64, each func(Row) error) error {
	inFile := len(positions) == 0 || positions[0] >= 0 && positions[len(positions)-1] < f.Rows()
	if !inFile || !slices.IsSorted(positions) {
		return fmt.Errorf("the positions do not ascend within the file's %d rows", f.Rows())
	}
	r, err := f.newReader(s, each)
	if err != nil {
		return err
	}
	var first int64
	for i, group := range f.file.RowGroups() {
		count, _ := slices.BinarySearch(positions, first+group.NumRows())
		if count > 0 {
			r.openGroup(i)
			if err := r.loadIndexes(); err != nil {
				return err
			}
		}
		for _, position := range positions[:count] {
			if err := r.visit(position - first); err != nil {
				return err
			}
		}
		positions = positions[count:]
		first += group.NumRows()
	}
	return nil
}
