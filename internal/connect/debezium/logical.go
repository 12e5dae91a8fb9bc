package debezium

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

// Sinks use the functions in this file to read the values of Debezium's and Kafka Connect's logical types. All of them
// accept a nil schema.

const timePrefix = "io.debezium.time."

// Logical returns the logical type of a schema, or "" if it has none. A Debezium schema and the corresponding Kafka
// Connect schema have the same logical type.
//
//	decimal    a number with a fixed scale; see Number
//	numeric    a number whose scale varies, in a struct; see Number
//	date       see Time and Infinite
//	time       a time of day, or up to ±839 hours from MySQL; see Duration
//	timestamp  see Time, Infinite and Zoneless
//	zoned      a point in time, as a string; see Time and Infinite
//	zonedtime  a time of day with an offset, as a string such as 12:00:00+02:00
//	interval   a number of microseconds, or a string such as P1Y2M3DT4H5M6.7S; see Text
//	bits       see Bits
//	point      a struct with x, y, wkb and srid
//	geometry   a struct with wkb and srid
//	json, uuid strings
func Logical(schema *connect.Schema) string {
	if schema == nil {
		return ""
	}
	switch schema.Name {
	case connect.DecimalName:
		return "decimal"
	case "io.debezium.data.VariableScaleDecimal":
		return "numeric"
	case connect.DateName, timePrefix + "Date":
		return "date"
	case connect.TimeName, timePrefix + "Time", timePrefix + "MicroTime", timePrefix + "NanoTime":
		return "time"
	case connect.TimestampName, timePrefix + "Timestamp", timePrefix + "MicroTimestamp", timePrefix + "NanoTimestamp":
		return "timestamp"
	case timePrefix + "ZonedTimestamp":
		return "zoned"
	case timePrefix + "ZonedTime":
		return "zonedtime"
	case timePrefix + "MicroDuration", timePrefix + "Interval":
		return "interval"
	case "io.debezium.data.Bits":
		return "bits"
	case "io.debezium.data.geometry.Point":
		return "point"
	case "io.debezium.data.geometry.Geometry", "io.debezium.data.geometry.Geography":
		return "geometry"
	case "io.debezium.data.Json":
		return "json"
	case "io.debezium.data.Uuid":
		return "uuid"
	}
	return ""
}

// Zoneless reports whether a schema describes a timestamp without a time zone. Time returns its reading in UTC, and a
// sink must not convert it to another zone. Kafka Connect's Timestamp, in contrast, is a point in time.
func Zoneless(schema *connect.Schema) bool {
	return Logical(schema) == "timestamp" && schema.Name != connect.TimestampName
}

// Unit returns the unit of a time, a timestamp or an interval that is a number.
func Unit(schema *connect.Schema) time.Duration {
	switch {
	case schema != nil && strings.HasPrefix(schema.Name, timePrefix+"Micro"):
		return time.Microsecond
	case schema != nil && strings.HasPrefix(schema.Name, timePrefix+"Nano"):
		return time.Nanosecond
	}
	return time.Millisecond
}

// The numbers that Debezium writes for PostgreSQL's infinite timestamps, whatever the unit.
const (
	InfiniteTimestamp      = 9223372036825200000
	MinusInfiniteTimestamp = -9223372036832400000
)

// Infinite returns 1 if a date or timestamp is infinity, -1 if it is -infinity, and otherwise 0.
func Infinite(schema *connect.Schema, value any) int {
	var after, before bool
	switch v := value.(type) {
	case int32: // Debezium's numbers for dates result from an overflow; PostgreSQL has no such finite dates
		if Logical(schema) == "date" {
			after, before = v == math.MaxInt32 || v == -2147472692, v == math.MinInt32 || v == -2147472691
		}
	case int64:
		if Logical(schema) == "timestamp" {
			after, before = v == InfiniteTimestamp || v == math.MaxInt64, v == MinusInfiniteTimestamp || v == math.MinInt64
		}
	case string:
		if Logical(schema) == "zoned" {
			after, before = v == "infinity", v == "-infinity"
		}
	}
	switch {
	case after:
		return 1
	case before:
		return -1
	}
	return 0
}

// Time returns the point in time that a value of a logical type stands for. Kafka Connect's types hold a time.Time,
// whereas Debezium's hold a number or a string. A time of day is on January 1, 1970. The year can be before 1 or after
// 9999. The result ok is false for an infinite value, and for a time that is negative or 24:00 or later.
func Time(schema *connect.Schema, value any) (t time.Time, ok bool) {
	if t, ok := value.(time.Time); ok {
		return t, true
	}
	switch kind := Logical(schema); {
	case kind == "" || Infinite(schema, value) != 0:
	case kind == "date":
		days, ok := value.(int32)
		return time.Unix(int64(days)*86400, 0).UTC(), ok
	case kind == "time":
		d, ok := Duration(schema, value)
		return time.Unix(0, int64(d)).UTC(), ok && d >= 0 && d < 24*time.Hour
	case kind == "timestamp":
		n, ok := value.(int64)
		perSecond := int64(time.Second / Unit(schema))
		return time.Unix(n/perSecond, n%perSecond*int64(Unit(schema))).UTC(), ok
	case kind == "zoned":
		text, _ := value.(string)
		return parseZoned(text)
	}
	return time.Time{}, false
}

