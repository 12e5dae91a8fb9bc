package streams

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/streams/internal/layout"
)

// An application's state has three parts that must belong together: the internal topics, the committed offsets, and the
// program that reads them. Before an instance joins its group, it compares all three with the manifest. A refused start
// changes nothing on the cluster. State without a manifest is adopted as it is.

// deploy is one such check.
type deploy struct {
	app      *App
	existing kadm.TopicDetails // before the app has created any topic
	layout   *topicLayout
	commits  kadm.OffsetResponses
	before   manifest
}

// prepare checks the state, creates the missing internal topics, and stores the layout and the manifest.
func (a *App) prepare(ctx context.Context) error {
	cluster, err := a.admin.Metadata(ctx)
	if err != nil {
		return fmt.Errorf("streams: list topics: %w", err)
	}
	d := &deploy{app: a, existing: cluster.Topics}
	if d.layout, err = planTopics(a.topology, a.config, d.existing); err != nil {
		return err
	}
	if err := d.layout.checkPartitions(d.existing, a.config); err != nil {
		return err
	}
	if err := d.check(ctx); err != nil {
		return err
	}
	if err := d.layout.complete(ctx, a.admin, d.existing, a.topology, a.config); err != nil {
		return err
	}
	m := a.manifestFor(d.layout)
	a.identity = stateIdentity{cluster: cluster.Cluster, adopted: map[string]bool{}}
	for name, f := range m.Stores {
		old := d.before.Stores[name]
		f.Adopted = d.existing.Has(f.Topic) && (d.before.Version == 0 || old.Adopted && old.TopicID == f.TopicID)
		m.Stores[name], a.identity.adopted[f.Topic] = f, f.Adopted
		if err := d.checkRetention(ctx, name, f); err != nil {
			return err
		}
	}
	hasState := len(m.Stores)+len(m.Repartitions) > 0
	startsAtEnd := slices.Contains(slices.Collect(maps.Values(d.layout.fromEnd)), true) // see firstOffset
	if hasState || startsAtEnd || d.before.Version > 0 {
		a.identity.manifest, err = a.writeManifest(ctx, d.existing, d.before, m)
		if err := a.manifestError(err); err != nil {
			return err
		}
	}
	if a.originalInputs == nil {
		a.originalInputs = d.originalInputs(m.Inputs)
	}
	a.layout.Store(d.layout)
	return nil
}

// originalInputs returns the inputs without the topics and partitions that have appeared while the app was stopped.
func (d *deploy) originalInputs(current map[string]inputTopic) map[string]inputTopic {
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
	a := d.app
	if d.existing.Has(a.config.manifestTopic()) {
		// The offsets come first. Another instance that is starting writes the manifest before it commits.
		if d.commits, err = a.allCommits(ctx); err != nil {
			return err
		}
		d.before, err = a.readManifest(ctx)
		if err := a.manifestError(err); err != nil {
			return err
		}
	}
	changes, err := d.harmfulChanges(ctx)
	if err != nil {
		return fmt.Errorf("streams: check the state: %w", err)
	}
	if err := refuse(a.config.ApplicationID, changes, a.config.AllowStateChanges); err != nil {
		return layoutError{err}
	}
	for _, c := range changes {
		a.logger.Warn("Config.AllowStateChanges allows a change", "name", c.Name, "difference", c.Difference)
	}
	if err := a.reportGaps(d.recreatedInputs()...); err != nil {
		return layoutError{err}
	}
	return nil
}

func (a *App) allCommits(ctx context.Context) (commits kadm.OffsetResponses, err error) {
	err = a.retry(ctx, func() error {
		commits, err = a.admin.FetchOffsets(ctx, a.config.ApplicationID)
		return errors.Join(err, commits.Error())
	})
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("streams: read committed offsets: %w", err)
	}
	return commits, nil
}

// harmfulChanges returns the changes that affect existing records.
func (d *deploy) harmfulChanges(ctx context.Context) (harmful []StateChange, err error) {
	now := d.app.manifestFor(d.layout)
	for _, c := range now.changesSince(d.before) {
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
			d.app.logger.Warn("a store is new, and lacks the input that has already been processed", "store", name)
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
		d.commits, err = d.app.allCommits(ctx) // another instance may just have started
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
	return d.app.describe(ctx, c)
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
	d.app.dropHollow(ctx, d.app.setup, left)
	return len(left) > 0, err
}

// recreatedInputs compares the inputs with those of the last session, or else with the manifest.
func (d *deploy) recreatedInputs() (gaps []follow.Event) {
	last := d.app.layout.Load()
	for _, topic := range d.layout.sources {
		id := d.before.Inputs[topic].ID
		if last != nil {
			id = shortID(last.ids[topic])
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
	a, s := d.app, d.app.topology.stores[name]
	if !d.existing.Has(f.Topic) {
		return nil
	}
	old, known := d.before.Stores[name]
	grown := known && f.Retention > old.Retention
	configs, err := a.configsOf(ctx, f.Topic)
	if err != nil && !grown {
		a.logger.Debug("the retention of a changelog was not checked", "topic", f.Topic, "error", err)
		return nil
	}
	if !s.windowed && strings.Contains(configs["cleanup.policy"], "delete") && configs["retention.ms"] != "-1" {
		a.logger.Warn("retention can delete the rows of a store: set the topic's cleanup.policy to compact", "topic", f.Topic)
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
		err = a.setTopicConfig(ctx, f.Topic, key, value)
	}
	if err == nil {
		a.logger.Info("raised the retention of a changelog", "topic", f.Topic, key, *value)
		return nil
	}
	if isRetriable(err) {
		return fmt.Errorf("streams: set %s of %s: %w", key, f.Topic, err)
	}
	remedy := fmt.Sprintf(`allow DescribeConfigs on the topic, and run "gregor topic alter %s -c %s=%s"`, f.Topic, key, *value)
	if enough := max(current, old.Retention+changelogSlack) >= f.Retention; enough {
		a.logger.Warn("cannot raise the retention of a changelog: "+remedy, "error", err)
		return nil
	}
	change := StateChange{Name: name, Difference: "the changelog would drop rows that the store needs", Remedy: remedy}
	if err := refuse(a.config.ApplicationID, []StateChange{change}, a.config.AllowStateChanges); err != nil {
		return layoutError{err}
	}
	return nil
}

func (a *App) setTopicConfig(ctx context.Context, topic, key string, value *string) error {
	results, err := a.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: key, Value: value}}, topic)
	for _, r := range results {
		err = errors.Join(err, r.Err)
	}
	return err
}
