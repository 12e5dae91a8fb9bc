package rows

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"

	"github.com/klauspost/compress/s2"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"
	"github.com/parquet-go/parquet-go/compress/snappy"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

const (
	// rowGroup is how many bytes of values a row group can hold. Until the group is full, the values stay in memory,
	// compressed.
	rowGroup = 16 << 20
	// columnBatch is the number of records whose values are passed to the parquet-go library at once.
	columnBatch = 64
	// decimalWidth is the size of a decimal in bytes, which is enough for 38 digits. Most programs cannot read longer
	// numbers.
	decimalWidth, decimalDigits = 16, 38
	// pageMemory is the memory for the pages that an open file is about to write. All columns share it. The library
	// allocates this memory as soon as a file gets its first records, so the amount must be small enough for maxFiles
	// files to be open at once.
	pageMemory, minPage, maxPage = 256 << 10, 4 << 10, 64 << 10
	// fileMemory and columnMemory are the library's measured overhead, in bytes, for a file with few records and for
	// each of its columns.
	fileMemory, columnMemory = 32 << 10, 20 << 10
)

// ArchiveCodec returns the file extension and the codec for a compression type.
func ArchiveCodec(name string) (string, compress.Codec) {
	switch name {
	case "snappy":
		return ".snappy.parquet", &fastSnappy{}
	case "gzip":
		return ".gz.parquet", &parquet.Gzip
	case "zstd":
		return ".zstd.parquet", &parquet.Zstd
	}
	return ".parquet", &parquet.Uncompressed
}

// fastSnappy is a Snappy codec that compresses about as well as other implementations. The library's own codec takes
// twice as long and produces only slightly smaller files.
type fastSnappy struct{ snappy.Codec }

func (*fastSnappy) Encode(dst, src []byte) ([]byte, error) { return s2.EncodeSnappy(dst, src), nil }

// ArchiveWriter writes a Parquet file for the S3 sink. Unlike a table's file, it keeps the types of one record schema,
// so that an ArchiveReader can restore the records.
//
// It splits records into columns itself, because the library can only do that for
// Go types.
//
// A column contains the values of one field in all records. Each value carries two numbers that give its place in the
// record. The definition level counts how many of the optional fields and lists on the path to the value are present.
// The repetition level is 0 for the first value of a record. For other values, it identifies which of the enclosing
// lists the value continues.
type ArchiveWriter struct {
	*ArchiveSchema
	writer *parquet.GenericWriter[any]
	root   []*parquetNode
	values [][]parquet.Value // by column
	before []int             // the length of each column in e.values before the current record
	rows   int               // the number of records in e.values
	size   int               // the size in bytes of the values in the current row group
}

// parquetNode describes a record field.
type parquetNode struct {
	schema        *connect.Schema
	column, width int            // its first column and its number of columns
	children      []*parquetNode // a struct's fields, an array's element, or a map's key and value
	lists         int            // the number of enclosing lists
	leaf          func(value any) (parquet.Value, error)
}

// NewArchiveWriter begins a file. If mixed is true, it also takes records of other schemas; see FitsInto.
func NewArchiveWriter(w io.Writer, schema *connect.Schema, codec compress.Codec, mixed bool) (*ArchiveWriter, error) {
	c, err := NewArchiveSchema(schema, mixed)
	if err != nil {
		return nil, err
	}
	required := *schema
	required.Optional = false // records never have a null value
	node, root, err := newNode(&required, 0, 0)
	if err != nil {
		return nil, err
	}
	if root.width > parquet.MaxColumnIndex {
		return nil, fmt.Errorf("a record with %d fields does not fit into a Parquet file", root.width)
	}
	names, err := json.Marshal(root.names(nil))
	if err != nil {
		return nil, err
	}
	page := min(max(pageMemory/root.width, minPage), maxPage)
	return &ArchiveWriter{
		ArchiveSchema: c, root: root.children, values: make([][]parquet.Value, root.width), before: make([]int, root.width),
		writer: parquet.NewGenericWriter[any](w, parquet.NewSchema("record", node), &parquet.WriterConfig{
			CreatedBy: "gregor", Compression: codec, PageBufferSize: page, KeyValueMetadata: map[string]string{typesKey: string(names)},
		}),
	}, nil
}

// group is a parquet.Node whose fields keep their order.
type group struct {
	parquet.Group
	fields []parquet.Field
}

func (g *group) Fields() []parquet.Field { return g.fields }
func (g *group) GoType() reflect.Type    { return reflect.TypeFor[map[string]any]() }

type groupField struct {
	parquet.Node
	name string
}

func (f *groupField) Name() string                        { return f.name }
func (f *groupField) Value(v reflect.Value) reflect.Value { return v.MapIndex(reflect.ValueOf(f.name)) }

