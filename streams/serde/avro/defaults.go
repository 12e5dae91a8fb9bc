package avro

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	exact "github.com/gregorhq/gregor/internal/base/decimal"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/streams/serde/internal/gotype"
)

var errDefault = errors.New("the default does not match the field's type")

// deriveDefault converts the default in a tag to Avro's JSON, in which a decimal is bytes.
func deriveDefault(field gotype.Field, options tag) (any, error) {
	if !json.Valid([]byte(field.Default)) {
		return nil, fmt.Errorf("invalid default %q: use JSON", field.Default)
	}
	if gotype.Pointee(field.Type) != gotype.Decimal {
		return json.RawMessage(field.Default), nil
	}
	number, err := exact.Parse(field.Default)
	if err == nil && options.precision > 0 {
		number, err = number.Fit(options.precision, options.scale)
	}
	if err != nil {
		return nil, fmt.Errorf("invalid default: %w", err)
	}
	var unscaled strings.Builder
	for _, b := range number.Bytes() {
		unscaled.WriteRune(rune(b))
	}
	if options.precision > 0 {
		return unscaled.String(), nil
	}
	return object{"scale": number.Scale, "value": unscaled.String()}, nil
}

// appendDefault appends the binary encoding of a field's default. It returns gotype.ErrMissing if there is none.
func appendDefault(b []byte, field schema.AvroField, depth int) ([]byte, error) {
	var text json.RawMessage
	if field.Property("default", &text) == 0 {
		return nil, gotype.ErrMissing
	}
	parser := json.NewDecoder(bytes.NewReader(text))
	parser.UseNumber()
	var value any
	if err := parser.Decode(&value); err != nil {
		return nil, err
	}
	return appendJSON(b, field.Type(), value, depth+1)
}

func appendJSON(b []byte, a *schema.AvroType, value any, depth int) ([]byte, error) {
	if depth > gotype.MaxDepth {
		return nil, gotype.ErrTooDeep
	}
	if a.Kind() == "union" {
		for i, branch := range a.Types() {
			if out, err := appendJSON(schema.AppendLong(b, int64(i)), branch, value, depth); err == nil {
				return out, nil
			}
		}
	}
	switch value := value.(type) {
	case nil:
		if a.Kind() == "null" {
			return b, nil
		}
	case bool:
		if a.Kind() == "boolean" {
			return schema.AppendBool(b, value), nil
		}
	case json.Number:
		return appendJSONNumber(b, a, string(value))
	case string:
		return appendJSONString(b, a, value)
	case []any:
		if a.Kind() == "array" {
			return schema.AppendBlock(b, len(value), func(b []byte, i int) ([]byte, error) {
				return appendJSON(b, a.Types()[0], value[i], depth)
			})
		}
	case object:
		return appendJSONObject(b, a, value, depth)
	}
	return nil, errDefault
}

func appendJSONNumber(b []byte, a *schema.AvroType, text string) ([]byte, error) {
	switch a.Kind() {
	case "int", "long":
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return nil, errDefault
		}
		return appendInteger(b, a, n)
	case "float":
		f, err := strconv.ParseFloat(text, 32)
		return schema.AppendFloat(b, float32(f)), err
	case "double":
		f, err := strconv.ParseFloat(text, 64)
		return schema.AppendDouble(b, f), err
	}
	return nil, errDefault
}

func appendJSONString(b []byte, a *schema.AvroType, text string) ([]byte, error) {
	switch a.Kind() {
	case "string", "enum":
		return appendText(b, a, text)
	case "float", "double": // NaN or an infinity
		return appendJSONNumber(b, a, text)
	case "bytes", "fixed":
		var content []byte
		for _, character := range text {
			if character > 0xff {
				return nil, errDefault
			}
			content = append(content, byte(character))
		}
		return appendBinary(b, a, content)
	}
	return nil, errDefault
}

func appendJSONObject(b []byte, a *schema.AvroType, members object, depth int) (_ []byte, err error) {
	if a.Kind() == "map" {
		keys := slices.Sorted(maps.Keys(members))
		return schema.AppendBlock(b, len(keys), func(b []byte, i int) ([]byte, error) {
			return appendJSON(schema.AppendBytes(b, keys[i]), a.Types()[0], members[keys[i]], depth)
		})
	}
	if a.Kind() != "record" {
		return nil, errDefault
	}
	for _, field := range a.Fields() {
		if member, ok := members[field.Name()]; ok {
			b, err = appendJSON(b, field.Type(), member, depth)
		} else {
			b, err = appendDefault(b, field, depth)
		}
		if err != nil {
			return nil, errDefault
		}
	}
	return b, nil
}
