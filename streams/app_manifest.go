package streams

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
)

// manifestTimeout limits reading or writing the manifest.
const manifestTimeout = time.Minute

func (c Config) manifestTopic() string { return c.ApplicationID + manifest.TopicSuffix }

func shortID(id [16]byte) int64 { return follow.ID(id).Short() }

// isReplaced reports whether a name no longer belongs to the topic with the given short id.
func isReplaced(existing kadm.TopicDetails, topic string, id int64) bool {
	return !existing.Has(topic) || follow.FromShort(id).Differs(follow.ID(existing[topic].ID))
}

// manifestFor returns the topology's manifest, with its topics on the cluster.
func (p *deployer) manifestFor(d *topicLayout) manifest.Manifest {
	return p.locate(p.topology.manifest(), d)
}

// locate adds the topics on the cluster to a manifest of the topology.
func (p *deployer) locate(m manifest.Manifest, d *topicLayout) manifest.Manifest {
	locate := func(f stateFormat, name string) stateFormat {
		f.Topic = p.config.topic(name, true)
		f.TopicID, f.Partitions = shortID(d.ids[f.Topic]), int(max(d.partitions[f.Topic], d.changelogs[f.Topic]))
		return f
	}
	for name, f := range m.Stores {
		if !f.DiskOnly {
			f = locate(f, name+"-changelog")
		}
		f.Inputs = d.inputsOf(p.topology.originsOf(p.topology.writersOf(name)...))
		m.Stores[name] = f
	}
	for _, n := range p.topology.nodes {
		if n.writer != nil {
			f := locate(m.Repartitions[n.topics[0]], n.topics[0])
			f.Inputs = d.inputsOf(p.topology.originsOf(n))
			m.Repartitions[n.topics[0]] = f
		}
	}
	m.IdleTimeout = p.config.IdleTimeout.Milliseconds()
	m.Inputs, m.Globals = map[string]manifest.Input{}, map[string]manifest.Input{}
	for _, n := range p.topology.nodes {
		if n.kind != sourceNode {
			continue
		}
		inputs := m.Inputs
		if n.global {
			inputs = m.Globals
		}
		for _, topic := range d.topicsOf(n, *p.config) {
			inputs[topic] = manifest.Input{ID: shortID(d.ids[topic]), Partitions: d.partitions[topic], Use: p.topology.useOf(n),
				WallClock: n.wallClock}
		}
	}
	return m
}

// readManifest returns the application's manifest, or the zero value if it has none.
func (p *deployer) readManifest(ctx context.Context) (manifest.Manifest, error) {
	last, err := p.readRecord(ctx, manifest.Key)
	if err != nil || last == nil {
		return manifest.Manifest{}, err
	}
	m, err := parseManifest(last)
	if err != nil {
		return m, layoutError{fmt.Errorf("%w; to start without a check of the state, delete the topic", err)}
	}
	return m, nil
}

// readRecord returns the last value of a key in the manifest's topic, or nil.
func (p *deployer) readRecord(ctx context.Context, key string) (last []byte, err error) {
	err = p.brokers.readPartition(ctx, partition{p.config.manifestTopic(), 0}, 0, func(r *kgo.Record) bool {
		if string(r.Key) == key {
			last = r.Value
		}
		return true
	})
	return last, err
}

// readPartition passes the records from an offset to the end to visit, until that returns false.
func (b *brokers) readPartition(ctx context.Context, p partition, from int64, visit func(*kgo.Record) bool, options ...kgo.Opt) error {
	ctx, cancel := context.WithTimeout(ctx, manifestTimeout)
	defer cancel()
	s, err := b.describe(ctx, follow.Cursor{Topic: p.topic, Next: map[int32]int64{p.number: 0}, Fixed: true})
	log := s.Logs[p.number]
	if from = max(from, log.Start); err != nil || from >= log.End {
		return err
	}
	client, err := b.newRestoreClient(follow.Offsets{p.topic: {p.number: kgo.NewOffset().At(from)}}, options...)
	if err != nil {
		return err
	}
	defer client.Close()
	left := unread{}
	left.add(p, from, log.End)
	for len(left) > 0 {
		fetches := b.pollUnread(ctx, client, left)
		if err := errors.Join(ctx.Err(), firstFatalError(fetches)); err != nil {
			return err
		}
		for r := range fetches.RecordsAll() {
			if !r.Attrs.IsControl() && !visit(r) {
				return nil
			}
			left.advance(r)
		}
	}
	return nil
}

// writeManifest replaces the manifest "before". It returns the id of the topic.
func (p *deployer) writeManifest(ctx context.Context, existing kadm.TopicDetails, before, m manifest.Manifest) (follow.ID, error) {
	return p.writeRecord(ctx, existing, manifest.Key, before.Encode(), m.Encode())
}

// writeRecord replaces the value "before" of a key in the manifest's topic. It returns the id of the topic.
func (p *deployer) writeRecord(ctx context.Context, existing kadm.TopicDetails, key string, before, value []byte) (follow.ID, error) {
	ctx, cancel := context.WithTimeout(ctx, manifestTimeout)
	defer cancel()
	topic := p.config.manifestTopic()
	if !existing.Has(topic) {
		if err := p.config.createTopic(ctx, p.brokers.admin, topic, 1, map[string]*string{"cleanup.policy": ptr("compact")}); err != nil {
			return follow.ID{}, err
		}
	}
	s, err := p.brokers.describe(ctx, follow.Cursor{Topic: topic, Fixed: true})
	if err != nil || bytes.Equal(before, value) {
		return s.ID, err
	}
	client, err := kit.NewClient(append(p.config.producerOptions(), p.config.ClientOptions...)...)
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

// recordInputs updates only the inputs in the manifest. The rest may be from a later version of the application.
func (p *deployer) recordInputs(ctx context.Context, existing kadm.TopicDetails, d *topicLayout) error {
	if !existing.Has(p.config.manifestTopic()) {
		return nil
	}
	before, err := p.readManifest(ctx)
	if err != nil || before.Version == 0 {
		return err
	}
	m := before
	m.Inputs = p.manifestFor(d).Inputs
	_, err = p.writeManifest(ctx, existing, before, m)
	return err
}

// manifestError returns nil if the cluster denies the application its manifest. Such an application ran before there were
// manifests, so it keeps running, with a warning.
func (p *deployer) manifestError(err error) error {
	if isDenied(err) {
		p.warnings.log("changes to the state are not checked: the application needs Create, Read and Write on a topic",
			"topic", p.config.manifestTopic(), "error", err)
	} else if err != nil {
		return fmt.Errorf("streams: topic %s: %w", p.config.manifestTopic(), err)
	}
	return nil
}

func isDenied(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed) ||
		errors.Is(err, kerr.PolicyViolation)
}
