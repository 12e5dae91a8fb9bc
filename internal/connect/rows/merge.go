package rows

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

const (
	// maxDepth is how deeply columns nest. Deeper values are JSON text.
	maxDepth = 20
	// maxLeaves limits the leaf columns that the schemas of records add.
	maxLeaves = 10_000
)

var plainKinds = map[connect.Type]Kind{
	connect.TypeBoolean: Boolean, connect.TypeInt8: Int, connect.TypeInt16: Int, connect.TypeInt32: Int, connect.TypeInt64: Long,
	connect.TypeFloat32: Float, connect.TypeFloat64: Double, connect.TypeString: String, connect.TypeBytes: Binary,
	connect.TypeArray: List, connect.TypeMap: Map, connect.TypeStruct: Struct,
}

// TypeOf returns the type for a schema, without its fields. It is String if no other type holds the values exactly.
func TypeOf(s *connect.Schema) Type {
	text := Type{Kind: String}
	if s == nil {
		return text
	}
	switch debezium.Logical(s) {
	case "decimal":
		scale, digits, err := decimalSize(s)
		declared, _ := strconv.Atoi(s.Parameters[precisionParameter])
		if err != nil || declared > MaxPrecision {
			return text
		}
		return Type{Kind: Decimal, Precision: digits, Scale: scale}
	case "numeric", "bits", "time": // Spark cannot read a table with a time column
		return text
	case "date", "timestamp", "zoned":
		if hasNanoseconds(s) {
			return text
		}
		return Type{Kind: momentKind(s)}
	}
	kind, known := plainKinds[s.Type]
	isEmpty := kind == Struct && len(s.Fields) == 0
	hasNestedKeys := kind == Map && TypeOf(s.Keys).IsNested()
	if !known || isEmpty || hasNestedKeys {
		return text
	}
	return Type{Kind: kind}
}

func hasNanoseconds(s *connect.Schema) bool {
	return debezium.Unit(s) == time.Nanosecond || convert.HasNanoseconds(s)
}

// merger adds to columns what the schema of a record needs. It does not change its arguments.
type merger struct {
	*Options
	changed bool
	prefix  string // of the paths of the fields at hand
	// textNumbers collects the paths of numeric fields whose columns are text, unless it is nil.
	textNumbers map[string]bool
}

// merge returns the columns for records with the value schema s, or an error if such records are bad.
func (m *merger) merge(columns []Column, s *connect.Schema) (_ []Column, changed bool, err error) {
	merged, err := m.fields(columns, topFields(s), 0)
	switch {
	case err != nil || !m.changed:
	case Type{Kind: Struct, Fields: merged}.leafCount() > maxLeaves:
		err = fmt.Errorf("the record needs more than %d columns", maxLeaves)
	case hasAmbiguousPaths(merged, "", map[string]bool{}):
		err = errors.New("a field's name with a dot is also the path of a nested field; rename it with the ReplaceField transformation")
	default:
		return merged, true, nil
	}
	if m.Tolerant {
		err = nil
	}
	return columns, false, err
}

// hasFields reports whether values of the schema are spread over columns.
func hasFields(s *connect.Schema) bool {
	return s.Type == connect.TypeStruct && debezium.Logical(s) != "numeric"
}

// topFields returns the fields of a value schema, with the names of their columns.
func topFields(s *connect.Schema) []connect.Field {
	if !hasFields(s) {
		return []connect.Field{{Name: ValueColumn, Schema: s}}
	}
	return renamed(s.Fields, ColumnName)
}

func renamed(fields []connect.Field, name func(string) string) []connect.Field {
	fields = slices.Clone(fields)
	for i := range fields {
		fields[i].Name = name(fields[i].Name)
	}
	return fields
}

func (m *merger) fields(columns []Column, fields []connect.Field, depth int) ([]Column, error) {
	if len(fields) > maxLeaves {
		return nil, fmt.Errorf("a struct has more than %d fields", maxLeaves)
	}
	columns = slices.Clone(columns)
	var conflicts TypeConflicts
	for _, field := range fields {
		changed := m.changed
		merged, err := m.field(columns, field, depth)
		more, isConflict := errors.AsType[TypeConflicts](err)
		switch {
		case err == nil:
			columns = merged
		case m.Tolerant && depth == 0:
			m.changed = changed
		case isConflict:
			conflicts = append(conflicts, more...)
		default:
			return nil, err
		}
	}
	if len(conflicts) > 0 {
		return nil, conflicts
	}
	return columns, nil
}

