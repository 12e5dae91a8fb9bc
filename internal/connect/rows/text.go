package rows

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// binaryPrefix marks a text that holds bytes in base64.
const binaryPrefix = "base64:"

// KeyText returns the text of a key, which identifies its row in a table, and therefore must never change.
//
// A string stays as it is, and so do bytes that are text. Other bytes, and texts that begin with "base64:", become
// "base64:" and their encoding. All else becomes JSON with sorted names, in which equal numbers and times have the same
// text. Keys without a schema can mix types, so there a string that reads as JSON gets quotes.
func KeyText(s *connect.Schema, key any) (string, error) {
	if key == nil {
		return "", errors.New("the record has no key")
	}
	return string(appendKey(nil, s, key)), nil
}

func appendKey(b []byte, s *connect.Schema, key any) []byte {
	switch k := key.(type) {
	case string:
		readsAsJSON := s == nil && json.Valid([]byte(k))
		if !readsAsJSON && debezium.Logical(s) != "zoned" {
			return append(b, unambiguous(k)...)
		}
	case []byte:
		if IsText(k) && !bytes.HasPrefix(k, []byte(binaryPrefix)) {
			return append(b, k...)
		}
		return base64.StdEncoding.AppendEncode(append(b, binaryPrefix...), k)
	}
	return canonical.append(b, s, key)
}

// IsText reports whether bytes are UTF-8 without control characters other than white space.
func IsText(b []byte) bool {
	for _, c := range b {
		if c < ' ' && c != '\t' && c != '\n' && c != '\r' {
			return false
		}
	}
	return utf8.Valid(b)
}

// unambiguous returns valid UTF-8 that differs for different texts.
func unambiguous(text string) string {
	if utf8.ValidString(text) && !strings.HasPrefix(text, binaryPrefix) {
		return text
	}
	return binaryPrefix + base64.StdEncoding.EncodeToString([]byte(text))
}

// jsonForm writes any value as JSON. Unlike a converter, it cannot fail, and its times need no schema to be understood.
type jsonForm bool

const (
	asStored  jsonForm = false
	canonical jsonForm = true // see KeyText
)

func (f jsonForm) append(b []byte, s *connect.Schema, value any) []byte {
	if value == nil {
		return append(b, "null"...)
	}
	if text, ok := f.timeText(s, value); ok {
		return f.appendString(b, text)
	}
	if n, ok := integer(value); ok {
		return strconv.AppendInt(b, n, 10)
	}
	if d, ok := debezium.Number(value); ok {
		return f.appendDecimal(b, d.Unscaled.Append(nil, 10), -d.Scale)
	}
	switch v := value.(type) {
	case bool:
		return strconv.AppendBool(b, v)
	case float32:
		return f.appendFloat(b, float64(v))
	case float64:
		return f.appendFloat(b, v)
	case json.Number:
		return append(b, v...)
	case string:
		return f.appendString(b, v)
	case []byte:
		return f.appendString(b, base64.StdEncoding.EncodeToString(v))
	case NestedJSON:
		return f.appendJSON(b, v, 0)
	case *connect.Struct:
		return f.appendStruct(b, v)
	case []any, map[string]any, map[any]any:
		return f.appendCollection(b, cmp.Or(s, anyJSON), value)
	}
	return f.appendString(b, fmt.Sprint(value))
}

func (f jsonForm) timeText(s *connect.Schema, value any) (_ string, ok bool) {
	logical := debezium.Logical(s)
	if !isTemporal(logical) {
		if t, ok := value.(time.Time); ok {
			return t.UTC().Format(time.RFC3339Nano), true
		}
		return "", false
	}
	if t, ok := debezium.Time(s, value); ok && f == asStored && logical == "timestamp" && hasNanoseconds(s) {
		layout := "-01-02T15:04:05.000000000" // with all digits, so that the texts sort by time
		if !debezium.Zoneless(s) {
			layout += "Z"
		}
		return debezium.Year(t.UTC().Year()) + t.UTC().Format(layout), true
	}
	return debezium.Text(s, value)
}

func (f jsonForm) appendString(b []byte, text string) []byte {
	if f == canonical || !utf8.ValidString(text) {
		text = unambiguous(text)
	}
	b = append(b, '"')
	plain := jsonscan.PlainLength(text)
	b = append(b, text[:plain]...)
	for i := plain; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"' || c == '\\':
			b = append(b, '\\', c)
		case c == '\n':
			b = append(b, `\n`...)
		case c < ' ':
			b = fmt.Appendf(b, `\u%04x`, c)
		default:
			b = append(b, c)
		}
	}
	return append(b, '"')
}

func (f jsonForm) appendFloat(b []byte, v float64) []byte {
	switch {
	case !isFinite(v):
		return f.appendString(b, convert.FormatFloat(v, 64))
	case v == 0 && f == asStored:
		return strconv.AppendFloat(b, v, 'f', -1, 64)
	}
	digits, exponent := digitsOf(v)
	var buffer [20]byte
	return f.appendDecimal(b, strconv.AppendInt(buffer[:0], digits, 10), exponent)
}

