package pgvalue

import (
	"encoding/binary"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// ErrTimeRange is for the times that PostgreSQL would print in another form.
var ErrTimeRange = failf(syntax.DatetimeFieldOverflow, "the time is not in the years 1 to 9999")

// InRange returns a time, or ErrTimeRange.
func InRange(v value.Value) (value.Value, error) {
	if year := v.Time().Year(); year < 1 || year > 9999 {
		return value.Value{}, ErrTimeRange
	}
	return v, nil
}

// FromWall is like value.FromWall, but a reading that the clocks show twice is the second of them.
func FromWall(k value.Kind, wall time.Time, zone *time.Location) (value.Value, error) {
	const margin = 26 * time.Hour // more than any offset
	if k == value.TimestampLTZ {
		after := value.Offset(wall.Add(margin), zone)
		if moment := wall.Add(-after); value.Offset(moment, zone) == after {
			return InRange(value.NewTime(k, moment))
		}
	}
	return InRange(value.FromWall(k, wall, zone))
}

// The lengths of units in microseconds. Where a month needs one, it has 30 days.
const (
	Second       = 1_000_000
	Minute       = 60 * Second
	Hour         = 60 * Minute
	Day          = 24 * Hour
	DaysPerMonth = 30
)

// Interval has three parts, since neither a month nor a day has a fixed length.
type Interval struct{ Months, Days, Micros int64 }

// ErrIntervalRange is for an interval with a part of more than 20,000 years. With that limit, the sum of the parts fits an int64.
var ErrIntervalRange = failf(syntax.DatetimeFieldOverflow, "the interval is out of range")

const maxIntervalDays = 20_000 * 366

// Length returns the microseconds by which intervals are compared.
func (i Interval) Length() int64 { return (i.Months*DaysPerMonth+i.Days)*Day + i.Micros }

// Value returns BYTES that begin with the length, and so have the order of intervals.
func (i Interval) Value() (value.Value, error) {
	fits := func(n, most int64) bool { return n >= -most && n <= most }
	if !fits(i.Months, maxIntervalDays/DaysPerMonth) || !fits(i.Days, maxIntervalDays) || !fits(i.Micros, maxIntervalDays*Day) {
		return value.Value{}, ErrIntervalRange
	}
	b := binary.BigEndian.AppendUint64(nil, uint64(i.Length()^math.MinInt64))
	b = binary.BigEndian.AppendUint32(b, uint32(i.Months))
	return value.NewBytes(string(binary.BigEndian.AppendUint32(b, uint32(i.Days)))), nil
}

// IntervalOf is the reverse of Value.
func IntervalOf(v value.Value) Interval {
	b := []byte(v.Text())
	i := Interval{Months: int64(int32(binary.BigEndian.Uint32(b[8:]))), Days: int64(int32(binary.BigEndian.Uint32(b[12:])))}
	i.Micros = int64(binary.BigEndian.Uint64(b)) ^ math.MinInt64 - i.Length()
	return i
}

// appendText has the interval style postgres, in which a positive part after a negative one has its sign.
func (i Interval) appendText(b []byte) []byte {
	var parts []string
	sign := ""
	add := func(n int64, unit string) {
		if n == 0 {
			return
		} else if n != 1 {
			unit += "s"
		}
		if n < 0 {
			parts, sign = append(parts, fmt.Sprintf("%d %s", n, unit)), "+"
		} else {
			parts, sign = append(parts, fmt.Sprintf("%s%d %s", sign, n, unit)), ""
		}
	}
	add(i.Months/12, "year")
	add(i.Months%12, "mon")
	add(i.Days, "day")
	if i.Micros < 0 {
		sign, i.Micros = "-", -i.Micros
	}
	if i.Micros != 0 || parts == nil {
		parts = append(parts, fmt.Sprintf("%s%02d%s", sign, i.Micros/Hour, time.UnixMicro(i.Micros).UTC().Format(":04:05.999999")))
	}
	return append(b, strings.Join(parts, " ")...)
}

var (
	intervalAmount = regexp.MustCompile(`^ *([-+]?\d{1,15}(?:\.\d*)?) *([a-z]+|$)`)
	intervalClock  = regexp.MustCompile(`^ *([-+]?)(\d{1,8}):([0-5]?\d)(?::([0-5]?\d(?:\.\d*)?))?$`)
	intervalUnits  = func() map[string]Interval {
		all := map[string]Interval{"": {Micros: Second}}
		for names, unit := range map[string]Interval{ // any order
			"us usec usecs microsecond microseconds": {Micros: 1}, "ms msec msecs millisecond milliseconds": {Micros: 1000},
			"s sec secs second seconds": {Micros: Second}, "m min mins minute minutes": {Micros: Minute},
			"h hr hrs hour hours": {Micros: Hour}, "d day days": {Days: 1}, "w week weeks": {Days: 7},
			"mon mons month months": {Months: 1}, "y yr yrs year years": {Months: 12},
		} {
			for name := range strings.FieldsSeq(names) {
				all[name] = unit
			}
		}
		return all
	}()
)

// parseInterval takes amounts with their units, and then the reading of a clock.
func parseInterval(text string) (value.Value, error) {
	var sum Interval
	isValid, isSeen := text != "", map[Interval]bool{}
	add := func(digits string, unit Interval) {
		amount, _ := strconv.ParseFloat(digits, 64) // the patterns allow no error
		whole, fraction := math.Modf(amount)
		days, rest := math.Modf(fraction * float64(unit.Days))
		isShort := math.Abs(amount*float64(unit.Length())) <= maxIntervalDays*Day
		isValid = isValid && isShort && unit != Interval{} && !isSeen[unit] && (unit.Months == 0 || fraction == 0)
		isSeen[unit] = true
		sum.Months += int64(whole) * unit.Months
		sum.Days += int64(whole)*unit.Days + int64(days)
		sum.Micros += int64(whole)*unit.Micros + int64(math.RoundToEven(fraction*float64(unit.Micros)+rest*Day))
	}
	for rest := text; rest != "" && isValid; {
		if match := intervalClock.FindStringSubmatch(rest); match != nil {
			for i, micros := range []int64{Hour, Minute, Second} {
				add(match[1]+"0"+match[2+i], Interval{Micros: micros})
			}
			break
		}
		match := intervalAmount.FindStringSubmatch(rest)
		if isValid = match != nil; isValid {
			add(match[1], intervalUnits[match[2]])
			rest = rest[len(match[0]):]
		}
	}
	if !isValid {
		return value.Value{}, failf(syntax.InvalidDatetimeFormat, "invalid input syntax for type interval").
			Try("write it as in '1 month 2 days', '90 min' or '1 day 12:00:00'")
	}
	return sum.Value()
}
