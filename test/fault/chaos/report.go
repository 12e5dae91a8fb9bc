package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"time"
)

// pause is a period in which no record was acknowledged for a partition.
type pause struct {
	partition  int32
	start, end time.Duration
}

func (p pause) length() time.Duration { return p.end - p.start }

const (
	shortestPause  = 100 * time.Millisecond
	reportedPauses = 10
)

// findPauses returns all pauses that are longer than shortestPause. The until argument is the time at which the
// producers stopped; anything later is ignored.
func findPauses(h *history, until time.Duration) []pause {
	sends := map[int32][]*send{}
	for _, s := range h.Sends {
		sends[s.Value.Partition] = append(sends[s.Value.Partition], s)
	}
	var all []pause
	for _, partition := range sortedKeys(sends) {
		times := []time.Duration{until}
		for _, s := range sends[partition] {
			if s.Outcome == acked && s.End <= until {
				times = append(times, s.End)
			}
		}
		slices.Sort(times)
		open := sends[partition]
		slices.SortFunc(open, func(a, b *send) int { return cmp.Compare(a.Start, b.Start) })
		for i := 1; i < len(times); i++ {
			for len(open) > 0 && open[0].Outcome != pending && open[0].End <= times[i-1] {
				open = open[1:]
			}
			if len(open) == 0 {
				break
			}
			// One of many partitions may get no record for seconds. A pause begins only when a record waits.
			if p := (pause{partition, max(times[i-1], open[0].Start), times[i]}); p.length() > shortestPause {
				all = append(all, p)
			}
		}
	}
	return all
}

// cause returns the index of the fault that caused a pause, or -1. A fault is a candidate if it was active at any time
// from 5 s before to 500 ms after the pause began. cause picks the candidate that started last.
func cause(faults []fault, p pause) int {
	found := -1
	for i, f := range faults {
		if f.start <= p.start+500*time.Millisecond && f.end+5*time.Second >= p.start && (found < 0 || f.start > faults[found].start) {
			found = i
		}
	}
	return found
}

// unavailability describes the pauses that one kind of fault caused. Both lists are sorted.
type unavailability struct {
	partitions []time.Duration // for each fault, the longest pause of each partition that paused
	faults     []time.Duration // for each fault, the longest pause across all partitions, or 0
}

// pausesByKind groups the pauses by the kind of fault that caused them.
func pausesByKind(faults []fault, pauses []pause) map[string]*unavailability {
	longest := make([]map[int32]time.Duration, len(faults))
	for _, p := range pauses {
		if i := cause(faults, p); i >= 0 {
			if longest[i] == nil {
				longest[i] = map[int32]time.Duration{}
			}
			longest[i][p.partition] = max(longest[i][p.partition], p.length())
		}
	}
	kinds := map[string]*unavailability{}
	for i, f := range faults {
		u := kinds[f.kind]
		if u == nil {
			u = &unavailability{}
			kinds[f.kind] = u
		}
		var worst time.Duration
		for _, length := range longest[i] {
			u.partitions, worst = append(u.partitions, length), max(worst, length)
		}
		u.faults = append(u.faults, worst)
	}
	for _, u := range kinds {
		slices.Sort(u.partitions)
		slices.Sort(u.faults)
	}
	return kinds
}

// percentile returns a percentile of sorted durations.
func percentile(sorted []time.Duration, percent int) time.Duration {
	if len(sorted) == 0 {
		return 0
	}
	return sorted[(len(sorted)*percent+99)/100-1]
}

