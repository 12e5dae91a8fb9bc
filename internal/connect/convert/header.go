package convert

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/big"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/decimal"
)

// header is Kafka Connect's SimpleHeaderConverter. Headers are text, and Decode guesses the type of their values. The
// Java converter ignores any text after a value: for example, it parses "1,2" as 1. In such cases, this converter
// returns the whole text as a string instead. It does the same with a number that would be written differently, and it
// returns bytes for a header that is not UTF-8.
type header struct{}

func (header) Encode(schema *connect.Schema, value any) ([]byte, error) {
	if value == nil {
		return nil, nil
	}
	return []byte(FormatText(schema, value)), nil
}

func (header) Decode(data []byte) (*connect.Schema, any, error) {
	if data == nil {
		return nil, nil, nil
	}
	if !utf8.Valid(data) {
		return binarySchema, data, nil
	}
	schema, value := ParseText(string(data))
	// An id such as 007 or 12e4 is not the number that it resembles.
	if schema == nil || (isNumber(schema) || schema.Name == connect.DecimalName) && FormatText(schema, value) != string(data) {
		return &connect.Schema{Type: connect.TypeString}, string(data), nil
	}
	return schema, value, nil
}

// Layouts of dates and times in headers.
const (
	dateLayout      = "2006-01-02"
	timeLayout      = "15:04:05.000Z"
	timestampLayout = "2006-01-02T15:04:05.000Z"
)

// FormatText converts a value to text. It leaves strings unchanged, and formats dates and times as ISO 8601, bytes as
// base64, and other values as JSON.
func FormatText(schema *connect.Schema, value any) string {
	switch v := value.(type) {
	case string:
		return v
	case []byte:
		return base64.StdEncoding.EncodeToString(v)
	case time.Time:
		switch {
		case schema != nil && schema.Name == connect.DateName:
			return v.UTC().Format(dateLayout)
		case schema != nil && schema.Name == connect.TimeName:
			return v.UTC().Format(timeLayout)
		}
		return v.UTC().Format(timestampLayout)
	case connect.Decimal:
		return v.String()
	case float32:
		return FormatFloat(float64(v), 32)
	case float64:
		return FormatFloat(v, 64)
	}
	b, err := appendText(nil, schema, value)
	if err != nil {
		return javaString(value)
	}
	return string(b)
}

// appendText appends JSON with dates and times formatted as strings.
func appendText(b []byte, schema *connect.Schema, value any) (_ []byte, err error) {
	switch v := value.(type) {
	case time.Time:
		return appendString(b, FormatText(schema, v)), nil
	case []any:
		b = append(b, '[')
		for i, item := range v {
			if i > 0 {
				b = append(b, ',')
			}
			if b, err = appendText(b, itemsOf(schema), item); err != nil {
				return nil, err
			}
		}
		return append(b, ']'), nil
	case map[string]any:
		return appendTexts(b, slices.Sorted(maps.Keys(v)), func(_ int, name string) (*connect.Schema, any) { return itemsOf(schema), v[name] })
	case map[any]any:
		named := make(map[string]any, len(v))
		for key := range v {
			named[FormatText(nil, key)] = v[key]
		}
		return appendText(b, schema, named)
	case *connect.Struct:
		names := make([]string, len(v.Values))
		for i, f := range v.Schema.Fields {
			names[i] = f.Name
		}
		return appendTexts(b, names, func(i int, _ string) (*connect.Schema, any) { return v.Schema.Fields[i].Schema, v.Values[i] })
	}
	return new(jsonConverter).appendValue(b, nil, value)
}

// appendTexts appends a JSON object with the named fields. The value function returns each field's schema and value.
func appendTexts(b []byte, names []string, value func(int, string) (*connect.Schema, any)) (_ []byte, err error) {
	b = append(b, '{')
	for i, name := range names {
		if i > 0 {
			b = append(b, ',')
		}
		schema, v := value(i, name)
		if b, err = appendText(append(appendString(b, name), ':'), schema, v); err != nil {
			return nil, err
		}
	}
	return append(b, '}'), nil
}

