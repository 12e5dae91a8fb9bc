package main

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/test/bench/steady"
)

func turnsOf(column string, values ...float64) (turns []figures) {
	for _, v := range values {
		turns = append(turns, figures{column: v})
	}
	return turns
}

// sampleReport has a row that Gregor wins, one that it loses, and one in which Kafka failed.
func sampleReport() *report {
	line := func(name, column string, results ...*result) row {
		return row{Workload: name, Columns: []string{column}, Main: []string{column}, Results: results}
	}
	return &report{Commit: "abc", Nodes: 1, Base: "kafka", Rows: []row{
		line("won <&>", "mb_per_s", &result{System: "gregor", Turns: turnsOf("mb_per_s", 200, 210, 190)},
			&result{System: "kafka", Turns: turnsOf("mb_per_s", 100, 105, 95), Again: turnsOf("mb_per_s", 104, 104, 104),
				WarmUp: steady.WarmUp{Seconds: 8}, BrokerWarmUp: 60, ClientWarmUp: 20}),
		line("lost", "p50_ms", &result{System: "gregor", Turns: turnsOf("p50_ms", 4, 3, 6)},
			&result{System: "kafka", Turns: turnsOf("p50_ms", 2, 2, 2), Again: turnsOf("p50_ms", 1, 1, 1),
				WarmUp: steady.WarmUp{Seconds: 30, Capped: true}}),
		line("broken", "mb_per_s", &result{System: "gregor", Turns: turnsOf("mb_per_s", 5)}, &result{System: "kafka", Failure: "disk full"}),
	}}
}

func TestReportShowsSpreadWarmUpAndFailures(t *testing.T) {
	text := sampleReport().markdown()
	for _, want := range []string{
		"| won <&> | mb_per_s | 200 (10%) | 100 (10%) | 2.00 (2.00 to 2.00) | – | – | – |  |",
		"| lost | p50_ms | 4.00 (75%) | 2.00 (0%) | 2.00 (1.50 to 3.00) | – | – | – | **noisy, not steady** |",
		"| broken | mb_per_s | 5.00 | – | – | – | – | – | **failed** |",
		"| 8 s; broker JVM 60 s in all; client JVM 20 s in all |",
		"| 104 (0%) | +4% | yes |",
		"| 1.00 (0%) | +100% | **no** |",
		"kafka failed: disk full",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the report lacks %q:\n%s", want, text)
		}
	}
}

func TestChartShowsWinsAndLosses(t *testing.T) {
	dir, r := t.TempDir(), sampleReport()
	r.Rows[1].of("kafka").WarmUp.Capped = false
	file := filepath.Join(dir, "chart.svg")
	if err := r.save(dir); err != nil {
		t.Fatal(err)
	}
	if err := publish(file, "", []string{r.path(dir) + ".md"}); err == nil {
		t.Error("drew a chart from Markdown")
	}
	if err := publish(file, "", []string{r.path(dir) + ".json"}); err != nil {
		t.Fatal(err)
	}
	var svg struct {
		Texts []string `xml:"text"`
		Rects []struct {
			Class string `xml:"class,attr"`
		} `xml:"rect"`
	}
	text, _ := os.ReadFile(file)
	if err := xml.Unmarshal(text, &svg); err != nil {
		t.Fatal(err)
	}
	if len(svg.Rects) != 3 || svg.Rects[1].Class != "ahead" || svg.Rects[2].Class != "behind" {
		t.Errorf("got the rectangles %v", svg.Rects)
	}
	want := []string{"2.00×", "lost: p50", "0.50× *", "broken"}
	if i := slices.Index(svg.Texts, "won <&>"); i < 0 || !slices.Equal(svg.Texts[i+1:len(svg.Texts)-1], want) {
		t.Errorf("got the texts %q", svg.Texts)
	}
}

func TestReportComparesWithEarlierVersionBesideKafka(t *testing.T) {
	text := reportOf("load", 1, map[string]float64{"gregor": 300, "kafka": 100, earlierGregor: 200}).markdown()
	if want := "| load | mb_per_s | 300 | 200 | 1.50 |"; !strings.Contains(text, want) {
		t.Errorf("the report lacks %q:\n%s", want, text)
	}
}
