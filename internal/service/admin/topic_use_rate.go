package admin

// Dividing the traffic of a window by its length is too coarse: a client may have begun inside the window, and one that sends
// a batch every eight seconds has three or four in it. So the rate is the slope of the line that best fits the total sent over
// time. That is exact for any regular client, however the nodes have cut its traffic into samples.

import (
	"cmp"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// minRateSpanMs is the time that the samples must cover for a fit. Anything shorter is a single burst.
	minRateSpanMs = 4000
	// lateMs is how much longer than usual a client may pause before its rate starts to fall.
	lateMs = 1000
)

// traffic is a client's use of a topic on all nodes.
type traffic struct {
	samples    []wire.UseSample
	firstAgeMs int64
	last       time.Time
}

func (t *traffic) add(c wire.ClientUse, last time.Time) {
	t.samples = append(t.samples, c.Samples...)
	t.firstAgeMs, t.last = max(t.firstAgeMs, c.FirstAgeMs), laterTime(t.last, last)
}

// rates returns the records and the bytes per second.
func (t *traffic) rates() (records, bytes float64) {
	if len(t.samples) == 0 {
		return 0, 0
	}
	slices.SortFunc(t.samples, func(a, b wire.UseSample) int { return cmp.Compare(b.AgeMs, a.AgeMs) })
	return t.rate(func(s wire.UseSample) float64 { return float64(s.Records) }),
		t.rate(func(s wire.UseSample) float64 { return float64(s.Bytes) })
}

func (t *traffic) rate(amount func(wire.UseSample) float64) float64 {
	var total, meanAge float64
	var longestPause int64
	for i, s := range t.samples {
		total += amount(s)
		meanAge += amount(s) * float64(s.AgeMs)
		longestPause = max(longestPause, t.samples[max(i-1, 0)].AgeMs-s.AgeMs)
	}
	silence := t.samples[len(t.samples)-1].AgeMs
	span := t.samples[0].AgeMs - silence
	if span < minRateSpanMs || total == 0 {
		return 1000 * total / float64(min(max(t.firstAgeMs, minRateSpanMs), wire.RateWindowMs))
	}
	meanAge /= total
	var sent, covariance, variance float64
	for _, s := range t.samples {
		weight, at := amount(s), meanAge-float64(s.AgeMs)
		covariance += weight * at * (sent + weight/2)
		variance += weight * at * at
		sent += weight
	}
	// The fit follows a burst among small samples too closely. No regular client is faster than this.
	slope := total / float64(span)
	if variance > 0 {
		slope = min(slope, covariance/variance)
	}
	overdue := max(silence-longestPause-lateMs, 0)
	return 1000 * slope * float64(span) / float64(span+overdue)
}
