package jdbc

import (
	"bytes"
	"fmt"
	"strings"
	"time"
)

const (
	dateLayout      = "2006-01-02"
	clockLayout     = "15:04:05.999999999"
	timestampLayout = dateLayout + " " + clockLayout
	utcOffset       = "+00:00"
)

// sessionZone returns the zone in which the next statements exchange points in time that have no offset.
//
// MariaDB has no syntax for an offset, so in a zone such as Europe/Berlin it could not tell the two passes of a repeated
// hour apart. Its sessions therefore use the offset that db.timezone has at the moment. NOW() and column defaults are the
// same as in that zone, and the server needs no time zone tables.
func (db *database) sessionZone() *time.Location {
	if db.name() != mysqlName || db.zone == time.UTC {
		return db.zone
	}
	_, offset := time.Now().In(db.zone).Zone()
	return time.FixedZone("", min(offset, 13*60*60)) // MariaDB accepts no more
}

// wallClock returns what the clocks of a zone show at time t, as a time in UTC.
func wallClock(t time.Time, zone *time.Location) time.Time {
	_, offset := t.In(zone).Zone()
	return time.Unix(t.Unix()+int64(offset), int64(t.Nanosecond())).UTC()
}

// inZone is the inverse of wallClock.
func inZone(wall time.Time, zone *time.Location) time.Time {
	year, month, day := wall.Date()
	hour, minute, second := wall.Clock()
	return time.Date(year, month, day, hour, minute, second, wall.Nanosecond(), zone)
}

// instantText formats a point in time for a column of zonedKind.
func (db *database) instantText(t time.Time, session *time.Location) string {
	if db.name() == postgresName {
		return db.timestampText(t.UTC(), utcOffset)
	}
	return db.timestampText(wallClock(t, session), "")
}

// timestampText formats a time in UTC according to timestampLayout, followed by an offset. It formats t as RFC 3339 and
// then adjusts the text, because the two layouts are nearly identical and package time formats RFC 3339 several times
// faster.
func (db *database) timestampText(t time.Time, offset string) string {
	text := t.AppendFormat(make([]byte, 0, 48), time.RFC3339Nano)
	text[bytes.IndexByte(text, 'T')] = ' '
	return db.withEra(t, string(append(text[:len(text)-len("Z")], offset...)))
}

func (db *database) dateText(t time.Time) string { return db.withEra(t, t.Format(dateLayout)) }

// withEra rewrites a year before 1 for PostgreSQL, which calls the year 0 "1 BC". The text begins with the year of t.
func (db *database) withEra(t time.Time, text string) string {
	if text[0] > '0' || t.Year() > 0 || db.name() != postgresName {
		return text
	}
	return fmt.Sprintf("%04d%s BC", 1-t.Year(), text[1+strings.IndexByte(text[1:], '-'):])
}

// clockText formats a time of day. MariaDB's can be negative or longer than a day.
func clockText(d time.Duration) string {
	if d < 0 {
		return "-" + clockText(-d)
	}
	if d < 24*time.Hour {
		return time.Unix(0, int64(d)).UTC().Format(clockLayout)
	}
	return fmt.Sprint(int64(d/time.Hour), time.Unix(0, int64(d)).UTC().Format(":04:05.999999999"))
}

// spanText formats an interval as hours, minutes and seconds. It can be longer than a time.Duration.
func spanText(micros int64) string {
	const hour = 3600e6
	sign, hours, rest := "", micros/hour, micros%hour
	if micros < 0 {
		sign, hours, rest = "-", -hours, -rest
	}
	return fmt.Sprintf("%s%02d%s", sign, hours, time.UnixMicro(rest).UTC().Format(":04:05.999999"))
}

// timeLayouts are the forms that databases return, and that SQLite's driver recognizes.
var timeLayouts = []string{
	timestampLayout, dateLayout, "2006-01-02T" + clockLayout, time.RFC3339Nano, timestampLayout + "Z07:00", timestampLayout + "Z07",
	"2006-01-02 15:04", "2006-01-02T15:04", "2006-01-02 15:04Z07:00", "2006-01-02T15:04Z07:00", timestampLayout + " -0700 MST",
}

// parseTime parses a time returned by a driver. A time without a time zone is interpreted in the given zone. A number,
// which only SQLite returns, counts the seconds since 1970, or the milliseconds if it is very large.
func parseTime(value any, zone *time.Location) (time.Time, error) {
	switch v := value.(type) {
	case time.Time:
		return v, nil
	case int64:
		if v > 1e11 || v < -1e11 {
			return time.UnixMilli(v).In(zone), nil
		}
		return time.Unix(v, 0).In(zone), nil
	}
	text, _, _ := strings.Cut(textOf(value), " m=") // Go programs append a monotonic clock
	if len(text) > 2 && text[2] == ':' {
		if t, err := time.Parse(clockLayout, text); err == nil {
			return t.AddDate(1970, 0, 0), nil
		}
	}
	for _, layout := range timeLayouts {
		if t, err := time.ParseInLocation(layout, text, zone); err == nil {
			return t, nil
		}
	}
	return time.Time{}, fmt.Errorf("%.100q is not a time", text)
}
