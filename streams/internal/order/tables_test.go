package order

import (
	"fmt"
	"testing"
)

func TestBusyTableDoesNotStarveItsStream(t *testing.T) {
	for _, movesTable := range []bool{false, true} {
		w := newWorld(t, shape{writers: 2, readers: 1, instances: 1, tableFirst: true, movesTable: movesTable})
		written := int64(1000)
		write := func() {
			for range 2000 { // twice what a task fetches
				written++
				w.update("k", written)
			}
		}
		write()
		w.pay(0, "k", 1)
		for range 30 {
			w.tick(10, write)
		}
		if joined, wrong, _, _ := w.results(); joined != 1 || wrong > 0 {
			t.Errorf("behind a repartition topic: %v; %d joined, %d wrong", movesTable, joined, wrong)
		}
	}
}

// The reader's time is that of the payment, which no row ever reaches.
func TestWritersOfATableDoNotPauseForItsStream(t *testing.T) {
	for _, settings := range []Settings{{}, {IgnoreUpstreamTime: true}, {MaxTaskIdle: -1}, {MaxUpstreamWait: 1}} {
		settings.sorterBytes = 24 * RecordOverhead
		w := newWorld(t, shape{writers: 2, readers: 2, instances: 1, tableFirst: true, movesTable: true, settings: settings})
		for i := range int64(20_000) {
			w.update(fmt.Sprint(i%7), 1000+i)
		}
		w.pay(0, "3", 1)
		hasWaited := false
		for range 50 {
			w.tick(10, nil)
			wait, _ := w.task(TaskID{Subtopology: 1, Partition: w.reader[1]}).order.TableWait()
			hasWaited = hasWaited || wait.Input.Topic == "moved"
		}
		_, waits := w.task(TaskID{Subtopology: 1, Partition: w.reader[1]}).order.TableWait()
		if joined, wrong, _, _ := w.results(); joined != 1 || wrong > 0 || !hasWaited || waits {
			t.Errorf("%+v: %d joined, %d wrong; has waited: %v, still waits: %v", settings, joined, wrong, hasWaited, waits)
		}
	}
}
