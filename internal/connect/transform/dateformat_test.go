package transform

import (
	"strings"
	"testing"
	"time"
)

func TestDateFormatWithOtherScripts(t *testing.T) {
	f, err := parseDateFormat("yyyy年MM月dd日")
	if err != nil {
		t.Fatal(err)
	}
	day := time.Date(2026, 12, 24, 0, 0, 0, 0, time.UTC)
	if text := f.format(day); text != "2026年12月24日" {
		t.Error(text)
	}
	if parsed, err := f.parse("2026年12月24日"); err != nil || !parsed.Equal(day) {
		t.Error(parsed, err)
	}
}

func TestWeekYearNamesItsReplacement(t *testing.T) {
	_, err := parseDateFormat("YYYY-MM")
	if err == nil || !strings.Contains(err.Error(), "yyyy-MM") {
		t.Errorf("got %v", err)
	}
}

func TestParseOffsetAfterGMT(t *testing.T) {
	f, err := parseDateFormat("HH:mm z")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := f.parse("12:00 GMT+02:00"); err != nil || got.UTC().Hour() != 10 {
		t.Errorf("got %v, %v; want 10:00 UTC", got, err)
	}
}
