package pgvalue

import (
	"encoding/hex"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/value"
)

// AppendText appends a value that is not NULL, as PostgreSQL prints it with the date style ISO.
func AppendText(b []byte, v value.Value, t value.Type, zone *time.Location) []byte {
	const clock = "15:04:05.999999"
	switch v.Kind() {
	case value.Boolean:
		return append(b, strconv.FormatBool(v.IsTrue())[0])
	case value.Double:
		return appendFloat(b, v.Float(), t.Bits())
	case value.Bytes:
		if t.Equal(value.Interval) {
			return IntervalOf(v).appendText(b)
		}
		return hex.AppendEncode(append(b, `\x`...), []byte(v.Text()))
	case value.Time:
		if !v.IsBeyondDay() {
			return v.Time().AppendFormat(b, clock)
		}
	case value.Timestamp:
		return v.Time().AppendFormat(b, time.DateOnly+" "+clock)
	case value.TimestampLTZ:
		return appendOffset(v.Wall(zone).AppendFormat(b, time.DateOnly+" "+clock), v.Time().In(zone))
	case value.Array:
		if t.Item.Kind.IsScalar() {
			return appendArray(b, v.Items(), *t.Item, zone)
		}
		fallthrough
	case value.Map, value.Row, value.JSON:
		if !t.Equal(value.JSONText) {
			return AppendJSONB(b, value.AppendJSON(nil, v, t, zone))
		}
	}
	return value.AppendText(b, v, t, zone)
}

func appendFloat(b []byte, f float64, bits int) []byte {
	plainBelow := 1e15
	if bits == 32 {
		plainBelow = 1e6
	}
	switch size := math.Abs(f); {
	case math.IsInf(f, 1):
		return append(b, "Infinity"...)
	case math.IsInf(f, -1):
		return append(b, "-Infinity"...)
	case size != 0 && (size < 1e-4 || size >= plainBelow):
		return strconv.AppendFloat(b, f, 'e', -1, bits)
	}
	return strconv.AppendFloat(b, f, 'f', -1, bits)
}

func appendOffset(b []byte, t time.Time) []byte {
	switch _, seconds := t.Zone(); {
	case seconds%3600 == 0:
		return t.AppendFormat(b, "-07")
	case seconds%60 == 0:
		return t.AppendFormat(b, "-07:00")
	}
	return t.AppendFormat(b, "-07:00:00")
}

var itemEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

func appendArray(b []byte, items []value.Value, t value.Type, zone *time.Location) []byte {
	b = append(b, '{')
	for i, item := range items {
		if i > 0 {
			b = append(b, ',')
		}
		if item.IsNull() {
			b = append(b, "NULL"...)
			continue
		}
		text := string(AppendText(nil, item, t, zone))
		if text == "" || strings.EqualFold(text, "NULL") || strings.ContainsAny(text, "{},\"\\ \t\n\r\v\f") {
			text = `"` + itemEscaper.Replace(text) + `"`
		}
		b = append(b, text...)
	}
	return append(b, '}')
}
