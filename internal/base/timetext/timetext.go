// Package timetext reads the times and durations that people give to commands. It accepts all that Gregor prints, so that the
// output of one command can be the input of the next.
package timetext

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Format returns a moment with its milliseconds, which is as exact as the times of records and backups.
func Format(t time.Time) string { return t.Format("2006-01-02T15:04:05.000Z07:00") }

const day = 24 * time.Hour

// units has the singular of each word. A month and a year have no fixed length.
var units = map[string]time.Duration{
	"ms": time.Millisecond, "millisecond": time.Millisecond,
	"s": time.Second, "sec": time.Second, "second": time.Second,
	"m": time.Minute, "min": time.Minute, "minute": time.Minute,
	"h": time.Hour, "hour": time.Hour,
	"d": day, "day": day,
	"w": 7 * day, "week": 7 * day,
}

// amount is a number with a unit, at the start of a text. Commas separate only thousands.
var amount = regexp.MustCompile(`^(\d{1,3}(?:,\d{3})+|\d*\.?\d+) ?([a-zA-Z]+) ?`)

// ParseDuration parses a Go duration, or a sum of amounts such as "7d", "1d12h" or "90 min".
func ParseDuration(text string) (time.Duration, error) {
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	rest, isNegative := strings.CutPrefix(strings.TrimSpace(text), "-")
	if !isNegative {
		rest = strings.TrimPrefix(rest, "+")
	}
	var sum float64
	for isFirst := true; isFirst || rest != ""; isFirst = false {
		match := amount.FindStringSubmatch(rest)
		if match == nil || unitOf(match[2]) == 0 {
			return 0, fmt.Errorf("invalid duration %q: use a number with a unit, such as 90s, 10m, 1h or 7d", text)
		}
		n, _ := strconv.ParseFloat(strings.ReplaceAll(match[1], ",", ""), 64) // infinite if it is too large
		sum += n * float64(unitOf(match[2]))
		rest = rest[len(match[0]):]
	}
	if sum >= math.MaxInt64 {
		return 0, fmt.Errorf("invalid duration %q: it is longer than 292 years", text)
	}
	if isNegative {
		sum = -sum
	}
	return time.Duration(sum), nil
}

// unitOf returns 0 for an unknown word.
func unitOf(word string) time.Duration {
	if word == "M" { // many programs use it for months
		return 0
	}
	word = strings.ToLower(word)
	if singular := strings.TrimSuffix(word, "s"); len(singular) > 2 {
		word = singular
	}
	return units[word]
}

// layouts has the forms of a date. A fraction of a second is accepted wherever there are seconds.
var layouts = func() []string {
	all := []string{time.DateOnly, "2 Jan 2006"}
	for _, date := range []string{"2006-01-02T", "2006-01-02 ", "2 Jan 2006, "} {
		for _, clock := range []string{"15:04:05", "15:04"} {
			for _, zone := range []string{"", "Z07:00", "Z0700", "Z07", " Z07:00", " Z0700"} {
				all = append(all, date+clock+zone)
			}
		}
	}
	return all
}()

var errNoSuchDay = errors.New("that month has no such day")

// ParseDate parses a date, with or without a time of day and an offset. Without an offset, it is in the given location.
func ParseDate(text string, location *time.Location) (time.Time, error) {
	plain := strings.TrimSpace(text)
	if inUTC, ok := strings.CutSuffix(plain, " UTC"); ok { // other names of zones are ambiguous
		plain, location = inUTC, time.UTC
	}
	for _, layout := range layouts {
		t, err := time.ParseInLocation(layout, plain, location)
		if err == nil {
			return t, nil
		}
		if wrong, ok := errors.AsType[*time.ParseError](err); ok && wrong.Message == ": day out of range" {
			return time.Time{}, fmt.Errorf("invalid time %q: %w", text, errNoSuchDay)
		}
	}
	return time.Time{}, fmt.Errorf("invalid time %q: use a date such as 2006-01-31 or 2006-01-31T15:04:05Z", text)
}

// ParseMoment parses a date, a number of milliseconds since 1970, a duration that counts back from now, "now", or "today"
// or "yesterday" with an optional time of day. A time of day alone, or a date without its year, is the last one before
// now. The text may begin with "@", as in a position. The location is that of now.
//
// It refuses a number that is probably not in milliseconds, and a duration with a plus sign.
func ParseMoment(text string, now time.Time) (time.Time, error) {
	plain := strings.TrimPrefix(strings.TrimSpace(text), "@")
	if ms, err := strconv.ParseInt(plain, 10, 64); err == nil && ms >= 0 {
		return time.UnixMilli(ms), checkMilliseconds(ms)
	}
	if d, err := ParseDuration(strings.TrimSuffix(plain, " ago")); err == nil {
		if forward, ok := strings.CutPrefix(plain, "+"); ok && d != 0 {
			return time.Time{}, fmt.Errorf("invalid time %q: a duration counts back from now; use -%s for the past, or a date", text, forward)
		}
		return now.Add(-d.Abs()), nil
	}
	if t, err := ParseDate(plain, now.Location()); err == nil || errors.Is(err, errNoSuchDay) {
		return t, err
	}
	if t, ok := parseRecent(plain, now); ok {
		return t, nil
	}
	return time.Time{}, fmt.Errorf("invalid time %q: use -1h (an hour ago), -7d, 2006-01-31, 2006-01-31T15:04:05Z, or milliseconds since 1970",
		text)
}

// withoutYear matches a date such as "28 Dec", "28 Dec 14:00" or "28 Dec, 14:00".
var withoutYear = regexp.MustCompile(`^(\d\d? [A-Za-z]{3})(?:,? (.*))?$`)

// parseRecent parses the forms that leave out what now implies.
func parseRecent(text string, now time.Time) (time.Time, bool) {
	onDay := func(daysAgo int, clock string) (time.Time, bool) {
		t, err := ParseDate(now.AddDate(0, 0, -daysAgo).Format(time.DateOnly)+" "+strings.TrimSpace(clock), now.Location())
		return t, err == nil
	}
	switch word, clock, _ := strings.Cut(text, " "); {
	case strings.EqualFold(text, "now"), text == "just now":
		return now, true
	case strings.EqualFold(word, "today"):
		return onDay(0, clock)
	case strings.EqualFold(word, "yesterday"):
		return onDay(1, clock)
	case text == "":
		return time.Time{}, false
	}
	if match := withoutYear.FindStringSubmatch(text); match != nil {
		for _, year := range []int{now.Year(), now.Year() - 1} {
			date := fmt.Sprintf("%s %d, %s", match[1], year, cmp.Or(match[2], "00:00"))
			if t, err := ParseDate(date, now.Location()); err == nil && !t.After(now) {
				return t, true
			}
		}
	}
	if t, ok := onDay(0, text); !t.After(now) {
		return t, ok
	}
	return onDay(1, text)
}
