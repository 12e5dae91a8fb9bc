package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/test/bench/steady"
)

func (r *report) markdown() string {
	var out strings.Builder
	fmt.Fprintf(&out, "# Benchmark, %s, commit %s\n\n- Machine: %s. Clients and brokers share the cores.\n- Versions: %s\n- Command: `%s`\n\n",
		r.Date.Format("2006-01-02 15:04"), r.Commit, r.Machine, r.Versions, r.Command)
	fmt.Fprintf(&out, "Figures are medians. `×` is the ratio to %s. The spread is the distance between the lowest and the highest "+
		"round, as a share of the median.\n**noisy** marks a spread above %.0f%%, and **not steady** a warm-up that reached its limit. "+
		"`cpu_s_per_gb` is the CPU time of all nodes per 1e9 bytes\nof record values, or of record batches for the raw client. "+
		"`%s` is the share of a run in which a JVM's compilers had work.\n`%s` is what other programs and the kernel's threads used.\n[The README](../README.md#method) describes the method.\n",
		r.Base, 100*steady.NoisySpread, jitPercent, otherCores)
	r.summary(&out)
	r.besideEarlier(&out)
	r.limits(&out)
	r.warmUpCheck(&out)
	if r.Nodes > 1 && r.Base == "kafka" {
		out.WriteString(goalsTable(r.measured()))
	}
	for _, row := range r.Rows {
		r.details(&out, row)
	}
	return out.String()
}

func tableHead(out *strings.Builder, cells ...string) {
	tableRow(out, cells...)
	out.WriteString("|" + strings.Repeat("--|", len(cells)) + "\n")
}

func tableRow(out *strings.Builder, cells ...string) {
	out.WriteString("| " + strings.Join(cells, " | ") + " |\n")
}

const missing = "–"

func bold(marks []string) string {
	if len(marks) == 0 {
		return ""
	}
	return "**" + strings.Join(marks, ", ") + "**"
}

func withSpread(s steady.Summary) string {
	switch s.Rounds {
	case 0:
		return missing
	case 1:
		return number(s.Median)
	}
	return fmt.Sprintf("%s (%.0f%%)", number(s.Median), 100*s.Spread())
}

func withRange(s steady.Summary) string {
	switch s.Rounds {
	case 0:
		return missing
	case 1:
		return fmt.Sprintf("%.2f", s.Median)
	}
	return fmt.Sprintf("%.2f (%.2f to %.2f)", s.Median, s.Min, s.Max)
}

func (r *report) summary(out *strings.Builder) {
	out.WriteString("\n## Summary\n\nThe ratios are Gregor's, with the lowest and the highest of a round. For times and sizes, less is better.\n")
	fmt.Fprintf(out, "*%s* is how fast the disk stores the same bytes without a broker, in writes of %d MiB.\n\n", diskAlone, diskWrite>>20)
	tableHead(out, "workload", "figure", "gregor (spread)", r.Base+" (spread)", "×", "CPU ×", "× with ack.durability=memory",
		diskAlone+" (spread)", "")
	for _, row := range r.Rows {
		own, base := row.of("gregor"), row.of(r.Base)
		for _, column := range row.Main {
			tableRow(out, row.Workload, column, withSpread(summarize(own.Turns, column)), withSpread(summarize(base.Turns, column)),
				withRange(ratio(own.Turns, base.Turns, column)), withRange(ratio(own.Turns, base.Turns, row.cpuColumn())),
				withRange(ratio(row.of(gregorMemory).Turns, base.Turns, column)),
				withSpread(summarize(row.disk().Turns, column)), bold(marks(column, own, base)))
		}
	}
}

// besideEarlier compares Gregor with its earlier version, if the summary does not.
func (r *report) besideEarlier(out *strings.Builder) {
	var rows strings.Builder
	for _, row := range r.Rows {
		own, earlier := row.of("gregor"), row.of(earlierGregor)
		if earlier.System == "" {
			continue
		}
		for _, column := range row.pageFigures() {
			tableRow(&rows, row.Workload, column,
				withSpread(summarize(own.Turns, column)), withSpread(summarize(earlier.Turns, column)),
				withRange(ratio(own.Turns, earlier.Turns, column)), withRange(ratio(own.Turns, earlier.Turns, row.cpuColumn())),
				bold(marks(column, own, earlier)))
		}
	}
	if rows.Len() > 0 && r.Base != earlierGregor {
		out.WriteString("\n## Compared with the earlier version\n\n")
		tableHead(out, "workload", "figure", "gregor (spread)", earlierGregor+" (spread)", "×", "CPU ×", "")
		out.WriteString(rows.String())
	}
}

