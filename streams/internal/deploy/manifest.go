package deploy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/streams/internal/brokers"
)

// manifestTimeout limits reading or writing the manifest.
const manifestTimeout = time.Minute

func (p *Deployer) manifestTopic() string { return p.ApplicationID + manifest.TopicSuffix }

// ShortID returns the form that the id of a topic has in a manifest.
func ShortID(id [16]byte) int64 { return follow.ID(id).Short() }

// IsReplaced reports whether a name no longer belongs to the topic with the given short id.
func IsReplaced(existing kadm.TopicDetails, topic string, id int64) bool {
	return !existing.Has(topic) || follow.FromShort(id).Differs(follow.ID(existing[topic].ID))
}

// readManifest returns the application's manifest, or the zero value if it has none.
func (p *Deployer) readManifest(ctx context.Context) (manifest.Manifest, error) {
	last, err := p.readRecord(ctx, manifest.Key)
	if err != nil || last == nil {
		return manifest.Manifest{}, err
	}
	m, err := ParseManifest(last)
	if err != nil {
		return m, brokers.Permanent(fmt.Errorf("%w; to start without a check of the state, delete the topic", err))
	}
	return m, nil
}

// readRecord returns the last value of a key in the manifest's topic, or nil.
func (p *Deployer) readRecord(ctx context.Context, key string) (last []byte, err error) {
	err = p.Brokers.ReadPartition(ctx, partition{Topic: p.manifestTopic(), Number: 0}, 0, func(r *kgo.Record) bool {
		if string(r.Key) == key {
			last = r.Value
		}
		return true
	})
	return last, err
}

// writeManifest replaces the manifest "before". It returns the id of the topic.
func (p *Deployer) writeManifest(ctx context.Context, existing kadm.TopicDetails, before, m manifest.Manifest) (follow.ID, error) {
	return p.writeRecord(ctx, existing, manifest.Key, before.Encode(), m.Encode())
}

// writeRecord replaces the value "before" of a key in the manifest's topic. It returns the id of the topic.
func (p *Deployer) writeRecord(ctx context.Context, existing kadm.TopicDetails, key string, before, value []byte) (follow.ID, error) {
	ctx, cancel := context.WithTimeout(ctx, manifestTimeout)
	defer cancel()
	topic := p.manifestTopic()
	if !existing.Has(topic) {
		if err := p.CreateTopic(ctx, topic, map[string]*string{"cleanup.policy": new("compact")}); err != nil {
			return follow.ID{}, err
		}
	}
	s, err := p.Brokers.Describe(ctx, follow.Cursor{Topic: topic, Fixed: true})
	if err != nil || bytes.Equal(before, value) {
		return s.ID, err
	}
	client, err := kit.NewClient(p.ProducerOptions...)
	if err != nil {
		return s.ID, err
	}
	defer client.Close()
	defer context.AfterFunc(ctx, client.Close)() // an idempotent producer does not give up on a record that it has sent
	err = client.ProduceSync(ctx, &kgo.Record{Topic: topic, Key: []byte(key), Value: value}).FirstErr()
	if err != nil && ctx.Err() != nil {
		err = ctx.Err()
	}
	return s.ID, err
}

// RecordInputs updates only the inputs in the manifest. The rest may be from a later version of the application.
func (p *Deployer) RecordInputs(ctx context.Context, existing kadm.TopicDetails, d *Layout) error {
	if !existing.Has(p.manifestTopic()) {
		return nil
	}
	before, err := p.readManifest(ctx)
	if err != nil || before.Version == 0 {
		return err
	}
	m := before
	m.Inputs = d.Manifest.Inputs
	_, err = p.writeManifest(ctx, existing, before, m)
	return err
}

// manifestError returns nil if the cluster denies the application its manifest. Such an application ran before there were
// manifests, so it keeps running, with a warning.
func (p *Deployer) manifestError(err error) error {
	if isDenied(err) {
		p.Brokers.Warnings.Log("changes to the state are not checked: the application needs Create, Read and Write on a topic",
			"topic", p.manifestTopic(), "error", err)
	} else if err != nil {
		return fmt.Errorf("streams: topic %s: %w", p.manifestTopic(), err)
	}
	return nil
}

func isDenied(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed) ||
		errors.Is(err, kerr.PolicyViolation)
}
