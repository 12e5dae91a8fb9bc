package admin

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/kit/tagged"
)

// RefusedError is the reason for which the cluster has not carried out a command.
type RefusedError string

func (e RefusedError) Error() string { return string(e) }

// control carries out a command that any node accepts. See awaitOutcome.
func control[C any](ctx context.Context, c *NodeClient, kind tagged.AnyNode[C, wire.Outcome], command C, patience time.Duration,
	watch func(wire.Outcome) string,
) (wire.Outcome, error) {
	nodes := c.unfenced()
	send := func() (wire.Outcome, error) { return tagged.SendAny(ctx, nodes, kind, command) }
	return awaitOutcome(ctx, patience, send, watch)
}

// awaitOutcome repeats a command until its outcome is final, or until it has not advanced for the duration of patience. It
// returns the last outcome. It calls watch, which may be nil, for each outcome that is not final. That returns what keeps the
// work from advancing, or "".
func awaitOutcome(ctx context.Context, patience time.Duration, send func() (wire.Outcome, error), watch func(wire.Outcome) string) (
	wire.Outcome, error,
) {
	for working := time.Now(); ; {
		outcome, err := send()
		if tagged.Ignored(err) && ctx.Err() == nil {
			outcome.Error = err.Error()
			return outcome, withCode(errors.Join(RefusedError(outcome.Error), err), "%v", err)
		}
		if err == nil && outcome.Again && watch != nil {
			outcome.Error = cmp.Or(outcome.Error, watch(outcome))
		}
		final := err == nil && !outcome.Again
		if outcome.Error != "" {
			err = RefusedError(outcome.Error)
		}
		if err == nil {
			working = time.Now()
		}
		if final || err != nil && time.Since(working) > patience {
			return outcome, err
		}
		select {
		case <-ctx.Done():
			return outcome, ctx.Err()
		case <-time.After(100 * time.Millisecond):
		}
	}
}
