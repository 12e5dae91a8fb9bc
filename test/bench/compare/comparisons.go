package main

// This file chooses the lines of the performance page from reports. All figures of a line are from the same report.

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
	own, other      *result
	fsync           *result // Kafka with fsync; empty if the line lacks it
}

// pageFigures returns the columns that get a line.
func (r row) pageFigures() []string {
	if entry, _ := findOnPage(r.Workload); entry.figures != nil {
		return entry.figures
	}
	return r.Main
}

func (r *report) comparisons() (all []comparison) {
	for _, row := range r.Rows {
		kafka := row.of("kafka")
		if kafka.System == "" {
			continue
		}
		for _, column := range row.pageFigures() {
			if own := row.of("gregor"); own.System != "" {
				all = append(all, comparison{row, r.setting(), column, own, kafka, row.of(kafkaSynced)})
			}
			if own := row.of(gregorMemory); own.System != "" {
				all = append(all, comparison{row, r.setting(), column, own, kafka, &result{}})
			}
		}
	}
	return all
}

// setting names the machines that a report is about.
func (r *report) setting() string {
	fileSystem := cmp.Or(r.VolumeFS, "ext4") // older reports do not name it
	if fileSystem == "xfs" {
		fileSystem = "XFS"
	}
	switch {
	case r.Nodes > 1 && r.Volumes != "":
		return fmt.Sprintf("%d replicas in %d zones, on cloud volumes with %s", r.Nodes, r.Nodes, fileSystem)
	case r.Nodes > 1:
		return fmt.Sprintf("%d replicas on the local disk", r.Nodes)
	case r.Volumes != "":
		return "One node on a cloud volume with " + fileSystem
	}
	return "One node on the local disk"
}

func (c comparison) sharesWorkload(other comparison) bool {
	return c.setting == other.setting && c.Workload == other.Workload
}

func (c comparison) replaces(old comparison) bool {
	return c.sharesWorkload(old) && c.column == old.column && c.own.System == old.own.System
}

// latest returns the last measurement of each line.
func latest(reports []*report, notes io.Writer) (all []comparison) {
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
	}
	return all
}

// sortForPage puts the lines in the order of pageWorkloads, and keeps those of a setting together.
func sortForPage(lines []comparison) {
	slices.SortStableFunc(lines, func(a, b comparison) int {
		_, first := findOnPage(a.Workload)
		_, second := findOnPage(b.Workload)
		return first - second
	})
	var settings []string
	for _, c := range lines {
		settings = append(settings, c.setting)
	}
	slices.SortStableFunc(lines, func(a, b comparison) int {
		return slices.Index(settings, a.setting) - slices.Index(settings, b.setting)
	})
}

// stalledP99 is the p99, in ms, above which a system counts as stalled.
const stalledP99 = 1000

// doubt returns why a figure may not show what the system can do, or "". The page marks such a figure, so that a disturbance
// of Kafka does not pass for a win.
func (r *result) doubt(column string) string {
	switch {
	case r.Failure != "":
		return "failed: " + r.Failure
	case r.WarmUp.Capped:
		return "was not steady; measure it again with a higher WARMUP"
	case column == "p99_ms" && summarize(r.Turns, column).Median > stalledP99:
		return "stalled, which may be the fault of the machine"
	}
	return ""
}

const noisySign, doubtSign = "*", "†"

// signs returns the footnote signs of a figure, or of a ratio of figures, each after a space.
func signs(column string, results ...*result) (text string) {
	if slices.ContainsFunc(results, func(r *result) bool { return summarize(r.Turns, column).Noisy() }) {
		text += " " + noisySign
	}
	if slices.ContainsFunc(results, func(r *result) bool { return r.doubt(column) != "" }) {
		text += " " + doubtSign
	}
	return text
}

// pageLines returns the lines of Gregor with its defaults and without fsync, and notes each doubt.
func pageLines(reports []*report, notes io.Writer) (defaults, withoutFsync []comparison) {
	lines := latest(reports, notes)
	sortForPage(lines)
	for _, c := range lines {
		for _, r := range []*result{c.own, c.other, c.fsync, c.disk()} {
			if doubt := r.doubt(c.column); doubt != "" {
				fmt.Fprintf(notes, "bench: marked %s of %s: %s %s\n", c.column, c.Workload, r.System, doubt)
			}
		}
		if c.own.System == gregorMemory {
			withoutFsync = append(withoutFsync, c)
		} else {
			defaults = append(defaults, c)
		}
	}
	return defaults, withoutFsync
}

// title names the workload without the figure.
func (c comparison) title() string {
	entry, _ := findOnPage(c.Workload)
	return strings.Replace(cmp.Or(entry.title, c.Title, c.Workload), ", p50", "", 1)
}
