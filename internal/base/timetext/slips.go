package timetext

// This file recognizes texts that are valid, but probably not what their author meant.

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Milliseconds since 1970 are plausible from 1973 to the year 33658, as in the headers of timed delivery.
const minMilliseconds, maxMilliseconds = 1e11, 1e15

// LooksLikeSeconds reports whether a number of milliseconds since 1970 is a time from 2001 on if it is read as seconds.
func LooksLikeSeconds(ms int64) bool { return ms >= 1e9 && ms < 1e10 }

// checkMilliseconds refuses a number that is probably in another unit. Zero is the same in all units.
func checkMilliseconds(n int64) error {
	refuse := func(unit string, ms int64) error {
		return fmt.Errorf("invalid time %d: it looks like %s, but a number counts milliseconds since 1970; for %s, use %d",
			n, unit, time.UnixMilli(ms).UTC().Format(time.RFC3339), ms)
	}
	switch {
	case n == 0 || n >= minMilliseconds && n < maxMilliseconds:
		return nil
	case n >= 1000*maxMilliseconds:
		return refuse("nanoseconds", n/1e6)
	case n >= maxMilliseconds:
		return refuse("microseconds", n/1e3)
	case LooksLikeSeconds(n):
		return refuse("seconds", n*1e3)
	}
	return fmt.Errorf("invalid time %d: a number counts milliseconds since 1970, so this is %s; if you mean that, write it as this date",
		n, Format(time.UnixMilli(n).UTC()))
}

var bareMinutes = regexp.MustCompile(`^[-+]?(\d\d?) ?m( ago)?$`)

// Months returns N if a duration or a moment is written as "Nm", which means minutes, and N is a usual number of months.
// Otherwise, it returns 0.
func Months(text string) int {
	match := bareMinutes.FindStringSubmatch(strings.TrimPrefix(strings.TrimSpace(text), "@"))
	if match == nil {
		return 0
	}
	n, _ := strconv.Atoi(match[1])
	if n <= 24 || n == 36 || n == 48 {
		return n
	}
	return 0
}

// DaysIn returns the number of days in an average run of months, rounded up.
func DaysIn(months int) int { return (365*months + 11) / 12 }
