package jdbc

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// reading is a date, a time or both, as a text has them. Package time cannot parse years before 1 or after 9999, or 24:00.
type reading struct {
	day            time.Time // midnight in UTC
	seconds, nanos int64     // since midnight; both are negative for a negative time
	offset         int64     // in seconds

	hasDate, hasOffset bool
}

// parseReading parses ISO 8601, and the forms that the databases print.
func parseReading(text string) (r reading, ok bool) {
	text, isBC := strings.CutSuffix(text, " BC")
	s := scanner{rest: text}
	sign := s.sign()
	first := s.number()
	if s.skip('-') {
		year, month := int(sign*first), time.Month(s.number())
		s.expect('-')
		day := int(s.number())
		if isBC {
			year = 1 - year
		}
		r.day, r.hasDate = time.Date(year, month, day, 0, 0, 0, 0, time.UTC), true
		if _, m, d := r.day.Date(); m != month || d != day {
			return r, false
		}
		if !s.skip(' ') && !s.skip('T') {
			return r, s.ended()
		}
		sign, first = 1, s.number()
	}
	s.expect(':')
	r.seconds = sign * (first*3600 + s.minutes())
	r.nanos = sign * s.nanos()
	if r.hasOffset = s.rest != ""; r.hasOffset && !s.skip('Z') {
		sign, hours := s.sign(), s.number()
		if s.skip(':') {
			r.offset = sign * (hours*3600 + s.minutes())
		} else if r.offset = sign * hours * 3600; hours >= 100 { // such as +0530
			r.offset = sign * (hours/100*3600 + hours%100*60)
		}
	}
	return r, s.ended()
}

// wall returns the date and the time, as if they were in UTC.
func (r reading) wall() time.Time { return time.Unix(r.day.Unix()+r.seconds, r.nanos).UTC() }

// instant returns the point in time. The zone applies if the text has no offset.
func (r reading) instant(zone *time.Location) time.Time {
	if r.hasOffset {
		return r.wall().Add(-time.Duration(r.offset) * time.Second)
	}
	return inZone(r.wall(), zone)
}

// impliesOffset reports whether r means the same in a zone, if its offset is dropped.
func (r reading) impliesOffset(zone *time.Location) bool {
	if !r.hasDate {
		return !r.hasOffset || r.offset == 0 && zone == time.UTC
	}
	return r.instant(zone).Equal(inZone(r.wall(), zone))
}

// scanner reads a text from left to right, and remembers whether something was missing.
type scanner struct {
	rest   string
	failed bool
}

func (s *scanner) ended() bool { return !s.failed && s.rest == "" }

func (s *scanner) skip(c byte) bool {
	found := s.rest != "" && s.rest[0] == c
	if found {
		s.rest = s.rest[1:]
	}
	return found
}

func (s *scanner) expect(c byte) { s.failed = !s.skip(c) || s.failed }

func (s *scanner) sign() int64 {
	if s.skip('-') {
		return -1
	}
	s.skip('+')
	return 1
}

func (s *scanner) number() (n int64) {
	const mostDigits = 12
	count := 0
	for ; count < len(s.rest) && isDigit(s.rest[count]); count++ {
		n = 10*n + int64(s.rest[count]-'0')
	}
	s.rest, s.failed = s.rest[count:], s.failed || count == 0 || count > mostDigits
	return n
}

// minutes reads 04 or 04:05, and returns seconds.
func (s *scanner) minutes() int64 {
	seconds := 60 * s.number()
	if s.skip(':') {
		seconds += s.number()
	}
	return seconds
}

// nanos reads the fraction of a second, if there is one.
func (s *scanner) nanos() int64 {
	if !s.skip('.') {
		return 0
	}
	before := len(s.rest)
	n := s.number()
	digits := before - len(s.rest)
	for range 9 - digits {
		n *= 10
	}
	s.failed = s.failed || digits > 9
	return n
}

