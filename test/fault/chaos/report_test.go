package main

import (
	"testing"
	"time"
)

func TestPauseBelongsToLastFaultBeforeIt(t *testing.T) {
	s := time.Second
	faults := []fault{{"isolate", 10 * s, 20 * s}, {"kill", 12 * s, 14 * s}, {"kill", 40 * s, 41 * s}}
	pauses := []pause{{0, 10 * s, 11 * s}, {1, 10 * s, 12 * s}, {0, 13 * s, 16 * s}, {0, 17 * s, 18 * s}, {2, 30 * s, 39 * s}}
	kinds := pausesByKind(faults, pauses)
	if u := kinds["isolate"]; len(u.faults) != 1 || u.faults[0] != 2*s || len(u.partitions) != 2 || percentile(u.partitions, 50) != s {
		t.Errorf("isolate: got %v", u)
	}
	if u := kinds["kill"]; len(u.faults) != 2 || u.faults[0] != 0 || u.faults[1] != 3*s || len(u.partitions) != 1 {
		t.Errorf("kill: got %v", u)
	}
	if i := cause(faults, pauses[4]); i != -1 {
		t.Errorf("a pause 10 s after the previous fault belongs to fault %d, want none", i)
	}
}

func TestPercentile(t *testing.T) {
	var all []time.Duration
	for i := range 200 {
		all = append(all, time.Duration(i+1))
	}
	for percent, want := range map[int]time.Duration{50: 100, 99: 198, 100: 200} {
		if got := percentile(all, percent); got != want {
			t.Errorf("percentile %d: got %d, want %d", percent, got, want)
		}
	}
	if got := percentile(nil, 99); got != 0 {
		t.Errorf("percentile of no durations: got %v, want 0", got)
	}
}

func TestPartitionWithoutRecordsDoesNotPause(t *testing.T) {
	s := time.Second
	h := &history{Sends: []*send{{Outcome: acked}, {Outcome: acked, Start: 8 * s, End: 8 * s}, {Outcome: acked, Start: 16 * s, End: 18 * s}}}
	if got := findPauses(h, 30*s); len(got) != 1 || got[0] != (pause{0, 16 * s, 18 * s}) {
		t.Errorf("got %v", got)
	}
}
