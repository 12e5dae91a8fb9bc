package transfer

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A Stopwatch divides the time since its start into that in which a client's messages moved, and the rest.
type Stopwatch struct {
	meter *Meter
	began time.Time
	busy  int64 // the meter's at the start
}

// Start starts a stopwatch. For a client without Options, all time is waiting.
func Start(client *kgo.Client) Stopwatch {
	s := Stopwatch{meter: meterOf(client)}
	s.Restart()
	return s
}

// Restart sets the stopwatch to zero.
func (s *Stopwatch) Restart() { s.began, s.busy = time.Now(), s.meter.busy.Load() }

// Moved returns the time in which messages have moved, except for those that have failed since.
func (s *Stopwatch) Moved() time.Duration { return time.Duration(max(s.meter.busy.Load()-s.busy, 0)) }

// Waited returns the rest of the time.
func (s *Stopwatch) Waited() time.Duration { return time.Since(s.began) - s.Moved() }

// WithTimeout is like context.WithTimeout, but counts only the time that a client waits.
func WithTimeout(parent context.Context, client *kgo.Client, limit time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	watch := Start(client)
	timer := time.AfterFunc(limit, func() {
		for ctx.Err() == nil && watch.Waited() < limit {
			select {
			case <-ctx.Done():
			case <-time.After(max(limit-watch.Waited(), queueInterval)):
			}
		}
		cancel(context.DeadlineExceeded)
	})
	return timeout{ctx, parent}, func() {
		timer.Stop()
		cancel(nil)
	}
}

// timeout is a context that ends with the same error as one with a deadline.
type timeout struct {
	context.Context
	parent context.Context
}

func (t timeout) Err() error {
	err := t.Context.Err()
	if err != nil && errors.Is(context.Cause(t.Context), context.DeadlineExceeded) {
		return context.DeadlineExceeded
	}
	return err
}

// Value hides the embedded context, from which derived contexts would otherwise take their error.
func (t timeout) Value(key any) any {
	if key == (limitKey{}) {
		return true
	}
	return t.parent.Value(key)
}

type limitKey struct{}

// IsLimited reports whether a context has a deadline, or comes from WithTimeout.
func IsLimited(ctx context.Context) bool {
	_, hasDeadline := ctx.Deadline()
	return hasDeadline || ctx.Done() != nil && ctx.Value(limitKey{}) != nil
}