// newNode returns two nodes for a schema: the library's and the encoder's. column is the index of their first column,
// and lists is the number of enclosing lists.
func newNode(schema *connect.Schema, column, lists int) (parquet.Node, *parquetNode, error) {
	if schema == nil {
		return nil, nil, errors.New("a value has no known type")
	}
	n := &parquetNode{schema: schema, column: column, lists: lists}
	var node parquet.Node
	var err error
	child := func(schema *connect.Schema, lists int) parquet.Node {
		if err != nil {
			return nil
		}
		var of parquet.Node
		var c *parquetNode
		if of, c, err = newNode(schema, column+n.width, lists); err == nil {
			n.children = append(n.children, c)
			n.width += c.width
		}
		return of
	}
	switch node, n.leaf = newLogicalLeaf(schema); {
	case node != nil:
		n.width = 1
	case schema.Type == connect.TypeStruct:
		g := &group{}
		for _, f := range schema.Fields {
			of := child(f.Schema, lists)
			if err != nil {
				return nil, nil, fmt.Errorf("%s: %w", f.Name, err)
			}
			g.fields = append(g.fields, &groupField{of, f.Name})
		}
		if len(g.fields) == 0 {
			return nil, nil, errors.New("a Parquet file cannot have a struct without fields")
		}
		node = g
	case schema.Type == connect.TypeArray:
		if of := child(schema.Items, lists+1); err == nil {
			node = parquet.List(of)
		}
	case schema.Type == connect.TypeMap:
		key, of := child(requiredKey(schema.Keys), lists+1), child(schema.Items, lists+1)
		if err == nil {
			node = parquet.Map(key, of)
		}
	default:
		n.width = 1
		node, n.leaf, err = newLeaf(schema)
	}
	if err == nil && schema.Optional {
		node = parquet.Optional(node)
	}
	return node, n, err
}

// requiredKey returns the schema that a map's keys have in a file. Parquet does not allow null as a key.
func requiredKey(schema *connect.Schema) *connect.Schema {
	if schema == nil {
		return nil
	}
	required := *schema
	required.Optional, required.Default = false, nil
	return &required
}

// newLeaf returns the node for a primitive type, and a function that converts values of that type to Parquet values.
func newLeaf(schema *connect.Schema) (parquet.Node, func(any) (parquet.Value, error), error) {
	small := func(value any) (parquet.Value, error) { return number32(schema, value) }
	number64 := func(value any) (parquet.Value, error) {
		n, err := number(schema, value)
		return parquet.Int64Value(n), err
	}
	if schema.Name == connect.DecimalName {
		scale, digits, err := decimalSize(schema)
		if err != nil {
			return nil, nil, err
		}
		return parquet.Decimal(scale, digits, parquet.FixedLenByteArrayType(decimalWidth)), func(value any) (parquet.Value, error) {
			n, err := unscaled(value, scale, digits)
			if err != nil {
				return parquet.Value{}, err
			}
			return parquet.FixedLenByteArrayValue(twosComplement(n, decimalWidth)), nil
		}, nil
	}
	switch schema.Type {
	case connect.TypeInt8:
		return parquet.Int(8), small, nil
	case connect.TypeInt16:
		return parquet.Int(16), small, nil
	case connect.TypeInt32:
		return parquet.Int(32), small, nil
	case connect.TypeInt64:
		return parquet.Int(64), number64, nil
	case connect.TypeFloat32:
		return parquet.Leaf(parquet.FloatType), func(value any) (parquet.Value, error) {
			f, err := float(value)
			return parquet.FloatValue(float32(f)), err
		}, nil
	case connect.TypeFloat64:
		return parquet.Leaf(parquet.DoubleType), func(value any) (parquet.Value, error) {
			f, err := float(value)
			return parquet.DoubleValue(f), err
		}, nil
	case connect.TypeBoolean:
		return parquet.Leaf(parquet.BooleanType), func(value any) (parquet.Value, error) {
			b, ok := value.(bool)
			if !ok {
				return parquet.Value{}, mismatch(value)
			}
			return parquet.BooleanValue(b), nil
		}, nil
	case connect.TypeString:
		return parquet.Encoded(parquet.String(), &parquet.Plain), func(value any) (parquet.Value, error) {
			text, ok := value.(string)
			if !ok {
				return parquet.Value{}, mismatch(value)
			}
			return parquet.ValueOf(value), convert.CheckUTF8(text)
		}, nil
	case connect.TypeBytes:
		return parquet.Encoded(parquet.Leaf(parquet.ByteArrayType), &parquet.Plain), func(value any) (parquet.Value, error) {
			b, ok := value.([]byte)
			if !ok {
				return parquet.Value{}, mismatch(value)
			}
			return parquet.ByteArrayValue(b), nil
		}, nil
	}
	return nil, nil, fmt.Errorf("unknown type %d", schema.Type)
}

