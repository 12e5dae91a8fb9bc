package jsonschema

// encoding/json leaves a field zero if it is missing or null, so a dropped or renamed field would go unnoticed. The
// decoder therefore walks objects and arrays itself, and gives only the other values to encoding/json.

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"

	"github.com/gregorhq/gregor/streams/serde/internal/gotype"
)

// structs holds the fields of the structs in a serde's type.
type structs map[reflect.Type][]gotype.Field

func decodesItself(t reflect.Type) bool {
	return gotype.Implements[json.Unmarshaler](t) || gotype.Implements[encoding.TextUnmarshaler](t)
}

// decode reads valid JSON into v, which must be addressable and zero.
func (s structs) decode(data []byte, writer subschema, v reflect.Value, depth int) error {
	t := v.Type()
	switch {
	case depth > gotype.MaxDepth:
		return gotype.ErrTooDeep
	case string(data) == "null":
		return decodeNull(v)
	case t.Kind() == reflect.Pointer:
		v.Set(reflect.New(t.Elem()))
		return s.decode(data, writer, v.Elem(), depth)
	}
	if isLogical, err := decodeLogical(data, writer, v); isLogical {
		return err
	}
	switch {
	case decodesItself(t):
	case data[0] == '{' && s[t] != nil:
		return s.decodeStruct(data, writer, v, depth+1)
	case data[0] == '{' && t.Kind() == reflect.Map:
		return s.decodeMap(data, writer.child("additionalProperties"), v, depth+1)
	case data[0] == '[' && (t.Kind() == reflect.Slice || t.Kind() == reflect.Array):
		return s.decodeArray(data, writer.child("items"), v, depth+1)
	}
	return json.Unmarshal(data, v.Addr().Interface())
}

func decodeNull(v reflect.Value) error {
	switch v.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface:
		return nil
	}
	custom, ok := v.Addr().Interface().(json.Unmarshaler)
	ignoresNull := v.Type() == gotype.Time || v.Type() == gotype.Decimal
	if !ok || ignoresNull {
		return gotype.ErrNull
	}
	return custom.UnmarshalJSON([]byte("null"))
}

func (s structs) decodeStruct(data []byte, writer subschema, v reflect.Value, depth int) error {
	var members map[string]json.RawMessage
	if err := json.Unmarshal(data, &members); err != nil {
		return err
	}
	for _, field := range s[v.Type()] {
		member, target := members[field.Name], v.FieldByIndex(field.Index)
		var err error
		switch {
		case member != nil && member[0] == '"' && isQuoted(field):
			err = decodeQuoted(member, target)
		case member != nil:
			err = s.decode(member, writer.child("properties").child(field.Name), target, depth)
		case field.Default != "":
			err = json.Unmarshal([]byte(field.Default), target.Addr().Interface())
		case isRequired(field):
			err = gotype.ErrMissing
		}
		if err != nil {
			return gotype.InField(field.Name, err)
		}
	}
	return nil
}

func decodeQuoted(data []byte, v reflect.Value) error {
	var inner string
	if err := json.Unmarshal(data, &inner); err != nil {
		return err
	}
	return json.Unmarshal([]byte(inner), v.Addr().Interface())
}

func (s structs) decodeMap(data []byte, writer subschema, v reflect.Value, depth int) error {
	members := reflect.New(reflect.MapOf(v.Type().Key(), reflect.TypeFor[json.RawMessage]()))
	if err := json.Unmarshal(data, members.Interface()); err != nil {
		return err
	}
	v.Set(reflect.MakeMap(v.Type()))
	for key, member := range members.Elem().Seq2() {
		value := reflect.New(v.Type().Elem()).Elem()
		if err := s.decode(member.Bytes(), writer, value, depth); err != nil {
			return err
		}
		v.SetMapIndex(key, value)
	}
	return nil
}

func (s structs) decodeArray(data []byte, writer subschema, v reflect.Value, depth int) error {
	var items []json.RawMessage
	if err := json.Unmarshal(data, &items); err != nil {
		return err
	}
	if v.Kind() == reflect.Slice {
		v.Set(reflect.MakeSlice(v.Type(), len(items), len(items)))
	}
	if v.Len() != len(items) {
		return fmt.Errorf("cannot read %d items into %v", len(items), v.Type())
	}
	for i, item := range items {
		if err := s.decode(item, writer, v.Index(i), depth); err != nil {
			return err
		}
	}
	return nil
}
