package browse

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/gregorhq/gregor/internal/base/isotime"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// Plain JSON has only strings for times. Their letters are in the order of the times only while all have one spelling
// and one offset: a space sorts before a T. So two texts that are both clearly times compare as times. An ordering fails
// where it would have to guess, as with 03/01/2028. All other text keeps the order of its letters.

type timeKind int

const (
	plainText timeKind = iota
	instantText
	periodText // the first parts of a timestamp, such as 2024-02; it comes just before all times that it covers
	clockText
)

// timeText is a string, and the time that it spells.
type timeText struct {
	text    string
	kind    timeKind
	time    time.Time
	unclear bool // it is a literal that resembles a date
}

func (t timeText) isDate() bool { return t.kind == instantText || t.kind == periodText }

const maxTimeText = 80

func pattern(text string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(text) })
}

// zonePattern captures an offset. It ignores a zone's name after one, which Go and Java add.
const zonePattern = `(?: ?(?:UTC|GMT)? ?(?:(Z|[-+]\d\d(?::?\d\d)?)(?: [-+\w]{3,5}|\[[-+\w/]+\])?)?)`

const monthPattern = `(?:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)`

// mailZones has the zones that RFC 1123 names, except for CST, which programs also write for China.
var mailZones = map[string]string{"GMT": "+0000", "UT": "+0000", "UTC": "+0000", "EST": "-0500", "EDT": "-0400",
	"CDT": "-0500", "MST": "-0700", "MDT": "-0600", "PST": "-0800", "PDT": "-0700"}

var (
	yearFirst   = pattern(`^(\d{4})[-/](\d\d?)[-/](\d\d?)(?:[T ](\d\d?):(\d\d)(?::(\d\d)([.,]\d+)?)?)?` + zonePattern + `$`)
	basicFormat = pattern(`^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(?:(\d\d)([.,]\d+)?)?` + zonePattern + `$`)
	isoStart    = pattern(`^\d{4}-\d\d(-\d\d([T ][\d:.,]*Z?)?)?$`)
	unclearDate = pattern(`^(?:[0-3]?\d/[0-3]?\d/\d\d(?:\d\d)?(?:$|[ ,T])` +
		`|[0-3]?\d[-.][0-3]?\d[-.](?:19|20)\d\d(?:$|[ ,T])` +
		`|\d{4}-\d\d-\d\d[T ][\d:.,]+ [A-Za-z/_]+$` + // PM, or the name of a zone
		`|(?i:[0-3]?\d[- /]?` + monthPattern + `[- /]?\d\d(?:\d\d)?(?:$|[ ,:T]))` +
		`|(?i:(?:[a-z]{3},? )?(?:\d\d?[- ])?` + monthPattern + `[a-z]*` +
		`[- ]+(?:\d.* )?(?:19|20)\d\d\b))`)
)

func readTime(s string) timeText {
	if len(s) < len("2024") || len(s) > maxTimeText {
		return timeText{text: s}
	}
	if t, ok := parseInstant(s); ok {
		return timeText{text: s, kind: instantText, time: t}
	}
	if t, ok := parsePeriod(s); ok {
		return timeText{text: s, kind: periodText, time: t}
	}
	clock := s
	if s[1] == ':' {
		clock = "0" + s
	}
	if t, ok := schema.ParseTime(clock); ok {
		return timeText{text: s, kind: clockText, time: t.Time}
	}
	return timeText{text: s}
}

func startsWithYear(s string) bool {
	return len(s) >= len("2024") && isDigit(s[0]) && isDigit(s[1]) && isDigit(s[2]) && isDigit(s[3])
}

func isDigit(b byte) bool { return b >= '0' && b <= '9' }

// parseInstant parses a date or a timestamp that has only one reading. Without an offset, it is in UTC. Looser spellings,
// such as 2024/2/29 13:30 UTC, are first rewritten in ISO 8601.
func parseInstant(s string) (time.Time, bool) {
	var parts []string
	switch {
	case len(s) < len("2024-2-1"):
	case s[3] == ',':
		zone := strings.LastIndexByte(s, ' ') + 1
		t, err := time.Parse("Mon, 2 Jan 2006 15:04:05 -0700", s[:zone]+cmp.Or(mailZones[s[zone:]], s[zone:]))
		return t, err == nil
	case !startsWithYear(s):
	case s[4] == '-' || s[4] == '/':
		accepted := isotime.LowerCase | isotime.ShortHour
		if s[len(s)-1] == 'Z' {
			accepted |= isotime.LongFraction
		}
		if t := isotime.Parse(s, accepted); t.Parts&isotime.Date != 0 {
			return t.Time(), true
		}
		parts = yearFirst().FindStringSubmatch(s)
	case strings.HasPrefix(s[8:], "T"):
		parts = basicFormat().FindStringSubmatch(s)
	}
	if parts == nil {
		return time.Time{}, false
	}
	hasCounter := parts[4] == "" && strings.HasPrefix(parts[8], "-") // 2024-02-29-01 has no offset
	date := fmt.Sprintf("%s-%02s-%02s", parts[1], parts[2], parts[3])
	clock := fmt.Sprintf("%02s:%02s:%02s%s", parts[4], parts[5], parts[6], parts[7])
	t, ok := schema.ParseTime(date + "T" + clock + parts[8])
	return t.Time, ok && !hasCounter
}

// parsePeriod returns the first time that begins with s.
func parsePeriod(s string) (time.Time, bool) {
	const first = "0000-01-01T00:00:00"
	if len(s) >= len(first) || !startsWithYear(s) || len(s) > 4 && s[4] != '-' {
		return time.Time{}, false
	}
	endsInsideNumber := isDigit(s[len(s)-1]) && isDigit(first[len(s)])
	t, ok := schema.ParseTime(s + first[len(s):])
	return t.Time, ok && !endsInsideNumber
}

