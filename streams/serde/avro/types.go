package avro

import (
	"cmp"
	"encoding"
	"reflect"
	"strings"

	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/streams/serde/internal/gotype"
)

func connectName(a *schema.AvroType) (name string) {
	a.Property("connect.name", &name)
	return name
}

func isInteger(a *schema.AvroType) bool { return a.Kind() == "int" || a.Kind() == "long" }
func isBinary(a *schema.AvroType) bool  { return a.Kind() == "bytes" || a.Kind() == "fixed" }

// unitOf returns the unit of a time, or zero. Debezium's times have no logical type of Avro.
func unitOf(a *schema.AvroType) (unit schema.TimeUnit) {
	if isInteger(a) {
		unit = cmp.Or(a.Logical().Unit, gotype.Units[connectName(a)])
	}
	return unit
}

func isDecimal(a *schema.AvroType) bool { return isBinary(a) && a.Logical().Name == "decimal" }

func isBigDecimal(a *schema.AvroType) bool {
	return a.Kind() == "bytes" && a.Logical().Name == "big-decimal"
}

// isVariableDecimal reports whether a is Debezium's record of a scale and an unscaled value.
func isVariableDecimal(a *schema.AvroType) bool {
	fields := a.Fields()
	hasLayout := len(fields) == 2 && fields[0].Type().Kind() == "int" && fields[1].Type().Kind() == "bytes"
	return hasLayout && a.Name() == gotype.VariableDecimal
}

func isText(t reflect.Type) bool {
	return gotype.Implements[encoding.TextMarshaler](t) && gotype.Implements[encoding.TextUnmarshaler](t)
}

func isByteArray(t reflect.Type) bool {
	return t.Kind() == reflect.Array && t.Elem().Kind() == reflect.Uint8
}

func isStringMap(t reflect.Type) bool {
	return t.Kind() == reflect.Map && t.Key().Kind() == reflect.String
}

// describe names a type in one word.
func describe(a *schema.AvroType) string {
	if a.Kind() != "union" {
		return cmp.Or(a.Logical().Name, a.Name(), connectName(a), a.Kind())
	}
	var branches []string
	for _, branch := range a.Types() {
		branches = append(branches, describe(branch))
	}
	return strings.Join(branches, "|")
}

// fieldsOf returns the fields for serde.Format. It lists the fields of each record once.
func fieldsOf(a *schema.AvroType, path string, seen map[*schema.AvroType]bool) (fields []string) {
	if seen[a] {
		return nil
	}
	seen[a] = true
	if a.Kind() == "array" || a.Kind() == "map" {
		path += "[]"
		fields = append(fields, path+" "+describe(a.Types()[0]))
	}
	for _, inner := range a.Types() {
		fields = append(fields, fieldsOf(inner, path, seen)...)
	}
	for _, field := range a.Fields() {
		own := path + "." + field.Name()
		fields = append(fields, own+" "+describe(field.Type()))
		fields = append(fields, fieldsOf(field.Type(), own, seen)...)
	}
	return fields
}