// parseZoned parses a timestamp in ISO 8601 format. Unlike RFC 3339, this allows years with a sign or more digits.
func parseZoned(text string) (time.Time, bool) {
	if t, err := time.Parse(time.RFC3339Nano, text); err == nil || text == "" {
		return t, err == nil
	}
	end := 1 + strings.IndexByte(text[1:], '-')
	year, err := strconv.Atoi(text[:end])
	if err != nil {
		return time.Time{}, false
	}
	similar := 2000 + year%400 // has the same leap day
	t, err := time.Parse(time.RFC3339Nano, strconv.Itoa(similar)+text[end:])
	return t.AddDate(year-similar, 0, 0), err == nil
}

// Duration returns a value of the logical type "time" as the time since midnight. It can be negative, or longer than a
// day.
func Duration(schema *connect.Schema, value any) (d time.Duration, ok bool) {
	if Logical(schema) != "time" {
		return 0, false
	}
	var n int64
	switch v := value.(type) {
	case time.Time:
		return v.Sub(time.Unix(0, 0)), true
	case int32:
		n = int64(v)
	case int64:
		n = v
	default:
		return 0, false
	}
	d = time.Duration(n) * Unit(schema)
	return d, int64(d/Unit(schema)) == n
}

// Number returns a value of the logical type "decimal" or "numeric".
func Number(value any) (d connect.Decimal, ok bool) {
	s, ok := value.(*connect.Struct)
	if !ok || Logical(s.Schema) != "numeric" {
		d, ok = value.(connect.Decimal)
		return d, ok
	}
	scale, hasScale := s.Get("scale").(int32)
	unscaled, hasValue := s.Get("value").([]byte)
	return convert.DecimalOf(unscaled, int(scale)), hasScale && hasValue
}

// Bits returns a value of the logical type "bits" as binary digits, with the most significant one first. The bytes are
// in little-endian order. There are as many digits as the schema's length says, or eight for each byte if the length
// has no limit.
func Bits(schema *connect.Schema, value any) (digits string, ok bool) {
	b, ok := value.([]byte)
	if !ok || Logical(schema) != "bits" {
		return "", false
	}
	const longest = 83886080 // PostgreSQL's limit
	length, err := strconv.Atoi(schema.Parameters["length"])
	if err != nil || length <= 0 || length > longest {
		length = 8 * len(b)
	}
	text := []byte(strings.Repeat("0", length))
	for i := range 8 * len(b) {
		if b[i/8]&(1<<(i%8)) == 0 {
			continue
		}
		if i >= length {
			return "", false
		}
		text[length-1-i] = '1'
	}
	return string(text), true
}

// Text returns a value of a logical type as text that loses nothing. The result ok is false for other types, for
// "point" and "geometry", and for a value that does not fit its schema.
//
//	decimal, numeric   -12.340, without an exponent unless that takes more than 200,000 digits
//	date               2026-01-02, -0043-03-15 (44 BC), +10000-01-01, infinity, -infinity
//	time               03:04:05.678, 24:00:00, -123:04:05
//	timestamp, zoned   2026-01-02T03:04:05.678Z, without the Z if it is Zoneless; years and infinities as for dates
//	interval           PT24H0M0S, PT-1H-2M-3.5S, P1Y2M3DT4H5M6.7S
//	bits               0101
func Text(schema *connect.Schema, value any) (text string, ok bool) {
	kind := Logical(schema)
	switch kind {
	case "decimal", "numeric":
		if d, ok := Number(value); ok {
			return plainDecimal(d), true
		}
	case "date", "timestamp", "zoned":
		if sign := Infinite(schema, value); sign != 0 {
			return map[int]string{1: "infinity", -1: "-infinity"}[sign], true
		}
		layout := "-01-02T15:04:05.999999999Z"
		if kind == "date" {
			layout = "-01-02"
		} else if Zoneless(schema) {
			layout = layout[:len(layout)-1]
		}
		t, ok := Time(schema, value)
		return Year(t.UTC().Year()) + t.UTC().Format(layout), ok
	case "time":
		d, ok := Duration(schema, value)
		if d < 0 {
			text, d = "-", -d
		}
		return text + fmt.Sprintf("%02d", d/time.Hour) + time.Unix(0, int64(d)).UTC().Format(":04:05.999999999"), ok
	case "bits":
		return Bits(schema, value)
	case "interval", "zonedtime", "json", "uuid":
		if n, ok := value.(int64); ok && kind == "interval" {
			return fmt.Sprintf("PT%dH%dM%sS", n/3600e6, n/60e6%60, Seconds(n%60e6)), true
		}
		text, ok = value.(string)
	}
	return text, ok
}

// Year formats a year as in ISO 8601, where year 0 is 1 BC.
func Year(year int) string {
	if year < 0 || year > 9999 {
		return fmt.Sprintf("%+05d", year)
	}
	return fmt.Sprintf("%04d", year)
}

// Seconds formats less than a minute, given in microseconds, as seconds without trailing zeros.
func Seconds(micros int64) string { return strconv.FormatFloat(float64(micros)/1e6, 'f', -1, 64) }

func plainDecimal(d connect.Decimal) string {
	const longest = 200_000 // more than PostgreSQL's numbers have
	text := d.String()
	if !strings.Contains(text, "E") || d.Scale > longest || d.Scale < -longest {
		return text
	}
	digits := strings.TrimPrefix(d.Unscaled.String(), "-")
	switch {
	case d.Scale > 0:
		digits = "0." + strings.Repeat("0", d.Scale-len(digits)) + digits
	case d.Unscaled.Sign() != 0:
		digits += strings.Repeat("0", -d.Scale)
	}
	if d.Unscaled.Sign() < 0 {
		return "-" + digits
	}
	return digits
}
