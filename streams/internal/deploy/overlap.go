package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/streams/internal/brokers"
)

// Some changes pass only because of what the topics hold at the moment: a repartition topic that goes is empty, or a store
// that returns has missed nothing. While the last version runs, its next record can make that wrong. So such a start waits until
// the instances of other versions have left the group, and then checks again. Only after that does it store its manifest.
//
// A rolling deploy stops the old instances only once the new ones are ready. If the second check could refuse the start, that
// would leave nothing running. So an instance is ready during the wait only if it passes whatever the old version still does.

// ErrOldVersion marks a wait that has no limit, because the start goes ahead as soon as the old version has stopped.
var ErrOldVersion = fmt.Errorf("%w: this instance is ready, and starts when the old version has stopped", brokers.ErrOtherInstances)

// RecreateAdvice is the remedy for all other waits.
const RecreateAdvice = "stop all of them first (in Kubernetes, use the strategy Recreate)"

// errMayOverlap means that the result of a check holds only if no other version is running.
var errMayOverlap = errors.New("the check needs the other versions to have stopped")

// dependsOnQuiet notes a store or a repartition topic whose check can go out of date, unless the user allows any change to it.
func (d *deploy) dependsOnQuiet(name string) {
	if d.Refuse(Change{Name: name}) != nil {
		d.needsQuiet, d.mayRefuseLater = true, true
	}
}

// awaitsQuiet is like dependsOnQuiet, for a check that never refuses.
func (d *deploy) awaitsQuiet(name string) {
	d.needsQuiet = d.needsQuiet || d.Refuse(Change{Name: name}) != nil
}

// verdict returns an error unless the start can go ahead.
func (d *deploy) verdict() error {
	lasting := slices.DeleteFunc(slices.Clone(d.changes), func(c Change) bool { return d.wasRepartition(c.Name) })
	if d.needsQuiet && !d.isQuiet && d.Refuse(lasting...) == nil {
		return errMayOverlap
	}
	if err := d.refusal(); err != nil {
		return brokers.Permanent(err)
	}
	return nil
}

func (d *deploy) wasRepartition(name string) bool {
	_, found := d.before.Repartitions[name]
	return found
}

// requireQuiet returns a retriable error while the group has members with another topology.
func (d *deploy) requireQuiet(ctx context.Context, topics Topics) error {
	versions, err := d.Brokers.TopologiesOfMembers(ctx)
	if err != nil {
		return fmt.Errorf("streams: describe group %s: %w", d.ApplicationID, err)
	}
	others := Without(versions, []string{d.Published.ID})
	if len(others) == 0 {
		return nil
	}
	d.sawOldVersion = d.sawOldVersion || !slices.Contains(others, "") // a classic group does not say during a rebalance
	isSure := !d.mayRefuseLater && d.refusal() == nil && len(d.recreatedInputs()) == 0
	if !isSure || !d.sawOldVersion {
		problem := fmt.Errorf("streams: this version has other stores or repartition topics than the members of group %s, "+
			"and could lose records beside them", d.ApplicationID)
		return d.blocked(ctx, streamhook.Advise(problem, "Config.AllowStateChanges does not allow that"))
	}
	if err := d.prepareTopics(ctx, topics); err != nil {
		return err
	}
	d.blockedSince = time.Time{}
	return cmp.Or(pause(ctx), ErrOldVersion)
}

// prepareTopics takes the steps after the verdict that can fail, so that they do so while the old version still runs.
func (d *deploy) prepareTopics(ctx context.Context, topics Topics) error {
	if _, err := topics.Create(ctx, d.existing); err != nil {
		return err
	}
	for name, f := range d.now.Stores {
		if err := d.checkRetention(ctx, name, f); err != nil {
			return err
		}
	}
	return nil
}

// blocked returns err after a pause. It makes it permanent once other instances have been in the way for too long.
func (p *Deployer) blocked(ctx context.Context, err error) error {
	err = streamhook.Advise(err, RecreateAdvice)
	if p.blockedSince.IsZero() {
		p.blockedSince = time.Now()
	}
	if time.Since(p.blockedSince) > MaxTakeoverWait {
		return brokers.Permanent(err)
	}
	return cmp.Or(pause(ctx), fmt.Errorf("%w: %w", brokers.ErrOtherInstances, err))
}
