package replica

import (
	"testing"
	"time"
)

func TestMovesShareTheirBudgetEvenly(t *testing.T) {
	const rate, recordSize = 1_000_000, 100
	var budget moveBudget
	var paces [4]pace
	var ends [4]int64
	now := time.Unix(1, 0)
	for tenth := range 100 {
		sent := 0
		for range 100 {
			now = now.Add(time.Millisecond)
			for i := range paces {
				if paces[i].wait(&budget, rate, 1e9, false, now) > 0 {
					continue
				}
				bytes, _ := paces[i].step(1<<20, false)
				paces[i].copied(&budget, bytes, int64(bytes/recordSize), now)
				ends[i] += int64(bytes / recordSize)
				sent += bytes
			}
		}
		if tenth > 0 && (sent < 90_000 || sent > 110_000) {
			t.Fatalf("%d bytes in a tenth of a second", sent)
		}
	}
	for _, end := range ends {
		if end < 24_000 {
			t.Fatalf("the moves have copied %v records", ends)
		}
	}
}

func TestLongWaitEndsWhenItsReasonDoes(t *testing.T) {
	for name, c := range map[string]struct {
		rate, end int64
		waits     bool
	}{
		"no change": {1024, 1, true}, "higher rate": {1 << 30, 1, false}, "no limit": {0, 1, false}, "caught up": {1024, 10, false},
	} {
		var budget moveBudget
		var p pace
		now := time.Unix(1, 0)
		p.wait(&budget, 1024, 10, false, now)
		p.copied(&budget, 1<<20, 1, now)
		if wait := p.wait(&budget, c.rate, 10, c.end == 10, now); (wait > 0) != c.waits {
			t.Errorf("%s: the replica waits for %v", name, wait)
		}
	}
}
