package value

import (
	"strings"
	"time"
)

const secondsPerDay = 24 * 60 * 60

// ParseISO parses a date, or a date and a time with or without an offset, as in ISO 8601. A space may stand for the T.
// The value's kind is the one that the text has, or Null if it is none of these.
func ParseISO(text string) Value {
	const dateLength, minutesLength = len("2006-01-02"), len("2006-01-02T15:04")
	if len(text) < dateLength || text[4] != '-' || text[7] != '-' {
		return Value{}
	}
	if len(text) == dateLength {
		return parseAs(Date, time.DateOnly, text)
	}
	if len(text) < minutesLength || text[13] != ':' {
		return Value{}
	}
	if text[dateLength] == ' ' {
		text = text[:dateLength] + "T" + text[dateLength+1:]
	}
	if strings.HasSuffix(text, "Z") && len(text) > minutesLength+1 {
		return parseAs(TimestampLTZ, time.RFC3339, text)
	}
	hasSeconds, offset := strings.HasPrefix(text[minutesLength:], ":"), strings.IndexAny(text[minutesLength:], "Z+-")
	if offset < 0 && hasSeconds {
		return parseAs(Timestamp, time.RFC3339, text+"Z") // package time has a much faster path for this layout
	}
	layout := "2006-01-02T15:04"
	if offset < 0 {
		return parseAs(Timestamp, layout, text)
	} else if hasSeconds {
		layout += ":05"
	}
	switch len(text) - minutesLength - offset {
	case len("+01"):
		layout += "Z07"
	case len("+0100"):
		layout += "Z0700"
	default:
		layout += "Z07:00"
	}
	return parseAs(TimestampLTZ, layout, text)
}

// ParseUsualISO is a faster ParseISO for a time with seconds, in UTC or without a zone. It returns NULL for all other text.
func ParseUsualISO(text []byte) Value {
	const usual = "2006-01-02T15:04:05"
	if len(text) < len(usual) || text[4] != '-' || text[7] != '-' || text[10] != 'T' && text[10] != ' ' || text[13] != ':' || text[16] != ':' {
		return Value{}
	}
	kind, fraction := Timestamp, text[len(usual):]
	if text[len(text)-1] == 'Z' && len(fraction) > 0 {
		kind, fraction = TimestampLTZ, fraction[:len(fraction)-1]
	}
	nanos := 0
	if places := len(fraction) - 1; places >= 1 && places <= TimeDigits && fraction[0] == '.' {
		nanos = digitsOf(fraction[1:]) * int(powersOfTen[TimeDigits-places])
	} else if len(fraction) > 0 {
		return Value{}
	}
	year, month, day := digitsOf(text[:4]), digitsOf(text[5:7]), digitsOf(text[8:10])
	hour, minute, second := digitsOf(text[11:13]), digitsOf(text[14:16]), digitsOf(text[17:19])
	if min(year, month-1, day-1, hour, minute, second, nanos) < 0 || month > 12 || hour > 23 || minute > 59 || second > 59 {
		return Value{}
	}
	t := time.Date(year, time.Month(month), day, hour, minute, second, nanos, time.UTC)
	if isPastMonth := day > 28 && t.Day() != day; isPastMonth {
		return Value{}
	}
	return NewTime(kind, t)
}

// digitsOf returns -1 unless the text has only digits.
func digitsOf(text []byte) (n int) {
	for _, c := range text {
		if c < '0' || c > '9' {
			return -1
		}
		n = 10*n + int(c-'0')
	}
	return n
}

// ParseTimeOfDay parses a TIME such as 14:30 or 14:30:15.5. It returns NULL for other text.
func ParseTimeOfDay(text string) Value {
	layout := time.TimeOnly
	if strings.Count(text, ":") == 1 {
		layout = "15:04"
	}
	return parseAs(Time, time.DateOnly+" "+layout, "1970-01-01 "+text)
}

func parseAs(k Kind, layout, text string) Value {
	t, err := time.Parse(layout, text)
	if err != nil {
		return Value{}
	}
	return NewTime(k, t)
}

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