func (t timeText) resemblesDate() bool {
	return t.kind == plainText && len(t.text) <= maxTimeText && unclearDate().MatchString(t.text)
}

// readOperand is like readTime, but reads a literal only once.
func (c *comparison) readOperand(i int, s types.String) timeText {
	if c.literal[i] != nil {
		return *c.literal[i]
	}
	return readTime(string(s))
}

// compareTexts compares two strings to which no schema gives a meaning.
func (e *expression) compareTexts(c *comparison, a, b ref.Val, left, right types.String) ref.Val {
	if c.isEquality() && (left == right || c.hasPlainLiteral) {
		return types.Bool((left == right) == c.holds(0))
	}
	texts := [2]timeText{c.readOperand(0, left), c.readOperand(1, right)}
	one, other := texts[0], texts[1]
	switch {
	case one.isCodeBeside(other) || other.isCodeBeside(one):
		return e.compareStored(c, a, b)
	case one.kind == other.kind && (one.kind == instantText || one.kind == clockText):
		c.noteWholeDay(texts[c.subject].time)
		return types.Bool(c.holds(one.time.Compare(other.time)))
	case c.isEquality():
		c.noteUnequalDate(texts)
		return types.Bool(!c.holds(0))
	case one.isDate() && other.isDate() && one.kind != other.kind:
		isBefore := one.time.Before(other.time) || one.time.Equal(other.time) && one.kind == periodText
		if isBefore {
			return types.Bool(c.holds(-1))
		}
		return types.Bool(c.holds(1))
	}
	for i := range texts {
		if c.isUnclear(i, texts[i], texts[1-i]) {
			return c.unclearTime(i, texts[i].text)
		}
	}
	c.noteShortDates(one.text, other.text)
	return e.compareStored(c, a, b)
}

// isUnclear reports whether t, the operand at the index i of an ordering, must be a date but cannot be read as one.
func (c *comparison) isUnclear(i int, t, other timeText) bool {
	switch {
	case t.isDate():
		return false
	case t.unclear:
		return true
	case other.kind != instantText:
		mayBeMeantAsDate := other.kind == periodText || !c.constant[1-i]
		return !c.constant[i] && mayBeMeantAsDate && t.resemblesDate()
	case c.constant[i]:
		isRelative := slices.Contains([]string{"now", "today", "yesterday", "tomorrow"}, strings.ToLower(t.text))
		return isRelative || strings.ContainsAny(t.text, "0123456789")
	}
	return !startsLike(t.text, other.text) || t.resemblesDate()
}

// startsLike reports whether text, such as a line of a log, begins with a time that is spelled like the given one.
func startsLike(text, instant string) bool {
	const date = len(time.DateOnly)
	if len(text) <= date || len(instant) < date || !startsWithYear(text) || text[4] != instant[4] || text[7] != instant[7] {
		return false
	}
	return len(instant) == date || text[date] == instant[date] && isoStart().MatchString(instant)
}

func (c *comparison) unclearTime(i int, text string) ref.Val {
	if c.unclear[i] == nil {
		c.unclear[i] = misfitf("%s", c.adviseOnUnclear(i, text))
	}
	return c.unclear[i]
}

func (c *comparison) adviseOnUnclear(i int, text string) string {
	if advice := c.adviseOnDigits(i, text); advice != "" {
		return advice
	}
	advice := c.operands[i] + " is not a clear date"
	if c.constant[i] {
		advice += ": use " + string(schema.Instant)
	}
	return advice + "; to compare letters, write " + c.corrected(c.converted("bytes"))
}

// noteWholeDay leaves a hint if the subject's time fails == or <= with the date that it is on.
func (c *comparison) noteWholeDay(at time.Time) {
	day := c.literal[1-c.subject]
	if c.hint != "" || c.inList || day == nil || !day.isDay() {
		return
	}
	isLastDay := isUpTo(c.operator, c.subject) && day.time.Year() < 9999
	if !isLastDay && !c.isEquality() {
		return
	}
	if since := at.Sub(day.time); since <= 0 || since >= 24*time.Hour {
		return
	}
	condition := wholeDay(c.operands[c.subject], *day, c.holds(0))
	if isLastDay {
		condition = throughDay(c.operands[c.subject], *day)
	}
	c.hint = dayAdvice(*day, c.corrected(condition))
}

// isUpTo reports whether an operator says that the operand at the index i is at most the other one.
func isUpTo(operator string, i int) bool {
	return operator == [2]string{operators.LessEquals, operators.GreaterEquals}[i]
}

// throughDay returns the condition that an operand is before the end of a day.
func throughDay(operand string, day timeText) string {
	return fmt.Sprintf("%s < %q", operand, day.time.AddDate(0, 0, 1).Format(time.DateOnly))
}

func (t timeText) isDay() bool { return t.kind == instantText && len(t.text) <= len(time.DateOnly) }

func dayAdvice(day timeText, filter string) string {
	return fmt.Sprintf("%q means midnight in UTC: for the whole day, write %s", day.text, filter)
}

// wholeDay returns the condition that an operand is inside a day, or outside it.
func wholeDay(operand string, day timeText, inside bool) string {
	condition := fmt.Sprintf("%s >= %q && %[1]s < %[3]q", operand, day.text, day.time.AddDate(0, 0, 1).Format(time.DateOnly))
	if inside {
		return condition
	}
	return "!(" + condition + ")"
}
