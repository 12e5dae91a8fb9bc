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
	if watermark, _ := newSweep(plan, toWindow, o, nil).advance(plan, o); watermark != joinedUntil {
		t.Errorf("the watermark is %d, but records from %d on are still to come", watermark, joinedUntil)
	}
}

// The stream has been read beyond the table's time, or has no backlog. In neither case does the watermark give the table away.
func TestTableThatIsALittleAheadClosesNoWindow(t *testing.T) {
	const joinedUntil, tablesTime, readUntil = 1000, 4000, 5000
	two := func(topic string) []Partition { return []Partition{{Topic: topic}, {Topic: topic, Number: 1}} }
	payments, rates := &Source{Subtopology: 0, Partitions: two("payments")}, &Source{Subtopology: 3, Partitions: two("rates")}
	toJoin := &Source{Subtopology: 1, Partitions: two("to-join"), Feeders: []*Source{payments}, NeedsTime: true, LooksUp: true}
	toTable := &Source{Subtopology: 1, Partitions: two("to-table"), Feeders: []*Source{rates}, NeedsTime: true, FillsTable: true}
	toWindow := &Source{Subtopology: 2, Partitions: two("to-window"), Feeders: []*Source{toJoin, toTable}, NeedsTime: true}
	plan := NewPlan([]*Source{payments, rates, toJoin, toTable, toWindow}, Settings{})

	for _, c := range []struct{ paymentsTime, joinedOffset int64 }{{readUntil, 10}, {joinedUntil, 20}} {
		o := &Observation{marks: map[Partition]inputMarks{}, ends: map[Partition]int64{}}
		set := func(s *Source, offset, at int64) {
			for _, p := range s.Partitions {
				o.ends[p], o.marks[p] = 20, inputMarks{partitionTime: joinedUntil, progress: mark{offset, at, at, at}}
			}
		}
		set(payments, 20, c.paymentsTime)
		set(rates, 20, tablesTime)
		set(toTable, 20, tablesTime)
		set(toJoin, c.joinedOffset, tablesTime)
		if _, closable := newSweep(plan, toWindow, o, nil).advance(plan, o); closable != joinedUntil {
			t.Errorf("%+v: windows close until %d, but records from %d on may still come", c, closable, joinedUntil)
		}
	}
}
