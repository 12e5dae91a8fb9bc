package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregorhq/gregor/streams/internal/brokers"
)

// Some changes pass only because of what the topics hold at the moment: a repartition topic that goes is empty, or a store
// that returns has missed nothing. While the last version runs, its next record can make that wrong. So such a start waits until
// the instances of other versions have left the group, and then checks again. Only after that does it store its manifest.

// errMayOverlap means that the result of a check holds only if no other version is running.
var errMayOverlap = errors.New("the check needs the other versions to have stopped")

// dependsOnQuiet notes a store or a repartition topic whose check can go out of date, unless the user allows any change to it.
func (d *deploy) dependsOnQuiet(name string) {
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
func (p *Deployer) requireQuiet(ctx context.Context) error {
	topologies, err := p.Brokers.TopologiesOfMembers(ctx)
	if err != nil {
		return fmt.Errorf("streams: describe group %s: %w", p.ApplicationID, err)
	}
	if !slices.ContainsFunc(topologies, func(id string) bool { return id != p.Published.ID }) {
		return nil
	}
	return p.blocked(ctx, fmt.Errorf("streams: this version has other stores or repartition topics than the members of group %s, "+
		"and could lose records beside them: stop them, or name the changes in Config.AllowStateChanges", p.ApplicationID))
}

// blocked returns err after a pause. It makes it permanent once other instances have been in the way for too long.
func (p *Deployer) blocked(ctx context.Context, err error) error {
	if p.blockedSince.IsZero() {
		p.blockedSince = time.Now()
	}
	if time.Since(p.blockedSince) > MaxTakeoverWait {
		return brokers.Permanent(err)
	}
	return cmp.Or(pause(ctx), fmt.Errorf("%w: %w", brokers.ErrOtherInstances, err))
}
