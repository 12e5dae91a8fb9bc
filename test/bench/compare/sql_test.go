package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/test/bench/sql/sqlreport"
	"github.com/gregorhq/gregor/test/bench/steady"
)

func TestSQLReportsReachThePageWithTheirLosses(t *testing.T) {
	side := func(cpu, mb float64) sqlreport.Side {
		return sqlreport.Side{Rate: steady.Summarize([]float64{1e6 / cpu}), TotalCPU: steady.Summarize([]float64{cpu}), PeakMB: mb}
	}
	report := sqlreport.Report{Rows: []sqlreport.Row{
		{Name: "filter", Gregor: side(1, 900), Flink: side(100, 100)},
		{Name: "q0", IsNexmark: true, Gregor: side(2, 100), Flink: side(1, 1000)},
		{Name: "q1", IsNexmark: true, Gregor: side(1, 300), Flink: side(8, 1000)},
		{Name: "pattern", IsSequence: true, Gregor: side(1, 500), Flink: side(7, 1000)},
	}}
	report.Rows[3].Gregor.Rate = report.Rows[3].Flink.Rate // cheaper, but no faster
	dir := t.TempDir()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(report.Save(dir))
	files, err := filepath.Glob(filepath.Join(dir, "*.json"))
	must(err)
	page := filepath.Join(dir, "page.md")
	must(os.WriteFile(page, []byte(sqlMark+endMark), 0o600))
	must(publish(filepath.Join(dir, "performance.svg"), page, files))

	for want, file := range map[string]string{
		"**2.00** | | | **2.00** | | | **0.20** |": "page.md", "**1.00** | | | **7.00** | | | **0.50** |": "page.md",
		"| pattern | 143 | 143 | 1.00 | 1.0 | 7.0 | 7.00 |": "page.md", `class="behind"`: sqlChartName, ">Sequences<": sqlChartName,
	} {
		text, err := os.ReadFile(filepath.Join(dir, file))
		must(err)
		if !strings.Contains(string(text), want) {
			t.Errorf("%s lacks %s:\n%s", file, want, text)
		}
	}
}
