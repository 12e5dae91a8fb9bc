//go:build integration && linux

package costs

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"

	"github.com/gregorhq/gregor/test/bench/steady"
	"github.com/gregorhq/gregor/test/bench/targets"
)

const legend = "Figures are µs of CPU time for each record, or for each second in the rows of quiet queries. " +
	"Growth is the CPU time for ten times the size. Ratios and bytes written per record are those at the full size."

// report is a table with a line for each row.
type report struct {
	title    string
	lines    [][]string
	micros   map[string]float64 // of each row at its full size
	failures []string
}

func newReport(t *testing.T) *report {
	version := func(binary string) string {
		out, err := exec.Command(binary, "version").Output()
		if err != nil {
			t.Fatalf("run %s: %v; use make bench-costs", binary, err)
		}
		return strings.Fields(string(out))[1]
	}
	r := &report{title: "Gregor " + version(*gregor), micros: map[string]float64{}}
	header := []string{"row", "size", "µs at a tenth", "µs", "growth", "written", "baseline", "ratio", "target"}
	if *earlier != "" {
		r.title += fmt.Sprintf(" beside %s (%s)", version(*earlier), filepath.Base(*earlier))
		header = append(header, "earlier µs", "written", "ratio to earlier")
	}
	r.lines = [][]string{header, slices.Repeat([]string{"--"}, len(header))}
	return r
}

// figures are the medians of a side's turns at one size.
type figures struct {
	micros           steady.Summary
	seconds, written float64
}

func summarize(costs []cost) figures {
	var micros, seconds, written []float64
	for _, c := range costs {
		micros = append(micros, c.seconds*1e6/c.per)
		seconds = append(seconds, c.seconds)
		written = append(written, c.written)
	}
	return figures{steady.Summarize(micros), steady.Summarize(seconds).Median, steady.Summarize(written).Median}
}

func (f figures) cpu() string {
	switch f.micros.Rounds {
	case 0:
		return "failed"
	case 1:
		return targets.Number(f.micros.Median)
	}
	return targets.Rounds(f.micros)
}

func (f figures) bytes() string {
	if f.written < 1 {
		return ""
	}
	return fmt.Sprintf("%.0f B", f.written)
}

// ratio is empty if a figure is missing.
func ratio(a, b float64) string {
	if a == 0 || b == 0 {
		return ""
	}
	return targets.Number(a / b)
}

func verdict(micros, baseline, target float64) string {
	switch {
	case target == 0 || baseline == 0:
		return ""
	case micros == 0 || micros > baseline*target:
		return fmt.Sprintf("≤ %g: **no**", target)
	}
	return fmt.Sprintf("≤ %g: yes", target)
}

// add also prints the line, because the table comes only at the end.
func (r *report) add(row row, sides []*side) {
	small, large := summarize(sides[0].costs[0]), summarize(sides[0].costs[1])
	micros, baseline := large.micros.Median, r.micros[row.baseline]
	r.micros[row.name] = micros
	line := make([]string, 0, len(r.lines[0]))
	line = append(line, row.name, fmt.Sprint(row.size), small.cpu(), large.cpu(), ratio(large.seconds, small.seconds), large.bytes())
	line = append(line, row.baseline, ratio(micros, baseline), verdict(micros, baseline, row.target))
	for _, s := range sides[1:] {
		before := summarize(s.costs[1])
		line = append(line, before.cpu(), before.bytes(), ratio(micros, before.micros.Median))
	}
	r.lines = append(r.lines, line[:cap(line)])
	fmt.Println(strings.Join(line, " | "))
	for i, s := range sides {
		if s.err != nil {
			binary := []string{"", " on the earlier binary"}[i]
			r.failures = append(r.failures, fmt.Sprintf("`%s` failed%s %s", row.name, binary, strings.Join(strings.Fields(s.err.Error()), " ")))
		}
	}
}

func (r *report) write(t *testing.T) {
	var text strings.Builder
	fmt.Fprintf(&text, "# Costs of everyday work\n\n%s, %d cores, seed %d, scale %g.\n\n", r.title, runtime.NumCPU(), *seed, *scale)
	table := tabwriter.NewWriter(&text, 0, 0, 1, ' ', 0)
	for _, line := range r.lines {
		fmt.Fprintf(table, "| %s\t|\n", strings.Join(line, "\t| "))
	}
	table.Flush() // a builder takes all
	for _, note := range append(r.failures, legend, targets.Legend(*rounds)) {
		fmt.Fprintf(&text, "\n%s\n", note)
	}
	fmt.Printf("\n%s\n", &text)
	if err := targets.Save(*results, "costs", text.String()); err != nil {
		t.Error(err)
	}
}
