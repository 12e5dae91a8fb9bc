package console

import (
	"cmp"
	"regexp"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/timetext"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
)

// checkRange converts the ends of a range, as a person has typed them, to positions that mean the same at any time and
// on any node. The pages have no parser of their own.
func (c *call) checkRange() (r Range, err error) {
	location, err := time.LoadLocation(c.parameter("zone"))
	if err != nil {
		return r, invalid("zone", "unknown time zone %.50q: use a name such as Europe/Berlin", c.parameter("zone"))
	}
	now := time.Now().In(location)
	if r.From, err = fixPosition("from", c.parameter("from"), now); err != nil {
		return r, err
	}
	if r.Until, err = fixPosition("until", c.parameter("until"), now); err != nil {
		return r, err
	}
	from, badFrom := position("from", cmp.Or(r.From, "beginning"))
	until, badUntil := position("until", cmp.Or(r.Until, "end"))
	if err := cmp.Or(badFrom, badUntil); err != nil {
		return r, err
	}
	if err := browse.CheckOrder(from, &until); err != nil {
		return r, invalid("until", "%v", err)
	}
	return r, nil
}

// typedOffset matches an offset as the console shows it. A longer number is a time in milliseconds.
var typedOffset = regexp.MustCompile(`^-?(\d{1,11}|\d{1,3}(,\d{3})+)$`)

// fixPosition is for one end of a range. A time needs no "@".
func fixPosition(field, text string, now time.Time) (string, error) {
	text = diagnose.Clip(strings.TrimSpace(text), 100)
	if text == "" || typedOffset.MatchString(text) {
		return strings.ReplaceAll(text, ",", ""), nil
	}
	if p, err := browse.ParsePosition(text, now); err == nil && (p.Kind == admin.Earliest || p.Kind == admin.Latest) {
		return text, nil
	}
	at, err := timetext.ParseMoment(strings.TrimPrefix(text, "@"), now)
	if err != nil {
		return "", invalid(field, "%v", err)
	}
	if at = at.UTC(); at.Year() < 1970 || at.Year() > 9999 {
		return "", invalid(field, "invalid time %q: it is not between the years 1970 and 9999", strings.TrimPrefix(text, "@"))
	}
	return "@" + at.Truncate(time.Millisecond).Format(time.RFC3339Nano), nil
}