// quoted reads a string in the syntax of PostgreSQL's arrays and of hstore.
func (s *scanner) quoted() string {
	s.expect('"')
	var text []byte
	for s.rest != "" && s.rest[0] != '"' {
		if s.skip('\\'); s.rest != "" {
			text, s.rest = append(text, s.rest[0]), s.rest[1:]
		}
	}
	s.expect('"')
	return string(text)
}

// span is an interval. Records do not tell a day from 24 hours.
type span struct{ months, seconds, nanos int64 }

func (s span) normalized() span {
	s.seconds, s.nanos = s.seconds+s.nanos/1e9, s.nanos%1e9
	if s.nanos < 0 {
		s.seconds, s.nanos = s.seconds-1, s.nanos+1e9
	}
	return s
}

// parseSpan parses an interval as PostgreSQL prints it, such as "1 year -3 days +04:05:06.7".
func parseSpan(text string) (total span, ok bool) {
	for text != "" {
		var word, unit string
		word, text, _ = strings.Cut(text, " ")
		if clock, isClock := parseReading(word); isClock && !clock.hasDate && !clock.hasOffset {
			total.seconds, total.nanos = total.seconds+clock.seconds, clock.nanos
			continue
		}
		unit, text, _ = strings.Cut(text, " ")
		n, err := strconv.ParseInt(word, 10, 32)
		size, isUnit := spanUnits[strings.TrimSuffix(unit, "s")]
		if err != nil || !isUnit {
			return total, false
		}
		total.months, total.seconds = total.months+n*size.months, total.seconds+n*size.seconds
	}
	return total.normalized(), true
}

var spanUnits = map[string]span{"year": {months: 12}, "mon": {months: 1}, "day": {seconds: 86400}}

// parseISOSpan parses an interval such as P1Y2M3DT4H5M6.7S.
func parseISOSpan(text string) (total span, ok bool) {
	s := scanner{rest: text}
	s.expect('P')
	for inClock := false; s.rest != "" && !s.failed; {
		inClock = s.skip('T') || inClock
		sign := s.sign()
		n, nanos := sign*s.number(), sign*s.nanos()
		switch {
		case s.skip('S'):
			total.seconds, total.nanos = total.seconds+n, nanos
		case nanos != 0:
			return total, false
		case s.skip('Y'):
			total.months += 12 * n
		case s.skip('D'):
			total.seconds += 86400 * n
		case s.skip('H'):
			total.seconds += 3600 * n
		case inClock:
			s.expect('M')
			total.seconds += 60 * n
		default:
			s.expect('M')
			total.months += n
		}
	}
	return total.normalized(), s.ended()
}

var (
	printedInstant = regexp.MustCompile(`\d{4,}-\d\d-\d\d \d\d:\d\d:\d\d(\.\d+)?[-+]\d\d(:\d\d){0,2}( BC)?`)
	printedSpan    = regexp.MustCompile(`[\\"]*(\bPT?-?\d[-.\dYMDTHS]+|([-+]?\d+ (year|mon|day)s? ?|[-+]?\d+:\d\d:\d\d(\.\d+)?)+)[\\"]*`)
)

// withoutStyle rewrites the parts of a PostgreSQL range, row or array that depend on the session: points in time and intervals.
func withoutStyle(text string) string {
	text = printedInstant.ReplaceAllStringFunc(text, func(printed string) string {
		if r, ok := parseReading(printed); ok {
			return fmt.Sprint("@", r.instant(time.UTC).Unix(), ".", r.nanos)
		}
		return printed
	})
	return printedSpan.ReplaceAllStringFunc(text, func(printed string) string {
		if s, ok := parseAnySpan(strings.Trim(printed, `\"`)); ok {
			return fmt.Sprint(s)
		}
		return printed
	})
}

func parseAnySpan(text string) (span, bool) {
	if strings.HasPrefix(text, "P") {
		return parseISOSpan(text)
	}
	return parseSpan(text)
}
