// Package targets writes the reports of benchmarks that compare measurements with fixed targets.
package targets

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/gregorhq/gregor/test/bench/steady"
)

// Report is a table of measurements. It prints each row as soon as it is added.
type Report struct {
	version, load string
	started       time.Time
	table         strings.Builder
	notes         []string
}

// New starts a report about the gregor binary at the given path.
func New(gregor string) (*Report, error) {
	version, err := exec.Command(gregor, "version").Output()
	if err != nil {
		return nil, fmt.Errorf("run %s: %w; use make build", gregor, err)
	}
	average, _ := os.ReadFile("/proc/loadavg")
	load, _, _ := strings.Cut(string(average), " ")
	return &Report{version: strings.Fields(string(version))[1], load: load, started: time.Now().UTC()}, nil
}

// AtLeast adds a measurement that must reach its target. The unit is appended to each number.
func (r *Report) AtLeast(what string, target, value float64, unit, details string) {
	r.row(what, "≥ "+Number(target)+unit, Number(value)+unit, value >= target, details)
}

// AtMost adds a measurement that must not exceed its target.
func (r *Report) AtMost(what string, target, value float64, unit, details string) {
	r.row(what, "≤ "+Number(target)+unit, Number(value)+unit, value <= target, details)
}

// Note adds a paragraph below the table.
func (r *Report) Note(text string) { r.notes = append(r.notes, text) }

func (r *Report) row(what, target, value string, met bool, details string) {
	verdict := "yes"
	if !met {
		verdict = "**no**"
	}
	line := fmt.Sprintf("| %s | %s | %s | %s | %s |\n", what, target, value, verdict, details)
	r.table.WriteString(line)
	fmt.Print(line)
}

// Number formats a number with three significant digits, or more if it is large.
func Number(n float64) string {
	if n >= 100 {
		return fmt.Sprintf("%.0f", n)
	}
	return fmt.Sprintf("%.3g", n)
}

// Write saves the report in dir, as DATE-TIME-name.md. The title must match the heading of the section in the
// benchmarks' README that describes the method, because the report links to that section.
func (r *Report) Write(dir, name, title string, scale float64) error {
	text := fmt.Sprintf("# %s, %s\n\nGregor %s, %d cores, scale %g. The run took %.0f s, and the load average before "+
		"it was %s.\n[The README](../README.md#%s) describes the method.\n\n"+
		"| what | target | measured | met | details |\n|--|--|--|--|--|\n%s",
		title, r.started.Format("2006-01-02 15:04"), r.version, runtime.NumCPU(), scale, time.Since(r.started).Seconds(),
		r.load, strings.ReplaceAll(strings.ToLower(title), " ", "-"), &r.table)
	for _, note := range r.notes {
		text += "\n" + note + "\n"
	}
	fmt.Printf("\n%s\n", text)
	return Save(dir, name, text)
}

// Save writes a report to DATE-TIME-name.md in dir, which it creates if necessary, and prints the file's path.
func Save(dir, name, text string) error {
	file, err := filepath.Abs(filepath.Join(dir, time.Now().UTC().Format("2006-01-02-1504")+"-"+name+".md"))
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		return err
	}
	fmt.Printf("The report is in %s.\n", file)
	return nil
}

// Rounds formats the median of a figure, followed by its spread and a mark if it is noisy.
func Rounds(s steady.Summary) string {
	mark := ""
	if s.Noisy() {
		mark = ", **noisy**"
	}
	return fmt.Sprintf("%s (%.0f%%%s)", Number(s.Median), 100*s.Spread(), mark)
}

// Legend explains the figures that Rounds formats.
func Legend(rounds int) string {
	return fmt.Sprintf("Figures are medians of %d rounds. In parentheses is the spread: the highest value minus the lowest, as a "+
		"share of the median. Above %.0f%%, a figure is noisy.", rounds, 100*steady.NoisySpread)
}

// WarmUp formats the length of a warm-up, with a mark if it ended before the system was steady.
func WarmUp(w steady.WarmUp) string {
	if w.Capped {
		return fmt.Sprintf("%.0f s, **not steady**", w.Seconds)
	}
	return fmt.Sprintf("%.0f s", w.Seconds)
}
