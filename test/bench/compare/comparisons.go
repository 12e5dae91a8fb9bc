package main

// This file chooses the lines of the performance page from reports. Both figures of a line are from the same run.

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
)

// comparison is a line of the chart and of the page: one figure of Gregor beside that of Kafka.
type comparison struct {
	row
	setting, column string
	guarantee       string // that both systems give; "" for their defaults
	own, other      *result
}

var pairings = []struct{ own, other, guarantee string }{
	{"gregor", "kafka", ""},
	{"gregor", kafkaSynced, "both sync"},
	{gregorMemory, "kafka", "neither syncs"},
}

// furtherFigures are what the page shows of a workload beside its main figures.
var furtherFigures = map[string][]string{"end-to-end-5k": {"p99_ms"}, "busy-4000": {"p50_ms", "peak_mb"}}

func (r *report) comparisons() (all []comparison) {
	for _, row := range r.Rows {
		for _, p := range pairings {
			own, other := row.of(p.own), row.of(p.other)
			if own.System == "" || other.System == "" {
				continue
			}
			for _, column := range slices.Concat(row.Main, furtherFigures[row.Workload]) {
				all = append(all, comparison{row, r.setting(), column, p.guarantee, own, other})
			}
		}
	}
	return all
}

// setting names the machines that a report is about.
func (r *report) setting() string {
	switch {
	case r.Nodes > 1 && r.Volumes != "":
		return fmt.Sprintf("%d nodes in %[1]d zones, on cloud volumes", r.Nodes)
	case r.Nodes > 1:
		return fmt.Sprintf("%d nodes on the local disk", r.Nodes)
	case r.Volumes != "":
		return "One node on a cloud volume"
	}
	return "One node on the local disk"
}

func (c comparison) replaces(old comparison) bool {
	return c.setting == old.setting && c.Workload == old.Workload && c.column == old.column && c.guarantee == old.guarantee
}

// latest returns the last measurement of each line, grouped by setting in the order of the reports.
func latest(reports []*report, notes io.Writer) (all []comparison) {
	var settings []string
	for _, r := range reports {
		if first := reports[0]; r.Commit != first.Commit || r.Machine != first.Machine {
			fmt.Fprintf(notes, "bench: the page mixes commit %s on %s with commit %s on %s\n", first.Commit, first.Machine, r.Commit, r.Machine)
		}
		lines := r.comparisons()
		if len(lines) == 0 {
			fmt.Fprintf(notes, "bench: left out the report of %q: it does not compare Gregor with Kafka\n", r.Command)
		}
		for _, c := range lines {
			if i := slices.IndexFunc(all, c.replaces); i >= 0 {
				all[i] = c
			} else {
				all = append(all, c)
			}
		}
		settings = append(settings, r.setting())
	}
	slices.SortStableFunc(all, func(a, b comparison) int {
		return slices.Index(settings, a.setting) - slices.Index(settings, b.setting)
	})
	return all
}

// These limits keep a disturbance of Kafka from passing for a win. One of Gregor hides no row.
const (
	maxKafkaSpread = 0.5
	maxKafkaP99    = 1000 // ms
)

// flaw returns why a line cannot be published, or "".
func (c comparison) flaw() string {
	switch {
	case c.own.Failure != "" || c.other.Failure != "":
		return "a system failed: " + cmp.Or(c.own.Failure, c.other.Failure)
	case c.other.WarmUp.Capped:
		return "Kafka was not steady; measure it again with a higher WARMUP"
	case ratio(c.own.Turns, c.other.Turns, c.column).Rounds == 0:
		return "a figure is missing"
	case summarize(c.other.Turns, c.column).Spread() > maxKafkaSpread:
		return "Kafka's turns differ too much to trust their median"
	case c.column == "p99_ms" && summarize(c.other.Turns, c.column).Median > maxKafkaP99:
		return "Kafka stalled, which may be the fault of the machine"
	}
	return ""
}

// pageLines returns the lines of both tables, and notes what it leaves out.
func pageLines(reports []*report, notes io.Writer) (defaults, sameGuarantee []comparison) {
	for _, c := range latest(reports, notes) {
		switch {
		case c.flaw() != "":
			fmt.Fprintf(notes, "bench: left out %s of %s (%s): %s\n", c.column, c.Workload, cmp.Or(c.guarantee, "defaults"), c.flaw())
		case c.guarantee == "":
			defaults = append(defaults, c)
		default:
			sameGuarantee = append(sameGuarantee, c)
		}
	}
	return defaults, sameGuarantee
}

// title names the workload without the figure.
func (c comparison) title() string {
	title := strings.Replace(cmp.Or(c.Title, c.Workload), ", p50", "", 1)
	if c.guarantee != "" {
		title += "; " + c.guarantee
	}
	return title
}
