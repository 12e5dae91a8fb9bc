package quota

import (
	"time"
)

// Bucket is a token bucket that can be in debt. The zero value is full. It is not safe for concurrent use.
type Bucket struct {
	used float64   // how far the bucket is from being full
	rate float64   // the rate when the bucket was last used
	at   time.Time // when the bucket was last used
}

// Charge takes an amount from the bucket, and returns how long it takes to pay the resulting debt, up to MaxDelay. A
// negative amount is a refund. From now on, the bucket fills at rate, which is per second and must be positive. It
// holds as many tokens as accumulate during burst.
func (b *Bucket) Charge(amount, rate float64, burst time.Duration, now time.Time) time.Duration {
	*b = Bucket{max(b.usedAt(now)+amount, 0), rate, now}
	seconds := max(b.used-rate*burst.Seconds(), 0) / rate
	return time.Duration(min(seconds, MaxDelay.Seconds()) * float64(time.Second))
}

// Forgive reduces the debt, so that the bucket is full no later than d after the last charge.
func (b *Bucket) Forgive(d time.Duration) { b.used = min(b.used, b.rate*d.Seconds()) }

// usedAt returns how far the bucket is from being full at the given time. It tolerates a clock that has been set back.
func (b *Bucket) usedAt(now time.Time) float64 {
	return max(b.used-b.rate*max(now.Sub(b.at).Seconds(), 0), 0)
}
