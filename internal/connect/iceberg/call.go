package iceberg

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/transient"
)

// Call is a single operation of a store or a catalog.
type Call struct {
	// Kind is read, write, delete, list, sync, mkdir or rename for files, and config, load, namespace or create for a REST catalog.
	// The call that makes a new version of a table current is a commit.
	Kind  string
	Path  string
	Bytes int64 // that are written, or read if that is known beforehand
}

// Observer wraps each call, for tests. If it returns another error than that of do, the call counts as interrupted.
type Observer = func(call Call, do func() error) error

type observerKey struct{}

// WithObserver returns a context for Connect. The observer can be called concurrently.
func WithObserver(ctx context.Context, observer Observer) context.Context {
	return context.WithValue(ctx, observerKey{}, observer)
}

// The pause between two attempts doubles.
const firstPause, longestPause = 20 * time.Millisecond, 5 * time.Second

// caller makes the calls of one catalog.
type caller struct {
	host     host.Host
	observer Observer
}

func newCaller(ctx context.Context, h host.Host) *caller {
	observer, _ := ctx.Value(observerKey{}).(Observer)
	return &caller{host: h, observer: observer}
}

func (c *caller) observe(call Call, do func() error) error {
	if c.observer == nil {
		return do()
	}
	var own error
	err := c.observer(call, func() error {
		own = do()
		return own
	})
	if err != nil && (own == nil || err.Error() != own.Error()) { // not all errors are comparable
		return &connect.RetryError{Err: err}
	}
	return err
}

// persist repeats an attempt while it returns a *connect.RetryError. what is as for host.Wait.
func (c *caller) persist(ctx context.Context, what string, attempt func() error) error {
	contact := host.Contact{Host: c.host}
	defer contact.Answered()
	pauses := backoff.New(firstPause, longestPause)
	for ctx.Err() == nil {
		err := attempt()
		if !transient.Is(err) {
			return err
		}
		contact.Lost(fmt.Sprintf("%s (%v)", what, err))
		if ended := pauses.Wait(ctx); ended != nil && !errors.Is(err, ended) {
			return fmt.Errorf("%w while waiting for %s (%v)", ended, what, err)
		}
	}
	return ctx.Err()
}
