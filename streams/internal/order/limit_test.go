package order

import (
	"fmt"
	"testing"
)

// withBacklog returns a world whose writers each have 500 payments.
func withBacklog(t *testing.T, writers int) *world {
	w := newWorld(t, shape{writers: writers, readers: 2, instances: 1})
	for i := range int64(500 * writers) {
		w.update(fmt.Sprint(i%8), 2*i+1)
		w.pay(int(i)%writers, fmt.Sprint(i%7), 2*i+2)
	}
	return w
}

// workOff returns the most that all sorters have held. Task 0_0 is slow.
func (w *world) workOff(sorterBytes int64) (most int64) {
	tasks := w.instances[0].tasks()
	for range 1000 {
		Limit(tasks, 10*RecordOverhead, sorterBytes)
		w.tick(2, nil)
		var all int64
		for _, t := range tasks {
			_, sorted := t.Sizes()
			all += sorted
		}
		most = max(most, all)
	}
	if joined, wrong, _, unordered := w.results(); joined != len(w.want) || wrong > 0 || unordered > 0 {
		w.Errorf("%d joined, %d wrong, %d unordered", joined, wrong, unordered)
	}
	for _, t := range tasks {
		if queued, sorted := t.Sizes(); queued != 0 || sorted != 0 {
			w.Errorf("task %v still counts %d and %d bytes", t.id, queued, sorted)
		}
	}
	return most
}

func TestSortersStayWithinTheLimit(t *testing.T) {
	const limit = 200 * RecordOverhead
	for _, writers := range []int{2, 12} {
		if most := withBacklog(t, writers).workOff(limit); most == 0 || most > limit+int64(writers)*RecordOverhead {
			t.Errorf("with %d writers, the sorters have held %d bytes", writers, most)
		}
	}
}

func TestSortersKeepTheOrderOfWhatWasWrittenWithoutALimit(t *testing.T) {
	const limit = 100 * RecordOverhead
	w := withBacklog(t, 2)
	w.tick(0, nil)
	if most := w.workOff(limit); most <= limit {
		t.Errorf("the sorters have held only %d bytes", most)
	}
}
