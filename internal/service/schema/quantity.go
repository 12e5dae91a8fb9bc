package schema

import (
	"cmp"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/decimal"
)

// Quantity is a time or a decimal, whatever its encoding. Quantities have the order that PostgreSQL gives them in UTC.
type Quantity struct {
	Kind   QuantityKind // empty for any other value
	Time   time.Time    // a Span counts from the start of 1970, since a time.Duration ends at 292 years
	Unit   TimeUnit     // of the stored number, if there is one
	Number decimal.Number
	// ZoneCounts makes the same time of day in another zone another value.
	ZoneCounts bool

	hasMonths bool // an interval's months were counted as 30 days
}

// QuantityKind says which quantities can be compared with each other. Its text is for messages.
type QuantityKind string

// The kinds of quantities.
const (
	Instant QuantityKind = `a date or a timestamp, such as "2024-02-29T13:30"`
	Span    QuantityKind = `a time of day or a duration, such as "13:30" or "P2DT3H"`
	Decimal QuantityKind = "a number, such as 2.50"
)

// These times are beyond all that a record can store.
var infinity, minusInfinity = time.Unix(1<<60, 0), time.Unix(-1<<60, 0)

// Compare returns the order of two quantities, or false if they have none.
func (q Quantity) Compare(other Quantity) (order int, ok bool) {
	monthsMeetUnits := q.hasMonths && other.Unit.IsTime() || other.hasMonths && q.Unit.IsTime()
	if q.Kind == "" || q.Kind != other.Kind || monthsMeetUnits {
		return 0, false
	}
	if q.Kind == Decimal {
		return compareDecimals(q.Number, other.Number), true
	}
	order = q.Time.Compare(other.Time)
	if order == 0 && (q.ZoneCounts || other.ZoneCounts) {
		_, offset := q.Time.Zone()
		_, otherOffset := other.Time.Zone()
		order = cmp.Compare(otherOffset, offset)
	}
	return order, true
}

// compareDecimals takes a time that depends on the number of digits, and not on the scales.
func compareDecimals(a, b decimal.Number) int {
	sign := a.Unscaled.Sign()
	if sign != b.Unscaled.Sign() || sign == 0 || a.Scale == b.Scale {
		return a.Unscaled.Cmp(b.Unscaled)
	}
	one, other := new(big.Int).Abs(a.Unscaled).String(), new(big.Int).Abs(b.Unscaled).String()
	magnitude := cmp.Compare(int64(len(one))-int64(a.Scale), int64(len(other))-int64(b.Scale))
	return sign * cmp.Or(magnitude, strings.Compare(strings.TrimRight(one, "0"), strings.TrimRight(other, "0")))
}

func (t Time) quantity() Quantity {
	if t.IsClock() {
		return Quantity{Kind: Span, Time: t.Time}
	}
	return Quantity{Kind: Instant, Time: t.Time}
}

// ParseTemporal parses what ParseTime does, and the other times that databases have: infinity, years such as -0043 and
// +10000, times such as 24:00 and -838:59:59, and intervals such as P1Y2M3DT4H. The result has no Kind for other text.
func ParseTemporal(s string) Quantity {
	if t, ok := ParseTime(s); ok {
		return t.quantity()
	}
	switch {
	case len(s) < len("P1D") || len(s) > 100:
		return Quantity{}
	case s == "infinity":
		return Quantity{Kind: Instant, Time: infinity}
	case s == "-infinity":
		return Quantity{Kind: Instant, Time: minusInfinity}
	case len(s) == len("2024-02-29Z") && s[4] == '-' && s[10] == 'Z': // Debezium's IsoDate
		return ParseTemporal(s[:10])
	case s[0] == 'P':
		return parseInterval(s)
	}
	end := 1 + strings.IndexAny(s[1:], "-:")
	first, err := strconv.ParseInt(s[:end], 10, 40)
	switch {
	case err != nil:
	case s[end] == ':':
		if t, ok := ParseTime("00" + s[end:]); ok {
			span := time.Unix(t.Time.Unix()+max(first, -first)*3600, int64(t.Time.Nanosecond())).In(t.Time.Location())
			if s[0] == '-' {
				span = negated(span)
			}
			return Quantity{Kind: Span, Time: span}
		}
	case end > len("2024") && max(first, -first) < 1e9:
		similar := 2000 + int(first%400) // has the same leap day
		if t, ok := ParseTime(strconv.Itoa(similar) + s[end:]); ok {
			return Quantity{Kind: Instant, Time: t.Time.UTC().AddDate(int(first)-similar, 0, 0)}
		}
	}
	return Quantity{}
}

func negated(span time.Time) time.Time {
	return time.Unix(-span.Unix(), -int64(span.Nanosecond())).UTC()
}

var intervalPattern = sync.OnceValue(func() *regexp.Regexp {
	const pattern = `^P(?:#Y)?(?:#M)?(?:#W)?(?:#D)?(?:T(?:#H)?(?:#M)?(?:#(?:\.(\d{1,9}))?S)?)?$`
	return regexp.MustCompile(strings.ReplaceAll(pattern, "#", `(-?\d{1,10})`))
})

// parseInterval parses an interval in ISO 8601, each part of which has its own sign.
func parseInterval(s string) Quantity {
	parts := intervalPattern().FindStringSubmatch(s)
	if parts == nil {
		return Quantity{}
	}
	parts[8] = (parts[8] + "000000000")[:9]
	var n [9]int64
	for i := range n {
		n[i], _ = strconv.ParseInt(parts[i], 10, 64) // a part that is left out is 0
	}
	months, nanos := 12*n[1]+n[2], n[8]
	if strings.HasPrefix(parts[7], "-") {
		nanos = -nanos
	}
	days := 30*months + 7*n[3] + n[4]
	seconds := ((24*days+n[5])*60+n[6])*60 + n[7]
	return Quantity{Kind: Span, Time: time.Unix(seconds, nanos).UTC(), hasMonths: months != 0}
}
