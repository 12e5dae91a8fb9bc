package csvfile

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/service/schema"
)

var (
	// clockAtEnd matches the hour, the minute, the second with its fraction, the half of the day, and the zone.
	clockAtEnd = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`(?i)(?:^|T|,? +)(\d\d?):(\d\d)(?::(\d\d(?:[.,]\d+)?))?[ \x{202f}]?([AP]M)? ?(Z|UTC|GMT|[-+]\d\d(?::?\d\d)?)?$`)
	})
	yearLast = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^(\d\d?)[-/.] ?(\d\d?)[-/.] ?(\d{4})$`) })

	clearDates = []string{"2006-1-2", "2006/1/2", "2006.1.2", "2 Jan 2006", "2 January 2006", "2-Jan-2006", "Jan 2, 2006", "January 2, 2006"}
	orderNames = map[string]string{"dmy": "the day first", "mdy": "the month first"}
)

// time returns a cell in ISO 8601. The schema checks the ranges of the time of day, and its precision.
func (p *cellParser) time(cell string, shape *schema.Shape, line int) (string, error) {
	kinds := shape.Kinds
	date, clock, zone := cutClock(cell)
	if date == "" && kinds&schema.KindClock != 0 {
		return clock + zone, nil
	}
	date, err := p.date(date, cell, shape, line)
	switch midnight := strings.Trim(clock, "0:.") == "" && zone == ""; {
	case err != nil:
		return "", err
	case midnight && kinds&schema.KindDate != 0:
		return date, nil
	case kinds&(schema.KindLocalTime|schema.KindInstant) == 0:
		return "", fmt.Errorf("%.40q has both a date and a time of day, but the schema takes only one of them", cell)
	}
	local := date + "T" + cmp.Or(clock, "00:00:00") // spreadsheets leave out midnight
	if zone != "" || kinds&schema.KindLocalTime != 0 {
		return local + zone, nil
	}
	return p.inZone(local, cell)
}

// cutClock splits off the time of day and the zone, and returns them as RFC 3339 writes them.
func cutClock(cell string) (date, clock, zone string) {
	m := clockAtEnd().FindStringSubmatch(cell)
	if m == nil {
		return cell, "", ""
	}
	hour, _ := strconv.Atoi(m[1])
	if half := strings.ToUpper(m[4]); half != "" && hour > 12 {
		return cell, "", ""
	} else if half == "AM" {
		hour %= 12
	} else if half == "PM" {
		hour = hour%12 + 12
	}
	switch zone = strings.ReplaceAll(m[5], ":", ""); {
	case zone == "":
	case zone[0] != '+' && zone[0] != '-':
		zone = "Z"
	default:
		zone = zone[:3] + ":" + cmp.Or(zone[3:], "00")
	}
	clock = fmt.Sprintf("%02d:%s:%s", hour, m[2], cmp.Or(strings.Replace(m[3], ",", ".", 1), "00"))
	return strings.TrimSuffix(cell, m[0]), clock, zone
}

func (p *cellParser) date(text, cell string, shape *schema.Shape, line int) (string, error) {
	invalid := func() error {
		return fmt.Errorf("%.40q is not a valid date or time with a year of four digits; write it as 2024-02-29 or 2024-02-29 13:30", cell)
	}
	m := yearLast().FindStringSubmatch(text)
	if m == nil {
		for _, layout := range clearDates {
			if t, err := time.Parse(layout, text); err == nil {
				return t.Format(time.DateOnly), nil
			}
		}
		return "", invalid()
	}
	readings := map[string]string{}
	for order, layout := range map[string]string{"dmy": "2 1 2006", "mdy": "1 2 2006"} {
		if t, err := time.Parse(layout, strings.Join(m[1:], " ")); err == nil {
			readings[order] = t.Format(time.DateOnly)
		}
	}
	order := p.DateOrder
	switch dmy, mdy := readings["dmy"], readings["mdy"]; {
	case len(readings) == 0:
		return "", invalid()
	case dmy == mdy:
		return dmy, nil
	case order != "" && readings[order] == "":
		return "", fmt.Errorf("%.40q is not a date with %s", cell, orderNames[order])
	case order != "":
	case len(readings) == 2 && p.orders[shape] != "":
		order = p.orders[shape]
	case len(readings) == 2:
		return "", fmt.Errorf("%.40q can be %s or %s; choose with --date-order dmy or --date-order mdy", cell, dmy, mdy)
	case dmy != "":
		order = "dmy"
	default:
		order = "mdy"
	}
	p.orders[shape] = order
	return readings[order], p.order.note(orderNames[order], cell, line)
}

// inZone adds the offset of the user's time zone to a local time.
func (p *cellParser) inZone(local, cell string) (string, error) {
	if p.Zone == nil {
		return "", fmt.Errorf("%.40q has no time zone; give one, as in --time-zone UTC or --time-zone Europe/Paris", cell)
	}
	wall, err := time.Parse("2006-01-02T15:04:05", local)
	if err != nil {
		return "", fmt.Errorf("%.40q has no valid time of day", cell)
	}
	// Around a change of the clocks, a local time can occur with the offset before it, the one after it, both or neither.
	var found time.Time
	for _, near := range []time.Duration{-24 * time.Hour, 24 * time.Hour} {
		_, offset := wall.Add(near).In(p.Zone).Zone()
		t := wall.Add(-time.Duration(offset) * time.Second)
		if _, actual := t.In(p.Zone).Zone(); actual != offset {
			continue
		} else if !found.IsZero() && !found.Equal(t) {
			return "", fmt.Errorf("%.40q occurs twice in %s, because the clocks go back; add its offset, such as +01:00", cell, p.Zone)
		}
		found = t
	}
	if found.IsZero() {
		return "", fmt.Errorf("%.40q does not occur in %s, because the clocks go forward; add its offset, such as +01:00", cell, p.Zone)
	}
	return found.Format(time.RFC3339Nano), nil
}
