package main

import (
	"fmt"
	"slices"
	"strings"
)

// goal is a target that a cluster should meet.
type goal struct {
	what, goal string
	// check returns a system's result and whether it meets the goal. The result is "" if it was not measured.
	check func(m measured, system string) (result string, ok bool)
}

// measured contains the figures of all rounds, by workload and system.
type measured map[string]map[string][]figures

// median returns the median of a column.
func (m measured) median(workload, system, column string) (float64, bool) {
	s := summarize(m[workload][system], column)
	return s.Median, s.Rounds > 0
}

func (r *report) measured() measured {
	m := measured{}
	for _, row := range r.Rows {
		m[row.Workload] = map[string][]figures{}
		for _, result := range row.Results {
			m[row.Workload][result.System] = result.Turns
		}
	}
	return m
}

// each calls check for each workload that was measured. It joins the results, and reports whether all of them meet the
// goal.
func (m measured) each(workloads []string, system string, check func(workload string) (string, bool)) (result string, ok bool) {
	var parts []string
	ok = true
	for _, w := range workloads {
		if len(m[w][system]) == 0 {
			continue
		}
		text, good := check(w)
		parts, ok = append(parts, text), ok && good
	}
	return strings.Join(parts, "; "), ok
}

// goals returns the goals, which assume three nodes, replication factor 3, min.insync.replicas=2 and acks=all.
func goals() []goal {
	return []goal{
		{"acknowledged records lost", "0", lostRecords},
		{"producer pause after a leader is killed, median / max", "≤ 0.5 s / ≤ 2 s",
			func(m measured, system string) (string, bool) {
				return m.each([]string{"cluster-kill-leader"}, system, func(w string) (string, bool) {
					median, _ := m.median(w, system, "median_ms")
					most, _ := m.median(w, system, "max_ms")
					return fmt.Sprintf("%.2f s / %.2f s", median/1000, most/1000), median <= 500 && most <= 2000
				})
			}},
		// With default settings, franz-go waits for up to 5 s before it refreshes metadata, and 3 s between heartbeats.
		// The goal of 8 s is the sum of the two.
		{"consumer group with repeated node kills, longest pause / longest wait for an acknowledged record",
			"shorter than Kafka's / ≤ 8 s", func(m measured, system string) (string, bool) {
				return m.each([]string{"cluster-group-kills"}, system, func(w string) (string, bool) {
					most, _ := m.median(w, system, "max_ms")
					waited, _ := m.median(w, system, "waited_ms")
					kafka, compared := m.median(w, "kafka", "max_ms")
					return fmt.Sprintf("%.1f s / %.1f s", most/1000, waited/1000),
						(most < kafka || !compared) && waited <= 8000
				})
			}},
		{"rolling restart under load", "no errors; p99 ≤ 200 ms", func(m measured, system string) (string, bool) {
			return m.each([]string{"cluster-rolling-restart"}, system, func(w string) (string, bool) {
				failures, _ := m.median(w, system, "errors")
				p99, _ := m.median(w, system, "p99_ms")
				longest, _ := m.median(w, system, "longest_ms")
				return fmt.Sprintf("%.0f errors; p99 %.1f ms, longest pause %.0f ms", failures, p99, longest), failures == 0 && p99 <= 200
			})
		}},
		{"frozen follower", "producers continue within replica.lag.time.max.ms (30 s)", func(m measured, system string) (string, bool) {
			return m.each([]string{"cluster-frozen-follower"}, system, func(w string) (string, bool) {
				longest, _ := m.median(w, system, "longest_ms")
				before, _ := m.median(w, system, "before_mb")
				peak, _ := m.median(w, system, "peak_mb")
				return fmt.Sprintf("%.2f s; memory of the other nodes %.0f MB, up to %.0f MB", longest/1000, before, peak), longest <= 30_000
			})
		}},
		{"produce throughput / CPU per GB, compared with Kafka", "≥ 1.0× / ≤ 0.5×", throughput},
		{"5,000 partitions × 3 replicas: startup / node failover / controller failover", "≤ 5 s each",
			func(m measured, system string) (string, bool) {
				return m.each([]string{"cluster-partitions"}, system, func(w string) (string, bool) {
					start, _ := m.median(w, system, "start_s")
					failover, _ := m.median(w, system, "failover_s")
					controller, _ := m.median(w, system, "failover_controller_s")
					return fmt.Sprintf("%.1f s / %.1f s / %.1f s", start, failover, controller),
						max(start, failover, controller) <= 5
				})
			}},
		{"5,000 partitions × 3 replicas: memory / idle CPU of all nodes", "no goal", func(m measured, system string) (string, bool) {
			return m.each([]string{"cluster-partitions"}, system, func(w string) (string, bool) {
				mb, _ := m.median(w, system, "idle_mb")
				cpu, _ := m.median(w, system, "idle_cpu_percent")
				return fmt.Sprintf("%.0f MB / %.1f %% of a core", mb, cpu), true
			})
		}},
		{"simulation speed per core", "≥ 100,000 events/s; ≥ 20× real time", func(m measured, system string) (string, bool) {
			return m.each([]string{"cluster-simulation"}, system, func(w string) (string, bool) {
				events, _ := m.median(w, system, "events_per_s")
				times, _ := m.median(w, system, "times_real_time")
				return fmt.Sprintf("%.0f events/s; %.0f× real time", events, times), events >= 100_000 && times >= 20
			})
		}},
	}
}

