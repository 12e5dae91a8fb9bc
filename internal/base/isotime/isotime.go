// Package isotime parses dates and times in ISO 8601, without allocating.
//
// Parse always accepts these forms, in which a space may stand for the T:
//
//	2024-02-29
//	2024-02-29T13:30
//	2024-02-29T13:30:00.5    the fraction may also follow a comma
//	2024-02-29T13:30:00Z     or +01, +0100 or +01:00, with or without seconds
//	13:30:00.5+01:00         a time of day, in the same forms
//
// Each caller names the other spellings that it accepts. Whether a text is a time decides the type of a column and the
// result of a stored query, so a spelling must not be added for all callers at once.
package isotime

import "time"

// Spellings is a set of optional spellings.
type Spellings uint8

const (
	// LowerCase accepts t and z.
	LowerCase Spellings = 1 << iota
	// ShortHour accepts an hour of one digit, as in 9:30.
	ShortHour
	// Basic accepts a timestamp without hyphens and colons, as in 20240229T133000+0100. It must have seconds.
	Basic
	// LongFraction drops the digits after the nanoseconds. Without it, they must be zeros.
	LongFraction
)

// Parts is the set of the parts that a text has. It is empty for an invalid text.
type Parts uint8

// The parts of a text. Only a Clock can have a Zone.
const (
	Date Parts = 1 << iota
	Clock
	Zone
)

// Time is the result of Parse. Without a Zone it is in UTC, and without a Date it is on 1 January 1970.
type Time struct {
	Unix  int64 // seconds since 1970
	Nanos int32
	Parts Parts
	form  form // the compiler keeps a struct in registers only if it has at most four fields
}

type form struct {
	offset int16 // in minutes
	digits uint8
}

// Digits returns the length of the fraction, including zeros at its end, up to 9.
func (t Time) Digits() int { return int(t.form.digits) }

// Time returns t with the offset that the text has.
func (t Time) Time() time.Time {
	zone := time.UTC
	if t.form.offset != 0 {
		zone = time.FixedZone("", 60*int(t.form.offset))
	}
	return time.Unix(t.Unix, int64(t.Nanos)).In(zone)
}

// Text is what Parse reads.
type Text interface{ string | []byte }

// Parse returns the zero Time unless all of text is a date, a time of day or a timestamp.
func Parse[T Text](text T, accepted Spellings) Time {
	var year, month, day, end int
	isBasic := false
	switch {
	case len(text) >= len("2024-02-29") && text[4] == '-' && text[7] == '-':
		year, month, day, end = leadingYear(text), pairAt(text, 5), pairAt(text, 8), len("2024-02-29")
	case accepted&Basic != 0 && len(text) >= len("20240229T133000") && leadingYear(text) >= 0:
		year, month, day, end = leadingYear(text), pairAt(text, 4), pairAt(text, 6), len("20240229")
		isBasic = true
	default:
		return parseClock(text, accepted, false)
	}
	if year < 0 || month < 1 || month > 12 || day < 1 || day > 28 && day > daysIn(year, month) {
		return Time{}
	}
	midnight := daysSince1970(year, month, day) * 24 * 60 * 60
	if end == len(text) {
		return Time{Unix: midnight, Parts: Date}
	}
	if c := text[end]; c != 'T' && c != ' ' && (c != 't' || accepted&LowerCase == 0) {
		return Time{}
	}
	t := parseClock(text[end+1:], accepted, isBasic)
	if t.Parts != 0 {
		t.Unix += midnight
		t.Parts |= Date
	}
	return t
}

func daysIn(year, month int) int {
	return int(daysSince1970(year, month+1, 1) - daysSince1970(year, month, 1))
}

// daysSince1970 is several times as fast as time.Date. It counts years from March, so that a leap day is the last of its
// year, and from 400 years before the year 0, so that they are positive. The month 13 is the next January.
func daysSince1970(year, month, day int) int64 {
	const daysBefore1970 = 865565
	years, months := uint32(year+400), uint32(month-3)
	if month < 3 {
		years, months = years-1, months+12
	}
	leapDays := years/4 - years/100 + years/400
	return int64(365*years+leapDays+(153*months+2)/5) + int64(day-1) - daysBefore1970
}

// parseClock parses a time of day and its zone.
func parseClock[T Text](text T, accepted Spellings, isBasic bool) Time {
	var hour, minute, second, at int
	hasSeconds := isBasic
	switch {
	case isBasic:
		hour, minute, second, at = pairAt(text, 0), pairAt(text, 2), pairAt(text, 4), len("133000")
	case len(text) > 2 && text[2] == ':':
		hour, minute, at = pairAt(text, 0), pairAt(text, 3), len("13:30")
	case len(text) > 1 && text[1] == ':' && isDigit(text[0]) && accepted&ShortHour != 0:
		hour, minute, at = int(text[0]-'0'), pairAt(text, 2), len("9:30")
	default:
		return Time{}
	}
	if !isBasic && at < len(text) && text[at] == ':' {
		second, hasSeconds = pairAt(text, at+1), true
		at += len(":00")
	}
	if hour|minute|second < 0 || hour > 23 || minute > 59 || second > 59 {
		return Time{}
	}
	t := Time{Unix: int64(hour*3600 + minute*60 + second), Parts: Clock}
	if hasSeconds && at+1 < len(text) && (text[at] == '.' || text[at] == ',') && isDigit(text[at+1]) {
		var nanos int32
		digits := 0
		for at++; at < len(text) && isDigit(text[at]); at++ {
			if digits < len(nanosPerDigit) {
				nanos += int32(text[at]-'0') * nanosPerDigit[digits]
				digits++
			} else if text[at] != '0' && accepted&LongFraction == 0 {
				return Time{}
			}
		}
		t.Nanos, t.form.digits = nanos, uint8(digits)
	}
	if at == len(text) {
		return t
	}
	t.Parts |= Zone
	if at+1 == len(text) && (text[at] == 'Z' || text[at] == 'z' && accepted&LowerCase != 0) {
		return t
	}
	offset, ok := parseOffset(text[at:], isBasic)
	if !ok {
		return Time{}
	}
	t.Unix -= int64(60 * offset)
	t.form.offset = int16(offset)
	return t
}

var nanosPerDigit = [...]int32{1e8, 1e7, 1e6, 1e5, 1e4, 1e3, 100, 10, 1}

// parseOffset returns minutes. Like package time, it accepts up to 24 hours and 60 minutes.
func parseOffset[T Text](text T, isBasic bool) (offset int, ok bool) {
	hours, minutes := pairAt(text, 1), -1
	switch {
	case len(text) == len("+01"):
		minutes = 0
	case len(text) == len("+0100"), len(text) == len("+01:00") && text[3] == ':' && !isBasic:
		minutes = pairAt(text, len(text)-2)
	}
	if hours|minutes < 0 || hours > 24 || minutes > 60 {
		return 0, false
	}
	if text[0] == '-' {
		return -(60*hours + minutes), true
	}
	return 60*hours + minutes, text[0] == '+'
}

// leadingYear returns -1 unless text begins with four digits.
func leadingYear[T Text](text T) int {
	century, year := pairAt(text, 0), pairAt(text, 2)
	if century|year < 0 {
		return -1
	}
	return 100*century + year
}

// pairAt returns the number that two digits spell, or -1 if text does not have them.
func pairAt[T Text](text T, at int) int {
	if at+1 >= len(text) || !isDigit(text[at]) || !isDigit(text[at+1]) {
		return -1
	}
	return 10*int(text[at]-'0') + int(text[at+1]-'0')
}

func isDigit(c byte) bool { return c-'0' <= 9 }
