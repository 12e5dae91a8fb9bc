package streams

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/streams/internal/layout"
)

// An application's state has three parts that must belong together: the internal topics, the committed offsets, and the
// program that reads them. Before an instance joins its group, it compares all three with the manifest. A refused start
// changes nothing on the cluster. State without a manifest is adopted as it is.

// deployer makes these checks, and keeps the manifest up to date. Only one goroutine at a time uses it.
type deployer struct {
	topology   *Topology
	config     *Config
	brokers    *brokers
	logger     *slog.Logger
	warnings   *warnings
	reportGaps func(...follow.Event) error
}

// deployment is what a session starts from.
type deployment struct {
	layout   *topicLayout
	identity stateIdentity
	inputs   map[string]manifest.Input // see deploy.originalInputs
}

// deploy is one check.
type deploy struct {
	*deployer
	existing kadm.TopicDetails // before the app has created any topic
	last     *topicLayout      // of the previous session, or nil
	layout   *topicLayout
	commits  kadm.OffsetResponses
	before   manifest.Manifest
}

// prepare checks the state, creates the missing internal topics, and stores the manifest. last is the layout of the
// previous session, or nil.
func (p *deployer) prepare(ctx context.Context, last *topicLayout) (*deployment, error) {
	cluster, err := p.brokers.admin.Metadata(ctx)
	if err != nil {
		return nil, fmt.Errorf("streams: list topics: %w", err)
	}
	d := &deploy{deployer: p, last: last, existing: cluster.Topics}
	if d.layout, err = planTopics(p.topology, *p.config, d.existing); err != nil {
		return nil, err
	}
	if err := d.layout.checkPartitions(d.existing, *p.config); err != nil {
		return nil, err
	}
	if err := d.check(ctx); err != nil {
		return nil, err
	}
	if err := d.layout.complete(ctx, p.brokers.admin, d.existing, p.topology, *p.config); err != nil {
		return nil, err
	}
	m := p.manifestFor(d.layout)
	identity := stateIdentity{cluster: cluster.Cluster, adopted: map[string]bool{}}
	for name, f := range m.Stores {
		old := d.before.Stores[name]
		f.Adopted = d.existing.Has(f.Topic) && (d.before.Version == 0 || old.Adopted && old.TopicID == f.TopicID)
		m.Stores[name], identity.adopted[f.Topic] = f, f.Adopted
		if err := d.checkRetention(ctx, name, f); err != nil {
			return nil, err
		}
	}
	hasState := len(m.Stores)+len(m.Repartitions) > 0
	startsAtEnd := slices.Contains(slices.Collect(maps.Values(d.layout.fromEnd)), true) // see firstOffset
	if hasState || startsAtEnd || d.before.Version > 0 {
		identity.manifest, err = p.writeManifest(ctx, d.existing, d.before, m)
		if err := p.manifestError(err); err != nil {
			return nil, err
		}
	}
	return &deployment{d.layout, identity, d.originalInputs(m.Inputs)}, nil
}

// originalInputs returns the inputs without the topics and partitions that have appeared while the app was stopped.
func (d *deploy) originalInputs(current map[string]manifest.Input) map[string]manifest.Input {
	resumes := d.before.Version > 0 && (len(d.commits) > 0 || len(d.recreatedInputs()) > 0)
	if !resumes {
		return current
	}
	inputs := maps.Clone(current)
	for _, topics := range d.layout.matched {
		for _, topic := range topics {
			delete(inputs, topic)
		}
	}
	maps.Copy(inputs, d.before.Inputs)
	return inputs
}

