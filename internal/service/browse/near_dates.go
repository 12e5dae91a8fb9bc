package browse

import (
	"fmt"
	"strings"
	"time"
)

// Some text only looks like a date, such as the part number 4711-10-05. Other text is a date that a filter must not
// guess, such as 01.12.26 or 1772366400000. This file recognizes both.

// mayBeCode reports whether t begins like a date, but has an unlikely year and no time of day.
func (t timeText) mayBeCode() bool {
	s := t.text
	if len(s) < len("2024-2-1") || !startsWithYear(s) || s[:2] >= "17" && s[:2] <= "21" {
		return false
	}
	return (s[4] == '-' || s[4] == '/') && !strings.Contains(s, ":")
}

// isSureDate reports whether t is a likely date, or one of the usual stand-ins for "always" and "never".
func (t timeText) isSureDate() bool {
	isSentinel := len(t.text) == len(time.DateOnly) && (t.time.IsZero() || t.time.Year() == 9999 && t.time.YearDay() == 365)
	return t.kind == instantText && (isSentinel || !t.mayBeCode())
}

// isCodeBeside reports whether t must be compared letter by letter, because the other operand does not make it a date.
func (t timeText) isCodeBeside(other timeText) bool {
	switch {
	case !t.mayBeCode():
		return false
	case t.kind == instantText && other.isSureDate():
		return false
	}
	return startsWithYear(other.text) || !t.isSureDate() && !other.resemblesDate()
}

// noteShortDates leaves a hint if two texts would give another result as dates that end in a short year. They stay text,
// because versions look the same.
func (c *comparison) noteShortDates(a, b string) {
	const length = len("01.12.26")
	if c.hint != "" || len(a) < length || len(b) < length || a[2] != a[5] || a[2] != '.' && a[2] != '-' {
		return
	}
	aDate, _, _ := strings.Cut(a, " ")
	bDate, _, _ := strings.Cut(b, " ")
	layouts := []string{"02.01.06"}
	if a[2] == '-' {
		layouts = []string{"02-01-06", "01-02-06"}
	}
	for _, layout := range layouts {
		one, err := time.Parse(layout, aDate)
		other, otherErr := time.Parse(layout, bDate)
		areTwoDays := err == nil && otherErr == nil && aDate != bDate
		if areTwoDays && c.holds(one.Compare(other)) != c.holds(strings.Compare(a, b)) {
			c.hint = fmt.Sprintf(`%s is compared letter by letter, not as a date, so "01.12.26" comes before "15.06.26": `+
				"if you mean that, write %s", c.operands[c.subject], c.corrected(c.converted("bytes")))
		}
	}
}

// noteUnequalDate leaves a hint if a field is unequal to a date only as far as its letters tell.
func (c *comparison) noteUnequalDate(texts [2]timeText) {
	field, wanted := texts[c.subject], texts[1-c.subject]
	if c.hint != "" || wanted.kind != instantText {
		return
	}
	switch {
	case !field.resemblesDate():
		c.hint = c.adviseOnDigits(c.subject, field.text)
	case c.inList:
		c.hint = c.operands[c.subject] + " is not a clear date, so it equals only the same text"
	default:
		c.hint = c.adviseOnUnclear(c.subject, field.text)
	}
}

// epochUnits has the unit of a present-day count since 1970, by its number of digits.
var epochUnits = map[int]struct {
	name   string
	length time.Duration
}{
	10: {"seconds", time.Second},
	13: {"milliseconds", time.Millisecond},
	16: {"microseconds", time.Microsecond},
	19: {"nanoseconds", time.Nanosecond},
}

// adviseOnDigits corrects the comparison of a date with the operand at the index i, if that is a time in digits alone.
func (c *comparison) adviseOnDigits(i int, digits string) string {
	const compact = "20060102150405"
	date := c.literal[1-i]
	if date == nil || len(digits) < len("20060102") || strings.Trim(digits, "0123456789") != "" {
		return ""
	}
	layout := compact[:min(len(digits), len(compact))]
	read, err := time.Parse(layout, digits)
	unit, isCount := epochUnits[len(digits)]
	operands, meaning := c.operands, "a date with the year first"
	operands[i] = "int(" + operands[i] + ")"
	switch {
	case err == nil && read.Year() >= 1900:
		bound := date.time.UTC().Format(compact)
		operands[1-i] = bound[:len(layout)]
		if rest := bound[len(layout):]; strings.Trim(rest, "0") != "" {
			operands[i] += " * 1" + strings.Repeat("0", len(rest))
			operands[1-i] = bound
		}
	case isCount:
		operands[1-i], meaning = inUnits(date.time, unit.length), unit.name+" since 1970"
	default:
		return ""
	}
	return fmt.Sprintf("%s has only digits: if they are %s, write %s", c.operands[i], meaning, c.corrected(c.written(operands)))
}
