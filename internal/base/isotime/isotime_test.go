package isotime

import (
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestSpellingsAreAcceptedOnlyOnRequest(t *testing.T) {
	const all = LowerCase | ShortHour | Basic | LongFraction
	for _, c := range []struct {
		text  string
		needs Spellings
		want  string
	}{
		{"2024-02-29t13:30", LowerCase, "2024-02-29T13:30:00Z"},
		{"13:30z", LowerCase, "1970-01-01T13:30:00Z"},
		{"2024-02-29 9:30+01", ShortHour, "2024-02-29T09:30:00+01:00"},
		{"20240229T133000,5-0130", Basic, "2024-02-29T13:30:00.5-01:30"},
		{"13:30:00.1234567899", LongFraction, "1970-01-01T13:30:00.123456789Z"},
	} {
		if got := Parse(c.text, c.needs).Time().Format(time.RFC3339Nano); got != c.want {
			t.Errorf("%s: got %s, want %s", c.text, got, c.want)
		}
		if got := Parse(c.text, all&^c.needs); got != (Time{}) {
			t.Errorf("%s is accepted as %v", c.text, got.Time())
		}
	}
}

func TestDigitsOfTheFraction(t *testing.T) {
	for text, want := range map[string]int{"13:30": 0, "13:30:00.500Z": 3, "13:30:00.123456789000": 9} {
		if got := Parse(text, 0); got.Parts == 0 || got.Digits() != want {
			t.Errorf("%s: got %+v, want %d digits", text, got, want)
		}
	}
}

func TestEveryDate(t *testing.T) {
	for day := time.Date(0, 1, 1, 0, 0, 0, 0, time.UTC); day.Year() < 2500; day = day.Add(24 * time.Hour) {
		text := day.Format(time.DateOnly)
		if got := Parse(text, 0); got.Parts != Date || got.Unix != day.Unix() {
			t.Fatalf("%s: got %+v", text, got)
		}
		if isLast := day.Add(24*time.Hour).Day() == 1; isLast {
			if text = text[:8] + strconv.Itoa(day.Day()+1); Parse(text, 0).Parts != 0 {
				t.Fatalf("%s is accepted", text)
			}
		}
	}
}

// byLayouts parses what Parse does with all spellings.
func byLayouts(text string) (time.Time, Parts) {
	layouts := map[string]Parts{time.DateOnly: Date}
	for _, zone := range []string{"", "Z07", "Z0700", "Z07:00"} {
		parts := Clock
		if zone != "" {
			parts |= Zone
		}
		for _, clock := range []string{"15:04", "15:04:05"} {
			layouts[clock+zone], layouts["2006-01-02T"+clock+zone] = parts, parts|Date
		}
		if zone != "Z07:00" {
			layouts["20060102T150405"+zone] = parts | Date
		}
	}
	for layout, parts := range layouts {
		if t, err := time.Parse(layout, strings.ToUpper(strings.Replace(text, " ", "T", 1))); err == nil {
			if parts&Date == 0 {
				t = t.AddDate(1970, 0, 0)
			}
			return t, parts
		}
	}
	return time.Time{}, 0
}

func TestAgreesWithPackageTime(t *testing.T) {
	check := func(text string) {
		got := Parse([]byte(text), LowerCase|ShortHour|Basic|LongFraction)
		want, parts := byLayouts(text)
		if got.Parts != parts || parts != 0 && got.Time().Format(time.RFC3339Nano) != want.Format(time.RFC3339Nano) {
			t.Errorf("%q: got %v with the parts %b, want %v with %b", text, got.Time(), got.Parts, want, parts)
		}
	}
	for _, valid := range []string{"2028-02-29T23:59:59", "0000-01-31 10:20:30.5Z", "2027-12-30 00:00:00.123456789-24:60",
		"1900-02-28T19:50+0545", "20240430T133000,25+01", "9:30:00", "13:30-08"} {
		for i := range len(valid) + 1 {
			check(valid[:i])
			check(valid[:i] + valid[min(i+1, len(valid)):])
			for _, c := range "0123469-:.,TZtz+ x" {
				check(valid[:i] + string(c) + valid[i:])
				check(valid[:i] + string(c) + valid[min(i+1, len(valid)):])
			}
		}
	}
}
