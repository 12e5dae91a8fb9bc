// Package value has the types and values of Gregor's SQL: exact numbers, times, their order, and their forms as text, as JSON,
// as keys and as stored rows.
package value

import (
	"fmt"
	"slices"
	"strings"
)

// Kind is a type without its parameters. Stored rows hold these numbers, so new kinds go at the end.
type Kind uint8

// The kinds. Null is the kind of every NULL, and the type of the literal.
const (
	Null Kind = iota
	Boolean
	Bigint
	Decimal
	Double
	String
	Bytes
	Date
	Time
	Timestamp    // a reading of a clock, in no zone
	TimestampLTZ // a moment, which is shown in the session's zone
	Array
	Map // its keys are strings
	Row
	JSON // text of any JSON, for a field without one type; it can only be copied or cast
)

var kindNames = [...]string{"NULL", "BOOLEAN", "BIGINT", "DECIMAL", "DOUBLE", "STRING", "BYTES", "DATE", "TIME", "TIMESTAMP",
	"TIMESTAMP_LTZ", "ARRAY", "MAP", "ROW", "JSON"}

func (k Kind) String() string { return kindNames[k] }

// IsNumber reports whether the kind is BIGINT, DECIMAL or DOUBLE.
func (k Kind) IsNumber() bool { return k >= Bigint && k <= Double }

// IsTime reports whether the kind is a date, a time of day or a timestamp.
func (k Kind) IsTime() bool { return k >= Date && k <= TimestampLTZ }

// IsScalar reports whether values of the kind can be compared, sorted and grouped.
func (k Kind) IsScalar() bool { return k < Array }

// Type is the type of a column or an expression. Every type has NULL.
type Type struct {
	Kind Kind
	// Only Flink's scripts set these; see precision.go. Equal ignores the digits of a time, which are only an upper limit.
	IsFloat, HasDigits bool
	Digits             uint8
	// OID is the number of PostgreSQL's type, or 0 if that is the usual one for the kind; see postgres.go.
	OID uint32

	Precision, Scale int     // of a DECIMAL; without a precision, each value has a scale of its own
	Item             *Type   // of an ARRAY or a MAP
	Fields           []Field // of a ROW
}

// Field is a column, or a field of a ROW.
type Field struct {
	Name string
	Type Type
}

// Of returns a type without parameters.
func Of(k Kind) Type { return Type{Kind: k} }

// IsUnscaled reports whether the type is a DECIMAL whose values each have their own scale.
func (t Type) IsUnscaled() bool { return t.Kind == Decimal && t.Precision == 0 }

// HasUnscaled reports whether the type, or any part of it, is a DECIMAL without a scale.
func (t Type) HasUnscaled() bool {
	inField := func(f Field) bool { return f.Type.HasUnscaled() }
	return t.IsUnscaled() || t.Item != nil && t.Item.HasUnscaled() || slices.ContainsFunc(t.Fields, inField)
}

// WithScale returns the type with a precision and a scale for each DECIMAL in it that has none.
func (t Type) WithScale(precision, scale int) Type {
	switch {
	case t.IsUnscaled():
		t.Precision, t.Scale = precision, scale
	case t.Item != nil:
		t.Item = new(t.Item.WithScale(precision, scale))
	}
	t.Fields = slices.Clone(t.Fields)
	for i, f := range t.Fields {
		t.Fields[i].Type = f.Type.WithScale(precision, scale)
	}
	return t
}

// String returns the type as a declaration has it.
func (t Type) String() string {
	switch {
	case t.Kind == Decimal && t.Precision > 0:
		return fmt.Sprintf("DECIMAL(%d, %d)", t.Precision, t.Scale)
	case t.IsFloat:
		return "FLOAT"
	case t.HasDigits:
		return fmt.Sprintf("%s(%d)", t.Kind, t.Digits)
	case t.Kind == Array:
		return "ARRAY<" + t.Item.String() + ">"
	case t.Kind == Map:
		return "MAP<STRING, " + t.Item.String() + ">"
	case t.Kind == Row:
		fields := make([]string, len(t.Fields))
		for i, f := range t.Fields {
			fields[i] = QuoteName(f.Name) + " " + f.Type.String()
		}
		return "ROW<" + strings.Join(fields, ", ") + ">"
	}
	return t.Kind.String()
}

// Equal reports whether two types are the same, with all their parameters.
func (t Type) Equal(other Type) bool {
	if t.Kind != other.Kind || t.IsFloat != other.IsFloat || t.Precision != other.Precision || t.Scale != other.Scale ||
		t.OID != other.OID {
		return false
	}
	if t.Item != nil {
		return t.Item.Equal(*other.Item)
	}
	return slices.EqualFunc(t.Fields, other.Fields, func(a, b Field) bool { return a.Name == b.Name && a.Type.Equal(b.Type) })
}

// reserved has the words that are names only in quotes. Stored queries depend on it, so it never grows.
var reserved = strings.Fields(`AND AS BETWEEN CASE DISTINCT ELSE END FALSE FROM GROUP HAVING IN IS JOIN LIKE LIMIT NOT NULL ON OR
	ORDER SELECT THEN TRUE WHEN WHERE`)

// IsReserved reports whether a word needs quotes to be a name.
func IsReserved(word string) bool { return slices.Contains(reserved, strings.ToUpper(word)) }

// QuoteName returns a name as a statement has it.
func QuoteName(name string) string {
	isPlain := name != "" && !IsReserved(name)
	for i, c := range name {
		isLetter := c == '_' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z'
		isPlain = isPlain && (isLetter || i > 0 && c >= '0' && c <= '9')
	}
	if isPlain {
		return name
	}
	return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
}

// QuoteText returns text as a literal.
func QuoteText(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }

// Names returns the names of fields.
func Names(fields []Field) []string {
	names := make([]string, len(fields))
	for i, f := range fields {
		names[i] = f.Name
	}
	return names
}