func lostRecords(m measured, system string) (string, bool) {
	acknowledged, lost, seen := 0.0, 0.0, false
	for _, w := range []string{"cluster-kill-leader", "cluster-group-kills", "cluster-rolling-restart", "cluster-frozen-follower"} {
		for _, f := range m[w][system] {
			acknowledged, lost, seen = acknowledged+f["acknowledged"], lost+f["lost"], true
		}
	}
	if !seen {
		return "", true
	}
	return fmt.Sprintf("%.0f of %.0f", lost, acknowledged), lost == 0
}

func throughput(m measured, system string) (string, bool) {
	var names []string
	for w := range m {
		if strings.Contains(w, "-produce-") || strings.Contains(w, "-volume-") {
			names = append(names, w)
		}
	}
	slices.Sort(names)
	return m.each(names, system, func(w string) (string, bool) {
		rate, _ := m.median(w, system, "mb_per_s")
		cpu, _ := m.median(w, system, "cpu_s_per_gb")
		short := strings.TrimPrefix(w, "cluster-")
		if client, size, ok := strings.Cut(short, "-produce-"); ok {
			short = client + " " + size + " B"
		}
		rate0, _ := m.median(w, "kafka", "mb_per_s")
		cpu0, _ := m.median(w, "kafka", "cpu_s_per_gb")
		if system == "kafka" || rate0 == 0 || cpu0 == 0 {
			return fmt.Sprintf("%s: %.0f MB/s, %.1f s", short, rate, cpu), true
		}
		return fmt.Sprintf("%s: %.2f× / %.2f×", short, rate/rate0, cpu/cpu0), rate >= rate0 && cpu <= cpu0/2
	})
}

// goalsTable returns a table with the results of Gregor and Kafka. It omits goals whose workloads did not run.
func goalsTable(m measured) string {
	var out strings.Builder
	out.WriteString("\n## Goals\n\nThe topics have 3 replicas and min.insync.replicas=2, and producers use " +
		"acks=all. Gregor acknowledges records once all in-sync replicas have them on disk,\nKafka once those " +
		"replicas have them in memory.\n\n")
	out.WriteString("| | goal | gregor | met | kafka |\n|--|--|--|--|--|\n")
	for _, g := range goals() {
		own, ok := g.check(m, "gregor")
		kafka, _ := g.check(m, "kafka")
		if own == "" && kafka == "" {
			continue
		}
		reached := "no"
		switch {
		case own == "":
			own, reached = "–", "–"
		case ok:
			reached = "yes"
		}
		if kafka == "" {
			kafka = "–"
		}
		fmt.Fprintf(&out, "| %s | %s | %s | %s | %s |\n", g.what, g.goal, own, reached, kafka)
	}
	return out.String()
}
