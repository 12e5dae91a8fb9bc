package rows

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/big"
	"strconv"
	"time"

	"github.com/parquet-go/parquet-go"
	logical "github.com/parquet-go/parquet-go/format"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

const (
	// maxFooter limits the size of a Parquet file's footer, which describes its columns.
	maxFooter = 16 << 20
	// rowBatch is the number of records that are read at once.
	rowBatch = 64
)

// ArchiveReader reads a Parquet file. See ArchiveWriter for an explanation of definition and repetition levels.
type ArchiveReader struct {
	root   *parquetField
	groups []parquet.RowGroup // the row groups that have not been opened yet
	rows   parquet.Rows       // nil if no group is open
	buffer []parquet.Row
	filled []parquet.Row     // the records in buffer that have not been returned yet
	values [][]parquet.Value // the current record's values, by column
}

// parquetField describes a record field.
type parquetField struct {
	schema   *connect.Schema
	column   int             // the index of the field's first column
	children []*parquetField // a struct's fields, an array's element, or a map's key and value
	present  int             // the definition level of a value that is not null
	repeated int             // the repetition level of the elements of an array or a map
	leaf     func(parquet.Value) (any, error)
}

// guard turns a panic in the library, which a corrupt file can cause, into an error.
func guard(err *error) {
	if problem := recover(); problem != nil {
		*err = fmt.Errorf("it is corrupt: %v", problem)
	}
}

// OpenArchive reads the footer of a file.
func OpenArchive(r io.ReaderAt, size int64) (_ *ArchiveReader, err error) {
	defer guard(&err)
	var end [8]byte
	if size < int64(len(end)) {
		return nil, errors.New("it is not a Parquet file")
	}
	if _, err := r.ReadAt(end[:], size-int64(len(end))); err != nil {
		return nil, err
	}
	if footer := binary.LittleEndian.Uint32(end[:]); footer > maxFooter {
		return nil, fmt.Errorf("its footer is too large (%d bytes)", footer)
	}
	file, err := parquet.OpenFile(r, size, parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
	if err != nil {
		return nil, err
	}
	d := &ArchiveReader{groups: file.RowGroups(), buffer: make([]parquet.Row, rowBatch), values: make([][]parquet.Value, len(file.Schema().Columns()))}
	var names []string
	if text, ok := file.Lookup(typesKey); ok {
		if err := json.Unmarshal([]byte(text), &names); err != nil {
			return nil, fmt.Errorf("invalid %s in its footer: %w", typesKey, err)
		}
	}
	d.root, err = newField(file.Root(), names)
	return d, err
}

// Next returns the next value and its approximate size, or io.EOF.
func (d *ArchiveReader) Next() (schema *connect.Schema, value any, size int, err error) {
	defer guard(&err)
	for len(d.filled) == 0 {
		if d.rows == nil {
			if len(d.groups) == 0 {
				return nil, nil, 0, io.EOF
			}
			d.rows, d.groups = d.groups[0].Rows(), d.groups[1:]
		}
		n, err := d.rows.ReadRows(d.buffer)
		d.filled = d.buffer[:n]
		if errors.Is(err, io.EOF) {
			err = d.rows.Close()
			d.rows = nil
		}
		if err != nil {
			return nil, nil, 0, err
		}
	}
	clear(d.values)
	d.filled[0].Range(func(column int, values []parquet.Value) bool {
		d.values[column] = values
		size += sizeOf(values)
		return true
	})
	d.filled = d.filled[1:]
	value, err = d.root.read(d.values)
	return d.root.schema, value, size, err
}

// newField returns the field for a parquet.Column, which may be a group. names are the columns' schema names, if the
// file has them.
func newField(c *parquet.Column, names []string) (*parquetField, error) {
	f := &parquetField{present: c.MaxDefinitionLevel()}
	if c.Leaf() {
		if f.column = c.Index(); f.column < len(names) {
			f.schema, f.leaf = readLogicalLeaf(names[f.column], c.Type().Kind())
		}
		if f.leaf == nil {
			schema, read, err := readLeaf(c.Type())
			if err != nil {
				return nil, err
			}
			f.schema, f.leaf = schema, func(v parquet.Value) (any, error) { return read(v), nil }
		}
		f.schema.Optional = c.Optional()
		return f, nil
	}
	columns := c.Columns()
	f.schema = &connect.Schema{Type: connect.TypeStruct, Optional: c.Depth() > 0 && c.Optional()}
	if l := c.Type().LogicalType(); l != nil {
		switch l.Value.(type) {
		case *logical.ListType:
			f.schema.Type = connect.TypeArray
		case *logical.MapType:
			f.schema.Type = connect.TypeMap
		}
	}
	if f.schema.Type != connect.TypeStruct {
		if len(columns) != 1 || !columns[0].Repeated() || len(columns[0].Columns()) != map[connect.Type]int{connect.TypeArray: 1, connect.TypeMap: 2}[f.schema.Type] {
			return nil, errors.New("a list or a map uses an unsupported legacy layout")
		}
		f.repeated, columns = columns[0].MaxRepetitionLevel(), columns[0].Columns()
	}
	for _, column := range columns {
		if column.Repeated() {
			return nil, fmt.Errorf("%s: repeated fields outside a list are not supported", column.Name())
		}
		child, err := newField(column, names)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", column.Name(), err)
		}
		f.children = append(f.children, child)
		f.schema.Fields = append(f.schema.Fields, connect.Field{Name: column.Name(), Schema: child.schema})
	}
	if len(f.children) == 0 {
		return nil, errors.New("a group has no fields")
	}
	f.column = f.children[0].column
	if f.schema.Type != connect.TypeStruct {
		f.schema.Fields, f.schema.Items = nil, f.children[len(f.children)-1].schema
		if f.schema.Type == connect.TypeMap {
			f.schema.Keys = f.children[0].schema
		}
	}
	return f, nil
}