// field adds or widens one of the columns, in place.
func (m *merger) field(columns []Column, field connect.Field, depth int) ([]Column, error) {
	outer, path := m.prefix, m.prefix+field.Name
	chosen, isChosen := m.Types[path]
	if convert.IsUntyped(field.Schema) && !isChosen {
		return columns, nil
	}
	i := (&Schema{columns}).Index(field.Name)
	if i < 0 {
		if err := checkName(field.Name, columns); err != nil {
			return nil, err
		}
		c := Column{Name: field.Name, Type: TypeOf(field.Schema), Doc: cmp.Or(field.Schema, anyJSON).Doc}
		if isChosen {
			c.Type = chosen
		} else if c.Type.IsNested() && (m.Flat || depth >= maxDepth) {
			c.Type = Type{Kind: String}
		}
		i, columns = len(columns), append(columns, c)
		m.changed = true
	}
	if isChosen {
		return columns, nil
	}
	m.prefix = path + "."
	t, err := m.widen(columns[i].Type, field.Schema, depth)
	m.prefix = outer
	if err != nil {
		return nil, fmt.Errorf("%s: %w", field.Name, err)
	}
	logical := debezium.Logical(field.Schema)
	if isNumber := logical == "decimal" || logical == "numeric"; isNumber && t.Kind == String && m.textNumbers != nil {
		m.textNumbers[path] = true
	}
	columns[i].Type = t
	return columns, nil
}

// widen returns the type that a column needs to take values of the schema too.
func (m *merger) widen(t Type, s *connect.Schema, depth int) (_ Type, err error) {
	needed := TypeOf(s)
	switch {
	case s == nil:
	case takesBranch(&t, s):
		return m.widenForBranches(t, s, depth)
	case t.Kind == Struct && hasFields(s):
		t.Fields, err = m.fields(t.Fields, renamed(s.Fields, nestedName), depth+1)
	case t.Kind == List && needed.Kind == List:
		t.Fields, err = m.item(nil, t.Fields, connect.Field{Name: "element", Schema: s.Items}, depth)
	case t.Kind == Map && needed.Kind == Map:
		if len(t.Fields) == 0 { // Iceberg never widens a key
			t.Fields = []Column{{Name: "key", Required: true, Type: TypeOf(s.Keys)}}
		}
		t.Fields, err = m.item(t.Fields[:1], t.Fields[1:], connect.Field{Name: "value", Schema: s.Items}, depth)
	case t.Kind == Int && needed.Kind == Long, t.Kind == Float && needed.Kind == Double:
		t, m.changed = needed, true
	case t.Kind == Decimal && needed.Kind == Decimal && needed.Scale <= t.Scale:
		if precision := min(needed.Precision-needed.Scale+t.Scale, MaxPrecision); precision > t.Precision {
			t.Precision, m.changed = precision, true
		}
	case !takes(t.Kind, needed, s):
		err = TypeConflicts{{Path: strings.TrimSuffix(m.prefix, "."), Field: needed, Column: t}}
	}
	return t, err
}

// item returns the fields of a list or a map. The argument old holds the element or value, unless the column is new.
func (m *merger) item(key, old []Column, field connect.Field, depth int) ([]Column, error) {
	if len(old) > 0 {
		field.Name = old[0].Name
	}
	merged, err := m.field(slices.Clone(old), field, depth+1)
	return slices.Concat(key, merged), err
}

// takes reports whether a column suits a schema as it is. Single values may still not fit.
func takes(column Kind, needed Type, s *connect.Schema) bool {
	logical := debezium.Logical(s)
	isInteger := needed.Kind == Int || needed.Kind == Long || needed.Kind == Decimal && needed.Scale == 0
	switch column {
	case Long:
		return isInteger
	case Double:
		return isInteger || needed.Kind == Float || needed.Kind == Double
	case Decimal:
		isLongDecimal := needed.Kind == String && (logical == "decimal" || logical == "numeric")
		return isInteger || isLongDecimal || needed.Kind == Double
	case Date, Time, Timestamp, ZonedTimestamp:
		return isTemporal(logical) && momentKind(s) == column
	case String:
		return needed.Kind == String || needed.IsNested() || logical == "decimal" || isTemporal(logical)
	case UUID:
		return s.Type == connect.TypeString || needed.Kind == Binary
	case Fixed:
		return needed.Kind == Binary
	}
	return column == needed.Kind
}
