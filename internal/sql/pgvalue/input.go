package pgvalue

// This file reads text by PostgreSQL's rules, for parameters, quoted literals and casts alike. It knows the usual forms, and rejects the
// others. No error quotes the text, which may come from a record.

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const spaces = " \t\n\r\v\f"

func failf(code, format string, args ...any) *syntax.Error {
	return syntax.Errorf(syntax.Span{}, format, args...).WithCode(code)
}

func invalid(t value.Type) (value.Value, error) {
	return value.Value{}, failf(syntax.InvalidTextRepresentation, "invalid input syntax for type %s", NameOf(t))
}

// OutOfRange returns the error for a number that does not fit a type.
func OutOfRange(t value.Type) (value.Value, error) {
	return value.Value{}, failf(syntax.NumericValueOutOfRange, "the value is out of range for type %s", NameOf(t))
}

// Integer returns a number as a value of an integer type, if it fits.
func Integer(n int64, t value.Type) (value.Value, error) {
	if t.OID == value.Int4.OID && n != int64(int32(n)) || t.OID == value.Int2.OID && n != int64(int16(n)) {
		return OutOfRange(t)
	}
	return value.NewBigint(n), nil
}

func isText(text string) bool { return utf8.ValidString(text) && !strings.Contains(text, "\x00") }

// ParseText returns the value that text has as a type. It ignores the type's length or precision. The error is a *syntax.Error.
func ParseText(text string, t value.Type, zone *time.Location) (value.Value, error) {
	if !isText(text) {
		return value.Value{}, failf(syntax.CharacterNotInRepertoire, `invalid byte sequence for encoding "UTF8"`)
	}
	trimmed := strings.Trim(text, spaces)
	switch {
	case t.Kind == value.String:
		return value.NewString(text), nil
	case t.Kind == value.Boolean:
		return parseBoolean(strings.ToLower(trimmed))
	case t.Kind.IsNumber():
		return parseNumber(trimmed, t)
	case t.Kind.IsTime():
		return parseTime(trimmed, t, zone)
	case t.Equal(value.Interval):
		return parseInterval(strings.ToLower(trimmed))
	case t.Kind == value.Bytes:
		return parseBytes(text)
	case t.Kind == value.Array && t.Item.Kind.IsScalar():
		return parseArray(trimmed, t, zone)
	case t.Kind == value.JSON && json.Valid([]byte(text)):
		return value.NewJSON(trimmed), nil
	}
	return invalid(t)
}

func parseBoolean(text string) (value.Value, error) {
	begins := func(word string) bool { return text != "" && strings.HasPrefix(word, text) }
	switch {
	case begins("true"), begins("yes"), text == "on", text == "1":
		return value.NewBoolean(true), nil
	case begins("false"), begins("no"), text == "of", text == "off", text == "0":
		return value.NewBoolean(false), nil
	}
	return invalid(value.Of(value.Boolean))
}

func parseNumber(text string, t value.Type) (v value.Value, err error) {
	switch t.Kind {
	case value.Bigint:
		var n int64
		if n, err = strconv.ParseInt(text, 10, 64); err == nil {
			return Integer(n, t)
		}
	case value.Decimal:
		if v, err = value.ParseDecimal(text); err != nil && !errors.Is(err, value.ErrNotANumber) {
			err = strconv.ErrRange
		}
	default:
		var f float64
		f, err = strconv.ParseFloat(text, t.Bits())
		digits, _, _ := strings.Cut(strings.ToLower(text), "e")
		if v = value.NewDouble(f); err == nil && f == 0 && strings.ContainsAny(digits, "123456789") {
			err = strconv.ErrRange
		}
	}
	if errors.Is(err, strconv.ErrRange) {
		return OutOfRange(t)
	} else if err != nil {
		return invalid(t)
	}
	return v, nil
}

