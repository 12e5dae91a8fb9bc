package schema

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode"

	"github.com/gregorhq/gregor/internal/base/decimal"
)

// Logical is the logical type of an Avro type. It says what the stored number or bytes stand for.
type Logical struct {
	Name      string   // such as "decimal"; "" if the type has none
	Unit      TimeUnit // of a date, a time or a timestamp
	Scale     int      // of a decimal
	Precision int      // of a decimal; 0 if the schema does not state it

	// valid is false if Avro does not define this logical type for the underlying type. JSON then has the stored value.
	valid bool
}

// timeTypes contains Avro's logical types for times, with the types that they annotate.
var timeTypes = map[string]struct {
	kind string
	unit TimeUnit
}{
	"date": {"int", Days}, "time-millis": {"int", ClockMillis}, "time-micros": {"long", ClockMicros},
	"timestamp-millis": {"long", Millis}, "timestamp-micros": {"long", Micros}, "timestamp-nanos": {"long", Nanos},
	"local-timestamp-millis": {"long", Millis}, "local-timestamp-micros": {"long", Micros}, "local-timestamp-nanos": {"long", Nanos},
}

// logicalOf returns the logical type that the properties of t describe.
func logicalOf(t *avroType) (l Logical) {
	l.Name, _ = t.other.str("logicalType")
	switch l.Name {
	case "decimal":
		t.Property("precision", &l.Precision)
		hasScale := t.Property("scale", &l.Scale) > 0
		l.valid = (t.kind == "bytes" || t.kind == "fixed") && (hasScale || t.other.get("scale") == nil) &&
			max(l.Scale, -l.Scale) <= decimal.MaxDigits && l.Scale != math.MinInt
	case "big-decimal":
		l.valid = t.kind == "bytes"
	case "uuid":
		l.valid = t.kind == "string" || t.kind == "fixed" && t.size == 16
	case "duration":
		l.valid = t.kind == "fixed" && t.size == 12
	default:
		l.Unit, l.valid = timeTypes[l.Name].unit, timeTypes[l.Name].kind == t.kind
	}
	return l
}

func (l *Logical) local() bool { return strings.HasPrefix(l.Name, "local-") }

// digits returns how many digits a decimal may have in JSON.
func (l *Logical) digits() int {
	if l.Precision <= 0 {
		return decimal.MaxDigits
	}
	return min(l.Precision, decimal.MaxDigits)
}

// readDecimal returns the number in b. It reports false if b is empty or has too many digits.
func readDecimal(b []byte, scale, digits int) (decimal.Number, bool) {
	if len(b) == 0 || len(b) > decimal.MaxDigits { // formatting a huge number takes seconds
		return decimal.Number{}, false
	}
	d := decimal.FromBytes(b, scale)
	return d, d.Within(digits)
}

// appendContent appends the JSON for the content of a string, bytes or fixed type with a valid logical type. It reports
// false if the content is not a value of the logical type.
func (t *avroType) appendContent(out, b []byte) ([]byte, bool) {
	switch l := &t.logical; {
	case l.Name == "decimal":
		if d, ok := readDecimal(b, l.Scale, l.digits()); ok {
			return append(out, d.String()...), true
		}
	case l.Name == "big-decimal":
		r := AvroReader{Rest: b}
		unscaled, _ := r.Bytes() // readDecimal refuses the empty result of a failure
		scale, err := r.Long()
		if d, ok := readDecimal(unscaled, int(scale), decimal.MaxDigits); ok && err == nil && len(r.Rest) == 0 && isScale(scale) {
			return append(out, d.String()...), true
		}
	case l.Name == "duration":
		le := binary.LittleEndian
		return appendString(out, formatDuration(le.Uint32(b), le.Uint32(b[4:]), le.Uint32(b[8:]))), true
	case t.kind == "fixed":
		return fmt.Appendf(out, `"%x-%x-%x-%x-%x"`, b[:4], b[4:6], b[6:8], b[8:10], b[10:]), true
	default:
		if _, ok := parseUUID(string(b)); ok {
			return appendString(out, string(b)), true
		}
	}
	return out, false
}

// isScale reports whether a value that carries its own scale can have this one.
func isScale(scale int64) bool { return scale > math.MinInt32 && scale <= math.MaxInt32 }

// parseContent is the inverse of appendContent.
func (t *avroType) parseContent(v *value) ([]byte, error) {
	switch l := &t.logical; l.Name {
	case "decimal":
		d, err := v.decimal()
		if err == nil {
			d, err = d.Fit(l.digits(), l.Scale)
		}
		if err != nil {
			return nil, err
		}
		b := decimal.AppendExtended(nil, d.Bytes(), min(t.size, maxDecoded))
		if t.kind == "fixed" && len(b) != t.size {
			return nil, fmt.Errorf("the number %v does not fit into %d bytes", preview{v}, t.size)
		}
		return b, nil
	case "big-decimal":
		d, err := v.decimal()
		if err != nil {
			return nil, err
		}
		return AppendLong(AppendBytes(nil, d.Bytes()), int64(d.Scale)), nil
	case "duration":
		parts, ok := parseDuration(v.textOr(""))
		if !ok {
			return nil, expected(`a duration in whole milliseconds, such as "P1M2DT3H4.5S"`, v)
		}
		return binary.Append(nil, binary.LittleEndian, parts)
	}
	b, ok := parseUUID(v.textOr(""))
	if !ok {
		return nil, expected(`a UUID such as "123e4567-e89b-12d3-a456-426614174000"`, v)
	} else if t.kind == "string" {
		return []byte(v.text), nil
	}
	return b, nil
}

func expected(what string, v *value) error {
	return fmt.Errorf("expected %s, got %v", what, preview{v})
}

// decimal returns the exact value of a number. The number may be in quotes if it has a decimal point. Without that
// condition, "5" could be either the number or the byte that stands for 0.53 in Avro's JSON encoding.
func (v *value) decimal() (decimal.Number, error) {
	if len(v.text) > decimal.MaxDigits+200 { // the sign, the exponent and leading zeros need less than 200 bytes
		return decimal.Number{}, errDigits
	}
	d, err := decimal.Parse(v.text)
	switch {
	case err != nil || !isScale(int64(d.Scale)):
		return d, expected("a number such as 2.50", v)
	case v.kind == text && !strings.Contains(v.text, "."):
		return d, expected("a number without quotes", v)
	case !d.Within(decimal.MaxDigits):
		return d, errDigits
	}
	return d, nil
}

var errDigits = errors.New("the number has more than " + strconv.Itoa(decimal.MaxDigits) + " digits")

// isBinary reports whether a string has a control character that people do not type. Such a string is the stored bytes
// in Avro's JSON encoding, and cannot be a mistyped number, UUID or duration.
func isBinary(s string) bool {
	return strings.ContainsFunc(s, func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) })
}

func parseUUID(s string) ([]byte, bool) {
	if len(s) != 36 || s[8] != '-' || s[13] != '-' || s[18] != '-' || s[23] != '-' {
		return nil, false
	}
	b, err := hex.DecodeString(strings.ReplaceAll(s, "-", ""))
	return b, err == nil && len(b) == 16
}
