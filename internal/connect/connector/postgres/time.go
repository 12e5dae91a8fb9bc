package postgres

import (
	"fmt"
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// parseMoment parses a date or a timestamp in UTC. The result "infinite" is 1 for the value infinity, -1 for -infinity,
// and otherwise 0.
func parseMoment(s string) (t time.Time, infinite int, err error) {
	switch s {
	case "infinity":
		return t, 1, nil
	case "-infinity":
		return t, -1, nil
	}
	text, beforeChrist := strings.CutSuffix(s, " BC")
	text = strings.TrimSuffix(text, "+00")
	if len(text) >= len(time.DateTime) && text[4] == '-' && text[10] == ' ' && !beforeChrist {
		if t, err = time.Parse(time.RFC3339, text[:10]+"T"+text[11:]+"Z"); err == nil { // package time has a fast path for this layout
			return t, 0, nil
		}
	}
	year, rest, _ := strings.Cut(text, "-") // years can have more than four digits, which package time does not parse
	y, err := strconv.Atoi(year)
	if err != nil {
		return t, 0, err
	}
	if beforeChrist {
		y = 1 - y
	}
	layout := "2006-01-02 15:04:05"
	if !strings.Contains(rest, " ") {
		layout = "2006-01-02"
	}
	if t, err = time.Parse(layout, "2000-"+rest); err != nil { // 2000 is a leap year, so February 29 is valid
		return t, 0, err
	}
	return t.AddDate(y-2000, 0, 0), 0, nil
}

func decodeDate(s string) (any, error) {
	t, infinite, err := parseMoment(s)
	switch infinite {
	case 1:
		return int32(math.MaxInt32), nil
	case -1:
		return int32(math.MinInt32), nil
	}
	return int32(t.Unix() / (24 * 60 * 60)), err
}

func decodeTimestamp(s string, unit time.Duration) (any, error) {
	t, infinite, err := parseMoment(s)
	switch infinite {
	case 1:
		return int64(debezium.InfiniteTimestamp), nil
	case -1:
		return int64(debezium.MinusInfiniteTimestamp), nil
	}
	if unit == time.Millisecond {
		return t.UnixMilli(), err
	}
	if t.Unix() >= debezium.InfiniteTimestamp/1_000_000 {
		return nil, fmt.Errorf("the timestamp %s is too late for 64 bits of microseconds; %s", s, useText)
	}
	return t.UnixMicro(), err
}

func decodeZonedTimestamp(s string) (any, error) {
	t, infinite, err := parseMoment(s)
	if infinite != 0 {
		return s, nil
	}
	if t.Year() < 0 || t.Year() > 9999 {
		return debezium.Year(t.Year()) + t.Format("-01-02T15:04:05.000000Z"), err
	}
	return t.Format("2006-01-02T15:04:05.000000Z"), err
}

func microsOfDay(s string) (int64, error) {
	if s == "24:00:00" {
		return (24 * time.Hour).Microseconds(), nil
	}
	t, err := time.Parse("15:04:05", s)
	return t.Sub(t.Truncate(24 * time.Hour)).Microseconds(), err
}

// decodeZonedTime converts a time such as 12:00:00+02 to ISO 8601 format. It keeps the offset, which is part of the value.
func decodeZonedTime(s string) (any, error) {
	if clock, ok := strings.CutSuffix(s, "+00"); ok {
		return clock + "Z", nil
	}
	if strings.IndexAny(s, "+-") == len(s)-len("+02") {
		s += ":00"
	}
	return s, nil
}

// intervalPattern matches an interval in ISO 8601 format, the format that the connector asks the server to use.
var intervalPattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^P(?:(-?\d+)Y)?(?:(-?\d+)M)?(?:(-?\d+)D)?(?:T(?:(-?\d+)H)?(?:(-?\d+)M)?(?:(-?\d+)(?:\.(\d{1,6}))?S)?)?$`)
})

// interval has the years, months, days, hours, minutes and microseconds of an interval. Each has its own sign.
type interval [6]int64

func parseInterval(s string) (v interval, err error) {
	parts := intervalPattern().FindStringSubmatch(s)
	if parts == nil {
		return v, fmt.Errorf("the interval %s is not finite; %s", s, useText)
	}
	parts[6] += parts[7] + "000000"[len(parts[7]):]
	for i := range v {
		v[i] = number(parts[i+1])
	}
	return v, nil
}

// intervalType returns the type of intervals for a value of interval.handling.mode.
func intervalType(mode string) dataType {
	if mode == "string" {
		return named(connect.TypeString, "time.Interval", func(s string) (any, error) {
			v, err := parseInterval(s)
			return fmt.Sprintf("P%dY%dM%dDT%dH%dM%sS", v[0], v[1], v[2], v[3], v[4], debezium.Seconds(v[5])), err
		})
	}
	return named(connect.TypeInt64, "time.MicroDuration", func(s string) (any, error) {
		v, err := parseInterval(s)
		if err != nil {
			return nil, err
		}
		if mode != "numeric" && (v[0] != 0 || v[1] != 0) {
			return nil, fmt.Errorf("the interval %s has months, which are no fixed number of microseconds; set interval.handling.mode=string, or numeric to count a month as 30.4375 days", s)
		}
		const day = 24 * 60 * 60 * 1e6
		var total, part big.Int
		for i, unit := range [...]int64{365.25 * day, 365.25 / 12 * day, day, 3600 * 1e6, 60 * 1e6, 1} {
			total.Add(&total, part.Mul(part.SetInt64(v[i]), big.NewInt(unit)))
		}
		if !total.IsInt64() {
			return nil, fmt.Errorf("the interval %s is too long for 64 bits of microseconds; set interval.handling.mode=string", s)
		}
		return total.Int64(), nil
	})
}
