package verify

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// key is the names and the texts of a key's fields, each after its length. Unlike a record's bytes, it does not depend on a
// schema's id, or on the size of an integer.
type key string

// part is a field of a key.
type part struct{ name, text string }

func keyOfParts(parts []part) key {
	var k []byte
	for _, p := range parts {
		k = append(binary.AppendUvarint(k, uint64(len(p.name))), p.name...)
		k = append(binary.AppendUvarint(k, uint64(len(p.text))), p.text...)
	}
	return key(k)
}

// keyOf returns the key for a value, which may have no fields.
func keyOf(value any) key {
	fields, hasFields := fieldsOf(value)
	if !hasFields {
		fields = []field{{value: value}}
	}
	parts := make([]part, len(fields))
	for i, f := range fields {
		parts[i] = part{f.name, string(appendText(nil, f.value))}
	}
	slices.SortFunc(parts, func(a, b part) int { return strings.Compare(a.name, b.name) })
	return keyOfParts(parts)
}

func (k key) parts() (parts []part) {
	rest := []byte(k)
	next := func() string {
		size, n := binary.Uvarint(rest)
		text := rest[n : n+int(size)]
		rest = rest[n+int(size):]
		return string(text)
	}
	for len(rest) > 0 {
		parts = append(parts, part{name: next(), text: next()})
	}
	return parts
}

// hasFieldsOf reports whether two keys have the same fields.
func (k key) hasFieldsOf(other key) bool {
	return slices.EqualFunc(k.parts(), other.parts(), func(a, b part) bool { return a.name == b.name })
}

// String returns the key for people, such as: id=7, name="Lee, Bo".
func (k key) String() string {
	var words []string
	for _, p := range k.parts() {
		needsQuotes := func(r rune) bool {
			return !unicode.IsGraphic(r) || unicode.IsSpace(r) || strings.ContainsRune(`",=`, r)
		}
		if p.text == "" || !utf8.ValidString(p.text) || strings.ContainsFunc(p.text, needsQuotes) {
			p.text = strconv.Quote(p.text)
		}
		words = append(words, strings.TrimPrefix(p.name+"="+p.text, "="))
	}
	return strings.Join(words, ", ")
}

// field is a field of a struct, or of an object without a schema.
type field struct {
	name   string
	schema *connect.Schema // nil if it is not known
	value  any
}

func fieldsOf(value any) (fields []field, hasFields bool) {
	switch v := value.(type) {
	case *connect.Struct:
		fields = make([]field, len(v.Values))
		for i, f := range v.Schema.Fields {
			fields[i] = field{f.Name, f.Schema, v.Values[i]}
		}
		return fields, true
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(v)) {
			fields = append(fields, field{name: name, value: v[name]})
		}
		return fields, true
	}
	return nil, false
}

// appendText appends a text that is equal for equal values, even if a column has got a wider type in between.
func appendText(to []byte, value any) []byte {
	switch v := value.(type) {
	case nil:
		return append(to, "\x00null"...)
	case string:
		return append(to, v...)
	case []byte:
		return base64.StdEncoding.AppendEncode(to, v)
	case int32:
		return strconv.AppendInt(to, int64(v), 10)
	case int64:
		return strconv.AppendInt(to, v, 10)
	case float32:
		return strconv.AppendFloat(to, float64(v), 'g', -1, 64)
	case time.Time:
		return v.UTC().AppendFormat(to, time.RFC3339Nano)
	case connect.Decimal:
		return appendDecimal(to, v)
	case []any:
		to = append(to, '[')
		for _, item := range v {
			to = strconv.AppendQuote(to, string(appendText(nil, item)))
		}
		return append(to, ']')
	case *connect.Struct:
		if debezium.Logical(v.Schema) != "numeric" {
			break
		}
		if number, ok := debezium.Number(v); ok {
			return appendDecimal(to, number)
		}
	}
	if _, hasFields := fieldsOf(value); hasFields {
		return append(append(append(to, '{'), keyOf(value).String()...), '}')
	}
	return fmt.Append(to, value)
}

var anyDecimal = connect.DecimalSchema(0)

func appendDecimal(to []byte, d connect.Decimal) []byte {
	text, _ := debezium.Text(anyDecimal, d)
	if strings.Contains(text, ".") {
		text = strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
	}
	return append(to, text...)
}
