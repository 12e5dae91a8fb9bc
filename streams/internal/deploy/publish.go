package deploy

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/manifest"
)

// An app publishes its topology for the console and "gregor flow"; see manifest/topology.go. The checks can do without it, so
// a cluster that refuses it does not keep the app from starting.

const (
	// keptTopologies is how many versions of an application a manifest describes.
	keptTopologies = 3
	// publishTimeout limits how long publishing can delay the start of an app that needs no manifest.
	publishTimeout = 5 * time.Second
)

// topologies returns those to publish. Only the first session of an instance moves its own to the end, so versions that
// run side by side do not take turns.
func (d *deploy) topologies(before []manifest.Topology) []manifest.Topology {
	isOwn := func(t manifest.Topology) bool { return t.ID == d.Published.ID }
	own := d.layout.Topology
	own.ID = d.Published.ID
	if i := slices.IndexFunc(before, isOwn); d.last != nil && i >= 0 {
		return slices.Replace(slices.Clone(before), i, i+1, own)
	}
	all := append(slices.DeleteFunc(slices.Clone(before), isOwn), own)
	return all[max(len(all)-keptTopologies, 0):]
}

// publishWithManifest writes a manifest with the topology, or without it if the cluster refuses that.
func (d *deploy) publishWithManifest(ctx context.Context, m manifest.Manifest) (follow.ID, error) {
	m.Topologies = d.topologies(d.before.Topologies)
	id, err := d.writeManifest(ctx, d.existing, d.before, m)
	switch {
	case errors.Is(err, kerr.MessageTooLarge), errors.Is(err, kerr.RecordListTooLarge):
		m.Topologies = nil
	case isDenied(err) && d.before.Version > 0: // no write is needed if the rest is unchanged
		m.Topologies = d.before.Topologies
	default:
		return id, err
	}
	d.Logger.Info("the topology is not published, so the console cannot draw it", "error", err)
	return d.writeManifest(ctx, d.existing, d.before, m)
}

// publishAlone publishes the topology of an app that needs no manifest.
func (d *deploy) publishAlone(ctx context.Context) {
	if d.last != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	var last []byte
	var err error
	if d.existing.Has(d.manifestTopic()) {
		last, err = d.readRecord(ctx, manifest.StatelessKey)
	}
	before, _ := manifest.Parse(last) // what cannot be read is replaced
	now := manifest.Manifest{Version: manifest.Version, Topologies: d.topologies(before.Topologies)}
	if err == nil {
		_, err = d.writeRecord(ctx, d.existing, manifest.StatelessKey, last, now.Encode())
	}
	if err != nil {
		d.Logger.Info("the topology is not published, so the console cannot draw it", "topic", d.manifestTopic(), "error", err)
	}
}
