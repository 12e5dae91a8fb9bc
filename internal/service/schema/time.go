package schema

import (
	"fmt"
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/isotime"
)

// TimeUnit says what a number that stands for a time counts. The zero value is for other numbers.
type TimeUnit struct {
	length time.Duration
	clock  bool // the number counts from midnight, not from 1970
}

const day = 24 * time.Hour

// The units of dates, of timestamps, and of times of day.
var (
	Days                                 = TimeUnit{day, false}
	Millis, Micros, Nanos                = TimeUnit{time.Millisecond, false}, TimeUnit{time.Microsecond, false}, TimeUnit{time.Nanosecond, false}
	ClockMillis, ClockMicros, ClockNanos = TimeUnit{time.Millisecond, true}, TimeUnit{time.Microsecond, true}, TimeUnit{time.Nanosecond, true}
)

// IsTime reports whether u is the unit of a time.
func (u TimeUnit) IsTime() bool { return u.length != 0 }

// Convert returns the time n in another unit. ok is false if that unit cannot express it. If either number is not a
// time, n stays as it is.
func (u TimeUnit) Convert(n int64, to TimeUnit) (_ int64, ok bool) {
	switch {
	case u == to || !u.IsTime() || !to.IsTime():
		return n, true
	case u.clock != to.clock:
		return 0, false
	case u.length > to.length:
		factor := int64(u.length / to.length)
		return n * factor, n*factor/factor == n
	}
	factor := int64(to.length / u.length)
	return n / factor, n%factor == 0
}

// Time returns the time that n stands for, in UTC. A time of day is on 1 January 1970.
func (u TimeUnit) Time(n int64) time.Time {
	if u == Days {
		return time.Unix(n*int64(day/time.Second), 0).UTC()
	}
	perSecond := int64(time.Second / u.length)
	return time.Unix(n/perSecond, n%perSecond*int64(u.length)).UTC()
}

// count is the inverse of Time. It reports false if t is between two numbers, or out of range.
func (u TimeUnit) count(t time.Time) (int64, bool) {
	n := big.NewInt(t.Unix())
	n.Mul(n, big.NewInt(int64(time.Second))).Add(n, big.NewInt(int64(t.Nanosecond())))
	n, rest := n.QuoRem(n, big.NewInt(int64(u.length)), new(big.Int))
	return n.Int64(), rest.Sign() == 0 && n.IsInt64()
}

// format returns a time in ISO 8601, with one digit after the point for each that the unit has. It reports false for a
// year without four digits, and for a time of day outside the day.
func (u TimeUnit) format(n int64, local bool) (string, bool) {
	t, fraction := u.Time(n), ".000000000"
	switch u.length {
	case time.Millisecond:
		fraction = ".000"
	case time.Microsecond:
		fraction = ".000000"
	}
	layout := "2006-01-02T15:04:05" + fraction
	switch {
	case u.clock:
		return t.Format("15:04:05" + fraction), n >= 0 && n < int64(day/u.length)
	case u == Days:
		layout = time.DateOnly
	case !local:
		layout += "Z"
	}
	return t.Format(layout), t.Year() >= 1 && t.Year() <= 9999
}

// parse is the inverse of format. It never rounds, and never guesses a time zone.
func (u TimeUnit) parse(v *value, local bool) (int64, error) {
	t, ok := ParseTime(v.textOr(""))
	if !ok || t.Unit.clock != u.clock || (t.Unit == Days) != (u == Days) || t.zoned != (!u.clock && u != Days && !local) {
		sample, _ := u.count(time.Date(2024, 2, 29, 13, 30, 0, 0, time.UTC).Truncate(u.length))
		if u.clock {
			sample %= int64(day / u.length)
		}
		example, _ := u.format(sample, local)
		return 0, expected(fmt.Sprintf("a valid time in the form %q", example), v)
	}
	n, ok := u.count(t.Time)
	if !ok {
		return 0, fmt.Errorf("the time %v is out of range, or is more precise than %v", preview{v}, u.length)
	}
	return n, nil
}

// Time is a date, a time of day or a timestamp that was written in ISO 8601.
type Time struct {
	Time  time.Time // in UTC if the text has no time zone; on 1 January 1970 for a time of day
	Unit  TimeUnit  // the largest unit that has all digits of the text
	zoned bool
}

// IsClock reports whether t is a time of day.
func (t Time) IsClock() bool { return t.Unit.clock }

// Number returns the number that Avro stores for a time that Decode has shown.
func (t Time) Number() (int64, bool) { return t.Unit.count(t.Time) }

// ParseTime parses a time such as 2024-02-29, 13:30:00.5 or 2024-02-29T13:30+01:00.
func ParseTime(s string) (Time, bool) {
	const maxLength = 64
	t := isotime.Parse(s, isotime.LowerCase)
	if t.Parts == 0 || len(s) > maxLength {
		return Time{}, false
	}
	unit := TimeUnit{length: time.Nanosecond, clock: t.Parts&isotime.Date == 0}
	switch {
	case t.Parts == isotime.Date:
		unit = Days
	case t.Digits() <= 3:
		unit.length = time.Millisecond
	case t.Digits() <= 6:
		unit.length = time.Microsecond
	}
	return Time{Time: t.Time(), Unit: unit, zoned: t.Parts&isotime.Zone != 0}, true
}

// formatDuration returns an Avro duration in ISO 8601. The three parts are independent, because months and days vary in
// length.
func formatDuration(months, days, ms uint32) string {
	return fmt.Sprintf("P%dM%dDT%d.%03dS", months, days, ms/1000, ms%1000)
}

var durationPattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(strings.ReplaceAll(`^P(?:#Y)?(?:#M)?(?:#W)?(?:#D)?(?:T(?:#H)?(?:#M)?(?:#(?:\.(\d{1,3})0*)?S)?)?$`, "#", `(\d{1,10})`))
})

// parseDuration returns the months, days and milliseconds of a duration in ISO 8601.
func parseDuration(s string) (parts [3]uint32, ok bool) {
	m := durationPattern().FindStringSubmatch(s)
	if m == nil || s == "P" || strings.HasSuffix(s, "T") {
		return parts, false
	}
	m[8] = (m[8] + "000")[:3]
	var n [9]uint64
	for i := range n {
		n[i], _ = strconv.ParseUint(m[i], 10, 64) // a part that is left out is 0
	}
	for i, sum := range []uint64{12*n[1] + n[2], 7*n[3] + n[4], ((60*n[5]+n[6])*60+n[7])*1000 + n[8]} {
		if sum > math.MaxUint32 {
			return parts, false
		}
		parts[i] = uint32(sum)
	}
	return parts, true
}