func parseBytes(text string) (value.Value, error) {
	if !strings.Contains(text, `\`) {
		return value.NewBytes(text), nil
	}
	digits, isHex := strings.CutPrefix(text, `\x`)
	decoded, err := hex.DecodeString(digits)
	if !isHex || err != nil {
		return invalid(value.Of(value.Bytes))
	}
	return value.NewBytes(string(decoded)), nil
}

var (
	arrayItem   = regexp.MustCompile(`(?s)^\s*(?:"((?:[^"\\]|\\.)*)"|([^"\\{},\s](?:[^"\\{},]*[^"\\{},\s])?))\s*(,|\}$)`)
	escapedByte = regexp.MustCompile(`(?s)\\(.)`)
)

// parseArray takes one dimension.
func parseArray(text string, t value.Type, zone *time.Location) (value.Value, error) {
	rest, isArray := strings.CutPrefix(text, "{")
	if !isArray {
		return invalid(t)
	}
	var items []value.Value
	for hasMore := strings.TrimLeft(rest, spaces) != "}"; hasMore; {
		match := arrayItem.FindStringSubmatch(rest)
		if match == nil {
			return invalid(t)
		}
		quoted, bare := match[1], match[2]
		var item value.Value
		if !strings.EqualFold(bare, "NULL") {
			var err error
			if item, err = ParseText(escapedByte.ReplaceAllString(quoted, "$1")+bare, *t.Item, zone); err != nil {
				return value.Value{}, err
			}
		}
		items, rest, hasMore = append(items, item), rest[len(match[0]):], match[3] == ","
	}
	return value.NewNested(value.Array, items), nil
}

// timeForm has the groups year, month, day, hour, minute, second, fraction, and the offset's sign, hours, minutes and seconds.
var timeForm = regexp.MustCompile(`(?i)^(?:(\d{4})[-/](\d\d?)[-/](\d\d?)(?:T|\b *))?(?:(\d\d?):(\d\d?)(?::(\d\d?)(\.\d*)?)?)? *` +
	`(Z|UTC|GMT|([-+])(\d\d?)(?::?([0-5]\d)(?::([0-5]\d))?)?)?$`)

// parseTime ignores the parts that the type lacks, also an offset.
func parseTime(text string, t value.Type, zone *time.Location) (value.Value, error) {
	const year, month, day, hour, minute, second, fraction, offset, sign, offsetHours = 1, 2, 3, 4, 5, 6, 7, 8, 9, 10
	match := timeForm.FindStringSubmatch(text)
	if match == nil || t.Kind == value.Time && match[hour] == "" || t.Kind != value.Time && match[year] == "" || isMisread(match) {
		return value.Value{}, failf(syntax.InvalidDatetimeFormat, "invalid input syntax for type %s", NameOf(t)).
			Try("write it as in '2027-01-31', '2027-01-31 14:30:00+01' or '14:30:00'")
	}
	n := make([]int, len(match))
	for i, digits := range match {
		n[i], _ = strconv.Atoi(digits) // a part that is absent is 0
	}
	if match[year] == "" {
		n[year], n[month], n[day] = 1970, 1, 1
	}
	wall := time.Date(n[year], time.Month(n[month]), n[day], n[hour], n[minute], n[second], 0, time.UTC)
	isReal := int(wall.Month()) == n[month] && wall.Day() == n[day] && n[minute] < 60 && n[second] < 60 && n[offsetHours] < 16
	if !isReal {
		return value.Value{}, failf(syntax.DatetimeFieldOverflow, "a field of the date or the time is out of range")
	}
	if t.Kind == value.Time { // its fraction can round up to 24:00:00
		wall = time.Date(1970, 1, 1, n[hour], n[minute], n[second], 0, time.UTC)
	}
	if seconds, _ := strconv.ParseFloat("0"+match[fraction], 64); t.Kind != value.Date {
		wall = wall.Add(time.Duration(math.RoundToEven(seconds*1e6)) * time.Microsecond)
	}
	if t.Kind == value.TimestampLTZ && match[offset] != "" {
		ahead := 3600*n[offsetHours] + 60*n[offsetHours+1] + n[offsetHours+2]
		if match[sign] == "-" {
			ahead = -ahead
		}
		zone = time.FixedZone("", ahead)
	}
	if t.Kind == value.Time {
		return value.NewTime(t.Kind, wall), nil
	}
	return FromWall(t.Kind, wall, zone)
}

// isMisread is true for a match of timeForm such as 2027-01-31-05, where PostgreSQL sees no offset.
func isMisread(match []string) bool {
	return match[4] == "" && match[9] == "-" && !strings.Contains(match[0], " ")
}
