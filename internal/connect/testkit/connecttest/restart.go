package connecttest

import (
	"context"
	"errors"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// CountStarts makes a source count how often it has begun work since it last finished some.
func CountStarts(plugin *connect.Plugin) *int {
	starts, open := new(int), plugin.Source
	plugin.Source = func(ctx context.Context, c connect.Config, positions func(map[string]any) map[string]any) (connect.Source, error) {
		h := host.Of(ctx)
		h.OnBegin = func(string) func() {
			*starts++
			return func() { *starts = 0 }
		}
		return open(host.With(ctx, h), c, positions)
	}
	return starts
}

// ExpectRetry polls until the source asks for a restart, and closes it.
func (c *Capture) ExpectRetry() {
	c.t.Helper()
	var err error
	for err == nil {
		err = c.Poll()
	}
	if _, isRetry := errors.AsType[*connect.RetryError](err); !isRetry || c.ctx.Err() != nil {
		c.t.Fatalf("got the error %v, want a temporary one", err)
	}
	_ = c.Source.Close()
}