// ParseText returns the value that s represents, using the smallest type that can hold it. If s does not parse as any
// other type, it is returned as a string.
func ParseText(s string) (*connect.Schema, any) {
	p := textParser{text: s}
	if trimmed := strings.TrimSpace(s); trimmed != "" && trimmed[0] != '"' {
		if schema, value, ok := p.value(0); ok && strings.TrimSpace(p.text) == "" {
			return schema, value
		}
		if schema, t, ok := parseTime(trimmed); ok {
			return schema, t
		}
	}
	return &connect.Schema{Type: connect.TypeString}, s
}

// maxDepth limits how deeply arrays and maps can be nested in ParseText's input.
const maxDepth = 100

// textParser consumes values from the start of its text.
type textParser struct{ text string }

// token reports whether the text begins with t, possibly after spaces. If so, it consumes the spaces and t.
func (p *textParser) token(t string) bool {
	rest, ok := strings.CutPrefix(strings.TrimSpace(p.text), t)
	if ok {
		p.text = rest
	}
	return ok
}

var (
	scalarPattern = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^[^\s,:\[\]{}"]+`)
	})
	numberPattern = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^[+-]?[0-9]+(\.[0-9]*)?([eE][+-]?[0-9]+)?$`)
	})
	quotedPattern = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^"([^"\\]|\\.)*"`)
	})
)

func (p *textParser) value(depth int) (*connect.Schema, any, bool) {
	switch {
	case depth > maxDepth:
		return nil, nil, false
	case p.token("["):
		return p.array(depth)
	case p.token("{"):
		return p.object(depth)
	}
	p.text = strings.TrimSpace(p.text)
	if quoted := quotedPattern().FindString(p.text); quoted != "" {
		p.text = p.text[len(quoted):]
		var s string
		if json.Unmarshal([]byte(quoted), &s) != nil {
			return nil, nil, false
		}
		if schema, t, ok := parseTime(s); ok {
			return schema, t, true
		}
		return &connect.Schema{Type: connect.TypeString}, s, true
	}
	word := scalarPattern().FindString(p.text)
	p.text = p.text[len(word):]
	switch word {
	case "null":
		return nil, nil, true
	case "true", "false":
		return &connect.Schema{Type: connect.TypeBoolean}, word == "true", true
	}
	if !numberPattern().MatchString(word) {
		return nil, nil, false
	}
	schema, value := parseNumber(word)
	return schema, value, value != nil
}

func (p *textParser) array(depth int) (*connect.Schema, any, bool) {
	items := []any{}
	var types []*connect.Schema
	for !p.token("]") {
		schema, value, ok := p.value(depth + 1)
		if !ok || !p.token(",") && !strings.HasPrefix(strings.TrimSpace(p.text), "]") {
			return nil, nil, false
		}
		items, types = append(items, value), append(types, schema)
	}
	return &connect.Schema{Type: connect.TypeArray, Items: unify(types, items)}, items, true
}

func (p *textParser) object(depth int) (*connect.Schema, any, bool) {
	var keys, values []any
	var keyTypes, valueTypes []*connect.Schema
	for !p.token("}") {
		keyType, key, ok := p.value(depth + 1)
		if !ok || key != nil && !reflect.TypeOf(key).Comparable() || !p.token(":") {
			return nil, nil, false
		}
		valueType, value, ok := p.value(depth + 1)
		if !ok || !p.token(",") && !strings.HasPrefix(strings.TrimSpace(p.text), "}") {
			return nil, nil, false
		}
		keys, keyTypes = append(keys, key), append(keyTypes, keyType)
		values, valueTypes = append(values, value), append(valueTypes, valueType)
	}
	schema := &connect.Schema{Type: connect.TypeMap, Keys: unify(keyTypes, keys), Items: unify(valueTypes, values)}
	if schema.Keys == nil || schema.Keys.Type == connect.TypeString {
		result := make(map[string]any, len(keys))
		for i, key := range keys {
			name, ok := key.(string)
			if !ok {
				return nil, nil, false
			}
			result[name] = values[i]
		}
		return schema, result, true
	}
	result := make(map[any]any, len(keys))
	for i, key := range keys {
		result[key] = values[i]
	}
	return schema, result, true
}