// Write adds a value. It does not change the file if the value is invalid.
func (e *ArchiveWriter) Write(_ *connect.Schema, value any) error {
	for i, values := range e.values {
		e.before[i] = len(values)
	}
	fields, err := e.ArchiveSchema.values(e.schema, value)
	for i, child := range e.root {
		if err == nil {
			if err = e.append(child, fields[i], 0, 0); err != nil {
				err = fmt.Errorf("%s: %w", e.schema.Fields[i].Name, err)
			}
		}
	}
	if err != nil {
		for i, length := range e.before {
			e.values[i] = e.values[i][:length]
		}
		return err
	}
	if e.rows++; e.rows < columnBatch {
		return nil
	}
	if err := e.flush(); err != nil || e.size < rowGroup {
		return err
	}
	e.size = 0
	return e.writer.Flush()
}

// append appends a value to its columns.
func (e *ArchiveWriter) append(n *parquetNode, value any, repetition, definition int) error {
	value, err := orDefault(n.schema, value)
	if err != nil {
		return err
	}
	if value == nil {
		e.appendNull(n, repetition, definition)
		return nil
	}
	if n.schema.Optional {
		definition++
	}
	if n.leaf != nil {
		v, err := n.leaf(value)
		e.values[n.column] = append(e.values[n.column], v.Level(repetition, definition, n.column))
		return err
	}
	if n.schema.Type == connect.TypeStruct {
		fields, err := e.ArchiveSchema.values(n.schema, value)
		if err != nil {
			return err
		}
		for i, child := range n.children {
			if err := e.append(child, fields[i], repetition, definition); err != nil {
				return fmt.Errorf("%s: %w", n.schema.Fields[i].Name, err)
			}
		}
		return nil
	}
	entries, err := entriesOf(n.schema, value)
	if err != nil {
		return err
	}
	if len(entries) == 0 {
		e.appendNull(n, repetition, definition)
	}
	for _, entry := range entries {
		for i, child := range n.children {
			if err := e.append(child, entry[i], repetition, definition+1); err != nil {
				return err
			}
		}
		repetition = n.lists + 1
	}
	return nil
}

func (e *ArchiveWriter) appendNull(n *parquetNode, repetition, definition int) {
	for column := n.column; column < n.column+n.width; column++ {
		e.values[column] = append(e.values[column], parquet.NullValue().Level(repetition, definition, column))
	}
}

// entriesOf returns the elements of an array, or the keys and values of a map, sorted by key.
func entriesOf(schema *connect.Schema, value any) ([][2]any, error) {
	var entries [][2]any
	switch v := value.(type) {
	case []any:
		for _, item := range v {
			entries = append(entries, [2]any{item})
		}
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			entries = append(entries, [2]any{key, v[key]})
		}
	case map[any]any:
		for key, item := range v {
			if key == nil {
				return nil, errors.New("a map in a Parquet file cannot have null as a key")
			}
			entries = append(entries, [2]any{key, item})
		}
		slices.SortFunc(entries, func(a, b [2]any) int { return cmp.Compare(fmt.Sprint(a[0]), fmt.Sprint(b[0])) })
	}
	if _, list := value.([]any); entries == nil && !list && reflect.ValueOf(value).Kind() != reflect.Map || list != (schema.Type == connect.TypeArray) {
		return nil, fmt.Errorf("a value of type %T does not match the schema", value)
	}
	return entries, nil
}

// flush passes the values of the buffered records to the library.
func (e *ArchiveWriter) flush() error {
	e.rows = 0
	for i, writer := range e.writer.ColumnWriters() {
		e.size += sizeOf(e.values[i])
		if _, err := writer.WriteRowValues(e.values[i]); err != nil {
			return err
		}
		clear(e.values[i])
		e.values[i] = e.values[i][:0]
	}
	return nil
}

// sizeOf returns the approximate memory used by values.
func sizeOf(values []parquet.Value) (size int) {
	for _, v := range values {
		size += 8
		if v.Kind() == parquet.ByteArray {
			size += len(v.ByteArray())
		}
	}
	return size
}

// Buffered estimates the encoder's memory use. It counts the size of the values twice, because the library's buffers
// double when they are full.
func (e *ArchiveWriter) Buffered() int { return fileMemory + len(e.values)*columnMemory + 2*e.size }

// Close writes the remaining values and the footer.
func (e *ArchiveWriter) Close() error {
	if err := e.flush(); err != nil {
		return err
	}
	return e.writer.Close()
}
