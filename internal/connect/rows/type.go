package rows

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// Kind is a type without its parameters.
type Kind uint8

// The types of Iceberg's version 2. Times and timestamps count microseconds.
const (
	Boolean Kind = iota
	Int
	Long
	Float
	Double
	Decimal
	Date
	Time
	Timestamp
	ZonedTimestamp
	String
	UUID
	Fixed
	Binary
	List
	Map
	Struct
)

var kindNames = [...]string{"boolean", "int", "long", "float", "double", "decimal", "date", "time", "timestamp", "timestamptz",
	"string", "uuid", "fixed", "binary", "list", "map", "struct"}

// MaxPrecision is the number of digits of the widest decimal.
const MaxPrecision = 38

// Type is the type of a column.
type Type struct {
	Kind             Kind
	Precision, Scale int      // of a Decimal
	Length           int      // of a Fixed
	Fields           []Column // a Struct's fields, a List's element, or a Map's key and value
}

// String returns Iceberg's name for the type.
func (t Type) String() string {
	switch t.Kind {
	case Decimal:
		return fmt.Sprintf("decimal(%d, %d)", t.Precision, t.Scale)
	case Fixed:
		return fmt.Sprintf("fixed[%d]", t.Length)
	case List, Map, Struct:
		parts := make([]string, len(t.Fields))
		for i, field := range t.Fields {
			parts[i] = field.Type.String()
			if t.Kind == Struct {
				parts[i] = field.Name + ": " + parts[i]
			}
		}
		return kindNames[t.Kind] + "<" + strings.Join(parts, ", ") + ">"
	}
	return kindNames[t.Kind]
}

// ParseType parses Iceberg's name for a type that is not nested.
func ParseType(text string) (Type, error) {
	name := strings.ToLower(strings.ReplaceAll(text, " ", ""))
	var t Type
	var valid bool
	if _, err := fmt.Sscanf(name, "decimal(%d,%d)", &t.Precision, &t.Scale); err == nil {
		t.Kind = Decimal
		valid = t.Precision >= 1 && t.Precision <= MaxPrecision && t.Scale >= 0 && t.Scale <= t.Precision
	} else if _, err := fmt.Sscanf(name, "fixed[%d]", &t.Length); err == nil {
		t.Kind = Fixed
		valid = t.Length >= 1 && t.Length <= math.MaxInt16
	} else if i := slices.Index(kindNames[:List], name); i >= 0 {
		t.Kind = Kind(i)
		valid = true
	}
	if !valid || strings.ReplaceAll(t.String(), " ", "") != name {
		return Type{}, fmt.Errorf("invalid type %q: use boolean, int, long, float, double, decimal(P,S) with up to 38 digits, "+
			"date, time, timestamp, timestamptz, string, uuid, fixed[N] or binary", text)
	}
	return t, nil
}

// ParseTypes parses a list of columns with their types, such as "id:long,price:decimal(10,2)".
func ParseTypes(text string) (map[string]Type, error) {
	types := map[string]Type{}
	depth := 0
	items := strings.FieldsFunc(strings.TrimSpace(text), func(r rune) bool {
		switch r {
		case '(':
			depth++
		case ')':
			depth--
		}
		return r == ',' && depth == 0
	})
	for _, item := range items {
		colon := strings.LastIndexByte(item, ':')
		name := strings.TrimSpace(item[:max(colon, 0)])
		if name == "" {
			return nil, fmt.Errorf("invalid column type %q: write FIELD:TYPE, as in id:long,price:decimal(10,2)", item)
		}
		if isOwn(name) {
			return nil, fmt.Errorf("the type of %s is fixed; a field with that name has the column %s_", name, name)
		}
		if _, repeated := types[name]; repeated {
			return nil, fmt.Errorf("the field %q has two types", name)
		}
		t, err := ParseType(item[colon+1:])
		if err != nil {
			return nil, fmt.Errorf("field %q: %w", name, err)
		}
		types[name] = t
	}
	return types, nil
}

// IsNested reports whether the type is a list, a map or a struct.
func (t Type) IsNested() bool { return t.Kind >= List }

func (t Type) leafCount() int {
	if !t.IsNested() {
		return 1
	}
	count := 0
	for _, field := range t.Fields {
		count += field.Type.leafCount()
	}
	return count
}
