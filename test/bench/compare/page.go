package main

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/test/bench/sql/sqlreport"
	"github.com/gregorhq/gregor/test/bench/steady"
)

// publish draws JSON reports into the chart, and rewrites the tables of the performance page.
func publish(chart, page string, files []string) error {
	if len(files) == 0 {
		return errors.New(`no reports to draw: name their JSON files, as in make bench-chart REPORTS="a.json b.json"`)
	}
	if strings.HasSuffix(files[0], sqlreport.Suffix) {
		return publishSQL(filepath.Dir(chart), page, files)
	}
	var reports []*report
	for _, file := range files {
		r, err := readReport(file)
		if err != nil {
			return err
		}
		reports = append(reports, r)
	}
	defaults, withoutFsync := pageLines(reports, os.Stderr)
	if len(defaults) == 0 {
		return errors.New("the reports do not compare Gregor with Kafka: run make bench WORKLOADS=page")
	}
	if page != "" {
		if err := writePage(page, defaults, withoutFsync); err != nil {
			return err
		}
	}
	return writeChart(chart, defaults)
}

// The page's generated parts begin with one of the first three lines, and end with the last.
const (
	withoutFsyncMark = "<!-- make bench-chart: without fsync -->\n"
	costMark         = "<!-- make bench-chart: cost -->\n"
	defaultsMark     = "<!-- make bench-chart: defaults -->\n"
	endMark          = "<!-- end -->\n"
)

func writePage(path string, defaults, withoutFsync []comparison) error {
	return writeParts(path, map[string]string{
		defaultsMark:     defaultsTable(defaults),
		costMark:         costTable(defaults),
		withoutFsyncMark: withoutFsyncTable(withoutFsync),
	})
}

// writeParts replaces what follows each mark.
func writeParts(path string, tables map[string]string) error {
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	text := string(content)
	for mark, rows := range tables {
		before, rest, _ := strings.Cut(text, mark)
		_, after, found := strings.Cut(rest, endMark)
		if !found {
			return fmt.Errorf("%s has no place for a table: add the lines %q and %q", path, strings.TrimSpace(mark), strings.TrimSpace(endMark))
		}
		text = before + mark + "\n" + rows + "\n" + endMark + after
	}
	return os.WriteFile(path, []byte(text), 0o644)
}

func defaultsTable(lines []comparison) string {
	head := []string{"workload", "Gregor", "Kafka", "Kafka with fsync", "ratio", "ratio with fsync", "CPU", diskAlone}
	return table(lines, head, func(c comparison) []string {
		return []string{c.label(), c.own.cell(c.column), c.other.cell(c.column), c.fsync.cell(c.column),
			c.ratioTo(c.other, c.column), c.ratioTo(c.fsync, c.column), c.ratioTo(c.other, c.cpuColumn()),
			c.disk().cell(c.column)}
	})
}

// costTable has one row for each workload that moves data.
func costTable(lines []comparison) string {
	const cpu, memory = "cpu_s_per_gb", "peak_mb"
	lines = slices.CompactFunc(slices.Clone(lines), comparison.sharesWorkload)
	lines = slices.DeleteFunc(lines, func(c comparison) bool { return c.cpuColumn() != cpu })
	head := []string{"workload", "CPU s per GB: Gregor", "Kafka", "Kafka with fsync", "peak memory in MB: Gregor", "Kafka"}
	return table(lines, head, func(c comparison) []string {
		return []string{c.title(), c.own.cell(cpu), c.other.cell(cpu), c.fsync.cell(cpu),
			c.own.cell(memory), c.other.cell(memory)}
	})
}

func withoutFsyncTable(lines []comparison) string {
	head := []string{"workload", "Gregor without fsync", "Kafka", "ratio", "CPU"}
	return table(lines, head, func(c comparison) []string {
		return []string{c.label(), c.own.cell(c.column), c.other.cell(c.column),
			c.ratioTo(c.other, c.column), c.ratioTo(c.other, c.cpuColumn())}
	})
}

// table returns a row for each line, with a heading for each setting.
func table(lines []comparison, head []string, cells func(comparison) []string) string {
	if len(lines) == 0 {
		return ""
	}
	var out strings.Builder
	tableHead(&out, head...)
	for i, c := range lines {
		if i == 0 || c.setting != lines[i-1].setting {
			heading := make([]string, len(head))
			heading[0] = "**" + c.setting + "**"
			tableRow(&out, heading...)
		}
		tableRow(&out, cells(c)...)
	}
	return out.String()
}

var units = map[string]string{"mb_per_s": "MB/s", "records_per_s": "records/s", "requests_per_s": "requests/s",
	"p50_ms": "p50 in ms", "p99_ms": "p99 in ms", "start_s": "start time in s", "idle_mb": "idle memory in MB",
	"transactions_per_s": "transactions/s", "peak_mb": "peak memory in MB"}

// label names the workload and the figure.
func (c comparison) label() string {
	title := c.title() + ": " + cmp.Or(units[c.column], c.column)
	if !isRate(c.column) {
		title += ", less is better"
	}
	return title
}

// cell returns a figure with its spread and its signs.
func (r *result) cell(column string) string {
	s := summarize(r.Turns, column)
	switch {
	case r.Failure != "":
		return "failed"
	case s.Median <= 0:
		return ""
	}
	return rounded(s) + strings.ReplaceAll(signs(column, r), noisySign, `\`+noisySign)
}

func (c comparison) ratioTo(other *result, column string) string {
	switch s := ratio(c.own.Turns, other.Turns, column); {
	case s.Rounds == 0 || c.own.Failure != "" || other.Failure != "":
		return ""
	case s.Median < 0.01:
		return "under 0.01"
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
