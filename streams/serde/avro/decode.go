package avro

// Avro's specification resolves the writer's schema against the reader's. That is too strict for change events, whose
// record names differ from table to table, and whose columns grow from int to long while the values still fit. It is
// also too lax, because it reads microseconds as milliseconds if both are longs. So a decoder converts from the
// writer's type straight to the Go type, and checks each value. The serde's own schema supplies defaults and aliases.
//
// Types that do not match give a decoder that fails when it runs, because the data may never take that branch of a union.

import (
	"fmt"
	"reflect"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/streams/serde/internal/gotype"
)

// A decoder reads a value into v, which must be addressable and zero.
type decoder func(r *reader, v reflect.Value) error

func failing(err error) decoder { return func(*reader, reflect.Value) error { return err } }

type resolution struct {
	writer, own *schema.AvroType
	native      reflect.Type
}

// decoders holds the decoders of records, so that a recursive type can use its own before it is complete.
type decoders map[resolution]decoder

// compile returns the decoder from the writer's type to t. Own is the type that the serde writes t as.
func (d decoders) compile(writer, own *schema.AvroType, t reflect.Type) decoder {
	isSameKind := writer.Kind() == own.Kind()
	switch {
	case writer.Kind() == "union":
		return d.union(writer, own, t)
	case writer.Kind() == "null" && t.Kind() == reflect.Pointer:
		return func(*reader, reflect.Value) error { return nil }
	case writer.Kind() == "null":
		return failing(gotype.ErrNull)
	case t.Kind() == reflect.Pointer:
		decode := d.compile(writer, own, t.Elem())
		return func(r *reader, v reflect.Value) error {
			v.Set(reflect.New(t.Elem()))
			return decode(r, v.Elem())
		}
	case own.Kind() == "union":
		i, _, err := encoders{}.branch(own, t)
		if err != nil {
			return failing(err)
		}
		return d.compile(writer, own.Types()[i], t)
	case isSameKind && own.Kind() == "record" && t != gotype.Decimal:
		return d.record(writer, own, t)
	case isSameKind && own.Kind() == "array":
		return arrayDecoder(writer, d.compile(writer.Types()[0], own.Types()[0], t.Elem()))
	case isSameKind && own.Kind() == "map":
		return mapDecoder(writer, d.compile(writer.Types()[0], own.Types()[0], t.Elem()))
	}
	if decode := scalarDecoder(writer, own, t); decode != nil {
		return decode
	}
	return failing(fmt.Errorf("cannot read %q into %v", describe(writer), t))
}

func (d decoders) union(writer, own *schema.AvroType, t reflect.Type) decoder {
	var branches []decoder
	for _, branch := range writer.Types() {
		branches = append(branches, d.compile(branch, own, t))
	}
	return func(r *reader, v reflect.Value) error {
		i, err := r.Index(len(branches))
		if err != nil {
			return err
		}
		return branches[i](r, v)
	}
}

func arrayDecoder(writer *schema.AvroType, item decoder) decoder {
	return func(r *reader, v reflect.Value) error {
		return r.items(writer, func([]byte) error {
			n := v.Len()
			v.Grow(1)
			v.SetLen(n + 1)
			return item(r, v.Index(n))
		})
	}
}

func mapDecoder(writer *schema.AvroType, item decoder) decoder {
	return func(r *reader, v reflect.Value) error {
		v.Set(reflect.MakeMap(v.Type()))
		return r.items(writer, func(key []byte) error {
			if !utf8.Valid(key) {
				return errUTF8
			}
			value := reflect.New(v.Type().Elem()).Elem()
			if err := item(r, value); err != nil {
				return err
			}
			v.SetMapIndex(reflect.ValueOf(string(key)).Convert(v.Type().Key()), value)
			return nil
		})
	}
}

// A step reads, skips or fills in one field.
type step struct {
	name   string
	index  []int // of the struct's field; nil if the step skips
	decode decoder
}

func (d decoders) record(writer, own *schema.AvroType, t reflect.Type) decoder {
	key := resolution{writer, own, t}
	if d[key] != nil {
		return d[key]
	}
	fields, err := gotype.Fields(t, "avro")
	if err != nil {
		return failing(err)
	}
	var steps []step
	d[key] = func(r *reader, v reflect.Value) error {
		if err := r.enter(writer); err != nil {
			return err
		}
		for _, s := range steps {
			if err := s.decode(r, v.FieldByIndex(s.index)); err != nil {
				return gotype.InField(s.name, err)
			}
		}
		r.leave()
		return nil
	}
	for _, field := range writer.Fields() {
		steps = append(steps, step{field.Name(), nil, func(r *reader, _ reflect.Value) error { return r.skip(field.Type()) }})
	}
	for _, field := range fields {
		ownField := own.Fields()[fieldIndex(own, field.Name)]
		i := writtenIndex(writer, ownField)
		switch {
		case i < 0:
			steps = append(steps, step{field.Name, field.Index, d.fromDefault(ownField, field.Type)})
		case steps[i].index != nil:
			steps[i].decode = failing(fmt.Errorf("field %q reads the same data: remove the alias", field.Name))
		default:
			steps[i] = step{field.Name, field.Index, d.compile(writer.Fields()[i].Type(), ownField.Type(), field.Type)}
		}
	}
	return d[key]
}

// writtenIndex returns the index of the writer's field that has the name or an alias of the given one, or -1.
func writtenIndex(writer *schema.AvroType, field schema.AvroField) int {
	var aliases []string
	field.Property("aliases", &aliases)
	for _, name := range append([]string{field.Name()}, aliases...) {
		if i := fieldIndex(writer, name); i >= 0 {
			return i
		}
	}
	return -1
}

// fromDefault decodes the default anew for each value, so that values share no slices or maps.
func (d decoders) fromDefault(field schema.AvroField, t reflect.Type) decoder {
	encoded, err := appendDefault(nil, field, 0)
	if err != nil {
		return failing(err)
	}
	decode := d.compile(field.Type(), field.Type(), t)
	return func(r *reader, v reflect.Value) error {
		rest := r.Rest
		r.Rest = encoded
		err := decode(r, v)
		r.Rest = rest
		return err
	}
}
