package transform

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"
)

// dateFormat is a Java SimpleDateFormat pattern, such as yyyy-MM-dd'T'HH:mm:ss. All times are in UTC.
type dateFormat struct {
	pattern string
	parts   []datePart
}

// datePart is either literal text or a pattern letter.
type datePart struct {
	text   string
	letter byte // 0 for literal text
	width  int  // how many times the pattern repeats the letter
}

const dateLetters = "yMdHkKhmsSaEDuwzZX"

// quotedText matches literal text in single quotes. Within it, two single quotes stand for one.
var quotedText = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^'([^']|'')*'`)
})

func parseDateFormat(pattern string) (*dateFormat, error) {
	f := &dateFormat{pattern: pattern}
	literal := func(s string) {
		if n := len(f.parts); n > 0 && f.parts[n-1].letter == 0 {
			f.parts[n-1].text += s
		} else {
			f.parts = append(f.parts, datePart{text: s})
		}
	}
	for i := 0; i < len(pattern); {
		letter := pattern[i]
		switch {
		case strings.HasPrefix(pattern[i:], "''"):
			literal("'")
			i += 2
		case letter == '\'':
			quoted := quotedText().FindString(pattern[i:])
			if quoted == "" {
				return nil, fmt.Errorf("unclosed quotation mark")
			}
			literal(strings.ReplaceAll(quoted[1:len(quoted)-1], "''", "'"))
			i += len(quoted)
		case strings.IndexByte(dateLetters, letter) >= 0:
			width := len(pattern[i:]) - len(strings.TrimLeft(pattern[i:], string(letter)))
			f.parts = append(f.parts, datePart{letter: letter, width: width})
			i += width
		case letter == 'Y':
			return nil, fmt.Errorf("the letter 'Y' is the year of the week, which differs in late December; use 'y', as in yyyy-MM")
		case letter >= 'a' && letter <= 'z' || letter >= 'A' && letter <= 'Z':
			return nil, fmt.Errorf("the letter %q is not supported", letter)
		default:
			_, size := utf8.DecodeRuneInString(pattern[i:])
			literal(pattern[i : i+size])
			i += size
		}
	}
	return f, nil
}

func (f *dateFormat) format(t time.Time) string {
	t = t.UTC()
	var b strings.Builder
	for _, p := range f.parts {
		b.WriteString(p.format(t))
	}
	return b.String()
}

func (p datePart) format(t time.Time) string {
	switch {
	case p.letter == 0:
		return p.text
	case p.letter == 'y' && p.width == 2:
		return t.Format("06")
	case p.letter == 'M' && p.width == 3:
		return t.Format("Jan")
	case p.letter == 'M' && p.width > 3:
		return t.Format("January")
	}
	switch p.letter {
	case 'a':
		return t.Format("PM")
	case 'E':
		if p.width < 4 {
			return t.Format("Mon")
		}
		return t.Format("Monday")
	case 'z':
		return "UTC"
	case 'Z':
		return "+0000"
	case 'X':
		return "Z"
	}
	number := map[byte]int{
		'y': t.Year(), 'M': int(t.Month()), 'd': t.Day(), 'H': t.Hour(), 'k': (t.Hour()+23)%24 + 1, 'K': t.Hour() % 12, 'h': (t.Hour()+11)%12 + 1,
		'm': t.Minute(), 's': t.Second(), 'S': t.Nanosecond() / 1e6, 'D': t.YearDay(), 'u': (int(t.Weekday())+6)%7 + 1, 'w': week(t),
	}[p.letter]
	return fmt.Sprintf("%0*d", p.width, number)
}

// week returns the US week number: weeks begin on Sunday, and the first week is the one that contains January 1.
func week(t time.Time) int {
	if saturday := t.AddDate(0, 0, int(time.Saturday-t.Weekday())); saturday.Year() > t.Year() {
		return 1
	}
	first := time.Date(t.Year(), time.January, 1, 0, 0, 0, 0, time.UTC)
	return (t.YearDay()-1+int(first.Weekday()))/7 + 1
}

var zonePattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(?:(?:GMT)?([+-])(\d\d):?(\d\d)?|UTC|GMT|Z)`)
})

// parsedDate collects the parts of a time.
type parsedDate struct {
	year, month, day, yearDay  int
	hour, minute, second, ms   int
	afternoon                  bool
	offset                     time.Duration
	twelveHours, yearDayIsUsed bool
}

// parse ignores text after the part that matches the pattern, as Java does.
func (f *dateFormat) parse(s string) (time.Time, error) {
	d := parsedDate{year: 1970, month: 1, day: 1}
	rest := s
	for i, p := range f.parts {
		adjacent := i+1 < len(f.parts) && f.parts[i+1].isNumber()
		var ok bool
		if rest, ok = p.parse(rest, adjacent, &d); !ok {
			return time.Time{}, fmt.Errorf("%q does not match the format %q", s, f.pattern)
		}
	}
	if d.twelveHours {
		d.hour %= 12
		if d.afternoon {
			d.hour += 12
		}
	}
	if d.yearDayIsUsed {
		d.month, d.day = 1, d.yearDay
	}
	t := time.Date(d.year, time.Month(d.month), d.day, d.hour, d.minute, d.second, d.ms*1e6, time.UTC)
	return t.Add(-d.offset), nil
}

func (p datePart) isNumber() bool {
	return p.letter != 0 && strings.IndexByte("aEzZX", p.letter) < 0 && (p.letter != 'M' || p.width < 3)
}

// parse reads this part from the beginning of s, stores its value in d, and returns the rest of s. adjacent is true if
// the next part is also a number, in which case this part consumes at most p.width digits.
func (p datePart) parse(s string, adjacent bool, d *parsedDate) (rest string, ok bool) {
	if p.letter == 0 {
		return strings.CutPrefix(s, p.text)
	}
	s = strings.TrimLeft(s, " ")
	if !p.isNumber() {
		return p.parseText(s, d)
	}
	end := 0
	for end < len(s) && s[end] >= '0' && s[end] <= '9' && !(adjacent && end == p.width) {
		end++
	}
	n, err := strconv.Atoi(s[:end])
	if err != nil {
		return s, false
	}
	switch p.letter {
	case 'y':
		d.year = n
		if p.width <= 2 && end == 2 {
			d.year = fullYear(n)
		}
	case 'M':
		d.month = n
	case 'd':
		d.day = n
	case 'D':
		d.yearDay, d.yearDayIsUsed = n, true
	case 'H':
		d.hour = n
	case 'k':
		d.hour = n % 24
	case 'h', 'K':
		d.hour, d.twelveHours = n, true
	case 'm':
		d.minute = n
	case 's':
		d.second = n
	case 'S':
		d.ms = n
	}
	return s[end:], true
}

// fullYear expands a two-digit year. It chooses the century so that the result is at most 80 years in the past and less
// than 20 years in the future.
func fullYear(n int) int {
	first := time.Now().Year() - 80
	return first + ((n-first)%100+100)%100
}

func (p datePart) parseText(s string, d *parsedDate) (rest string, ok bool) {
	prefix := func(name string) bool { return len(s) >= len(name) && strings.EqualFold(s[:len(name)], name) }
	switch p.letter {
	case 'a':
		d.afternoon = prefix("PM")
		if !d.afternoon && !prefix("AM") {
			return s, false
		}
		return s[2:], true
	case 'M':
		for m := time.January; m <= time.December; m++ {
			for _, name := range []string{m.String(), m.String()[:3]} {
				if prefix(name) {
					d.month = int(m)
					return s[len(name):], true
				}
			}
		}
	case 'E':
		for w := time.Sunday; w <= time.Saturday; w++ {
			for _, name := range []string{w.String(), w.String()[:3]} {
				if prefix(name) {
					return s[len(name):], true
				}
			}
		}
	default:
		zone := zonePattern().FindStringSubmatch(s)
		if zone == nil {
			return s, false
		}
		hours, _ := strconv.Atoi(zone[2])
		minutes, _ := strconv.Atoi(zone[3])
		d.offset = time.Duration(hours)*time.Hour + time.Duration(minutes)*time.Minute
		if zone[1] == "-" {
			d.offset = -d.offset
		}
		return s[len(zone[0]):], true
	}
	return s, false
}
