package tables

// Writing a typed value as JSON and reading that back costs more than decoding the value. Most fields do not need it: a number, a
// boolean or a string whose column has that type cannot fail to fit. Those go straight to their slots. All other values still take
// the way through JSON, so the reader alone converts them and reports errors.

import (
	"math"
	"strings"
	"unicode/utf8"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// directField is a field of a struct that a query needs.
type directField struct {
	index  int
	column *node // nil if none of its values can go straight to a slot
}

// directValue waits for decodeFields.
type directValue struct {
	column *node
	value  value.Value
}

// directFields takes the outline of records that need no resolution. It returns nil if they must be written as a whole.
func (d *Decoder) directFields(o *convert.Outline) (fields []directField, _ *convert.Projection) {
	s := o.Schema
	if d.whole.isUsed() || d.flink.values != nil || debezium.Logical(s) != "" || convert.IsUnion(s) {
		return nil, nil
	}
	// Fields that differ only in case must all be in the JSON, or one would be read for another.
	spellings, isNeeded := map[string]int{}, map[int]bool{}
	for _, f := range o.Fields {
		spellings[strings.ToLower(f.Name)]++
	}
	for i, f := range s.Fields {
		column := d.field.exactChild([]byte(f.Name))
		if column != nil && (!column.takesAsItIs(f.Schema) || spellings[strings.ToLower(f.Name)] > 1) {
			column = nil
		}
		if d.wanted == nil || convert.IsOneof(f.Schema) || d.wanted.child([]byte(f.Name)) != nil {
			fields, isNeeded[i] = append(fields, directField{i, column}), true
		}
	}
	return fields, o.Project(func(index int) bool { return isNeeded[index] })
}

func (n *node) takesAsItIs(s *connect.Schema) bool {
	kind, isPlain := plainKinds[s.Type]
	return isPlain && logicalKind(s) == value.Null && n.children == nil && n.use.Type.Kind == kind
}

// directValueOf reports false for a value that the reader must see.
func directValueOf(v any) (_ value.Value, isDirect bool) {
	switch typed := v.(type) {
	case nil:
		return value.Value{}, true
	case bool:
		return value.NewBoolean(typed), true
	case int32:
		return value.NewBigint(int64(typed)), true
	case int64:
		return value.NewBigint(typed), true
	case float64:
		return value.NewDouble(typed), !math.IsNaN(typed) // the reader gives each NaN the same bits
	case string:
		return value.NewString(typed), utf8.ValidString(typed) && !debezium.Unavailable(v)
	}
	return value.Value{}, false
}

// splitDirect keeps the values that go straight to their slots, and returns the JSON of the others, as unpacker.json does.
func (d *Decoder) splitDirect(s *connect.Struct, fields []directField) ([]byte, error) {
	w := d.unpacker.newWriter()
	w.b = append(w.b, '{')
	for _, f := range fields {
		if f.column != nil {
			if v, isDirect := directValueOf(s.Values[f.index]); isDirect {
				d.direct = append(d.direct, directValue{f.column, v})
				continue
			}
		}
		w.field(s.Schema.Fields[f.index], s.Values[f.index], d.wanted)
	}
	w.b = append(w.b, '}')
	return w.result()
}

// setDirect sets the slots for the values that splitDirect has kept.
func (d *Decoder) setDirect(row []value.Value) {
	for _, v := range d.direct {
		v.column.seen, v.column.lastSeen = v.column.seen+1, d.rows
		row[v.column.use.Slot] = v.value
	}
}
