package main

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/test/bench/steady"
)

// publish draws JSON reports into the chart and the plot beside it, and rewrites the tables of the performance page. It
// changes only those for which the reports have workloads.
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
	reports = combine(reports)
	charted := general(reports)
	for _, r := range charted {
		if len(r.withDefaults()) == 0 {
			return fmt.Errorf("the report of %q compares Gregor with no other system: run make bench without SYSTEMS", r.Command)
		}
	}
	if page != "" {
		if err := writePage(page, reports); err != nil {
			return err
		}
	}
	for _, r := range reports {
		if err := writePlot(filepath.Join(filepath.Dir(chart), plotFile), r); err != nil {
			return err
		}
	}
	if len(charted) == 0 {
		return nil
	}
	return writeChart(chart, charted)
}

// comparison is a line of the chart and of the page: one figure of Gregor beside that of another system.
type comparison struct {
	row
	column     string
	own, other *result
}

// compare returns the main figures that both systems have.
func (r row) compare(own, other string) (all []comparison) {
	for _, column := range r.Main {
		if c := (comparison{r, column, r.of(own), r.of(other)}); ratio(c.own.Turns, c.other.Turns, column).Rounds > 0 {
			all = append(all, c)
		}
	}
	return all
}

func (r *report) withDefaults() (all []comparison) {
	for _, row := range r.Rows {
		all = append(all, row.compare("gregor", r.Base)...)
	}
	return all
}

func (r *report) withSameGuarantee() (all []comparison) {
	for _, row := range r.Rows {
		all = append(all, row.withSameGuarantee()...)
	}
	return all
}

func (r row) withSameGuarantee() []comparison {
	return append(r.compare("gregor", kafkaSynced), r.compare(gregorMemory, "kafka")...)
}

// guarantee says which guarantee the two systems share, if they do.
func (c comparison) guarantee() string {
	switch {
	case c.other.System == kafkaSynced:
		return "both sync"
	case c.own.System == gregorMemory:
		return "neither syncs"
	}
	return ""
}

// setting names the machines that a report is about.
func (r *report) setting() string {
	switch {
	case r.Nodes > 1 && r.Volumes != "":
		return fmt.Sprintf("%d nodes in %[1]d racks, on cloud volumes", r.Nodes)
	case r.Nodes > 1:
		return fmt.Sprintf("%d nodes on the local disk", r.Nodes)
	case r.Volumes != "":
		return "One node on a cloud volume"
	}
	return "One node on the local disk"
}

// The page's generated parts begin with one of the first two lines or a subject's mark, and end with the last.
const (
	sameGuaranteeMark = "<!-- make bench-chart: the same guarantee -->\n"
	defaultsMark      = "<!-- make bench-chart: defaults -->\n"
	endMark           = "<!-- end -->\n"
)

func writePage(path string, reports []*report) error {
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	text := string(content)
	parts := map[string]string{sameGuaranteeMark: sameGuaranteeTable(general(reports)), defaultsMark: defaultsTables(general(reports))}
	for _, s := range subjects {
		parts[s.mark()] = s.tables(reports)
	}
	for mark, tables := range parts {
		if !blockStart.MatchString(tables) {
			continue
		}
		before, rest, _ := strings.Cut(text, mark)
		old, after, found := strings.Cut(rest, endMark)
		if !found {
			return fmt.Errorf("%s has no place for a table: add the lines %q and %q", path, strings.TrimSpace(mark), strings.TrimSpace(endMark))
		}
		text = before + mark + "\n" + keepUncovered(old, tables) + "\n" + endMark + after
	}
	return os.WriteFile(path, []byte(text), 0o644)
}

func sameGuaranteeTable(reports []*report) string {
	var out strings.Builder
	tableHead(&out, "workload", "Gregor", "Kafka", "ratio", "CPU", "guarantee")
	for _, r := range reports {
		for i, c := range r.withSameGuarantee() {
			if i == 0 {
				tableRow(&out, "**"+r.setting()+"**", "", "", "", "", "")
			}
			tableRow(&out, append(c.cells(), c.guarantee())...)
		}
	}
	return out.String()
}

func defaultsTables(reports []*report) string {
	var tables []string
	for _, r := range reports {
		var out strings.Builder
		out.WriteString(r.caption())
		head := []string{"workload", "Gregor", "Kafka", "ratio", "CPU"}
		if r.Volumes != "" {
			head = append(head, "bytes per byte", "requests per MB", "limit")
		}
		tableHead(&out, head...)
		for _, c := range r.withDefaults() {
			cells := c.cells()
			if r.Volumes != "" {
				cells = append(cells, c.both("bytes_per_byte", "%.2f"), c.both("requests_per_mb", "%.0f"), limitOf(c.own.Turns)+" / "+limitOf(c.other.Turns))
			}
			tableRow(&out, cells...)
		}
		tables = append(tables, out.String())
	}
	return strings.Join(tables, "\n")
}

var units = map[string]string{"mb_per_s": "MB/s", "records_per_s": "records/s", "requests_per_s": "requests/s",
	"p50_ms": "ms", "p99_ms": "p99 in ms", "start_s": "start time in s", "idle_mb": "idle memory in MB",
	"transactions_per_s": "transactions/s", "times_alone": "times that beside none", "times_control": "times that of a control",
	"times_small": "times as many"}

// cells returns the title, both figures, and the ratios of the figure and of the CPU time.
func (c comparison) cells() []string {
	title := cmp.Or(c.Title, c.Workload) + ": " + cmp.Or(units[c.column], c.column)
	if !isRate(c.column) {
		title += ", less is better"
	}
	own, other := summarize(c.own.Turns, c.column), summarize(c.other.Turns, c.column)
	if own.Noisy() || other.Noisy() {
		title += ` \*`
	}
	if c.own.WarmUp.Capped || c.other.WarmUp.Capped {
		title += " †"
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

func (c comparison) both(column, format string) string {
	return fmt.Sprintf(format+" / "+format, summarize(c.own.Turns, column).Median, summarize(c.other.Turns, column).Median)
}

// rounded returns a positive median with three significant digits, and its spread if it has one.
func rounded(s steady.Summary) string {
	if s.Rounds == 0 {
		return missing
	}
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
