package loop

import (
	"maps"
	"math"
	"sync"
	"time"
)

// Latencies is a histogram of durations.
type Latencies struct {
	// Counts[i] counts the durations above LatencyBound(i-1), up to and including LatencyBound(i). Counts[0] has no
	// lower bound. The last element has no upper bound.
	Counts [40]uint64
	Sum    time.Duration
}

// LatencyBound returns the upper bound of a bucket in seconds. The bound doubles every two buckets.
func LatencyBound(i int) float64 { return 62.5e-6 * math.Exp2(float64(i)/2) }

// Add counts a duration.
func (l *Latencies) Add(d time.Duration) {
	i := math.Ceil(2 * math.Log2(max(d.Seconds()/LatencyBound(0), 1)))
	l.Counts[min(int(i), len(l.Counts)-1)]++
	l.Sum += d
}

// Quantile estimates a quantile, in seconds. earlier is an older copy of the histogram, and only the durations added
// since that copy was made are considered. Quantile returns -1 if there are no such durations.
func (l *Latencies) Quantile(earlier *Latencies, q float64) float64 {
	total := uint64(0)
	for i, n := range l.Counts {
		total += n - earlier.Counts[i]
	}
	rank := q * float64(total)
	for i := range l.Counts {
		n := float64(l.Counts[i] - earlier.Counts[i])
		if n > 0 && rank <= n {
			return LatencyBound(i-1) + (LatencyBound(i)-LatencyBound(i-1))*rank/n
		}
		rank -= n
	}
	return -1
}

// Merge adds the durations of another histogram.
func (l *Latencies) Merge(other *Latencies) {
	for i, n := range other.Counts {
		l.Counts[i] += n
	}
	l.Sum += other.Sum
}

// Timings is a histogram that is safe for concurrent use.
type Timings struct {
	mu sync.Mutex
	l  Latencies
}

// Add counts a duration.
func (t *Timings) Add(d time.Duration) {
	t.mu.Lock()
	t.l.Add(d)
	t.mu.Unlock()
}

// Load returns a copy of the histogram.
func (t *Timings) Load() Latencies {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.l
}

// Tally counts rare events by kind. Kinds are never removed, so they must come from a fixed set, not from client input.
// A Tally is safe for concurrent use.
type Tally[K comparable] struct {
	mu     sync.Mutex
	counts map[K]int64
}

// Add counts an event.
func (t *Tally[K]) Add(kind K) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.counts == nil {
		t.counts = map[K]int64{}
	}
	t.counts[kind]++
}

// Load returns a copy of the counts.
func (t *Tally[K]) Load() map[K]int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.counts)
}
