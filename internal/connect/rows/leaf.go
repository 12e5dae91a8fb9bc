package rows

import (
	"encoding/hex"
	"strings"
	"time"
	"unicode/utf8"
	"unsafe"

	"github.com/parquet-go/parquet-go"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/isotime"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// anyJSON stands in for the schema of a nested value that may have any type. Its column holds JSON, so that 1 and "1" differ.
var anyJSON = &connect.Schema{}

// leaf converts a value that is not null, and reports whether the type holds it exactly. The schema may be nil.
func (a *arena) leaf(t *Type, s *connect.Schema, value any) (_ parquet.Value, ok bool) {
	logical := ""
	if s != nil && s.Name != "" {
		logical = debezium.Logical(s)
	}
	switch t.Kind {
	case Boolean:
		b, ok := value.(bool)
		return parquet.BooleanValue(b), ok
	case Int, Long, Float, Double, Decimal:
		v, ok := a.number(t, value)
		return v, ok && !isTemporal(logical)
	case Date, Timestamp, ZonedTimestamp:
		return momentValue(t.Kind, s, value)
	case Time:
		d, ok := timeOfDay(s, value)
		return parquet.Int64Value(d.Microseconds()), ok && d >= 0 && d < 24*time.Hour && d%time.Microsecond == 0
	case String:
		if text, ok := value.(string); ok && s != anyJSON {
			return textValue(text), utf8.ValidString(text)
		}
		hasNoOtherType := s == anyJSON || s != nil && logical != "" || isComposite(value)
		return a.text(s, value), hasNoOtherType
	case UUID:
		return a.uuid(value)
	case Fixed:
		b, ok := value.([]byte)
		return parquet.FixedLenByteArrayValue(b), ok && len(b) == t.Length
	}
	if text, ok := value.(string); ok {
		return textValue(text), true
	}
	b, ok := value.([]byte)
	return parquet.ByteArrayValue(b), ok
}

// cast converts a value that leaf has refused, for a type that the user has chosen: all values have a text, a text can hold a
// number, and a boolean is 0 or 1. A date with a schema is its midnight, and a timestamp with a schema gains or loses the zone UTC.
func (a *arena) cast(t *Type, s *connect.Schema, value any) (_ parquet.Value, ok bool) {
	text, isText := value.(string)
	if t.Kind == String && !isText {
		return a.text(s, value), true
	}
	if moment, isMoment := debezium.Time(s, value); isMoment && s != nil && (t.Kind == Timestamp || t.Kind == ZonedTimestamp) {
		n, exact := microseconds(moment)
		return parquet.Int64Value(n), exact && debezium.Logical(s) != "time"
	}
	if b, isBoolean := value.(bool); isBoolean && s != nil {
		text = map[bool]string{false: "0", true: "1"}[b]
	}
	d, err := connect.ParseDecimal(text)
	if err != nil {
		return parquet.Value{}, false
	}
	return a.leaf(t, nil, d)
}

func isTemporal(logical string) bool {
	return logical == "date" || logical == "time" || logical == "timestamp" || logical == "zoned"
}

func isComposite(value any) bool {
	switch value.(type) {
	case []any, map[string]any, map[any]any, *connect.Struct, NestedJSON:
		return true
	}
	return false
}

// textValue does not copy the text. Nothing changes the bytes of a row.
func textValue(text string) parquet.Value {
	return parquet.ByteArrayValue(unsafe.Slice(unsafe.StringData(text), len(text)))
}

// text returns the JSON of a value that is not a string. It leaves out the quotes around a time or bytes.
func (a *arena) text(s *connect.Schema, value any) parquet.Value {
	start := len(*a)
	*a = asStored.append(*a, s, value)
	text := (*a)[start:]
	if s != anyJSON && text[0] == '"' {
		text = text[1 : len(text)-1]
	}
	return parquet.ByteArrayValue(text)
}

func (a *arena) number(t *Type, value any) (_ parquet.Value, ok bool) {
	switch t.Kind {
	case Int:
		n, ok := exactInteger(value)
		return parquet.Int32Value(int32(n)), ok && n == int64(int32(n))
	case Long:
		n, ok := exactInteger(value)
		return parquet.Int64Value(n), ok
	case Float:
		f, ok := exactFloat(value, 32)
		return parquet.FloatValue(float32(f)), ok
	case Double:
		f, ok := exactFloat(value, 64)
		return parquet.DoubleValue(f), ok
	}
	n, ok := exactDecimal(value, t.Precision, t.Scale)
	return a.decimal(n, t.Precision), ok
}

func (a *arena) uuid(value any) (_ parquet.Value, ok bool) {
	b, ok := value.([]byte)
	if text, _ := value.(string); len(text) == 36 {
		start := len(*a)
		var err error
		*a, err = hex.AppendDecode(*a, []byte(strings.ReplaceAll(text, "-", "")))
		b, ok = (*a)[start:], err == nil
	}
	return parquet.FixedLenByteArrayValue(b), ok && len(b) == 16
}

// momentValue converts a value for a Date, Timestamp or ZonedTimestamp. It guesses neither a unit nor a time zone.
func momentValue(kind Kind, s *connect.Schema, value any) (_ parquet.Value, ok bool) {
	t, ok := debezium.Time(s, value)
	if text, isText := value.(string); isText && !ok {
		t, ok = parseTime(kind, text)
	} else if s != nil && momentKind(s) != kind {
		ok = false
	}
	if kind == Date {
		const day = 24 * 60 * 60
		days := int32(t.Unix() / day)
		return parquet.Int32Value(days), ok && int64(days)*day == t.Unix() && t.Nanosecond() == 0
	}
	n, exact := microseconds(t)
	return parquet.Int64Value(n), ok && exact
}

// momentKind returns what a schema with a temporal type describes.
func momentKind(s *connect.Schema) Kind {
	switch logical := debezium.Logical(s); {
	case logical == "date":
		return Date
	case logical == "time":
		return Time
	case debezium.Zoneless(s):
		return Timestamp
	}
	return ZonedTimestamp
}

// timeParts has the parts that the text of each kind must have.
var timeParts = [...]isotime.Parts{
	Date:           isotime.Date,
	Time:           isotime.Clock,
	Timestamp:      isotime.Date | isotime.Clock,
	ZonedTimestamp: isotime.Date | isotime.Clock | isotime.Zone,
}

// parseTime parses ISO 8601. A Time is on 1 January 1970.
func parseTime(kind Kind, text string) (_ time.Time, ok bool) {
	t := isotime.Parse(text, isotime.LowerCase|isotime.ShortHour|isotime.Basic)
	return t.Time(), t.Parts == timeParts[kind]
}

func timeOfDay(s *connect.Schema, value any) (_ time.Duration, ok bool) {
	if text, isText := value.(string); isText {
		t, ok := parseTime(Time, text)
		return time.Duration(t.UnixNano()), ok
	}
	return debezium.Duration(s, value)
}
