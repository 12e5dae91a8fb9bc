package main

import (
	"testing"
	"time"
)

func TestPackageVersion(t *testing.T) {
	for described, want := range map[string]string{
		"v1.2.3":                "1.2.3",
		"v1.2.3-rc1":            "1.2.3-rc1",
		"v1.2.3-rc1-4-g28cb211": "1.2.3-rc1.git20261226021500",
		"v1.2.3-4-g28cb211":     "1.2.4-alpha0.git20261226021500",
		"v1.2.3-dirty":          "1.2.4-alpha0.git20261226021500",
		"28cb211b":              "0.5.0-alpha0.git20261226021500",
	} {
		if got := packageVersion(described, "0.5.0", time.Date(2026, 12, 26, 2, 15, 0, 0, time.UTC)); got != want {
			t.Errorf("%s: got %s, want %s", described, got, want)
		}
	}
}
