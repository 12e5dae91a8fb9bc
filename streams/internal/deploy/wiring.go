package deploy

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/internal/protocol/streamcommit"
	"github.com/gregorhq/gregor/internal/service/manifest"
)

// Wiring is one way to connect a program's joins to repartition topics; see topology_wiring.go in package streams.
type Wiring struct {
	Topology     manifest.Topology
	Repartitions map[string]manifest.State
	CanRun       func(existing kadm.TopicDetails) bool
}

// NeedsSeparateWiring reports whether the application's state was written with that wiring, or its inputs allow no other.
func (p *Deployer) NeedsSeparateWiring(ctx context.Context, java, separate Wiring) (bool, error) {
	commits, err := p.Brokers.AllCommits(ctx)
	if err != nil {
		return false, err
	}
	cluster, err := p.Brokers.Admin.Metadata(ctx)
	if err != nil {
		return false, fmt.Errorf("streams: list topics: %w", err)
	}
	d := &deploy{Deployer: p, commits: commits, existing: cluster.Topics, isSecondLook: true}
	if err := d.load(ctx); err != nil {
		return false, err
	}
	switch {
	case !java.CanRun(d.existing):
		return separate.CanRun(d.existing), nil
	case d.hasJavaTakenOver():
		return false, nil
	case d.before.Version > 0:
		return d.lossesWith(separate) < d.lossesWith(java), nil
	}
	for name := range separate.Repartitions {
		if _, isShared := java.Repartitions[name]; !isShared && d.existing.Has(p.ApplicationID+"-"+name) {
			return true, nil
		}
	}
	return false, nil
}

// hasJavaTakenOver reports whether Java has moved an offset that Go had committed. Java repeats the entries that it does not
// know, so the one with the commit's own offset is then out of date.
func (d *deploy) hasJavaTakenOver() (found bool) {
	d.commits.Each(func(o kadm.OffsetResponse) {
		metadata, _ := streamcommit.Parse(o.Metadata)
		at, isMarked := metadata.Emitted[manifest.OffsetEntry]
		_, isInput := d.before.Inputs[o.Topic]
		found = found || isInput && isMarked && at != o.At
	})
	return found
}

// lossesWith counts the repartition topics of the manifest that a wiring would leave, and the ends that their records would miss.
func (d *deploy) lossesWith(w Wiring) (losses int) {
	before, now := d.routes(w.Topology, w.Repartitions)
	renames := matchRoutes(before, now)
	for _, old := range before {
		if i := slices.IndexFunc(now, func(r *route) bool { return renames.Of(r.name) == old.topic }); i >= 0 {
			losses += max(len(Without(old.ends, now[i].ends)), len(old.ends)-len(now[i].ends)) // two ends can have one label
		} else {
			losses += 1 + len(old.ends)
		}
	}
	return losses
}
