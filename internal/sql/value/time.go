package value

import (
	"regexp"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/isotime"
)

const secondsPerDay = 24 * 60 * 60

// ParseISO parses a date, or a date and a time with or without an offset, as in ISO 8601. A space may stand for the T.
// The value's kind is the one that the text has, or Null if it is none of these.
func ParseISO[T isotime.Text](text T) Value {
	switch t := isotime.Parse(text, isotime.LongFraction); t.Parts {
	case isotime.Date:
		return newTime(Date, t.Unix, 0)
	case isotime.Date | isotime.Clock:
		return newTime(Timestamp, t.Unix, t.Nanos)
	case isotime.Date | isotime.Clock | isotime.Zone:
		return newTime(TimestampLTZ, t.Unix, t.Nanos)
	}
	return Value{}
}

// ParseTimeOfDay parses a TIME such as 9:30 or 14:30:15.5. It returns NULL for other text.
func ParseTimeOfDay(text string) Value {
	t := isotime.Parse(strings.TrimLeft(text, " "), isotime.ShortHour|isotime.LongFraction)
	if t.Parts != isotime.Clock {
		return Value{}
	}
	return newTime(Time, t.Unix, t.Nanos)
}

// spanText matches a TIME that is no time of day. PostgreSQL has 24:00:00, and MySQL's reach from -838:59:59 to 838:59:59.
var spanText = regexp.MustCompile(`^(-?)(\d{2,3}):([0-5]\d):([0-5]\d(?:\.\d{1,9})?)$`)

// ParseStoredTime is ParseTimeOfDay for the values in records, which can also be negative, or longer than a day.
func ParseStoredTime(text string) Value {
	if v := ParseTimeOfDay(text); !v.IsNull() {
		return v
	}
	parts := spanText.FindStringSubmatch(text)
	if parts == nil {
		return Value{}
	}
	d, _ := time.ParseDuration(parts[1] + parts[2] + "h" + parts[3] + "m" + parts[4] + "s") // the pattern allows no error
	return NewTime(Time, time.Unix(0, int64(d)))
}

// IsBeyondDay reports whether a value is a TIME that no clock shows.
func (v Value) IsBeyondDay() bool { return v.Kind() == Time && (v.n < 0 || v.n >= secondsPerDay) }

// SinceMidnight returns the length of a TIME.
func (v Value) SinceMidnight() time.Duration { return time.Duration(v.Time().UnixNano()) }

// Wall returns the reading of a clock for a value of any time kind, as a time in UTC. Only a TIMESTAMP_LTZ depends on the zone.
func (v Value) Wall(zone *time.Location) time.Time {
	t := v.Time()
	if v.Kind() != TimestampLTZ {
		return t
	}
	return t.Add(Offset(t, zone))
}

// Offset returns how far a zone is ahead of UTC at a moment.
func Offset(t time.Time, zone *time.Location) time.Duration {
	_, seconds := t.In(zone).Zone()
	return time.Duration(seconds) * time.Second
}

// Moment returns when the clocks of a zone show a reading. If they show it twice, it returns the first time. If they skip it,
// it returns the time at which a clock that was not set forward shows it, and reports that.
func Moment(wall time.Time, zone *time.Location) (moment time.Time, isSkipped bool) {
	const margin = 26 * time.Hour // more than any offset
	before, after := Offset(wall.Add(-margin), zone), Offset(wall.Add(margin), zone)
	for _, offset := range [...]time.Duration{before, after} {
		if moment = wall.Add(-offset); Offset(moment, zone) == offset {
			return moment, false
		}
	}
	return wall.Add(-before), true
}

// FromWall is the reverse of Wall. It drops the parts of the reading that the kind does not have.
func FromWall(k Kind, wall time.Time, zone *time.Location) Value {
	v := NewTime(k, wall)
	switch sinceMidnight := FloorMod(v.n, secondsPerDay); k {
	case Date:
		return newTime(k, v.n-sinceMidnight, 0)
	case Time:
		v.n = sinceMidnight
	case TimestampLTZ:
		moment, _ := Moment(wall, zone)
		return NewTime(k, moment)
	}
	return v
}

// FloorMod returns the remainder of a division that rounds down, which is never negative.
func FloorMod(n, divisor int64) int64 { return (n%divisor + divisor) % divisor }

// As converts a time to another time kind.
func (v Value) As(k Kind, zone *time.Location) Value {
	if v.Kind() == k {
		return v
	}
	return FromWall(k, v.Wall(zone), zone)
}

// TimeDigits is the precision of all times.
const TimeDigits = 9

// Seconds returns a time as a DECIMAL: its seconds since 1970, with their fraction.
func (v Value) Seconds() Value {
	seconds, _ := Add(smallDecimal(v.n, 0), smallDecimal(int64(v.nanos()), TimeDigits).trimmed()) // it has few digits
	return seconds
}