// read consumes the field's values from a record's columns.
func (f *parquetField) read(values [][]parquet.Value) (any, error) {
	if len(values[f.column]) == 0 {
		return nil, errors.New("it is corrupt: a value is missing")
	}
	first := values[f.column][0]
	if first.DefinitionLevel() < f.present {
		f.skip(values)
		return nil, nil
	}
	if f.leaf != nil {
		f.skip(values)
		return f.leaf(first)
	}
	if f.schema.Type == connect.TypeStruct {
		s := connect.NewStruct(f.schema)
		var err error
		for i, child := range f.children {
			if s.Values[i], err = child.read(values); err != nil {
				return nil, fmt.Errorf("%s: %w", f.schema.Fields[i].Name, err)
			}
		}
		return s, nil
	}
	list, texts, entries := []any{}, map[string]any{}, map[any]any{}
	if first.DefinitionLevel() == f.present { // the list or map is empty
		f.skip(values)
	} else {
		for again := true; again; again = len(values[f.column]) > 0 && values[f.column][0].RepetitionLevel() == f.repeated {
			var entry [2]any
			for i, child := range f.children {
				var err error
				if entry[i], err = child.read(values); err != nil {
					return nil, err
				}
			}
			if text, ok := entry[0].(string); f.schema.Type == connect.TypeArray {
				list = append(list, entry[0])
			} else if ok {
				texts[text] = entry[1]
			} else if _, isBytes := entry[0].([]byte); isBytes {
				return nil, errors.New("maps whose keys are bytes are not supported")
			} else {
				entries[entry[0]] = entry[1]
			}
		}
	}
	switch {
	case f.schema.Type == connect.TypeArray:
		return list, nil
	case f.schema.Keys.Type == connect.TypeString:
		return texts, nil
	}
	return entries, nil
}

// skip consumes one value from each column of the field.
func (f *parquetField) skip(values [][]parquet.Value) {
	for _, child := range f.children {
		child.skip(values)
	}
	if f.leaf != nil && len(values[f.column]) > 0 {
		values[f.column] = values[f.column][1:]
	}
}

