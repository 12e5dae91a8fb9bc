package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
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

// Run makes the changes, and waits until the cluster shows them. It stops at the first failure. It calls report with
// its progress.
func (p *Plan) Run(ctx context.Context, report func(string)) error {
	if p.options.DryRun {
		return errors.New("the plan of a dry run cannot run")
	}
	for i, c := range p.Changes {
		p.report = func(detail string) { report(fmt.Sprintf("%d of %d: %v%s", i+1, len(p.Changes), c, detail)) }
		p.report("")
		if err := c.run(ctx, p.cluster.Timeout); err != nil {
			return fmt.Errorf("%v; %d of %d changes are done: run the command again for the rest", err, i, len(p.Changes))
		}
		c.Done = true
	}
	report("checking the result")
	return p.awaitResult(ctx)
}

func (c *Change) run(ctx context.Context, timeout time.Duration) error {
	if !c.slow {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	for _, s := range c.steps {
		if err := s(ctx); err != nil && c.Source != "" {
			return fmt.Errorf("%s: %w", c.Source, c.explain(err))
		} else if err != nil {
			return c.explain(err)
		}
	}
	return nil
}

// awaitResult waits until a new plan is empty. Brokers and workers learn of a change a moment after it is made.
func (p *Plan) awaitResult(ctx context.Context) error {
	o := p.options
	o.SetSecrets, o.DryRun = false, true
	deadline := time.Now().Add(p.cluster.Timeout)
	for pause := 20 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		rest, err := p.cluster.Plan(ctx, p.spec, o)
		switch {
		case err == nil && len(rest.Changes) == 0:
			return nil
		case time.Now().Before(deadline) && ctx.Err() == nil:
			time.Sleep(pause)
		case err != nil:
			return fmt.Errorf("all changes were accepted, but the result was not checked: %v", err)
		default:
			return fmt.Errorf("all changes were accepted, but %s still differs from the files", rest.Changes[0].thing())
		}
	}
}
