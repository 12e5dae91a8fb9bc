package main

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"os"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/test/bench/steady"
)

// publish draws JSON reports into the chart, and rewrites both tables of the performance page.
func publish(chart, page string, files []string) error {
	if len(files) == 0 {
		return errors.New(`no reports to draw: name their JSON files, as in make bench-chart REPORTS="a.json b.json"`)
	}
	var reports []*report
	for _, file := range files {
		r, err := readReport(file)
		if err != nil {
			return err
		}
		reports = append(reports, r)
	}
	defaults, sameGuarantee := pageLines(reports, os.Stderr)
	if len(defaults) == 0 {
		return errors.New("the reports do not compare Gregor with a steady Kafka: run make bench WORKLOADS=page")
	}
	if page != "" {
		if err := writePage(page, defaults, sameGuarantee); err != nil {
			return err
		}
	}
	return writeChart(chart, defaults)
}

// The page's generated parts begin with one of the first two lines, and end with the last.
const (
	sameGuaranteeMark = "<!-- make bench-chart: the same guarantee -->\n"
	defaultsMark      = "<!-- make bench-chart: defaults -->\n"
	endMark           = "<!-- end -->\n"
)

func writePage(path string, defaults, sameGuarantee []comparison) error {
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	text := string(content)
	for mark, lines := range map[string][]comparison{defaultsMark: defaults, sameGuaranteeMark: sameGuarantee} {
		before, rest, _ := strings.Cut(text, mark)
		_, after, found := strings.Cut(rest, endMark)
		if !found {
			return fmt.Errorf("%s has no place for a table: add the lines %q and %q", path, strings.TrimSpace(mark), strings.TrimSpace(endMark))
		}
		text = before + mark + "\n" + table(lines) + "\n" + endMark + after
	}
	return os.WriteFile(path, []byte(text), 0o644)
}

func table(lines []comparison) string {
	if len(lines) == 0 {
		return ""
	}
	var out strings.Builder
	tableHead(&out, "workload", "Gregor", "Kafka", "ratio", "CPU")
	for i, c := range lines {
		if i == 0 || c.setting != lines[i-1].setting {
			tableRow(&out, "**"+c.setting+"**", "", "", "", "")
		}
		tableRow(&out, c.cells()...)
	}
	return out.String()
}

var units = map[string]string{"mb_per_s": "MB/s", "records_per_s": "records/s", "requests_per_s": "requests/s",
	"p50_ms": "p50 in ms", "p99_ms": "p99 in ms", "start_s": "start time in s", "idle_mb": "idle memory in MB",
	"transactions_per_s": "transactions/s", "peak_mb": "peak memory in MB"}

// cells returns the title, both figures, and the ratios of the figure and of the CPU time.
func (c comparison) cells() []string {
	title := c.title() + ": " + cmp.Or(units[c.column], c.column)
	if !isRate(c.column) {
		title += ", less is better"
	}
	own, other := summarize(c.own.Turns, c.column), summarize(c.other.Turns, c.column)
	if len(marks(c.column, c.own, c.other)) > 0 {
		title += ` \*`
	}
	return []string{title, rounded(own), rounded(other), c.ratio(c.column), c.ratio(c.cpuColumn())}
}

func (c comparison) ratio(column string) string {
	switch s := ratio(c.own.Turns, c.other.Turns, column); {
	case s.Rounds == 0:
		return ""
	case s.Median >= 10:
		return fmt.Sprintf("%.0f", s.Median)
	default:
		return fmt.Sprintf("%.2f", s.Median)
	}
}

// rounded returns a positive median with three significant digits, and its spread if it has one.
func rounded(s steady.Summary) string {
	exponent := int(math.Floor(math.Log10(s.Median))) - 2
	text := strconv.FormatFloat(math.Round(s.Median/math.Pow10(exponent))*math.Pow10(exponent), 'f', max(-exponent, 0), 64)
	for i := len(text) - 3; exponent >= 0 && i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	if s.Rounds > 1 {
		text += fmt.Sprintf(" (%.0f%%)", 100*s.Spread())
	}
	return text
}