// report prints the results. The until argument is the time at which the producers stopped.
func report(out io.Writer, w *workload, faults []fault, violations []violation, until time.Duration) {
	h := w.history
	outcomes := map[outcome]int{}
	for _, s := range h.Sends {
		outcomes[s.Outcome]++
	}
	commits, members, records := 0, 0, 0
	for _, c := range h.Commits {
		if c.Acked {
			commits++
		}
	}
	for _, c := range h.Consumers {
		if c.Group != "" {
			members++
		}
	}
	for _, log := range h.Log {
		records += len(log)
	}
	reads := int(w.reads.Load())
	fmt.Fprintf(out, "\noperations     %d: %d sends, %d records read, %d commits\n", len(h.Sends)+reads+len(h.Commits), len(h.Sends), reads, len(h.Commits))
	fmt.Fprintf(out, "sends          %d acknowledged, %d with an unknown outcome; %d records in the log\n",
		outcomes[acked], outcomes[unknown]+outcomes[pending], records)
	fmt.Fprintf(out, "commits        %d acknowledged, by %d group members\n", commits, members)

	ended := map[outcome]int{}
	for _, t := range h.Transactions {
		ended[t.Outcome]++
	}
	copies := 0
	for _, log := range h.Copies {
		copies += len(log)
	}
	fmt.Fprintf(out, "transactions   %d committed, %d aborted, %d with an unknown outcome; %d records copied\n", ended[committed], ended[aborted], ended[unknown], copies)
	confirmed := 0
	for _, d := range h.Deliveries {
		if d.Confirmed > 0 {
			confirmed++
		}
	}
	fmt.Fprintf(out, "queues         %d deliveries, %d with a confirmed answer; %d dead letters\n", len(h.Deliveries),
		confirmed, len(h.Letters))
	reportReminders(out, h)

	reportWaits(out, h)
	reportPauses(out, faults, findPauses(h, until))
	w.errors.report(out)

	fmt.Fprintf(out, "violations     %d\n", len(violations))
	byKind := map[string]int{}
	for _, v := range violations {
		if byKind[v.Kind]++; byKind[v.Kind] <= 10 {
			fmt.Fprintf(out, "  %-20s %s\n", v.Kind, v.Text)
		}
	}
	for _, kind := range sortedKeys(byKind) {
		if byKind[kind] > 10 {
			fmt.Fprintf(out, "  %-20s and %d more\n", kind, byKind[kind]-10)
		}
	}
}

// reportReminders prints how many reminders (delayed or expiring records) the test has checked.
func reportReminders(out io.Writer, h *history) {
	arrived := map[int]bool{}
	for _, a := range h.Arrivals {
		arrived[a.ID] = true
	}
	var acknowledged, delayed, unseen int
	for id, m := range h.Reminders {
		if !m.Acked {
			continue
		}
		if acknowledged++; m.DeliverAt != 0 {
			delayed++
		}
		if !arrived[id] {
			unseen++
		}
	}
	fmt.Fprintf(out, "reminders      %d acknowledged, %d of them delayed; %d arrivals; %d reached no reader\n",
		acknowledged, delayed, len(h.Arrivals), unseen)
}

// reportWaits prints how long each producer's records have waited for their outcomes.
func reportWaits(out io.Writer, h *history) {
	waits := map[int32][]time.Duration{}
	for _, s := range h.Sends {
		waits[s.Value.Producer] = append(waits[s.Value.Producer], s.wait())
	}
	for _, producer := range sortedKeys(waits) {
		sorted := slices.Sorted(slices.Values(waits[producer]))
		fmt.Fprintf(out, "waits          producer %d: median %.2f s, max %.2f s\n",
			producer, percentile(sorted, 50).Seconds(), percentile(sorted, 100).Seconds())
	}
}

// reportPauses prints the longest pauses, and statistics for each kind of fault.
func reportPauses(out io.Writer, faults []fault, pauses []pause) {
	longest := slices.Clone(pauses)
	slices.SortFunc(longest, func(a, b pause) int { return int(b.length() - a.length()) })
	for _, p := range longest[:min(len(longest), reportedPauses)] {
		reason := "no fault"
		if i := cause(faults, p); i >= 0 {
			reason = fmt.Sprintf("%s at %.1f s", faults[i].kind, faults[i].start.Seconds())
		}
		fmt.Fprintf(out, "pause          %6.2f s in partition %d at %.1f s: %s\n", p.length().Seconds(), p.partition, p.start.Seconds(), reason)
	}
	fmt.Fprintf(out, "faults         %d; for each kind, statistics on the longest pause that each fault caused\n", len(faults))
	kinds := pausesByKind(faults, pauses)
	for _, kind := range sortedKeys(kinds) {
		u := kinds[kind]
		seconds := func(sorted []time.Duration, percent int) float64 { return percentile(sorted, percent).Seconds() }
		fmt.Fprintf(out, "  %-10s %4d  median %5.2f s, p99 %5.2f s, max %5.2f s; per partition that paused: median %5.2f s, p99 %5.2f s\n",
			kind, len(u.faults), seconds(u.faults, 50), seconds(u.faults, 99), seconds(u.faults, 100), seconds(u.partitions, 50), seconds(u.partitions, 99))
	}
}
