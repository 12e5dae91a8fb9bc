package simulation

import (
	"testing"
	"time"
)

// TestPowerCutBeforeAnyDiskChange runs the same short scenario on one node many times. Each run cuts the power before
// a different disk change, from the creation of the data directory to the end of a graceful stop. After the
// restart, the node must have everything that it acknowledged. Unless GREGOR_TEST_ROUNDS is set, the test covers only
// every fourth change.
func TestPowerCutBeforeAnyDiskChange(t *testing.T) {
	step := 4
	if rounds > 1 {
		step = 1
	}
	r := runPowerCut(0)
	if r.Failure != "" {
		t.Fatal(r.Failure)
	}
	changes := r.Counts["changes to the disk"]
	if changes < 300 {
		t.Fatalf("the scenario changes the disk only %d times", changes)
	}
	for at := 1; at <= changes; at += step {
		if r := runPowerCut(at); r.Failure != "" {
			t.Fatalf("power cut before change %d of %d: %s", at, changes, r.Failure)
		}
	}
}

// runPowerCut runs a scenario on one node and cuts the power before the given disk change, counting from 1. If change
// is 0, the power stays on. Up to the power cut, all runs are identical.
func runPowerCut(change int) Result {
	seedRaft(1)
	s := newSimulation(1, Options{})
	return s.run(func() { s.powerCutScenario(change) })
}

func (s *simulation) powerCutScenario(change int) {
	const length = 700 * time.Millisecond
	s.addHosts(1)
	c := s.drawConfig()
	s.snapshotBytes = 500
	for key, value := range map[string]string{
		"log.segment.bytes":                       "1500",
		"log.retention.check.interval.ms":         "150",
		"log.cleaner.backoff.ms":                  "200",
		"log.flush.offset.checkpoint.interval.ms": "120",
		"log.segment.delete.delay.ms":             "50",
		"offsets.topic.num.partitions":            "1",
		"offsets.topic.segment.bytes":             "1000",
		"group.initial.rebalance.delay.ms":        "10",
	} {
		c[key] = value
	}
	s.configure(c)
	h := s.hosts[0]
	plain, retention, compaction := partitionsOf("plain", 2), partitionsOf("retention", 1), partitionsOf("compaction", 1)
	s.workloads = append(s.workloads,
		newSetup(s, map[string]int{"plain": 2, "retention": 1, "compaction": 1}),
		newProducer(s, "producer", true, -1, plain...),
		newProducer(s, "retention-producer", true, -1, retention...),
		newProducer(s, "compaction-producer", true, -1, compaction...),
		newConsumer(s, "consumer", append(plain, retention...)...),
		newCommitter(s),
		newRecordDeleter(s),
		newMember(s, "member", "team", 2, false))
	h.faults.powerCutAt = change
	h.start()
	for _, w := range s.workloads {
		w.start()
	}
	s.after(length/2, h.restart)
	s.runFor(length)
	s.healing = true
	s.waitUntil(s.converged, "the end of the workload", s.unfinished)
	h.restart()
	s.waitUntil(h.serves, "a graceful stop", s.unfinished)
	s.count("changes to the disk", h.faults.changes)
	s.heal()
	s.finalChecks()
}
