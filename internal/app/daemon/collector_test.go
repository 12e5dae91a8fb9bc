package daemon

import (
	"runtime"
	"testing"
)

func TestEachCollectionIsFollowedByBothPercentages(t *testing.T) {
	percentages := make(chan int, 1000)
	pacer := &collectionPacer{percent: calmGCPercent, setPercent: func(percent int) int {
		select {
		case percentages <- percent:
		default: // the pacer outlives the test
		}
		return 0
	}}
	pacer.watch()
	for range 2 {
		runtime.GC()
		if first, second := <-percentages, <-percentages; first != busyGCPercent || second != calmGCPercent {
			t.Fatalf("got %d and then %d", first, second)
		}
	}
}
