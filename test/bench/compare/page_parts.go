package main

// Measuring the whole page takes hours, so reports replace only what they cover. A generated part of the page has a block for
// each setting, which begins with the setting's name in bold. A report replaces the blocks for which it has workloads.

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// subject is a part of the page for some workloads. The tables of the defaults and the chart leave them out.
type subject struct {
	name       string
	own        *regexp.Regexp // matches the names of the workloads
	beside     []string       // general workloads that the part repeats for comparison
	guarantees bool           // the part also has the rows with the same guarantee
}

var subjects = []subject{
	{name: "busy partitions", own: regexp.MustCompile(`^busy-`)},
	{name: "growth", own: regexp.MustCompile(`^(cluster-beside-idle|cluster-catch-up|cleaner-growth)$`)},
	{name: "the Java producer", own: regexp.MustCompile(`-large-batches$`), beside: []string{"java-produce-1024", "volume-1x6"}, guarantees: true},
	{name: "TLS", own: regexp.MustCompile(`^tls-`), beside: []string{"librdkafka-produce-1024", "librdkafka-consume-1024"}},
	{name: "transactions", own: regexp.MustCompile(`-transactions$`), guarantees: true},
	{name: "queues", own: regexp.MustCompile(`^share-group`), guarantees: true},
}

func (s subject) mark() string     { return "<!-- make bench-chart: " + s.name + " -->\n" }
func (s subject) owns(r row) bool  { return s.own.MatchString(r.Workload) }
func (s subject) shows(r row) bool { return s.owns(r) || slices.Contains(s.beside, r.Workload) }

func (s subject) isIn(r *report) bool { return slices.ContainsFunc(r.Rows, s.owns) }

// tables returns a block for each report that covers the subject.
func (s subject) tables(reports []*report) string {
	var tables []string
	for _, r := range reports {
		if !s.isIn(r) {
			continue
		}
		shown := r.without(func(one row) bool { return !s.shows(one) })
		var out strings.Builder
		out.WriteString(shown.caption())
		tableHead(&out, "workload", "Gregor", "Kafka", "ratio", "CPU")
		for _, row := range shown.Rows {
			lines := []comparison{{row, row.Main[0], row.of("gregor"), row.of(r.Base)}}
			if s.guarantees {
				lines = append(lines, row.withSameGuarantee()...)
			}
			for _, line := range lines {
				if guarantee := line.guarantee(); guarantee != "" {
					line.Title += "; " + guarantee
				}
				tableRow(&out, line.cells()...)
			}
		}
		tables = append(tables, out.String())
	}
	return strings.Join(tables, "\n")
}

func (r *report) without(unwanted func(row) bool) *report {
	rest := *r
	rest.Rows = slices.DeleteFunc(slices.Clone(r.Rows), unwanted)
	return &rest
}

// general returns the reports without the subjects' own workloads. It leaves out a report that has only what its subjects show.
func general(reports []*report) (all []*report) {
	for _, r := range reports {
		rest, unshown := r, r
		for _, s := range subjects {
			if s.isIn(r) {
				rest, unshown = rest.without(s.owns), unshown.without(s.shows)
			}
		}
		if len(unshown.Rows) > 0 {
			all = append(all, rest)
		}
	}
	return all
}

// caption returns the lines above a report's table.
func (r *report) caption() string {
	var commands []string
	for _, row := range r.Rows {
		commands = append(commands, row.commands...)
	}
	slices.Sort(commands)
	return fmt.Sprintf("**%s**, with Gregor %s:\n`%s`\n\n", r.setting(), r.release(), strings.Join(slices.Compact(commands), "`,\n`"))
}

// combine joins the reports of the same setting and release. If several have measured a system in a workload, the last counts.
func combine(reports []*report) (all []*report) {
	for _, r := range reports {
		i := slices.IndexFunc(all, func(other *report) bool {
			return other.setting() == r.setting() && other.release() == r.release() && other.Base == r.Base
		})
		if i < 0 {
			i = len(all)
			all = append(all, r.without(func(row) bool { return true }))
		}
		for _, row := range r.Rows {
			row.commands = []string{r.Command}
			all[i].add(row)
		}
	}
	return all
}

func (r *report) add(later row) {
	i := slices.IndexFunc(r.Rows, func(earlier row) bool { return earlier.Workload == later.Workload })
	if i < 0 {
		r.Rows = append(r.Rows, later)
		return
	}
	later.Results = slices.Concat(later.Results, r.Rows[i].Results) // row.of finds the first
	later.commands = append(later.commands, r.Rows[i].commands...)
	r.Rows[i] = later
}

// blockStart matches the first line of a block, which is a caption or a row of a table.
var blockStart = regexp.MustCompile(`(?m)^(\| )?\*\*[^*]+\*\*`)

// keepUncovered returns the new text of a part, followed by the blocks of the old text for the other settings.
func keepUncovered(old, text string) string {
	covered := blockStart.FindAllString(text, -1)
	starts := blockStart.FindAllStringIndex(old, -1)
	for i, at := range starts {
		if slices.Contains(covered, old[at[0]:at[1]]) {
			continue
		}
		block := old[at[0]:]
		if i+1 < len(starts) {
			block = old[at[0]:starts[i+1][0]]
		}
		if hasOwnTable := !strings.HasPrefix(block, "|"); hasOwnTable {
			text += "\n"
		}
		text += strings.TrimSpace(block) + "\n"
	}
	return text
}
