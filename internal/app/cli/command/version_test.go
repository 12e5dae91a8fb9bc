package command

import (
	"os"
	"strings"
	"testing"
)

func TestEveryBuildNamesItsVersion(t *testing.T) {
	for described, want := range map[string]string{
		"unknown":                              Release + "-dev",
		"28cb211b":                             Release + "-dev.28cb211b",
		"28cb211b-dirty":                       Release + "-dev.28cb211b-dirty",
		"v0.0.0-20261226021500-28cb211b0123":   Release + "-dev.28cb211b0123",
		"v0.4.1-0.20261226021500-28cb211b0123": Release + "-dev.28cb211b0123",
		"v1.2.3":                               "v1.2.3",
		"v1.2.3-4-g28cb211":                    "v1.2.3-4-g28cb211",
	} {
		if got := NameVersion(described); got != want {
			t.Errorf("%s: got %s, want %s", described, got, want)
		}
	}
}

func TestChartHasTheVersionOfTheSource(t *testing.T) {
	chart, err := os.ReadFile("../../../../packaging/helm/gregor/Chart.yaml")
	if want := "\nversion: " + Release + "\nappVersion: " + Release + "\n"; !strings.Contains(string(chart), want) {
		t.Errorf("the chart lacks %q: %v", want, err)
	}
}
