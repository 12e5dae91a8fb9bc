package avro

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/streams/serde/internal/gotype"
)

// An encoder appends a value, which must be addressable. Depth counts the records around it.
type encoder func(b []byte, v reflect.Value, depth int) ([]byte, error)

type binding struct {
	avro   *schema.AvroType
	native reflect.Type
}

// encoders holds the encoders of records, so that a recursive type can use its own before it is complete.
type encoders map[binding]encoder

func (e encoders) compile(a *schema.AvroType, t reflect.Type) (encoder, error) {
	switch {
	case t.Kind() == reflect.Pointer:
		return e.pointer(a, t)
	case a.Kind() == "union":
		index, encode, err := e.branch(a, t)
		return func(b []byte, v reflect.Value, depth int) ([]byte, error) {
			return encode(schema.AppendLong(b, int64(index)), v, depth)
		}, err
	case a.Kind() == "record" && t.Kind() == reflect.Struct && t != gotype.Decimal:
		return e.record(a, t)
	case a.Kind() == "array" && t.Kind() == reflect.Slice:
		item, err := e.compile(a.Types()[0], t.Elem())
		return func(b []byte, v reflect.Value, depth int) ([]byte, error) {
			return schema.AppendBlock(b, v.Len(), func(b []byte, i int) ([]byte, error) { return item(b, v.Index(i), depth) })
		}, err
	case a.Kind() == "map" && isStringMap(t):
		item, err := e.compile(a.Types()[0], t.Elem())
		return mapEncoder(item), err
	}
	encode := scalarEncoder(a, t)
	if encode == nil {
		return nil, fmt.Errorf("cannot write %v as %q", t, describe(a))
	}
	return func(b []byte, v reflect.Value, _ int) ([]byte, error) { return encode(b, a, v) }, nil
}

func (e encoders) pointer(a *schema.AvroType, t reflect.Type) (encoder, error) {
	null := slices.IndexFunc(a.Types(), func(branch *schema.AvroType) bool { return branch.Kind() == "null" })
	isNullable := a.Kind() == "union" && null >= 0
	encode, err := e.compile(a, t.Elem())
	return func(b []byte, v reflect.Value, depth int) ([]byte, error) {
		switch {
		case !v.IsNil():
			return encode(b, v.Elem(), depth)
		case isNullable:
			return schema.AppendLong(b, int64(null)), nil
		}
		return nil, errors.New("the value is nil, but the schema does not allow null")
	}, err
}

// branch returns the first branch of a union that t can be written as.
func (e encoders) branch(union *schema.AvroType, t reflect.Type) (int, encoder, error) {
	failure := fmt.Errorf("cannot write %v as %q", t, describe(union))
	for i, branch := range union.Types() {
		trial := maps.Clone(e) // a failure leaves incomplete encoders
		encode, err := trial.compile(branch, t)
		if err == nil {
			maps.Copy(e, trial)
			return i, encode, nil
		}
		if branch.Kind() != "null" {
			failure = err
		}
	}
	return 0, nil, failure
}

// mapEncoder sorts the keys, so that equal values have equal bytes.
func mapEncoder(item encoder) encoder {
	return func(b []byte, v reflect.Value, depth int) ([]byte, error) {
		keys := v.MapKeys()
		slices.SortFunc(keys, func(a, b reflect.Value) int { return strings.Compare(a.String(), b.String()) })
		value := reflect.New(v.Type().Elem()).Elem()
		return schema.AppendBlock(b, len(keys), func(b []byte, i int) ([]byte, error) {
			b, err := appendString(b, keys[i].String())
			if err != nil {
				return nil, err
			}
			value.Set(v.MapIndex(keys[i]))
			return item(b, value, depth)
		})
	}
}

func (e encoders) record(a *schema.AvroType, t reflect.Type) (encoder, error) {
	if known := e[binding{a, t}]; known != nil {
		return known, nil
	}
	fields, err := gotype.Fields(t, "avro")
	if err != nil {
		return nil, err
	}
	for _, field := range fields {
		if fieldIndex(a, field.Name) < 0 {
			return nil, gotype.InField(field.Name, errors.New(`the schema has no such field: add it, or use the tag avro:"-"`))
		}
	}
	steps := make([]encoder, len(a.Fields()))
	e[binding{a, t}] = func(b []byte, v reflect.Value, depth int) (_ []byte, err error) {
		if depth >= gotype.MaxDepth {
			return nil, gotype.ErrTooDeep
		}
		for i, step := range steps {
			b, err = step(b, v, depth+1)
			if err != nil {
				return nil, gotype.InField(a.Fields()[i].Name(), err)
			}
		}
		return b, nil
	}
	for i, field := range a.Fields() {
		steps[i], err = e.field(field, fields)
		if err != nil {
			return nil, gotype.InField(field.Name(), err)
		}
	}
	return e[binding{a, t}], nil
}

// field returns an encoder that takes the whole struct.
func (e encoders) field(field schema.AvroField, fields []gotype.Field) (encoder, error) {
	i := slices.IndexFunc(fields, func(f gotype.Field) bool { return f.Name == field.Name() })
	if i < 0 {
		encoded, err := appendDefault(nil, field, 0)
		if err != nil {
			return nil, errors.New("the struct has no such field, and the schema has no valid default for it")
		}
		return func(b []byte, _ reflect.Value, _ int) ([]byte, error) { return append(b, encoded...), nil }, nil
	}
	encode, err := e.compile(field.Type(), fields[i].Type)
	return func(b []byte, v reflect.Value, depth int) ([]byte, error) {
		return encode(b, v.FieldByIndex(fields[i].Index), depth)
	}, err
}

func fieldIndex(record *schema.AvroType, name string) int {
	return slices.IndexFunc(record.Fields(), func(f schema.AvroField) bool { return f.Name() == name })
}
