package replica

import (
	"math"
	"time"
)

// timingInterval is the minimum time between two produce requests that are timed. Timing all of them would cost each a
// second look at the clock.
const timingInterval = 5 * time.Millisecond

// Latencies is a histogram of durations.
type Latencies struct {
	// Counts[i] counts the durations of at most LatencyBound(i) that no earlier element counts. The last element also
	// counts all longer ones.
	Counts [40]uint64
	Sum    time.Duration
}

// LatencyBound returns the upper bound of a bucket in seconds. Every second bucket doubles it.
func LatencyBound(i int) float64 { return 62.5e-6 * math.Exp2(float64(i)/2) }

func (l *Latencies) add(d time.Duration) {
	i := math.Ceil(2 * math.Log2(max(d.Seconds()/LatencyBound(0), 1)))
	l.Counts[min(int(i), len(l.Counts)-1)]++
	l.Sum += d
}

// Quantile estimates a quantile of the durations that were added after an earlier state, in seconds. It returns -1 if
// there are none.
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

// Acknowledgements returns how long a sample of the produce requests with acks=all waited for the disk and the replicas.
func (m *Manager) Acknowledgements() Latencies {
	m.deadlines.mu.Lock()
	defer m.deadlines.mu.Unlock()
	return m.deadlines.latencies
}
