// Package backoff spaces the attempts of a caller that retries or polls. The caller decides what is worth another attempt.
//
// The pause doubles up to a limit. Each pause is a random time between half of that and all of it, so that clients which
// failed together do not return together. Packages that do no I/O must be deterministic: they use Double, and the timers
// of package loop.
package backoff

import (
	"context"
	"math/rand/v2"
	"time"
)

// Double returns the pause that follows last, without randomness. If last is 0, that is first.
func Double(last, first, limit time.Duration) time.Duration {
	if last > limit/2 {
		return limit
	}
	return min(max(2*last, first), limit)
}

// Backoff is a series of growing pauses. It is not safe for concurrent use, but a copy continues on its own.
type Backoff struct {
	first, limit time.Duration
	failures     int // in a row
}

// New returns a series that grows from first to limit.
func New(first, limit time.Duration) Backoff {
	return Backoff{first: first, limit: limit}
}

// Next returns the length of the next pause.
func (b *Backoff) Next() time.Duration {
	b.failures++
	return b.After(b.failures)
}

// After returns the pause after a number of failures in a row, for a library that counts them itself.
func (b Backoff) After(failures int) time.Duration {
	pause, doublings := b.limit, max(failures-1, 0)
	if b.first <= b.limit>>doublings {
		pause = b.first << doublings
	}
	return pause - rand.N(pause/2+1)
}

// Reset starts the series again, as after a success.
func (b *Backoff) Reset() { b.failures = 0 }

// Wait sleeps for the next pause. It returns the context's error if that ends first, or has already ended.
func (b *Backoff) Wait(ctx context.Context) error {
	timer := time.NewTimer(b.Next())
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
	return ctx.Err()
}

// Retry calls attempt until isRetriable rejects its error, and returns that error, which is nil after a success. If the
// context ends first, Retry returns the error of the last attempt.
func (b Backoff) Retry(ctx context.Context, isRetriable func(error) bool, attempt func() error) error {
	for {
		err := attempt()
		if err == nil || !isRetriable(err) || b.Wait(ctx) != nil {
			return err
		}
	}
}