// limits says what limited each system on the volumes.
func (r *report) limits(out *strings.Builder) {
	if r.Volumes == "" {
		return
	}
	fmt.Fprintf(out, "\n## Limits\n\nThe benchmark used %s.\n`mb_per_s` counts the time until the volumes have all records, and "+
		"`acked_mb_per_s` only until the last acknowledgement.\n`bytes_per_byte` and `requests_per_mb` are what one volume wrote, for the "+
		"bytes of record values.\nWhere the limit is **cores**, this machine is too small for the row, and the system with less CPU time "+
		"gains from that.\n**latency** means that neither the volume's budgets nor the cores were used up.\n\n", r.Volumes)
	tableHead(out, "workload", "system", "of the volume's budget", "idle cores", "limit")
	for _, row := range r.Rows {
		for _, result := range row.Results {
			if limit := limitOf(result.Turns); limit != "" {
				tableRow(out, row.Workload, result.System, fmt.Sprintf("%.0f%%", summarize(result.Turns, volumePercent).Median),
					fmt.Sprintf("%.0f%%", summarize(result.Turns, idlePercent).Median), limit)
			}
		}
	}
}

// gain returns by what share a column improved after twice the warm-up.
func (r *result) gain(column string) float64 {
	return advantage(column, summarize(r.Again, column).Median/summarize(r.Turns, column).Median) - 1
}

func (r *report) warmUpCheck(out *strings.Builder) {
	var rows strings.Builder
	for _, row := range r.Rows {
		for _, result := range row.Results {
			if len(result.Again) == 0 {
				continue
			}
			column, verdict := row.Main[0], "yes"
			first := summarize(result.Turns, column)
			if result.gain(column) > first.Spread() {
				verdict = "**no**"
			}
			tableRow(&rows, row.Workload, result.System, column, fmt.Sprintf("%.0f s", result.WarmUp.Seconds), withSpread(first),
				withSpread(summarize(result.Again, column)), fmt.Sprintf("%+.0f%%", 100*result.gain(column)), verdict)
		}
	}
	if rows.Len() > 0 {
		out.WriteString("\n## Twice the warm-up\n\nAfter the rounds, Kafka ran the workload's warm-up for as long again, and repeated its runs.\n\n")
		tableHead(out, "workload", "system", "figure", "warm-up", "after it (spread)", "after twice that (spread)", "gain", "within the first spread")
		out.WriteString(rows.String())
	}
}

func (r *result) warmUpText() string {
	if r.WarmUp.Seconds == 0 {
		return "none"
	}
	text := fmt.Sprintf("%.0f s", r.WarmUp.Seconds)
	if r.BrokerWarmUp > 0 {
		text += fmt.Sprintf("; broker JVM %.0f s in all", r.BrokerWarmUp)
	}
	if r.ClientWarmUp > 0 {
		text += fmt.Sprintf("; client JVM %.0f s in all", r.ClientWarmUp)
	}
	if r.WarmUp.Capped {
		text += "; reached its limit"
	}
	return text
}

func (r *report) details(out *strings.Builder, row row) {
	fmt.Fprintf(out, "\n## %s\n\n%s\n\n", row.Workload, row.What)
	tableHead(out, slices.Concat([]string{"system"}, row.Columns, []string{"spread of " + row.Main[0], "warm-up", ""})...)
	for _, result := range row.resultsWithDisk() {
		cells := []string{result.System}
		for _, column := range row.Columns {
			cell := missing
			if s := summarize(result.Turns, column); s.Rounds > 0 {
				cell = number(s.Median)
			}
			if x := ratio(result.Turns, row.of(r.Base).Turns, column); x.Rounds > 0 && result.System != r.Base && !slices.Contains([]string{"rounds", jitPercent, otherCores}, column) {
				cell += fmt.Sprintf(" (%.2f×)", x.Median)
			}
			cells = append(cells, cell)
		}
		spread := missing
		if s := summarize(result.Turns, row.Main[0]); s.Rounds > 1 {
			spread = fmt.Sprintf("%.0f%%", 100*s.Spread())
		}
		tableRow(out, append(cells, spread, result.warmUpText(), bold(marks(row.Main[0], result)))...)
	}
	for _, result := range row.resultsWithDisk() {
		if result.Failure != "" {
			fmt.Fprintf(out, "\n%s failed: %s\n", result.System, result.Failure)
		}
	}
}
