// Package connect defines the connector interfaces and the records that connectors exchange with Kafka. As in Kafka
// Connect, records have keys and values with schemas.
package connect

import "strconv"

// Type is the type of a value. The comment on each constant shows the Go type of its values.
type Type int8

const (
	TypeInt8    Type = iota + 1 // int8
	TypeInt16                   // int16
	TypeInt32                   // int32
	TypeInt64                   // int64
	TypeFloat32                 // float32
	TypeFloat64                 // float64
	TypeBoolean                 // bool
	TypeString                  // string
	TypeBytes                   // []byte
	TypeArray                   // []any
	TypeMap                     // map[string]any, or map[any]any if the keys are not strings
	TypeStruct                  // *Struct
)

// Schema names of the logical types, with their Type and the Go type of their values.
const (
	DecimalName   = "org.apache.kafka.connect.data.Decimal"   // TypeBytes, Decimal
	DateName      = "org.apache.kafka.connect.data.Date"      // TypeInt32, time.Time at midnight UTC
	TimeName      = "org.apache.kafka.connect.data.Time"      // TypeInt32, time.Time on January 1, 1970 UTC
	TimestampName = "org.apache.kafka.connect.data.Timestamp" // TypeInt64, time.Time
)

// ScaleParameter is the name of the schema parameter that holds a Decimal's scale.
const ScaleParameter = "scale"

// Schema describes a value. A schema must not change after its first use, because converters and transformations cache
// what they derive from it.
type Schema struct {
	Type       Type
	Optional   bool // the value can be nil
	Name       string
	Version    int // 0 means that the schema has no version
	Doc        string
	Parameters map[string]string
	Default    any

	Fields []Field // of a struct
	Keys   *Schema // of a map; nil means that the type is not known
	Items  *Schema // of the elements of an array, or of the values of a map; nil means that the type is not known
}

// Field is a field of a struct.
type Field struct {
	Name   string
	Schema *Schema
}

// Field returns the index of the field with the given name, or -1 if there is none.
func (s *Schema) Field(name string) int {
	for i := range s.Fields {
		if s.Fields[i].Name == name {
			return i
		}
	}
	return -1
}

// DecimalSchema returns the schema for decimal numbers with the given scale.
func DecimalSchema(scale int) *Schema {
	return &Schema{Type: TypeBytes, Name: DecimalName, Version: 1, Parameters: map[string]string{ScaleParameter: strconv.Itoa(scale)}}
}

// DateSchema returns the schema for dates.
func DateSchema() *Schema { return &Schema{Type: TypeInt32, Name: DateName, Version: 1} }

// TimeSchema returns the schema for times of day.
func TimeSchema() *Schema { return &Schema{Type: TypeInt32, Name: TimeName, Version: 1} }

// TimestampSchema returns the schema for points in time, with millisecond precision.
func TimestampSchema() *Schema { return &Schema{Type: TypeInt64, Name: TimestampName, Version: 1} }

// Struct is a value with fields.
type Struct struct {
	Schema *Schema
	Values []any // one for each field of the schema
}

// NewStruct returns a struct whose fields are nil.
func NewStruct(s *Schema) *Struct { return &Struct{s, make([]any, len(s.Fields))} }

// Get returns the value of a field. If the value is nil and the field is not optional, Get returns the default from the
// field's schema. It returns nil if there is no such field.
func (s *Struct) Get(name string) any {
	i := s.Schema.Field(name)
	if i < 0 {
		return nil
	}
	if schema := s.Schema.Fields[i].Schema; s.Values[i] == nil && schema != nil && !schema.Optional {
		return schema.Default
	}
	return s.Values[i]
}

// Set sets the value of a field, and returns the struct. It panics if there is no such field.
func (s *Struct) Set(name string, value any) *Struct {
	i := s.Schema.Field(name)
	if i < 0 {
		panic("connect: there is no field " + strconv.Quote(name))
	}
	s.Values[i] = value
	return s
}
