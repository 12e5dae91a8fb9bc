package browse

import (
	"fmt"
	"strings"
	"testing"
)

// judge returns the indexes of the matches, and what the user is told. A value that is no object is the text of value.a.
func judge(t *testing.T, filter, values string) (matches, told string) {
	f, err := ParseFilter(strings.ReplaceAll(filter, "$", "value.a"), nil)
	if err != nil {
		return "", err.Error()
	}
	for i, value := range strings.Split(values, "|") {
		r := &Record{}
		r.Value = []byte(value)
		if value[0] != '{' {
			r.Value = fmt.Appendf(nil, `{"a":%q}`, value)
		}
		ok, err := f.Match(t.Context(), r)
		if err != nil {
			t.Fatal(err)
		}
		if ok {
			matches += fmt.Sprint(i)
		}
	}
	return matches, strings.Join(f.Hints(), ";")
}

const (
	aroundMay   = "2026-04-29T12:00:00Z|2026-04-30T12:00:00Z|2026-05-01T00:00:00Z"
	partNumbers = "4711-10-05|4711-13-05|4712-01-01|4712-55-01"
	okAndBad    = `{"id":7,"s":"ok","tip":1}|{"id":8,"s":"bad"}`
)

func TestRightFiltersGetNoAdvice(t *testing.T) {
	for _, c := range [][3]string{
		{`$ > "4711-01-01"`, partNumbers, "0123"},
		{`$ < "4711-14-01"`, partNumbers + "|2011-01-01", "014"},
		{`$ < "9999-12-31"`, partNumbers, "0123"},
		{`$ == "1234-5-6"`, "1234-5-6|1234-05-06", "0"},
		{`$ > "2026-01-01 04:00"`, "9999-12-31|0001-01-01|0000-00-00", "0"},
		{`$ == "9999-12-31"`, "9999-12-31T00:00:00Z|9999/12/31|2026-01-01", "01"},
		{`$ > "0001-01-01"`, "0001-01-01T00:00:00Z|2026/1/1", "1"},
		{`$ <= "2026-04-31"`, aroundMay, "01"},
		{`$ <= "2026-04-31T23:59:59Z"`, aroundMay, "01"},
		{`$ < "2026-04-30T24:00:00Z"`, aroundMay, "01"},
		{`$ <= "2026-04-30T23:59:60Z"`, aroundMay, "01"},
		{`$ > "2026-05-00"`, aroundMay, "2"},
		{`$ <= "2026-04-30"`, "2026-04-30|2026-05-01", "0"},
		{`$ > "1.10.26"`, "1.12.20|1.09.30", "0"},
		{`$ == "2026-03-01T12:00:00Z"`, "Sun, 01 Mar 2026 07:00:00 EST|never", "0"},
		{`$ > 2026 - 3 - 1 && $ > 2048/2/2`, `{"a":2023}`, "0"},
		{`$ == "a > 2026-03-01"`, "a > 2026-03-01", "0"},
		{`has($) && $>5`, `{"a":null}`, ""},
		{`value.s=="bad" && value.tip>1`, okAndBad, ""},
		{`value.s=="lost" && value.why=="x"`, okAndBad, ""},
	} {
		if matches, told := judge(t, c[0], c[1]); matches != c[2] || told != "" {
			t.Errorf("%q: got %q, %s", c, matches, told)
		}
	}
}

func TestAdviceEndsTheMistake(t *testing.T) {
	for _, c := range [][4]string{
		{`value.s=="bad" && value.idd>1`, okAndBad, "there is no value.idd", ""},
		{`value.s=="bad" && value.why=="x"`, okAndBad, "there is no value.why", ""},
		{`value.s=="bad" && headers["h"]=="x"`, okAndBad, "there is no header", ""},
		{`$ > 2026-04-30 && $ < 2026/05/01`, aroundMay, "quotes", "1"},
		{`$ > 2026-04-30T13:00:00Z`, aroundMay, "quotes", "2"},
		{`$ <= "2026-04-30"`, aroundMay, "midnight", "01"},
		{`"2026-04-30" >= $`, aroundMay, "midnight", "01"},
		{`$ > "15-JUN-26"`, "01-DEC-26", "not a clear date", ""},
		{`$ > "15.06.26"`, "01.12.26|16.06.26", "not as a date", "1"},
		{`$ == "2026-03-01T12:00:00Z"`, "Sun, 01 Mar 2026 13:00:00 CET", "not a clear date", ""},
		{`$ > "2026-03-01"`, "1772366400000|1772266400000", "milliseconds", "0"},
		{`$ > "2026-03-01"`, "1772366400|1772266400", " seconds", "0"},
		{`$ > "2026-03-01"`, "20260101|20260302", "digits", "1"},
		{`$ == "2026-03-02"`, "20260101|20260302", "digits", "1"},
		{`$ >= "2026-03-01 12:00"`, "20260301|20260302", "digits", "1"},
	} {
		_, told := judge(t, c[0], c[1])
		_, corrected, _ := strings.Cut(told, " write ")
		corrected, _, _ = strings.Cut(corrected, ";")
		matches, again := judge(t, corrected, c[1])
		if !strings.Contains(told, c[2]) || matches != c[3] || again != "" {
			t.Errorf("%q: told %q, then got %q, %s", c, told, matches, again)
		}
	}
}
