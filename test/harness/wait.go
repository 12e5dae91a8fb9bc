package harness

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"time"
)

// NoTimeout is the timeout of a wait that only its context bounds.
const NoTimeout = time.Duration(math.MaxInt64)

type permanent struct{ error }

// Permanent marks an error that further tries cannot cure. Await returns it at once.
func Permanent(err error) error { return permanent{err} }

// Await calls try until it returns nil. It gives up after the timeout, or when the context ends, and then returns an
// error that wraps the last failure.
//
// The pause between two tries is a tenth of the time waited so far, from 10 ms to 1 s. Short waits end promptly, and
// long ones cost little CPU.
func Await(ctx context.Context, timeout time.Duration, try func() error) error {
	pause := func(waited time.Duration) time.Duration { return min(max(waited/10, 10*time.Millisecond), time.Second) }
	return AwaitPaced(ctx, pause, timeout, try)
}

// AwaitEvery is like Await, but with a fixed pause, for benchmarks that measure how long the wait takes.
func AwaitEvery(ctx context.Context, pause, timeout time.Duration, try func() error) error {
	return AwaitPaced(ctx, func(time.Duration) time.Duration { return pause }, timeout, try)
}

// AwaitPaced is like Await, but a function chooses each pause from the time waited so far.
func AwaitPaced(ctx context.Context, pause func(time.Duration) time.Duration, timeout time.Duration, try func() error) error {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var last error
	for ctx.Err() == nil || last == nil {
		err := try()
		if err == nil {
			return nil
		}
		if final, ok := errors.AsType[permanent](err); ok {
			return final.error
		}
		// A try that the context has interrupted says less than the one before it.
		if last == nil || ctx.Err() == nil {
			last = err
		}
		select {
		case <-ctx.Done():
		case <-time.After(pause(time.Since(began))):
		}
	}
	return fmt.Errorf("gave up after %v: %w", time.Since(began).Round(time.Millisecond), last)
}

// Until turns a condition into a try for Await. What describes the condition, as in "the topic exists".
func Until(what string, condition func() bool) func() error {
	return func() error {
		if !condition() {
			return errors.New("still waiting until " + what)
		}
		return nil
	}
}

// Listening returns a try for Await that succeeds if the address accepts a connection.
func Listening(address string) func() error {
	return func() error {
		connection, err := net.DialTimeout("tcp", address, time.Second)
		if err != nil {
			return err
		}
		return connection.Close()
	}
}