func (d *deploy) check(ctx context.Context) (err error) {
	if d.existing.Has(d.config.manifestTopic()) {
		// The offsets come first. Another instance that is starting writes the manifest before it commits.
		if d.commits, err = d.brokers.allCommits(ctx); err != nil {
			return err
		}
		d.before, err = d.readManifest(ctx)
		if err := d.manifestError(err); err != nil {
			return err
		}
	}
	changes, err := d.harmfulChanges(ctx)
	if err != nil {
		return fmt.Errorf("streams: check the state: %w", err)
	}
	if err := refuse(d.config.ApplicationID, changes, d.config.AllowStateChanges); err != nil {
		return layoutError{err}
	}
	for _, c := range changes {
		d.logger.Warn("Config.AllowStateChanges allows a change", "name", c.Name, "difference", c.Difference)
	}
	if err := d.reportGaps(d.recreatedInputs()...); err != nil {
		return layoutError{err}
	}
	return nil
}

// harmfulChanges returns the changes that affect existing records.
func (d *deploy) harmfulChanges(ctx context.Context) (harmful []StateChange, err error) {
	now := d.manifestFor(d.layout)
	for _, c := range changesBetween(d.before, now) {
		holds, err := d.holdsRecords(ctx, c.before.Topic)
		if err != nil {
			return nil, err
		}
		if holds || c.before.DiskOnly {
			harmful = append(harmful, c)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(now.Stores)) {
		old, known := d.before.Stores[name]
		if !known && d.before.Version > 0 && d.hasProcessed() && len(harmful) == 0 {
			d.logger.Warn("a store is new, and lacks the input that has already been processed", "store", name)
		}
		if old.Topic == "" {
			continue
		}
		c, err := d.missingPart(ctx, old)
		if err != nil {
			return nil, err
		}
		if c != nil {
			c.Name = name
			harmful = append(harmful, *c)
		}
	}
	return harmful, nil
}

// missingPart returns a change if the changelog of a store or the offsets are gone, but not both.
func (d *deploy) missingPart(ctx context.Context, store stateFormat) (*StateChange, error) {
	lostChangelog := isReplaced(d.existing, store.Topic, store.TopicID)
	if lostChangelog && !d.hasProcessed() {
		var err error
		if lostChangelog, err = d.skipsInput(ctx); err != nil {
			return nil, err
		}
	}
	lostOffsets := len(d.commits) == 0 && d.rereadsInput()
	if !lostChangelog && !lostOffsets {
		return nil, nil
	}
	holds, err := d.holdsRecords(ctx, store.Topic) // a copy on another cluster has another id, but all records
	if err == nil && lostOffsets && holds {
		d.commits, err = d.brokers.allCommits(ctx) // another instance may just have started
	}
	switch {
	case err != nil:
		return nil, err
	case lostChangelog && !holds:
		return &StateChange{Difference: "the changelog " + store.Topic + " was deleted, so the store would start empty",
			Remedy: "restore the topic from a backup"}, nil
	case lostOffsets && holds && len(d.commits) == 0:
		return &StateChange{Difference: "the group's offsets were deleted or have expired, so the store would get input twice or miss some",
			Remedy: `set the offsets with "gregor group reset"`}, nil
	}
	return nil, nil
}

// hasProcessed reports whether an offset was committed after a record. A reset of the offsets removes their metadata.
func (d *deploy) hasProcessed() (processed bool) {
	d.commits.Each(func(o kadm.OffsetResponse) {
		metadata, ok := layout.ParseOffsetMetadata(o.Metadata)
		processed = processed || ok && o.At > 0 && metadata.Time >= 0
	})
	return processed
}

// skipsInput reports whether a committed offset is past the start of its log.
func (d *deploy) skipsInput(ctx context.Context) (skips bool, err error) {
	for _, topic := range d.layout.sources {
		if !d.existing.Has(topic) || d.layout.fromEnd[topic] {
			continue
		}
		s, err := d.logsOf(ctx, topic)
		if err != nil {
			return false, err
		}
		for n, log := range s.Logs {
			skips = skips || d.commits[topic][n].At > log.Start
		}
	}
	return skips, nil
}

func (d *deploy) logsOf(ctx context.Context, topic string) (follow.State, error) {
	c := follow.Cursor{Topic: topic, Next: map[int32]int64{}, Fixed: true}
	for n := range d.existing[topic].Partitions {
		c.Next[n] = 0
	}
	return d.brokers.describe(ctx, c)
}

// rereadsInput reports whether the topology still reads one of the topics that the state was made from.
func (d *deploy) rereadsInput() bool {
	return slices.ContainsFunc(d.layout.sources, func(topic string) bool {
		old, known := d.before.Inputs[topic]
		return known && !isReplaced(d.existing, topic, old.ID)
	})
}

// holdsRecords reports whether an internal topic has records that the group has not consumed.
func (d *deploy) holdsRecords(ctx context.Context, topic string) (bool, error) {
	if !d.existing.Has(topic) {
		return false, nil
	}
	s, err := d.logsOf(ctx, topic)
	left := unread{}
	for n, log := range s.Logs {
		left.add(partition{topic, n}, max(log.Start, d.commits[topic][n].At), log.End)
	}
	d.brokers.dropHollow(ctx, d.brokers.client, left)
	return len(left) > 0, err
}

// recreatedInputs compares the inputs with those of the last session, or else with the manifest.
func (d *deploy) recreatedInputs() (gaps []follow.Event) {
	for _, topic := range d.layout.sources {
		id := d.before.Inputs[topic].ID
		if d.last != nil {
			id = shortID(d.last.ids[topic])
		} else if len(d.commits[topic]) > 0 {
			continue // offsets are deleted with their topic, so both were copied from another cluster
		}
		if id != 0 && isReplaced(d.existing, topic, id) {
			gaps = append(gaps, follow.Event{Kind: follow.Recreated, Topic: topic, Partition: follow.WholeTopic})
		}
	}
	return gaps
}

// checkRetention makes an existing changelog keep its records for as long as the store needs them.
func (d *deploy) checkRetention(ctx context.Context, name string, f stateFormat) error {
	s := d.topology.stores[name]
	if !d.existing.Has(f.Topic) {
		return nil
	}
	old, known := d.before.Stores[name]
	grown := known && f.Retention > old.Retention
	configs, err := d.brokers.configsOf(ctx, f.Topic)
	if err != nil && !grown {
		d.logger.Debug("the retention of a changelog was not checked", "topic", f.Topic, "error", err)
		return nil
	}
	if !s.windowed && strings.Contains(configs["cleanup.policy"], "delete") && configs["retention.ms"] != "-1" {
		d.logger.Warn("retention can delete the rows of a store: set the topic's cleanup.policy to compact", "topic", f.Topic)
	}
	key := "retention.ms"
	if s.versioned {
		key = "min.compaction.lag.ms"
	}
	needed := f.Retention
	if grown {
		needed += changelogSlack
	}
	current, _ := strconv.ParseInt(configs[key], 10, 64)
	if current < 0 || current >= needed {
		return nil
	}
	value := changelogConfig(s)[key]
	if err == nil {
		err = d.brokers.setTopicConfig(ctx, f.Topic, key, value)
	}
	if err == nil {
		d.logger.Info("raised the retention of a changelog", "topic", f.Topic, key, *value)
		return nil
	}
	if isRetriable(err) {
		return fmt.Errorf("streams: set %s of %s: %w", key, f.Topic, err)
	}
	remedy := fmt.Sprintf(`allow DescribeConfigs on the topic, and run "gregor topic alter %s -c %s=%s"`, f.Topic, key, *value)
	if enough := max(current, old.Retention+changelogSlack) >= f.Retention; enough {
		d.logger.Warn("cannot raise the retention of a changelog: "+remedy, "error", err)
		return nil
	}
	change := StateChange{Name: name, Difference: "the changelog would drop rows that the store needs", Remedy: remedy}
	if err := refuse(d.config.ApplicationID, []StateChange{change}, d.config.AllowStateChanges); err != nil {
		return layoutError{err}
	}
	return nil
}
