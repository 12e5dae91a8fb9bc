package jsonschema

// The schema of a Go type must stay the same in later releases. Another schema has another id, and the id is part of
// every key in a store.

import (
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/shopspring/decimal"

	"github.com/gregorhq/gregor/streams/serde/internal/gotype"
)

type object = map[string]any

type deriver struct {
	structs     structs
	names       gotype.Names
	definitions object
	root        reflect.Type
	depth       int
}

// derive returns the schema of a Go type, and the structs in it.
func derive(t reflect.Type) (string, structs, error) {
	d := deriver{structs: structs{}, names: gotype.Names{}, definitions: object{}, root: t}
	root, err := d.typeOf(t)
	if err != nil {
		return "", nil, err
	}
	root["$schema"] = "http://json-schema.org/draft-07/schema#"
	if len(d.definitions) > 0 {
		root["definitions"] = d.definitions
	}
	text, err := json.Marshal(root)
	return string(text), d.structs, err
}

func (d *deriver) typeOf(t reflect.Type) (object, error) {
	d.depth++
	defer func() { d.depth-- }()
	switch {
	case d.depth > gotype.MaxDepth:
		return nil, gotype.ErrTooDeep
	case t == gotype.Time:
		return object{"type": "string", "format": "date-time"}, nil
	case t == gotype.Decimal && !decimal.MarshalJSONWithoutQuotes:
		return object{"type": "string"}, nil
	case t.Kind() == reflect.Interface, gotype.Implements[json.Marshaler](t):
		return object{}, nil
	case gotype.Implements[encoding.TextMarshaler](t):
		return object{"type": "string"}, nil
	case gotype.IsFloat(t), t == reflect.TypeFor[json.Number]():
		return object{"type": "number"}, nil
	case gotype.IsInteger(t):
		return object{"type": "integer"}, nil
	case gotype.IsBytes(t):
		return nullable(object{"type": "string"}), nil
	}
	switch t.Kind() {
	case reflect.Bool:
		return object{"type": "boolean"}, nil
	case reflect.String:
		return object{"type": "string"}, nil
	case reflect.Pointer:
		inner, err := d.typeOf(t.Elem())
		return nullable(inner), err
	case reflect.Slice, reflect.Array:
		items, err := d.typeOf(t.Elem())
		return nullable(object{"type": "array", "items": items}), err
	case reflect.Map:
		values, err := d.typeOf(t.Elem())
		return nullable(object{"type": "object", "additionalProperties": values}), err
	case reflect.Struct:
		return d.reference(t)
	}
	return nil, fmt.Errorf("%v cannot be written as JSON", t)
}

func nullable(inner object) object {
	allowsNull := len(inner) == 0 || inner["oneOf"] != nil
	if allowsNull {
		return inner
	}
	return object{"oneOf": []object{{"type": "null"}, inner}}
}

// reference defines each struct once, so that it can be recursive.
func (d *deriver) reference(t reflect.Type) (object, error) {
	if d.names[t] == "" {
		name := d.names.Add(t)
		defined, err := d.define(t)
		if err != nil || t == d.root {
			return defined, err
		}
		d.definitions[name] = defined
	}
	if t == d.root {
		return object{"$ref": "#"}, nil
	}
	return object{"$ref": "#/definitions/" + d.names[t]}, nil
}

// define forbids other properties. Otherwise, the registry would refuse a later version that adds one.
func (d *deriver) define(t reflect.Type) (object, error) {
	fields, err := gotype.Fields(t, "json")
	if err != nil {
		return nil, err
	}
	d.structs[t] = fields
	properties, required := object{}, []string{}
	for _, field := range fields {
		properties[field.Name], err = d.property(field)
		if err != nil {
			return nil, gotype.InField(field.Name, err)
		}
		if isRequired(field) {
			required = append(required, field.Name)
		}
	}
	return object{
		"type": "object", "title": d.names[t], "properties": properties, "required": required, "additionalProperties": false,
	}, nil
}

func (d *deriver) property(field gotype.Field) (object, error) {
	property, err := d.typeOf(field.Type)
	if isQuoted(field) {
		property = nullable(object{"type": "string"})
	}
	if err != nil || field.Default == "" {
		return property, err
	}
	if isOmitted(field) {
		return nil, errors.New("an omitted zero would be read as the default: remove omitempty and omitzero")
	}
	if err := json.Unmarshal([]byte(field.Default), reflect.New(field.Type).Interface()); err != nil {
		return nil, fmt.Errorf("invalid default %q: %w", field.Default, err)
	}
	property["default"] = json.RawMessage(field.Default)
	isQuotedDecimal := gotype.Pointee(field.Type) == gotype.Decimal && !decimal.MarshalJSONWithoutQuotes
	if isQuoted(field) || isQuotedDecimal && field.Default[0] != '"' {
		property["default"] = field.Default
	}
	return property, nil
}

func isOmitted(field gotype.Field) bool {
	return slices.Contains(field.Options, "omitempty") || slices.Contains(field.Options, "omitzero")
}

func isRequired(field gotype.Field) bool {
	return field.Type.Kind() != reflect.Pointer && field.Default == "" && !isOmitted(field)
}

// isQuoted reports whether encoding/json writes the field inside a string.
func isQuoted(field gotype.Field) bool {
	if !slices.Contains(field.Options, "string") {
		return false
	}
	t := gotype.Pointee(field.Type)
	isScalar := gotype.IsInteger(t) || gotype.IsFloat(t) || t.Kind() == reflect.Bool || t.Kind() == reflect.String
	return isScalar && !decodesItself(t)
}
