package main

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestReportsReplaceOnlyWhatTheyCover(t *testing.T) {
	dir := t.TempDir()
	page, chart := filepath.Join(dir, "page.md"), filepath.Join(dir, "chart.svg")
	text := defaultsMark + "**One node on a cloud volume** kept\n" + endMark
	for _, s := range subjects[:3] {
		text += s.mark() + "**One node on the local disk** kept\n\n**One node on a cloud volume** old " + s.name + "\n" + endMark
	}
	if err := os.WriteFile(page, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	save := func(system string, ms float64, workloads ...string) string {
		r := &report{Nodes: 1, Base: "kafka", Volumes: "volumes", Command: "measure " + system}
		for _, name := range workloads {
			r.Rows = append(r.Rows, row{Workload: name, Main: []string{"p99_ms"}, Results: []*result{{System: system, Turns: turnsOf("p99_ms", ms)}}})
		}
		own := t.TempDir()
		if err := r.save(own); err != nil {
			t.Fatal(err)
		}
		return r.path(own) + ".json"
	}
	files := []string{save("gregor", 900, "busy-40"), save("kafka", 80, "busy-40", "busy-4000"),
		save("gregor", 8, "busy-40", "busy-400", "busy-4000", "volume-1x6", "volume-1x6-large-batches")}
	for range 2 {
		if err := publish(chart, page, files); err != nil {
			t.Fatal(err)
		}
	}
	content, _ := os.ReadFile(page)
	for part, want := range map[string]int{"kept": 4, "old": 1, "old growth": 1, "| 8.00 | 80.0 | 0.10 |": 2, "| 8.00 | – |": 3, "measure kafka": 1} {
		if got := strings.Count(string(content), part); got != want {
			t.Errorf("the page has %q %d times, want %d:\n%s", part, got, want, content)
		}
	}
	if _, err := os.Stat(chart); err == nil {
		t.Error("drew the chart without its workloads")
	}
	var svg struct {
		Lines []struct {
			Points string `xml:"points,attr"`
		} `xml:"polyline"`
	}
	content, _ = os.ReadFile(filepath.Join(dir, plotFile))
	if err := xml.Unmarshal(content, &svg); err != nil || len(svg.Lines) != 2 || svg.Lines[0].Points != "110,208 385,208 660,208" {
		t.Errorf("got the lines %v: %v", svg.Lines, err)
	}
}