// unify returns the schema that all values have in common, or nil if there is none. If the values are numbers of different types,
// unify converts them in place to the smallest type in which none of them loses digits.
func unify(types []*connect.Schema, values []any) *connect.Schema {
	var common *connect.Schema
	mixed := false
	for _, t := range types {
		switch {
		case t == nil: // null, which only an optional schema allows
			return nil
		case common == nil:
			common = t
		case reflect.DeepEqual(t, common):
		case isNumber(t) && isNumber(common):
			mixed = true
			if t.Type > common.Type {
				common = t
			}
		default:
			return nil
		}
	}
	if !mixed {
		return common
	}
	for t := common.Type; t <= connect.TypeFloat64; t++ {
		if widened, ok := widen(t, values); ok {
			copy(values, widened)
			return &connect.Schema{Type: t}
		}
	}
	return nil
}

func isNumber(s *connect.Schema) bool { return s.Type <= connect.TypeFloat64 && s.Name == "" }

// widen returns numbers converted to t, which must be at least as wide as their types. ok is false if one of them would
// lose digits.
func widen(t connect.Type, numbers []any) (_ []any, ok bool) {
	widened := make([]any, len(numbers))
	for i, n := range numbers {
		switch t {
		case connect.TypeInt16:
			widened[i] = int16(reflect.ValueOf(n).Int())
		case connect.TypeInt32:
			widened[i] = int32(reflect.ValueOf(n).Int())
		case connect.TypeInt64:
			widened[i] = reflect.ValueOf(n).Int()
		default:
			bits := 64
			if t == connect.TypeFloat32 {
				bits = 32
			}
			text := fmt.Sprint(n) // via text: converting a float32 directly to float64 would add spurious digits
			d, err := connect.ParseDecimal(text)
			if err != nil {
				return nil, false
			}
			f, err := strconv.ParseFloat(text, bits)
			if err != nil || !sameDigits(d, f, bits) {
				return nil, false
			}
			widened[i] = f
			if t == connect.TypeFloat32 {
				widened[i] = float32(f)
			}
		}
	}
	return widened, true
}

func parseTime(s string) (*connect.Schema, time.Time, bool) {
	for layout, schema := range map[string]func() *connect.Schema{
		dateLayout: connect.DateSchema, timeLayout: connect.TimeSchema, timestampLayout: connect.TimestampSchema,
	} {
		if len(s) != len(layout) {
			continue
		}
		if t, err := time.Parse(layout, s); err == nil {
			if layout == timeLayout {
				t = t.AddDate(1970, 0, 0) // time.Parse returns a time in the year 0
			}
			return schema(), t, true
		}
	}
	return nil, time.Time{}, false
}

// parseNumber returns an integer if possible, else a floating-point number that has the same digits, else a Decimal.
func parseNumber(s string) (*connect.Schema, any) {
	d, err := connect.ParseDecimal(s)
	if err != nil {
		return nil, nil
	}
	if whole, ok := Rescale(d, 0); ok && whole.Unscaled.IsInt64() {
		switch n := whole.Unscaled.Int64(); {
		case n == int64(int8(n)):
			return &connect.Schema{Type: connect.TypeInt8}, int8(n)
		case n == int64(int16(n)):
			return &connect.Schema{Type: connect.TypeInt16}, int16(n)
		case n == int64(int32(n)):
			return &connect.Schema{Type: connect.TypeInt32}, int32(n)
		default:
			return &connect.Schema{Type: connect.TypeInt64}, n
		}
	}
	if d.Scale != 0 {
		if f, err := strconv.ParseFloat(s, 32); err == nil && sameDigits(d, f, 32) {
			return &connect.Schema{Type: connect.TypeFloat32}, float32(f)
		}
		if f, err := strconv.ParseFloat(s, 64); err == nil && sameDigits(d, f, 64) {
			return &connect.Schema{Type: connect.TypeFloat64}, f
		}
	}
	return connect.DecimalSchema(d.Scale), d
}

// sameDigits reports whether the text form of f is equal to d.
func sameDigits(d connect.Decimal, f float64, bits int) bool {
	if math.IsInf(f, 0) {
		return false
	}
	shortest, err := connect.ParseDecimal(strconv.FormatFloat(f, 'e', -1, bits))
	if err != nil {
		return false
	}
	a, b := new(big.Rat), new(big.Rat)
	if max(len(d.Unscaled.Bits()), d.Scale, -d.Scale) > decimal.MaxDigits {
		return false
	}
	a.SetString(d.String())
	b.SetString(shortest.String())
	return a.Cmp(b) == 0
}
