package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPageGetsItsTablesAndKeepsItsText(t *testing.T) {
	turn := func(rate, used, idle float64) []figures {
		return []figures{{"mb_per_s": rate, volumePercent: used, idlePercent: idle, "bytes_per_byte": 2, "requests_per_mb": 13}}
	}
	r := sampleReport()
	r.Volumes, r.Rows = "volumes", append(r.Rows, row{Workload: "load", Main: []string{"mb_per_s"}, Results: []*result{
		{System: "gregor", Turns: turn(61.24, 99, 60)}, {System: "kafka", Turns: turn(1234, 50, 3)}, {System: kafkaSynced, Turns: turn(2.5, 20, 70)}}})
	page := filepath.Join(t.TempDir(), "page.md")
	text := "first\n" + sameGuaranteeMark + "stale\n" + endMark + "second\n" + defaultsMark + endMark + "third\n"
	if err := os.WriteFile(page, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := writePage(page, []*report{r}); err != nil {
		t.Fatal(err)
	}
	content, _ := os.ReadFile(page)
	rest := string(content)
	for _, want := range []string{
		"first\n", "| load: MB/s | 61.2 | 2.50 | 24 |  | both sync |", "second\n", "**One node on a cloud volume**",
		`| lost: ms, less is better \* † | 4.00 (75%) | 2.00 (0%) | 2.00 |`,
		"| load: MB/s | 61.2 | 1,230 | 0.05 |  | 2.00 / 2.00 | 13 / 13 | volume / cores |", "third\n",
	} {
		var found bool
		if _, rest, found = strings.Cut(rest, want); !found || strings.Contains(rest, "stale") {
			t.Fatalf("the page lacks %q, or has an old table:\n%s", want, content)
		}
	}
	if err := os.WriteFile(page, []byte(sameGuaranteeMark+endMark), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := writePage(page, []*report{r}); err == nil {
		t.Error("wrote a page that has no place for the defaults")
	}
}
