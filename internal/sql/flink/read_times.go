package flink

// Flink parses times with Java's DateTimeFormatter. Dates, and timestamps of ISO 8601 without a zone, must exist. Its other formats take
// the last day of a month for a later one, and allow 24:00:00.

import (
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/value"
)

// parseTime reports false for a kind that is no time.
func parseTime(text string, kind value.Kind, isISO bool) (_ value.Value, fits bool) {
	const day, dateLength = 24 * time.Hour, len(time.DateOnly)
	switch kind {
	case value.Date:
		date, fits := parseDate(text, true)
		return value.NewTime(kind, date), fits
	case value.Time:
		clock, fits := parseClock(text, false)
		return value.NewTime(kind, time.Unix(0, 0).Add((clock % day).Truncate(time.Second))), fits
	case value.TimestampLTZ:
		if text, fits = strings.CutSuffix(text, "Z"); !fits {
			return value.Value{}, false
		}
	}
	if !kind.IsTime() || len(text) <= dateLength {
		return value.Value{}, false
	}
	isStrict, separator := isISO && kind == value.Timestamp, text[dateLength]
	hasSeparator := separator == ' ' && !isISO || separator == 'T' && isISO || separator == 't' && isStrict
	date, hasDate := parseDate(text[:dateLength], isStrict)
	clock, hasClock := parseClock(text[dateLength+1:], isISO)
	return value.NewTime(kind, date.Add(clock)), hasSeparator && hasDate && hasClock && (clock < day || !isStrict)
}

// hasShape reports whether a text equals a shape in which 0 stands for any digit.
func hasShape(text, shape string) bool {
	for i := range min(len(text), len(shape)) {
		if isDigit := text[i] >= '0' && text[i] <= '9'; isDigit != (shape[i] == '0') || !isDigit && text[i] != shape[i] {
			return false
		}
	}
	return len(text) == len(shape)
}

// digitsOf takes only digits.
func digitsOf(text string) (n int) {
	for _, digit := range []byte(text) {
		n = 10*n + int(digit-'0')
	}
	return n
}

func parseDate(text string, isStrict bool) (_ time.Time, fits bool) {
	if !hasShape(text, "0000-00-00") {
		return time.Time{}, false
	}
	year, month, day := digitsOf(text[:4]), time.Month(digitsOf(text[5:7])), digitsOf(text[8:])
	lastDay := 28 // each month has it
	if day > lastDay {
		lastDay = time.Date(year, month+1, 0, 0, 0, 0, 0, time.UTC).Day()
	}
	fits = month >= time.January && month <= time.December && day >= 1 && day <= 31 && (day <= lastDay || !isStrict)
	return time.Date(year, month, min(day, lastDay), 0, 0, 0, 0, time.UTC), fits
}

func parseClock(text string, mayLackSeconds bool) (clock time.Duration, fits bool) {
	const longest = "00:00:00.000000000"
	if mayLackSeconds && len(text) == len("00:00") {
		text += ":00"
	}
	if len(text) < len(time.TimeOnly) || len(text) > len(longest) {
		return 0, false
	}
	if !hasShape(text, longest[:len(text)]) {
		return 0, false
	}
	nanos := digitsOf(text[min(len(text), len("00:00:00.")):])
	for range len(longest) - len(text) {
		nanos *= 10
	}
	hour, minute, second := digitsOf(text[:2]), digitsOf(text[3:5]), digitsOf(text[6:8])
	clock = time.Duration((hour*60+minute)*60+second)*time.Second + time.Duration(nanos)
	return clock, minute < 60 && second < 60 && clock <= 24*time.Hour
}