// readLeaf returns the Connect schema for a leaf column's type, and a function that converts the column's values. It is
// the inverse of newLeaf.
func readLeaf(t parquet.Type) (schema *connect.Schema, read func(parquet.Value) any, err error) {
	of := func(t connect.Type) *connect.Schema { return &connect.Schema{Type: t} }
	readInt64 := func(v parquet.Value) any { return v.Int64() }
	var kind logical.LogicalTypeValue
	if l := t.LogicalType(); l != nil {
		kind = l.Value
	}
	switch l := kind.(type) {
	case *logical.StringType, *logical.EnumType, *logical.JsonType:
		return of(connect.TypeString), func(v parquet.Value) any { return string(v.ByteArray()) }, nil
	case *logical.DecimalType:
		schema = connect.DecimalSchema(int(l.Scale))
		schema.Parameters[precisionParameter] = strconv.Itoa(int(l.Precision))
		return schema, func(v parquet.Value) any { return convert.DecimalOf(bigEndian(v), int(l.Scale)) }, nil
	case *logical.DateType:
		return connect.DateSchema(), func(v parquet.Value) any { return time.Unix(int64(v.Int32())*86400, 0).UTC() }, nil
	case *logical.TimeType:
		if _, ok := l.Unit.Value.(*logical.MilliSeconds); ok {
			return connect.TimeSchema(), func(v parquet.Value) any { return time.UnixMilli(int64(v.Int32())).UTC() }, nil
		}
		return &connect.Schema{Type: connect.TypeInt64, Name: timePrefix + unitName(l.Unit) + "Time", Version: 1}, readInt64, nil
	case *logical.TimestampType:
		if _, ok := l.Unit.Value.(*logical.MilliSeconds); ok {
			return connect.TimestampSchema(), func(v parquet.Value) any { return time.UnixMilli(v.Int64()).UTC() }, nil
		}
		return &connect.Schema{Type: connect.TypeInt64, Name: timePrefix + unitName(l.Unit) + "Timestamp", Version: 1}, readInt64, nil
	case *logical.IntType:
		switch {
		case l.BitWidth == 8 && l.IsSigned:
			return of(connect.TypeInt8), func(v parquet.Value) any { return int8(v.Int32()) }, nil
		case l.BitWidth == 16 && l.IsSigned || l.BitWidth == 8:
			return of(connect.TypeInt16), func(v parquet.Value) any { return int16(v.Int32()) }, nil
		case l.BitWidth == 32 && !l.IsSigned:
			return of(connect.TypeInt64), func(v parquet.Value) any { return int64(v.Uint32()) }, nil
		case l.BitWidth == 64 && !l.IsSigned:
			return connect.DecimalSchema(0), func(v parquet.Value) any { return connect.Decimal{Unscaled: new(big.Int).SetUint64(v.Uint64())} }, nil
		}
	}
	switch t.Kind() {
	case parquet.Boolean:
		return of(connect.TypeBoolean), func(v parquet.Value) any { return v.Boolean() }, nil
	case parquet.Int32:
		return of(connect.TypeInt32), func(v parquet.Value) any { return v.Int32() }, nil
	case parquet.Int64:
		return of(connect.TypeInt64), readInt64, nil
	case parquet.Float:
		return of(connect.TypeFloat32), func(v parquet.Value) any { return v.Float() }, nil
	case parquet.Double:
		return of(connect.TypeFloat64), func(v parquet.Value) any { return v.Double() }, nil
	case parquet.ByteArray, parquet.FixedLenByteArray:
		return of(connect.TypeBytes), func(v parquet.Value) any { return append([]byte{}, v.ByteArray()...) }, nil
	}
	return nil, nil, fmt.Errorf("type %s is not supported", t)
}

// bigEndian returns the unscaled integer of a decimal number as big-endian bytes.
func bigEndian(v parquet.Value) []byte {
	switch v.Kind() {
	case parquet.Int32:
		return binary.BigEndian.AppendUint32(nil, uint32(v.Int32()))
	case parquet.Int64:
		return binary.BigEndian.AppendUint64(nil, uint64(v.Int64()))
	}
	return v.ByteArray()
}

// unitName returns a time unit as it is spelled in Debezium's type names.
func unitName(u logical.TimeUnit) string {
	if _, ok := u.Value.(*logical.NanoSeconds); ok {
		return "Nano"
	}
	return "Micro"
}
