package bucket

import (
	"io"
	"iter"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregorhq/gregor/test/harness/bubble"
)

// numbers returns endless downloads of one MiB.
func numbers(run func(n int)) iter.Seq[Download[int]] {
	return func(yield func(Download[int]) bool) {
		for n := 0; ; n++ {
			if !yield(Download[int]{Bytes: 1 << 20, Run: func() int { run(n); return n }}) {
				return
			}
		}
	}
}

func TestReadAheadKeepsTheOrderAndTheBudget(t *testing.T) {
	for _, mebibytes := range []int64{0, 16, 1000} {
		bubble.Test(t, func(t *testing.T) {
			var begun, ended atomic.Int64
			b, want := NewBudget(mebibytes<<20), 0
			for n := range ReadAhead(b, numbers(func(n int) {
				begun.Add(1)
				time.Sleep(time.Duration(100-n%7) * time.Millisecond)
				ended.Add(1)
			})) {
				if ahead := begun.Load() - int64(n+1); n != want || ahead > min(mebibytes/2, maxAhead) {
					t.Fatalf("%d MiB: got %d for %d, with %d ahead", mebibytes, n, want, ahead)
				}
				if want++; want == 300 {
					break
				}
			}
			if b.Used() != 0 || b.line.flight != 0 || begun.Load() != ended.Load() {
				t.Fatalf("%d bytes and %d downloads are left", b.Used(), begun.Load()-ended.Load())
			}
		})
	}
}

func TestReadAheadDoesNotCrowdAThinLine(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var running atomic.Int64
		shareOneMiBPerSecond := func(int) {
			running.Add(1)
			for range 10 {
				time.Sleep(time.Duration(running.Load()) * time.Second / 10)
			}
			running.Add(-1)
		}
		for n := range ReadAhead(NewBudget(1<<30), numbers(shareOneMiBPerSecond)) {
			if n > 50 && running.Load() > 12 {
				t.Fatalf("%d downloads share the line", running.Load())
			}
			if n == 300 {
				break
			}
		}
	})
}

func TestEachStopsAfterAnError(t *testing.T) {
	var calls atomic.Int64
	err := Each(NewBudget(0), 4, slices.Values(make([]int, 100)), func(int) error {
		calls.Add(1)
		return io.EOF
	})
	if err != io.EOF || calls.Load() > 4 {
		t.Fatalf("got %v after %d calls", err, calls.Load())
	}
}
