package timetext

import (
	"strings"
	"testing"
	"time"
)

func TestParseDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0": 0, "1h30m": 90 * time.Minute, "1.5µs": 1500, "7d": 7 * day, "-1.5d": -36 * time.Hour, "1d12h": 36 * time.Hour, "2w": 14 * day,
		"250 ms": 250 * time.Millisecond, "90 s": 90 * time.Second, "5 min": 5 * time.Minute, "36 hours": 36 * time.Hour,
		"1 day": day, "3,650 days": 3650 * day, "1 hour 5 minutes": 65 * time.Minute, "+2d": 2 * day, "3 Days": 3 * day,
	} {
		if got, err := ParseDuration(text); got != want || err != nil {
			t.Errorf("%q: got %v and %v, want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "-", "7", "d", "NaNd", "Infd", "1e3d", "1,5d", "1 month", "1y", "6M", "7d3", "110000d", "1mss", "1d-1h"} {
		if got, err := ParseDuration(text); err == nil {
			t.Errorf("%q gives %v", text, got)
		}
	}
}

func TestParseMoment(t *testing.T) {
	now := time.Date(2026, 12, 28, 12, 0, 0, 7e6, time.FixedZone("", 3600))
	for text, want := range map[string]string{
		Format(now):                     "2026-12-28T11:00:00.007Z",
		"2026-12-28 03:25:29+00:00":     "2026-12-28T03:25:29.000Z",
		"2026-12-28T03:25Z":             "2026-12-28T03:25:00.000Z",
		"2026-12-28T03:25:29+0200":      "2026-12-28T01:25:29.000Z",
		"2026-12-28 03:25:29.5-05":      "2026-12-28T08:25:29.500Z",
		"2026-12-28 03:25:29 +0200 UTC": "2026-12-28T01:25:29.000Z",
		"28 Dec 2026, 03:25 UTC":        "2026-12-28T03:25:00.000Z",
		"2026-12-28T03:25":              "2026-12-28T02:25:00.000Z",
		"@2026-12-28":                   "2026-12-27T23:00:00.000Z",
		"@1706702400000":                "2024-01-31T12:00:00.000Z",
		"@0":                            "1970-01-01T00:00:00.000Z",
		"@-1h":                          "2026-12-28T10:00:00.007Z",
		"5 min ago":                     "2026-12-28T10:55:00.007Z",
		"now":                           "2026-12-28T11:00:00.007Z",
		"Today":                         "2026-12-27T23:00:00.000Z",
		"yesterday 9:30":                "2026-12-27T08:30:00.000Z",
		"27 Dec, 14:00:05.250":          "2026-12-27T13:00:05.250Z",
		"9 Dec 23:36:28.156":            "2026-12-09T22:36:28.156Z",
		"31 Dec, 14:00":                 "2025-12-31T13:00:00.000Z",
		"11:30":                         "2026-12-28T10:30:00.000Z",
		"12:30:01":                      "2026-12-27T11:30:01.000Z",
	} {
		if got, err := ParseMoment(text, now); Format(got.UTC()) != want || err != nil {
			t.Errorf("%q: got %v and %v, want %s", text, got, err, want)
		}
	}
	for _, text := range []string{"", "@", "tomorrow", "31 Feb, 10:00", "today soon", "-5", "2026-02-30", "2026-12-28 03:25 CST", "12/28/2026", "25:00"} {
		if got, err := ParseMoment(text, now); err == nil {
			t.Errorf("%q gives %v", text, got)
		}
	}
}

func TestSlipsAreRefusedWithTheRightSpelling(t *testing.T) {
	for text, want := range map[string]string{
		"@1706702400":          "seconds, but a number counts milliseconds since 1970; for 2024-01-31T12:00:00Z, use 1706702400000",
		"@1706702400123456":    "microseconds, but a number counts milliseconds since 1970; for 2024-01-31T12:00:00Z, use 1706702400123",
		"@1706702400123456789": "nanoseconds, but a number counts milliseconds since 1970; for 2024-01-31T12:00:00Z, use 1706702400123",
		"@20240131":            "this is 1970-01-01T05:37:20.131Z",
		"@+1h":                 "use -1h",
		"2027-02-31 10:00":     "that month has no such day",
		"+7d":                  "use -7d",
	} {
		if _, err := ParseMoment(text, time.Now()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestMonths(t *testing.T) {
	for text, want := range map[string]int{"6m": 6, "@-18m": 18, "3 m ago": 3, "36m": 36, "30m": 0, "90m": 0, "6min": 0, "6m0s": 0, "6ms": 0, "1h6m": 0, "": 0} {
		if got := Months(text); got != want {
			t.Errorf("%q: got %d, want %d", text, got, want)
		}
	}
}
