package transform

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// part is the part of a record that a transformation changes: true for the key, and false for the value.
type part bool

func (p part) get(r *connect.Record) (*connect.Schema, any) {
	if p {
		return r.KeySchema, r.Key
	}
	return r.ValueSchema, r.Value
}

// set returns a copy of the record with its key or value replaced.
func (p part) set(r *connect.Record, schema *connect.Schema, value any) *connect.Record {
	changed := *r
	if p {
		changed.KeySchema, changed.Key = schema, value
	} else {
		changed.ValueSchema, changed.Value = schema, value
	}
	return &changed
}

// refill is debezium.Refill, except for keys.
func (p part) refill(row *connect.Schema, field int, next *connect.Schema, change func(any) (any, error)) *connect.Schema {
	if p {
		return next
	}
	return debezium.Refill(row, field, next, change)
}

// fields returns value as a struct if it has a schema, and as a map otherwise.
func fields(schema *connect.Schema, value any) (*connect.Struct, map[string]any, error) {
	if schema == nil {
		if m, ok := value.(map[string]any); ok {
			return nil, m, nil
		}
		return nil, nil, fmt.Errorf("expected a map with fields, got %s", describe(value))
	}
	if s, ok := value.(*connect.Struct); ok && schema.Type == connect.TypeStruct {
		return s, nil, nil
	}
	return nil, nil, fmt.Errorf("expected a struct, got %s", describe(value))
}

func describe(value any) string {
	if value == nil {
		return "null"
	}
	return fmt.Sprintf("a value of type %T", value)
}

// replaceNullOption makes a transformation replace null with the field's default.
const replaceNullOption = "replace.null.with.default"

// defaults says where a transformation replaces null with the field's default.
type defaults struct {
	always     bool
	ifRequired bool     // in fields that cannot be null
	fields     []string // in these fields
}

// defaults keeps null in values. Keys get the default, as in Kafka Connect, because their bytes decide their partitions.
func (o *options) defaults(p part) defaults {
	return defaults{always: o.bool(replaceNullOption, bool(p)), ifRequired: o.get(replaceNullOption) == ""}
}

// convertedDefaults is for a transformation that converts fields, but not the defaults in their schemas. A later ValueToKey could
// not find the converted default, so the fields that it takes get theirs here.
func (o *options) convertedDefaults(p part) defaults {
	d := o.defaults(p)
	isLater := false
	for _, s := range Steps(o.config) {
		if isLater && s.Name == "ValueToKey" && d.ifRequired {
			d.fields = append(d.fields, s.Fields...)
		}
		isLater = isLater || s.Option("") == o.prefix
	}
	return d
}

// value returns the value of the field at index i.
func (d defaults) value(s *connect.Struct, i int) any {
	f := s.Schema.Fields[i]
	if s.Values[i] != nil || f.Schema == nil {
		return s.Values[i]
	}
	if d.always || d.ifRequired && !f.Schema.Optional || slices.Contains(d.fields, f.Name) {
		return f.Schema.Default
	}
	return nil
}

// copyStruct returns a struct with the given schema and the values of s. If the schema has more fields than s, the
// caller has to append their values.
func (d defaults) copyStruct(s *connect.Struct, schema *connect.Schema) *connect.Struct {
	result := &connect.Struct{Schema: schema, Values: make([]any, len(s.Values), len(schema.Fields))}
	for i := range s.Values {
		result.Values[i] = d.value(s, i)
	}
	return result
}

// field returns the value of a field, and its schema if there is one. ok is false if a struct has no such field. For a
// map, ok is always true and a missing field is null.
func (d defaults) field(s *connect.Struct, m map[string]any, name string) (schema *connect.Schema, value any, ok bool) {
	if s == nil {
		return nil, m[name], true
	}
	i := s.Schema.Field(name)
	if i < 0 {
		return nil, nil, false
	}
	return s.Schema.Fields[i].Schema, d.value(s, i), true
}

// orDefault returns a field, or its default for null. It suits the fields that decide a record's topic, key or time.
func orDefault(s *connect.Struct, name string) (*connect.Schema, any) {
	schema, value, _ := defaults{always: true}.field(s, nil, name)
	return schema, value
}

func unknownField(name string) error { return fmt.Errorf("there is no field %q", name) }

// maxSchemas is the number of schemas that a transformation caches.
const maxSchemas = 16

// derived caches the output schema that a transformation derives from each input schema.
type derived map[*connect.Schema]*connect.Schema

func (d derived) get(schema *connect.Schema, derive func(*connect.Schema) (*connect.Schema, error)) (*connect.Schema, error) {
	if result, ok := d[schema]; ok {
		return result, nil
	}
	result, err := derive(schema)
	if err != nil {
		return nil, err
	}
	if len(d) >= maxSchemas {
		clear(d)
	}
	d[schema] = result
	return result, nil
}

// withFields returns a copy of a struct's schema with the given fields instead of its own.
func withFields(schema *connect.Schema, fields []connect.Field) (*connect.Schema, error) {
	names := make(map[string]bool, len(fields))
	for _, f := range fields {
		if names[f.Name] {
			return nil, fmt.Errorf("there is already a field %q", f.Name)
		}
		names[f.Name] = true
	}
	result := *schema
	result.Fields, result.Default = fields, nil
	return &result, nil
}

var errNoSchema = errors.New("a schema is required")

// cloneMap returns a mutable copy of m, even if m is nil.
func cloneMap(m map[string]any) map[string]any {
	if m == nil {
		return map[string]any{}
	}
	return maps.Clone(m)
}
