package order

import "testing"

// A stream is joined with a table whose rows are stamped much later, and then goes on to a window.
func TestTableDoesNotCloseTheWindowsBehindItsLookup(t *testing.T) {
	const joinedUntil, readUntil, tablesTime = 1000, 5000, 900_000
	two := func(topic string) []Partition { return []Partition{{Topic: topic}, {Topic: topic, Number: 1}} }
	payments := &Source{Subtopology: 0, Partitions: two("payments")}
	toJoin := &Source{Subtopology: 1, Partitions: two("to-join"), Feeders: []*Source{payments}, NeedsTime: true, LooksUp: true}
	toWindow := &Source{Subtopology: 2, Partitions: two("to-window"), Feeders: []*Source{toJoin}, NeedsTime: true}
	plan := NewPlan([]*Source{payments, toJoin, toWindow}, Settings{})

	o := &Observation{marks: map[Partition]inputMarks{}, ends: map[Partition]int64{}}
	for _, p := range payments.Partitions {
		o.ends[p] = 20
		o.marks[p] = inputMarks{progress: mark{offset: 20, streamTime: readUntil, time: readUntil, horizon: readUntil}}
	}
	for _, p := range toJoin.Partitions { // it had caught up, and has yet to see the last ten records
		o.ends[p] = 20
		o.marks[p] = inputMarks{partitionTime: joinedUntil, progress: mark{offset: 10, streamTime: tablesTime, time: tablesTime, horizon: tablesTime}}
	}
	if watermark := newSweep(plan, toWindow, o, nil).advance(plan, o); watermark != joinedUntil {
		t.Errorf("the watermark is %d, but records from %d on are still to come", watermark, joinedUntil)
	}
}
