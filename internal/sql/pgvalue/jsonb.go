package pgvalue

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/value"
)

// AppendJSONB appends valid JSON as a jsonb prints: with fixed spaces, numbers without exponents, and the shorter keys first.
func AppendJSONB(b, text []byte) []byte {
	var decoded any
	decoder := json.NewDecoder(bytes.NewReader(text))
	if decoder.UseNumber(); decoder.Decode(&decoded) != nil { // it is nested too deeply
		return append(b, text...)
	}
	return appendDecoded(b, decoded)
}

// AppendAsJSON appends any value as to_jsonb converts it.
func AppendAsJSON(b []byte, v value.Value, t value.Type, zone *time.Location) []byte {
	switch kind := v.Kind(); {
	case kind == value.Array:
		b = append(b, '[')
		for i, item := range v.Items() {
			if i > 0 {
				b = append(b, ',')
			}
			b = AppendAsJSON(b, item, *t.Item, zone)
		}
		return append(b, ']')
	case kind == value.Boolean:
		return strconv.AppendBool(b, v.IsTrue())
	case kind == value.Null, !kind.IsScalar():
		return value.AppendJSON(b, v, t, zone)
	case kind.IsNumber() && (kind != value.Double || !math.IsNaN(v.Float()) && !math.IsInf(v.Float(), 0)):
		return AppendText(b, v, t, zone)
	case kind == value.Timestamp:
		return v.Time().AppendFormat(b, `"2006-01-02T15:04:05.999999"`)
	case kind == value.TimestampLTZ:
		return v.Time().In(zone).AppendFormat(b, `"2006-01-02T15:04:05.999999-07:00"`)
	}
	return value.AppendQuoted(b, string(AppendText(nil, v, t, zone)))
}

func appendDecoded(b []byte, decoded any) []byte {
	separate := func(i int) {
		if i > 0 {
			b = append(b, ", "...)
		}
	}
	switch v := decoded.(type) {
	case bool:
		return strconv.AppendBool(b, v)
	case string:
		return appendJSONText(b, v)
	case json.Number:
		// A few bytes with an exponent could otherwise become a thousand digits.
		if number, err := value.ParseDecimal(string(v)); err == nil {
			if expanded := value.AppendText(b, number, value.Of(value.Decimal), nil); len(expanded)-len(b) <= len(v)+maxExpansion {
				return expanded
			}
		}
		return append(b, v...)
	case []any:
		b = append(b, '[')
		for i, item := range v {
			separate(i)
			b = appendDecoded(b, item)
		}
		return append(b, ']')
	case map[string]any:
		b = append(b, '{')
		for i, key := range slices.SortedFunc(maps.Keys(v), CompareKeys) {
			separate(i)
			b = appendDecoded(append(appendJSONText(b, key), ": "...), v[key])
		}
		return append(b, '}')
	}
	return append(b, "null"...)
}

const maxExpansion = 64

// CompareKeys has the order of the keys of a jsonb.
func CompareKeys(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), strings.Compare(a, b)) }

func appendJSONText(b []byte, text string) []byte {
	const escaped, letters = "\"\\\b\f\n\r\t", `"\bfnrt`
	b = append(b, '"')
	for _, c := range []byte(text) {
		if i := strings.IndexByte(escaped, c); i >= 0 {
			b = append(b, '\\', letters[i])
		} else if c < ' ' {
			b = fmt.Appendf(b, `\u%04x`, c)
		} else {
			b = append(b, c)
		}
	}
	return append(b, '"')
}
