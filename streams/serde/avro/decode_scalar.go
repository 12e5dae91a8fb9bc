package avro

import (
	"bytes"
	"encoding"
	"fmt"
	"reflect"
	"slices"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/streams/serde/internal/gotype"
)

// scalarDecoder returns the decoder from the writer's type to t, or nil.
func scalarDecoder(writer, own *schema.AvroType, t reflect.Type) decoder {
	unit := unitOf(writer)
	holdsBytes := gotype.IsBytes(t) || isByteArray(t)
	isNumber := gotype.IsInteger(t) && t != gotype.Duration || gotype.IsFloat(t) || t == gotype.Decimal
	switch {
	case isDecimal(writer), isBigDecimal(writer), isVariableDecimal(writer):
		return decimalDecoder(writer)
	case unit.IsTime() && isNumber && unitOf(own).IsTime():
		return readAndSet((*reader).Long, countSetter(unit, own))
	case unit.IsTime():
		return readAndSet((*reader).Long, func(v reflect.Value, n int64) error { return gotype.SetTime(v, n, unit) })
	case isInteger(writer) && isNumber:
		return readAndSet((*reader).Long, gotype.SetInteger)
	case writer.Kind() == "float" && isNumber:
		return readAndSet((*reader).Float, func(v reflect.Value, f float32) error { return gotype.SetFloat(v, float64(f)) })
	case writer.Kind() == "double" && isNumber:
		return readAndSet((*reader).Double, gotype.SetFloat)
	case writer.Kind() == "boolean" && t.Kind() == reflect.Bool:
		return readAndSet((*reader).Bool, setBool)
	case isBinary(writer) && holdsBytes, writer.Kind() == "string" && holdsBytes && isBinary(own):
		return readAndSet(func(r *reader) ([]byte, error) { return r.Content(writer) }, setBytes)
	case writer.Kind() == "string", writer.Kind() == "enum", writer.Kind() == "bytes" && t.Kind() == reflect.String:
		return textDecoder(writer, own, t)
	}
	return nil
}

func readAndSet[V any](read func(*reader) (V, error), set func(reflect.Value, V) error) decoder {
	return func(r *reader, v reflect.Value) error {
		value, err := read(r)
		if err != nil {
			return err
		}
		return set(v, value)
	}
}

// countSetter stores a time as a number in the unit of the serde's own schema.
func countSetter(from schema.TimeUnit, own *schema.AvroType) func(reflect.Value, int64) error {
	to := unitOf(own)
	return func(v reflect.Value, n int64) error {
		converted, ok := from.Convert(n, to)
		if !ok {
			return gotype.Misfit(from.Time(n), describe(own))
		}
		return gotype.SetInteger(v, converted)
	}
}

func setBool(v reflect.Value, b bool) error {
	v.SetBool(b)
	return nil
}

func setString(v reflect.Value, text string) error {
	v.SetString(text)
	return nil
}

func setUnmarshaler(v reflect.Value, text string) error {
	return v.Addr().Interface().(encoding.TextUnmarshaler).UnmarshalText([]byte(text))
}

func setBytes(v reflect.Value, content []byte) error {
	switch {
	case v.Kind() == reflect.Slice:
		v.SetBytes(bytes.Clone(content))
	case v.Len() == len(content):
		copy(v.Bytes(), content)
	default:
		return fmt.Errorf("cannot read %d bytes into %v", len(content), v.Type())
	}
	return nil
}

func textDecoder(writer, own *schema.AvroType, t reflect.Type) decoder {
	var fallback string
	own.Property("default", &fallback)
	read := func(r *reader) (string, error) {
		text, err := readText(r, writer)
		switch {
		case err != nil, own.Kind() != "enum", slices.Contains(own.Symbols(), text):
			return text, err
		case fallback != "":
			return fallback, nil
		}
		return "", unknownSymbol(own, text)
	}
	switch {
	case t == gotype.Time:
		return readAndSet(read, gotype.ParseTime)
	case t == gotype.Decimal:
		return readAndSet(read, gotype.ParseDecimal)
	case isText(t):
		return readAndSet(read, setUnmarshaler)
	case t.Kind() == reflect.String:
		return readAndSet(read, setString)
	}
	return nil
}

func readText(r *reader, writer *schema.AvroType) (string, error) {
	if writer.Kind() == "enum" {
		i, err := r.Index(len(writer.Symbols()))
		if err != nil {
			return "", err
		}
		return writer.Symbols()[i], nil
	}
	content, err := r.Bytes()
	if err == nil && !utf8.Valid(content) {
		return "", errUTF8
	}
	return string(content), err
}

func decimalDecoder(writer *schema.AvroType) decoder {
	return func(r *reader, v reflect.Value) error {
		unscaled, scale, err := readDecimal(r, writer)
		if err != nil {
			return err
		}
		return gotype.SetDecimal(v, unscaled, scale)
	}
}

func readDecimal(r *reader, writer *schema.AvroType) (unscaled []byte, scale int64, err error) {
	if writer.Kind() == "record" {
		scale, err = r.Long()
		if err == nil {
			unscaled, err = r.Bytes()
		}
		return unscaled, scale, err
	}
	content, err := r.Content(writer)
	if err != nil || isDecimal(writer) {
		return content, int64(writer.Logical().Scale), err
	}
	inner := schema.AvroReader{Rest: content}
	unscaled, err = inner.Bytes()
	if err == nil {
		scale, err = inner.Long()
	}
	return unscaled, scale, err
}
