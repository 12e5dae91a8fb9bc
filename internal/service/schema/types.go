package schema

import (
	"encoding/json"
	"errors"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// AvroType is a type in an Avro schema, for use by programs that read and write records. It is immutable and may be
// recursive.
type AvroType = avroType

// AvroField is a field of a record.
type AvroField = avroField

// Avro returns the type that an Avro schema describes, or nil if the schema has another format.
func (s *Schema) Avro() *AvroType {
	if parsed, ok := s.rules.(*avroSchema); ok {
		return parsed.root
	}
	return nil
}

// Kind returns "record", "enum", "fixed", "array", "map", "union", or the name of a primitive type.
func (t *avroType) Kind() string {
	if t.kind == "error" { // a record type used in Avro RPC
		return "record"
	}
	return t.kind
}

// Name returns the full name of a record, enum or fixed type, or "" for any other type.
func (t *avroType) Name() string { return t.name.String() }

// ShortNames returns the name of a record, enum or fixed type and then its aliases, without their namespaces.
func (t *avroType) ShortNames() []string {
	names := []string{t.name.short}
	for _, alias := range t.aliases {
		names = append(names, alias.short)
	}
	return names
}

// Fallback returns the symbol that a reader of an enum takes for one that it lacks, or "".
func (t *avroType) Fallback() string {
	if t.fallback == nil {
		return ""
	}
	return t.fallback.text
}

// Fields returns the fields of a record.
func (t *avroType) Fields() []AvroField { return t.fields }

// Types returns the branches of a union, or the element type of an array or map.
func (t *avroType) Types() []*AvroType { return t.types }

// Symbols returns the values of an enum.
func (t *avroType) Symbols() []string { return t.symbols }

// Size returns the size, in bytes, of an Avro "fixed" type.
func (t *avroType) Size() int { return t.size }

// Logical returns the logical type.
func (t *avroType) Logical() Logical { return t.logical }

// Property decodes a property of the type, such as logicalType, into a variable, as json.Unmarshal does. It returns the
// length of the property's JSON text, or 0 if the type has no such property or the value cannot be stored in the
// variable.
func (t *avroType) Property(name string, into any) int { return t.other.read(name, into) }

// Name returns the name of the field.
func (f avroField) Name() string { return f.name }

// Type returns the type of the field.
func (f avroField) Type() *AvroType { return f.typ }

// Aliases returns the other names of the field.
func (f avroField) Aliases() []string { return f.aliases }

// HasDefault reports whether the field has a default other than null.
func (f avroField) HasDefault() bool {
	v := f.other.get("default")
	return v != nil && v.kind != null
}

// Default returns the default of a field that has one, in Avro's binary encoding.
func (f avroField) Default() ([]byte, error) {
	w := avroEncoder{form: Standard}
	err := w.write(f.typ, f.other.get("default"), nil, 0)
	return w.out, err
}

// Property is like AvroType.Property, but reads a property of the field, such as its default value.
func (f avroField) Property(name string, into any) int { return f.other.read(name, into) }

// read decodes a member of the object v, which can be nil. It returns the length of the member's text, or 0 if there is
// no such member or its value cannot be stored in the variable.
func (v *value) read(name string, into any) int {
	if v == nil || v.get(name) == nil {
		return 0
	}
	text := v.get(name).appendTo(nil, false)
	if json.Unmarshal(text, into) != nil {
		return 0
	}
	return len(text)
}

// Protobuf returns the file that a Protobuf schema describes, with all its options. It modifies the schema, so no other
// goroutine may use the schema at the same time.
func (s *Schema) Protobuf() (protoreflect.FileDescriptor, error) {
	file, ok := s.rules.(*protobufFile)
	if !ok {
		return nil, errors.New("not a Protobuf schema")
	}
	return file.Result, file.interpretOptions()
}