// zeros pad numbers. A number that needs more gets an exponent.
const zeros = "0000000000000000000000000000000000000000"

// appendDecimal appends digits × 10^exponent.
func (f jsonForm) appendDecimal(b, digits []byte, exponent int) []byte {
	if string(digits) == "0" && (f == canonical || exponent > 0) {
		return append(b, '0')
	}
	if f == canonical {
		significant := bytes.TrimRight(digits, "0")
		digits, exponent = significant, exponent+len(digits)-len(significant)
	}
	if digits[0] == '-' {
		b, digits = append(b, '-'), digits[1:]
	}
	switch point := len(digits) + exponent; {
	case exponent > len(zeros) || -point > len(zeros):
		b = append(append(b, digits...), 'e')
		return strconv.AppendInt(b, int64(exponent), 10)
	case exponent >= 0:
		return append(append(b, digits...), zeros[:exponent]...)
	case point > 0:
		b = append(append(b, digits[:point]...), '.')
		return append(b, digits[point:]...)
	default:
		b = append(append(b, "0."...), zeros[:-point]...)
		return append(b, digits...)
	}
}

// member is a named value.
type member struct {
	name   string
	schema *connect.Schema
	value  any
}

func sortMembers(members []member) {
	slices.SortFunc(members, func(a, b member) int { return strings.Compare(a.name, b.name) })
}

func (f jsonForm) appendStruct(b []byte, s *connect.Struct) []byte {
	members := make([]member, 0, 8)
	for i, field := range s.Schema.Fields {
		members = append(members, member{field.Name, field.Schema, s.Values[i]})
	}
	if f == canonical {
		sortMembers(members)
	}
	return f.appendObject(b, members)
}

func (f jsonForm) appendObject(b []byte, members []member) []byte {
	b = append(b, '{')
	for i, m := range members {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(f.appendString(b, m.name), ':')
		b = f.append(b, m.schema, m.value)
	}
	return append(b, '}')
}

// appendCollection appends an array or a map. A key that is not a string is named by its JSON.
func (f jsonForm) appendCollection(b []byte, s *connect.Schema, value any) []byte {
	members := make([]member, 0, 8)
	switch v := value.(type) {
	case []any:
		b = append(b, '[')
		for i, item := range v {
			if i > 0 {
				b = append(b, ',')
			}
			b = f.append(b, s.Items, item)
		}
		return append(b, ']')
	case map[string]any:
		for name, item := range v {
			members = append(members, member{name, s.Items, item})
		}
	case map[any]any:
		for key, item := range v {
			members = append(members, member{string(f.append(nil, s.Keys, key)), s.Items, item})
		}
	}
	sortMembers(members)
	return f.appendObject(b, members)
}

// appendSortable appends a Time, Timestamp or ZonedTimestamp with a fixed width, so that the texts sort by time.
func appendSortable(b []byte, kind Kind, micros int64) []byte {
	t := time.UnixMicro(micros).UTC()
	if kind == Time {
		b = t.AppendFormat(b, time.TimeOnly)
	} else {
		b = t.AppendFormat(b, time.RFC3339) // package time writes this layout much faster than any other
		b = b[:len(b)-len("Z")]
	}
	point := len(b)
	b = strconv.AppendInt(b, int64(1e6+t.Nanosecond()/1e3), 10)
	b[point] = '.' // in place of the leading 1
	if kind == ZonedTimestamp {
		b = append(b, 'Z')
	}
	return b
}

// AppendText appends a value of a leaf column for people to read, or nothing for null. Bytes are in base64.
func AppendText(b []byte, t Type, v parquet.Value) []byte {
	if v.IsNull() {
		return b
	}
	switch t.Kind {
	case Boolean:
		return strconv.AppendBool(b, v.Boolean())
	case Int:
		return strconv.AppendInt(b, int64(v.Int32()), 10)
	case Long:
		return strconv.AppendInt(b, v.Int64(), 10)
	case Float:
		return convert.AppendFloat(b, float64(v.Float()), 32)
	case Double:
		return convert.AppendFloat(b, v.Double(), 64)
	case Decimal:
		form := asStored
		if t.Precision == jsonNumber.Precision && t.Scale == jsonNumber.Scale { // the record did not have the trailing zeros
			form = canonical
		}
		var buffer [MaxPrecision + 2]byte
		return form.appendDecimal(b, int128Of(v).appendDigits(buffer[:0]), -t.Scale)
	case Date:
		return time.Unix(0, 0).UTC().AddDate(0, 0, int(v.Int32())).AppendFormat(b, time.DateOnly)
	case Time, Timestamp, ZonedTimestamp:
		return appendSortable(b, t.Kind, v.Int64())
	case String:
		return append(b, v.ByteArray()...)
	case UUID:
		id := v.ByteArray()
		return fmt.Appendf(b, "%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
	}
	return base64.StdEncoding.AppendEncode(b, v.ByteArray())
}
