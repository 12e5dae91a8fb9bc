// Package gotype has the rules for Go types that the Avro and JSON Schema serdes share: the fields of structs, and the
// values of Connect's and Debezium's logical types.
package gotype

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// MaxDepth limits the nesting of a value.
const MaxDepth = 200

// Errors for data that does not fit a struct.
var (
	ErrTooDeep = fmt.Errorf("the value has more than %d levels", MaxDepth)
	ErrMissing = errors.New("the data has no such field: check its name, or make it a pointer or give it a default")
	ErrNull    = errors.New("the value is null: use a pointer")
)

// Field is an exported field of a struct, or of a struct that it embeds.
type Field struct {
	Name    string
	Type    reflect.Type
	Index   []int
	Options []string // the items after the name in the format's tag
	Default string   // JSON from the tag "default", or ""
}

// Fields returns the fields of a struct. Their names come from the given tag, the tag "json", or Go, in this order.
func Fields(t reflect.Type, tag string) ([]Field, error) {
	fields, err := flatten(t, tag, nil)
	if err != nil {
		return nil, err
	}
	if len(fields) == 0 && t.NumField() > 0 {
		return nil, fmt.Errorf("%v has no exported fields", t)
	}
	seen := map[string]bool{}
	for _, field := range fields {
		if seen[field.Name] {
			return nil, fmt.Errorf("%v has two fields named %q", t, field.Name)
		}
		seen[field.Name] = true
	}
	return fields, nil
}

func flatten(t reflect.Type, tag string, outer []int) (fields []Field, err error) {
	for field := range t.Fields() {
		items := strings.Split(field.Tag.Get(tag), ",")
		jsonName, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		name := cmp.Or(items[0], jsonName)
		index := slices.Concat(outer, field.Index)
		isEmbedded := field.Anonymous && name == ""
		switch {
		case cmp.Or(field.Tag.Get(tag), field.Tag.Get("json")) == "-":
		case isEmbedded && field.Type.Kind() == reflect.Pointer:
			return nil, fmt.Errorf("%v embeds the pointer %v: embed a struct, or name the field", t, field.Type)
		case isEmbedded && field.Type.Kind() == reflect.Struct:
			inner, err := flatten(field.Type, tag, index)
			if err != nil {
				return nil, err
			}
			fields = append(fields, inner...)
		case field.IsExported():
			fields = append(fields, Field{cmp.Or(name, field.Name), field.Type, index, items[1:], defaultOf(field)})
		}
	}
	return fields, nil
}

// defaultOf adds the quotes that the default of a string does not have in its tag.
func defaultOf(field reflect.StructField) string {
	text, ok := field.Tag.Lookup("default")
	if !ok || Pointee(field.Type).Kind() != reflect.String {
		return text
	}
	quoted, _ := json.Marshal(text) // cannot fail for a string
	return string(quoted)
}

// Pointee returns the type that t points to, or t if it is no pointer.
func Pointee(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}

// Implements reports whether t or a pointer to it implements I.
func Implements[I any](t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[I]())
}

// IsBytes reports whether t is a slice of bytes.
func IsBytes(t reflect.Type) bool {
	return t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8
}

// IsInteger reports whether t is a signed or unsigned integer.
func IsInteger(t reflect.Type) bool { return t.Kind() >= reflect.Int && t.Kind() <= reflect.Uint64 }

// IsFloat reports whether t is a floating-point number.
func IsFloat(t reflect.Type) bool { return t.Kind() == reflect.Float32 || t.Kind() == reflect.Float64 }

// Names holds the names of the types in one schema.
type Names map[reflect.Type]string

// Add gives t a unique name, without its package and type arguments.
func (n Names) Add(t reflect.Type) string {
	base, _, _ := strings.Cut(cmp.Or(t.Name(), "Anonymous"), "[")
	taken := slices.Collect(maps.Values(n))
	name := base
	for i := 2; slices.Contains(taken, name); i++ {
		name = fmt.Sprint(base, i)
	}
	n[t] = name
	return name
}

type fieldError struct {
	path string
	err  error
}

func (e *fieldError) Error() string { return fmt.Sprintf("field %.300q: %v", e.path, e.err) }
func (e *fieldError) Unwrap() error { return e.err }

// InField adds the name of a field to the path in an error.
func InField(name string, err error) error {
	if inner, ok := err.(*fieldError); ok {
		return &fieldError{name + "." + inner.path, inner.err}
	}
	return &fieldError{name, err}
}
