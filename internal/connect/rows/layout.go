package rows

import (
	"fmt"
	"math"
	"slices"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// node is a column with its place in a Parquet file. ArchiveWriter explains the levels.
type node struct {
	Column
	first, count int // its leaf columns
	present      int // the definition level of a value that is not null
	lists        int // the number of enclosing lists and maps
	children     []*node
	depth        int  // 0 for a top-level column; only a Mapper sets it
	isChosen     bool // the user has chosen its type; only a Mapper sets it
}

// layoutOf returns a struct of the schema's columns.
func layoutOf(s *Schema) *node {
	return place(Column{Name: "table", Required: true, Type: Type{Kind: Struct, Fields: s.Columns}}, 0, 0, 0)
}

func place(c Column, first, definition, lists int) *node {
	if !c.Required {
		definition++
	}
	n := &node{Column: c, first: first, present: definition, lists: lists}
	if !c.Type.IsNested() {
		n.count = 1
	}
	if n.repeats() {
		definition++
		lists++
	}
	for i, field := range c.Type.Fields {
		if c.Type.Kind == Map && i == 0 {
			field.Required = true
		}
		child := place(field, first+n.count, definition, lists)
		n.children = append(n.children, child)
		n.count += child.count
	}
	return n
}

func (n *node) repeats() bool { return n.Type.Kind == List || n.Type.Kind == Map }

// check returns an error if a Parquet file cannot hold the column.
func (n *node) check() error {
	switch {
	case n.count == 0:
		return fmt.Errorf("%q has no fields, which Parquet does not allow", n.Name)
	case n.count > parquet.MaxColumnIndex || n.present >= parquet.MaxDefinitionLevel:
		return fmt.Errorf("%q has too many fields or levels for Parquet", n.Name)
	}
	for _, child := range n.children {
		if err := child.check(); err != nil {
			return err
		}
	}
	return nil
}

// physical returns how Parquet stores a leaf, and the size of a value, which is 0 if it varies.
func (t *Type) physical() (kind parquet.Kind, size int) {
	switch t.Kind {
	case Boolean:
		return parquet.Boolean, 1
	case Int, Date:
		return parquet.Int32, 4
	case Long, Time, Timestamp, ZonedTimestamp:
		return parquet.Int64, 8
	case Float:
		return parquet.Float, 4
	case Double:
		return parquet.Double, 8
	case UUID:
		return parquet.FixedLenByteArray, 16
	case Fixed:
		return parquet.FixedLenByteArray, t.Length
	case Decimal:
		return physicalDecimal(t.Precision)
	}
	return parquet.ByteArray, 0
}

func physicalDecimal(precision int) (kind parquet.Kind, size int) {
	switch {
	case precision <= 9:
		return parquet.Int32, 4
	case precision <= 18:
		return parquet.Int64, 8
	}
	const bitsPerDigit = math.Ln10 / math.Ln2
	return parquet.FixedLenByteArray, int(float64(precision)*bitsPerDigit+1)/8 + 1
}

// describe appends the node's entries of a footer's schema, and calls leaf for each leaf column. The path ends with the
// node's own name.
func (n *node) describe(all []format.SchemaElement, path []string, leaf func(*node, []string)) []format.SchemaElement {
	e := format.SchemaElement{Name: path[len(path)-1], FieldID: int32(n.ID), RepetitionType: thrift.New(format.Optional)}
	if n.Required {
		e.RepetitionType = thrift.New(format.Required)
	}
	annotate(&e, n.Type)
	if !n.Type.IsNested() {
		kind, size := n.Type.physical()
		e.Type = thrift.New(format.Type(kind))
		if kind == parquet.FixedLenByteArray {
			e.TypeLength = thrift.New(int32(size))
		}
		leaf(n, slices.Clone(path[1:]))
		return append(all, e)
	}
	names := repeatedNames[n.Type.Kind]
	if n.repeats() {
		e.NumChildren = thrift.New[int32](1)
		all = append(all, e)
		e = format.SchemaElement{Name: names[0], RepetitionType: thrift.New(format.Repeated)}
		path = append(path, e.Name)
	}
	e.NumChildren = thrift.New(int32(len(n.children)))
	all = append(all, e)
	for i, child := range n.children {
		name := child.Name
		if n.repeats() {
			name = names[1+i]
		}
		all = child.describe(all, append(path, name), leaf)
	}
	return all
}

// repeatedNames has Parquet's names for the group within a list or a map, and for the group's fields.
var repeatedNames = map[Kind][]string{List: {"list", "element"}, Map: {"key_value", "key", "value"}}

// annotate sets the logical type, and its older equivalent if it has one.
func annotate(e *format.SchemaElement, t Type) {
	both := func(logical format.LogicalTypeValue, older deprecated.ConvertedType) {
		e.LogicalType.Value = logical
		e.ConvertedType = thrift.New(older)
	}
	micros := format.TimeUnit{Value: &format.MicroSeconds{}}
	switch t.Kind {
	case Decimal:
		e.Precision, e.Scale = thrift.New(int32(t.Precision)), thrift.New(int32(t.Scale))
		both(&format.DecimalType{Precision: e.Precision.V, Scale: e.Scale.V}, deprecated.Decimal)
	case Date:
		both(&format.DateType{}, deprecated.Date)
	case Time:
		both(&format.TimeType{Unit: micros}, deprecated.TimeMicros)
	case Timestamp, ZonedTimestamp:
		both(&format.TimestampType{IsAdjustedToUTC: t.Kind == ZonedTimestamp, Unit: micros}, deprecated.TimestampMicros)
	case String:
		both(&format.StringType{}, deprecated.UTF8)
	case UUID:
		e.LogicalType.Value = &format.UUIDType{}
	case List:
		both(&format.ListType{}, deprecated.List)
	case Map:
		both(&format.MapType{}, deprecated.Map)
	}
}

func (n *node) setDepth(depth int) {
	n.depth = depth
	for _, child := range n.children {
		child.setDepth(depth + 1)
	}
}
