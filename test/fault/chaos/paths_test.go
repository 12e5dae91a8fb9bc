package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestPathsAddUpOverRestarts(t *testing.T) {
	p := newPathCounts()
	scrape := func(last map[string]float64, journal, burst string) {
		text := fmt.Sprintf("# TYPE %[1]s counter\n%[1]s{path=\"journal\"} %[2]s\n%[1]s{path=\"burst\"} %[3]s\n%[1]s{path=\"segments\"} 0\n"+
			"other{path=\"overlapped\"} 5\n", pathMetric, journal, burst)
		p.add(last, parsePaths(strings.NewReader(text)))
	}
	first, second := map[string]float64{}, map[string]float64{}
	scrape(first, "1e+06", "0")
	scrape(first, "3e+06", "500000")
	scrape(second, "2e+06", "0")
	if got, want := p.String(), "journal 5.0 MB, overlapped 0.0 MB, burst 0.5 MB, segments 0.0 MB"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if found := p.check(); len(found) != 2 || !strings.Contains(found[0].Text, "overlapped") || !strings.Contains(found[1].Text, "segments") {
		t.Errorf("got the violations %v", found)
	}
}
