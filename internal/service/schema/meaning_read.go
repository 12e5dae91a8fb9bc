package schema

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/gregorhq/gregor/internal/base/decimal"
)

// The methods in this file take the JSON of one value, whose meaning must be scalar.

func withoutQuotes(text []byte) string { return string(bytes.Trim(text, `"`)) }

// Count returns the integer that the record stores, even if the JSON has it in quotes or as a time.
func (m *Meaning) Count(text []byte) (int64, bool) {
	switch m.notation {
	case quotedInteger, countedTime:
		n, err := strconv.ParseInt(withoutQuotes(text), 10, 64)
		return n, err == nil
	case avroTime:
		if t, ok := ParseTime(withoutQuotes(text)); ok {
			return t.Number()
		}
		n, err := strconv.ParseInt(string(text), 10, 64)
		return n, err == nil
	}
	return 0, false
}

// Read returns what a value stands for. The result has no Kind if that is neither a time nor a decimal.
func (m *Meaning) Read(text []byte) Quantity {
	switch m.notation {
	case quotedInteger, plain:
		return Quantity{}
	case scaledDecimal, variableDecimal:
		if d, ok := m.decimal(text); ok {
			return Quantity{Kind: Decimal, Number: d}
		}
		return Quantity{}
	}
	if m.unit.IsTime() {
		if n, ok := m.Count(text); ok {
			return m.unit.quantity(n)
		}
	}
	if m.notation == avroTime {
		if t, ok := ParseTime(withoutQuotes(text)); ok {
			return t.quantity()
		}
		return Quantity{}
	}
	q := ParseTemporal(withoutQuotes(text))
	q.ZoneCounts = m.notation == zonedClock
	return q
}

// quantity returns the time n. It knows the numbers that Debezium writes for PostgreSQL's infinities.
func (u TimeUnit) quantity(n int64) Quantity {
	q := Quantity{Kind: Instant, Unit: u}
	switch {
	case u.clock:
		q.Kind, q.Time = Span, u.Time(n)
	case n >= 9223372036825200000, u == Days && (n >= math.MaxInt32 || n == -2147472692):
		q.Time = infinity
	case n <= -9223372036832400000, u == Days && (n <= math.MinInt32 || n == -2147472691):
		q.Time = minusInfinity
	default:
		q.Time = u.Time(n)
	}
	return q
}

func (m *Meaning) decimal(shown []byte) (d decimal.Number, ok bool) {
	if len(shown) > len(`\u0000`)*decimal.MaxDigits {
		return d, false
	}
	v, err := parseData(shown)
	if err != nil {
		return d, false
	}
	if v.kind == number {
		d, err = v.decimal()
		return d, err == nil
	}
	scale := int64(m.scale)
	if m.notation == variableDecimal {
		if given := v.get("scale"); given != nil { // Protobuf leaves out 0
			if scale, err = strconv.ParseInt(given.text, 10, 32); err != nil {
				return d, false
			}
		}
		v = v.get("value")
	}
	return readDecimal(m.bytes(v.textOr("")), int(scale), decimal.MaxDigits)
}

// bytes returns the bytes that a string stands for, or nil.
func (m *Meaning) bytes(s string) (b []byte) {
	if !m.latin1 {
		if decoded, err := base64.StdEncoding.DecodeString(s); err == nil {
			return decoded
		}
		return nil
	}
	for _, r := range s {
		if r > math.MaxUint8 {
			return nil
		}
		b = append(b, byte(r))
	}
	return b
}

// AppendReadable appends a value as JSON that people can read, and that a filter finds equal to the value.
func (m *Meaning) AppendReadable(out, text []byte) []byte {
	if m.notation != countedTime && m.notation != scaledDecimal && m.notation != variableDecimal {
		return append(out, text...)
	}
	switch q := m.Read(text); {
	case q.Kind == Decimal:
		return append(out, q.Number.String()...)
	case !q.Unit.IsTime():
		return append(out, text...)
	case q.Kind == Span:
		return appendString(out, formatSpan(q.Time))
	case q.Time.Equal(infinity):
		return appendString(out, "infinity")
	case q.Time.Equal(minusInfinity):
		return appendString(out, "-infinity")
	}
	n, _ := m.Count(text)
	shown, _ := m.unit.format(n, m.local) // ParseTemporal accepts any year
	return appendString(out, shown)
}

// formatSpan returns the hours, minutes and seconds from the start of 1970 to t.
func formatSpan(t time.Time) string {
	sign := ""
	if t.Unix() < 0 {
		sign, t = "-", negated(t)
	}
	return fmt.Sprintf("%s%02d%s", sign, t.Unix()/3600, t.Format(":04:05.999999999"))
}
