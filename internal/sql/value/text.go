package value

import (
	"encoding/base64"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
)

// AppendText appends a value as a table or a CSV file shows it, and nothing for NULL. Bytes are in base64, times are as in
// ISO 8601, and nested values are JSON.
func AppendText(b []byte, v Value, t Type, zone *time.Location) []byte {
	switch v.Kind() {
	case Null:
		return b
	case Boolean:
		return strconv.AppendBool(b, v.IsTrue())
	case Bigint, Decimal:
		return v.appendDecimal(b)
	case Double:
		return appendDouble(b, v.Float(), t.Bits())
	case String, JSON:
		return append(b, v.Text()...)
	case Bytes:
		return base64.StdEncoding.AppendEncode(b, []byte(v.Text()))
	case Date:
		return v.Time().AppendFormat(b, time.DateOnly)
	case Time:
		if v.IsBeyondDay() {
			return appendSpan(b, v.SinceMidnight())
		}
		return appendFraction(v.Time().AppendFormat(b, time.TimeOnly), v.nanos())
	case Timestamp:
		return appendWallTime(b, v.Time())
	case TimestampLTZ:
		offset := Offset(v.Time(), zone)
		if offset == 0 || offset%time.Minute != 0 { // ISO 8601 has no seconds in an offset, which zones had long ago
			return append(appendWallTime(b, v.Time()), 'Z')
		}
		return v.Time().In(zone).AppendFormat(appendWallTime(b, v.Time().Add(offset)), "Z07:00")
	}
	return AppendJSON(b, v, t, zone)
}

func appendSpan(b []byte, d time.Duration) []byte {
	if d < 0 {
		b, d = append(b, '-'), -d
	}
	b = fmt.Appendf(b, "%02d:%02d:%02d", d/time.Hour, d/time.Minute%60, d/time.Second%60)
	return appendFraction(b, int32(d%time.Second))
}

// appendWallTime takes a time in UTC. Package time writes the layout RFC3339 much faster than any other.
func appendWallTime(b []byte, t time.Time) []byte {
	b = t.AppendFormat(b, time.RFC3339)
	return appendFraction(b[:len(b)-len("Z")], int32(t.Nanosecond()))
}

// appendFraction writes none, three, six or nine digits.
func appendFraction(b []byte, nanos int32) []byte {
	if nanos == 0 {
		return b
	}
	padded := 1e9 + int64(nanos)
	for padded%1000 == 0 {
		padded /= 1000
	}
	point := len(b)
	b = strconv.AppendInt(b, padded, 10)
	b[point] = '.' // in place of the leading 1
	return b
}

func appendDouble(b []byte, f float64, bits int) []byte {
	switch size := math.Abs(f); {
	case math.IsInf(f, 1):
		return append(b, "Infinity"...)
	case math.IsInf(f, -1):
		return append(b, "-Infinity"...)
	case size != 0 && (size < 1e-6 || size >= 1e21):
		return strconv.AppendFloat(b, f, 'e', -1, bits)
	}
	return strconv.AppendFloat(b, f, 'f', -1, bits)
}

// AppendJSON appends a value as JSON. Numbers keep all their digits.
func AppendJSON(b []byte, v Value, t Type, zone *time.Location) []byte {
	switch {
	case v.Kind() == Null:
		return append(b, "null"...)
	case v.Kind() == String:
		return AppendQuoted(b, v.Text())
	case v.Kind() == Bigint && v.Text() == "":
		return strconv.AppendInt(b, v.n, 10)
	case v.Kind() != Bytes && v.Text() != "":
		return appendOnOneLine(b, v.Text())
	case v.Kind() == Array || v.Kind() == Map:
		return appendCollection(b, v, *t.Item, zone)
	case v.Kind() == Row:
		return AppendObject(b, v.Items(), t.Fields, zone)
	}
	isNoNumber := v.Kind() == Double && (math.IsNaN(v.Float()) || math.IsInf(v.Float(), 0))
	if v.Kind() == Bytes || v.Kind().IsTime() || isNoNumber {
		return append(AppendText(append(b, '"'), v, t, zone), '"')
	}
	return AppendText(b, v, t, zone)
}

// appendOnOneLine appends JSON without its line breaks, which can only be between its tokens.
func appendOnOneLine(b []byte, json string) []byte {
	for i := range len(json) {
		if c := json[i]; c != '\n' && c != '\r' {
			b = append(b, c)
		}
	}
	return b
}

// AppendObject appends a row as a JSON object.
func AppendObject(b []byte, row []Value, fields []Field, zone *time.Location) []byte {
	b = append(b, '{')
	for i, f := range fields {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(AppendQuoted(b, f.Name), ':')
		b = AppendJSON(b, row[i], f.Type, zone)
	}
	return append(b, '}')
}

// AddMembers extends the object that b ends with, which must have a member. Each of the new ones follows a comma.
func AddMembers(b, members []byte) []byte {
	if len(members) == 0 {
		return b
	}
	return append(append(b[:len(b)-1], members...), '}')
}

func appendCollection(b []byte, v Value, item Type, zone *time.Location) []byte {
	brackets := "[]"
	if v.Kind() == Map {
		brackets = "{}"
	}
	b = append(b, brackets[0])
	for i, part := range v.Items() {
		if followsKey := v.Kind() == Map && i%2 == 1; followsKey {
			b = append(b, ':')
		} else if i > 0 {
			b = append(b, ',')
		}
		b = AppendJSON(b, part, item, zone)
	}
	return append(b, brackets[1])
}

// AppendQuoted appends text as a JSON string.
func AppendQuoted(b []byte, text string) []byte {
	plain := jsonscan.PlainLength(text)
	b = append(append(b, '"'), text[:plain]...)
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
