package apply

// One change at a time would cost a round trip for each. All at once would queue at the controller for longer than their
// timeout. So changes whose order does not matter run in waves, which grow while the cluster answers quickly, and shrink
// when it does not. Each phase and kind begins with a small wave, because its changes may be much slower than the last ones.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// CheckCurrent returns an error unless a new plan has the same changes. Call it after the user has read the plan.
func (p *Plan) CheckCurrent(ctx context.Context) error {
	now, err := p.cluster.Plan(ctx, p.spec, p.options)
	if err != nil {
		return err
	}
	same := slices.EqualFunc(p.Changes, now.Changes, func(a, b *Change) bool {
		return a.String() == b.String() && a.identity == b.identity &&
			slices.Equal(a.Details, b.Details) && slices.Equal(a.Losses, b.Losses)
	})
	if !same {
		return errors.New("nothing was changed: the cluster has changed since the plan was made; run the command again")
	}
	return nil
}

// Run makes the changes, and waits until the cluster shows them. It begins no change after a failure. It calls
// report with its progress.
func (p *Plan) Run(ctx context.Context, report func(string)) error {
	if p.options.DryRun {
		return errors.New("the plan of a dry run cannot run")
	}
	r := &runner{Plan: p, progress: report}
	for rest := p.Changes; len(rest) > 0; {
		n := overlapping(rest)
		if err := r.runInWaves(ctx, rest[:n]); err != nil {
			if r.unanswered > 0 {
				err = fmt.Errorf("%v; %d had no answer, and may have been made", err, r.unanswered)
			}
			return fmt.Errorf("%v; %d of %d changes are done: run the command again for the rest", err, r.done, len(p.Changes))
		}
		rest = rest[n:]
	}
	report("checking the result")
	return p.awaitResult(ctx)
}

// overlapping returns how many of the first changes may run in any order, and at least 1.
func overlapping(changes []*Change) int {
	first := changes[0]
	n := slices.IndexFunc(changes, func(c *Change) bool { return !c.overlaps || c.phase != first.phase || c.Kind != first.Kind })
	if n < 0 {
		return len(changes)
	}
	return max(n, 1)
}

// runner is a plan that runs.
type runner struct {
	*Plan
	progress   func(string)
	done       int
	unanswered int
}

const firstWave, waveGrowth = 4, 128

func (r *runner) runInWaves(ctx context.Context, changes []*Change) error {
	rest := slices.Clone(changes)
	for width := firstWave; len(rest) > 0; {
		wave, began := rest[:min(width, len(rest))], time.Now()
		throttled, err := r.runWave(ctx, wave)
		if err != nil {
			return err
		}
		width = nextWidth(len(wave), time.Since(began), r.cluster.Timeout)
		if throttled {
			width = 1
		}
		rest = slices.DeleteFunc(rest, func(c *Change) bool { return c.Done })
	}
	return nil
}

// nextWidth returns the size of a wave that takes a small part of the timeout, at the pace of the last one.
func nextWidth(width int, took, timeout time.Duration) int {
	growth := min(waveGrowth, float64(timeout/8)/float64(max(took, 1)))
	return min(max(int(float64(width)*growth), 1), admin.AtOnce)
}

// runWave makes changes at the same time. It is no error if a quota (KIP-599) refuses some of several.
func (r *runner) runWave(ctx context.Context, wave []*Change) (throttled bool, failure error) {
	r.report = func(detail string) {
		r.progress(fmt.Sprintf("%d of %d: %v%s", r.done+1, len(r.Changes), wave[0], detail))
	}
	r.report("")
	for i, err := range admin.Each(wave, func(c *Change) error { return c.run(ctx, r.cluster.Timeout) }) {
		if isUnanswered(err) {
			r.unanswered++
		}
		switch c := wave[i]; {
		case err == nil:
			c.Done = true
			r.done++
		case len(wave) > 1 && errors.Is(err, kerr.ThrottlingQuotaExceeded):
			throttled = true
		case c.Source != "":
			failure = cmp.Or(failure, fmt.Errorf("%s: %w", c.Source, c.explain(err)))
		default:
			failure = cmp.Or(failure, c.explain(err))
		}
	}
	return throttled, failure
}

// isUnanswered reports whether an error leaves it open if a change was made.
func isUnanswered(err error) bool {
	_, isOfNetwork := errors.AsType[net.Error](err) // also context.DeadlineExceeded
	return isOfNetwork || errors.Is(err, io.EOF) || errors.Is(err, context.Canceled) || errors.Is(err, kerr.RequestTimedOut)
}

// run takes the steps that are left.
func (c *Change) run(ctx context.Context, timeout time.Duration) error {
	if !c.slow {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	for ; len(c.steps) > 0; c.steps = c.steps[1:] {
		if err := c.steps[0](ctx); err != nil {
			return err
		}
	}
	return nil
}

// awaitResult waits until a new plan is empty. Brokers and workers learn of a change a moment after it is made.
func (p *Plan) awaitResult(ctx context.Context) error {
	o := p.options
	o.SetSecrets, o.DryRun = false, true
	deadline := time.Now().Add(p.cluster.Timeout)
	pauses := backoff.New(20*time.Millisecond, time.Second)
	for {
		rest, err := p.cluster.Plan(ctx, p.spec, o)
		switch {
		case err == nil && len(rest.Changes) == 0:
			return nil
		case time.Now().Before(deadline) && pauses.Wait(ctx) == nil:
			continue
		case err != nil:
			return fmt.Errorf("all changes were accepted, but the result was not checked: %v", err)
		default:
			return fmt.Errorf("all changes were accepted, but %s still differs from the files", rest.Changes[0].thing())
		}
	}
}
