package streams

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/manifest"
)

// An application's state has three parts that must belong together: the internal topics, the committed offsets, and the
// program that reads them. Before an instance joins its group, it compares all three with the manifest. A refused start
// changes nothing on the cluster. State without a manifest is adopted as it is.

// deployer makes these checks, and keeps the manifest up to date. Only one goroutine at a time uses it.
type deployer struct {
	topology   *Topology
	published  manifest.Topology
	config     *Config
	brokers    *brokers
	logger     *slog.Logger
	warnings   *warnings
	reportGaps func(...follow.Event) error

	blockedSince time.Time // see commitMoves
}

// deployment is what a session starts from.
type deployment struct {
	layout   *topicLayout
	identity stateIdentity
	inputs   map[string]manifest.Input // see deploy.originalInputs
	keeper   *positionKeeper
}

// deploy is one check.
type deploy struct {
	*deployer
	existing kadm.TopicDetails // before the app has created any topic
	last     *topicLayout      // of the previous session, or nil
	layout   *topicLayout
	commits  kadm.OffsetResponses
	before   manifest.Manifest
	now      manifest.Manifest // what the checks have found out about the state; it has no topic ids yet
	kept     *keptPositions    // nil until a check needs them

	isSecondLook bool // see errTopicsUnseen

	changes []StateChange // that affect existing records
	notes   []func()      // log the warnings
	moves   kadm.Offsets  // to commit before the start
}

// prepare checks the state, creates the missing internal topics, and stores the manifest. last is the layout of the
// previous session, or nil.
func (p *deployer) prepare(ctx context.Context, last *topicLayout) (*deployment, error) {
	result, err := (&deploy{deployer: p, last: last}).run(ctx)
	if !errors.Is(err, errTopicsUnseen) {
		return result, err
	}
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(rejoinDelay):
		return (&deploy{deployer: p, last: last, isSecondLook: true}).run(ctx)
	}
}

// errTopicsUnseen means that the manifest names a changelog that the list of topics lacks. Another instance may have created
// both in between.
var errTopicsUnseen = errors.New("the manifest is newer than the list of topics")

func (d *deploy) run(ctx context.Context) (*deployment, error) {
	p := d.deployer
	var err error
	// The offsets come first. Another instance that is starting creates its topics and its manifest before it commits.
	if len(p.topology.stores) > 0 {
		if d.commits, err = p.brokers.allCommits(ctx); err != nil {
			return nil, err
		}
	}
	cluster, err := p.brokers.admin.Metadata(ctx)
	if err != nil {
		return nil, fmt.Errorf("streams: list topics: %w", err)
	}
	d.existing = cluster.Topics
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
	m := p.locate(d.now, d.layout)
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
	if hasState || d.layout.startsAtEnd() || d.before.Version > 0 {
		identity.manifest, err = d.publishWithManifest(ctx, m)
		if err := p.manifestError(err); err != nil {
			return nil, err
		}
	} else {
		d.publishAlone(ctx)
	}
	keeper, err := d.newPositionKeeper(ctx, identity.manifest.Short())
	return &deployment{d.layout, identity, d.originalInputs(m.Inputs), keeper}, err
}

// startsAtEnd reports whether an input skips the records that are older than the application; see firstOffset.
func (d *topicLayout) startsAtEnd() bool {
	return slices.Contains(slices.Collect(maps.Values(d.fromEnd)), true)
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
	if err := d.checkNoUndo(); err != nil {
		return err
	}
	if d.existing.Has(d.config.manifestTopic()) {
		if len(d.topology.stores) == 0 {
			if d.commits, err = d.brokers.allCommits(ctx); err != nil {
				return err
			}
		}
		d.before, err = d.readManifest(ctx)
		if err := d.manifestError(err); err != nil {
			return err
		}
	}
	for _, f := range d.before.Stores {
		if f.Topic != "" && !d.isIntact(f) && !d.isSecondLook {
			return errTopicsUnseen
		}
	}
	d.now = d.manifestFor(d.layout)
	checks := []func(context.Context) error{d.recoverOffsets, d.checkFormats, d.checkChangelogs, d.checkSources, d.checkSchemas}
	for _, check := range checks {
		if err := check(ctx); err != nil {
			return fmt.Errorf("streams: check the state: %w", err)
		}
	}
	if err := d.refusal(); err != nil {
		return layoutError{err}
	}
	if err := d.reportGaps(d.recreatedInputs()...); err != nil {
		return layoutError{err}
	}
	if err := d.commitMoves(ctx); err != nil {
		return err
	}
	for _, c := range d.changes {
		d.logger.Warn("Config.AllowStateChanges allows a change", "name", c.Name, "difference", c.Difference)
	}
	for _, log := range d.notes {
		log()
	}
	return nil
}

// warn logs a warning if the start goes ahead.
func (d *deploy) warn(message string, args ...any) {
	d.notes = append(d.notes, func() { d.logger.Warn(message, args...) })
}

func (d *deploy) refusal() error {
	return refuse(d.config.ApplicationID, d.changes, d.config.AllowStateChanges)
}

func (d *deploy) hasChange(name string) bool {
	return slices.ContainsFunc(d.changes, func(c StateChange) bool { return c.Name == name })
}

// refuseIfHeld adds a change, unless there are no records that it could affect.
func (d *deploy) refuseIfHeld(ctx context.Context, c StateChange) error {
	holds, err := d.holdsState(ctx, c.before)
	if holds && err == nil {
		d.changes = append(d.changes, c)
	}
	return err
}

func (d *deploy) holdsState(ctx context.Context, f stateFormat) (bool, error) {
	if f.DiskOnly {
		return true, nil
	}
	return d.holdsRecords(ctx, f.Topic)
}

// checkChangelogs finds the stores whose changelog is gone, although their input will not be read again.
func (d *deploy) checkChangelogs(ctx context.Context) (err error) {
	for _, name := range slices.Sorted(maps.Keys(d.now.Stores)) {
		old := d.before.Stores[name]
		lost := old.Topic != "" && !d.isIntact(old)
		if lost && !d.hasProcessed() {
			if lost, err = d.skipsInput(ctx); err != nil {
				return err
			}
		}
		if !lost {
			continue
		}
		holds, err := d.holdsRecords(ctx, old.Topic) // a copy on another cluster has another id, but all records
		if err != nil {
			return err
		}
		if !holds {
			d.changes = append(d.changes, StateChange{Name: name, Remedy: "restore the topic from a backup",
				Difference: "the changelog " + old.Topic + " was deleted, so the store would start empty"})
		}
	}
	return nil
}

// hasProcessed reports whether an offset was committed after a record.
func (d *deploy) hasProcessed() (processed bool) {
	d.commits.Each(func(o kadm.OffsetResponse) { processed = processed || followsRecord(o.Offset) })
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
	if !s.windowed {
		if err := d.checkRowsKept(ctx, name, f.Topic, configs); err != nil {
			return err
		}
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
