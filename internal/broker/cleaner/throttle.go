package cleaner

import (
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
)

// turn is the most time that a thread books at once, so that threads alternate, and soon notice a change. It is also the
// most unused time that they can make up for.
const turn = 100 * time.Millisecond

// throttle counts and limits the bytes that all threads read and write.
type throttle struct {
	runtime loop.Runtime

	mu       sync.Mutex
	rate     float64 // in bytes per second; 0 for no limit
	bytes    int64
	bookedTo time.Time
	waitedAt time.Time // when a thread last had to wait at this rate
}

func (t *throttle) setRate(rate float64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if rate != t.rate {
		t.rate, t.bookedTo, t.waitedAt = rate, time.Time{}, time.Time{}
	}
}

// wait is storage.CleanerLimits.Throttle.
func (t *throttle) wait(bytes int64) (paid int64) {
	paid, delay := t.book(bytes)
	if delay > 0 {
		t.runtime.Sleep(delay)
	}
	return paid
}

func (t *throttle) book(bytes int64) (paid int64, delay time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rate == 0 {
		t.bytes += bytes
		return bytes, 0
	}
	now := t.runtime.Now()
	if earliest := now.Add(-turn); t.bookedTo.Before(earliest) {
		t.bookedTo = earliest
	}
	perTurn := max(t.rate*turn.Seconds(), 1)
	paid = min(bytes, int64(perTurn))
	t.bytes += paid
	t.bookedTo = t.bookedTo.Add(time.Duration(float64(paid) / perTurn * float64(turn)))
	if t.bookedTo.After(now) {
		t.waitedAt = now
	}
	return paid, t.bookedTo.Sub(now)
}

// limiting reports whether a thread has had to wait within the last minute.
func (t *throttle) limiting() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.runtime.Now().Sub(t.waitedAt) < time.Minute
}

func (t *throttle) total() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.bytes
}
