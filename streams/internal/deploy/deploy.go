// Package deploy decides whether a version of a stream application may start.
//
// An application's state has three parts that must belong together: the internal topics, the committed offsets, and the
// program that reads them. Before an instance joins its group, it compares all three with the manifest. A refused start
// changes nothing on the cluster. State without a manifest is adopted as it is.
package deploy

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/streams/internal/brokers"
)

// Deployer makes the checks, and keeps the manifest up to date. Only one goroutine at a time uses it.
type Deployer struct {
	ApplicationID   string
	Published       manifest.Topology
	Brokers         *brokers.Client
	ProducerOptions []kgo.Opt
	Logger          *slog.Logger
	KeepsPositions  bool // also without stores; see positions.go

	// CreateTopic creates an internal topic with one partition, unless it exists.
	CreateTopic func(ctx context.Context, topic string, config map[string]*string) error
	// Refuse and ReportGaps return an error unless the user accepts their arguments.
	Refuse     func(...Change) error
	ReportGaps func(...follow.Event) error

	blockedSince  time.Time // see blocked
	sawOldVersion bool      // see requireQuiet
}

// Deployment is what a session starts from.
type Deployment struct {
	Identity Identity
	Inputs   map[string]manifest.Input // see deploy.originalInputs
	Keeper   *Keeper                   // nil if the application keeps no positions
	Missed   *MissedInput              // nil if no store can miss input
}

// Identity is what a state directory belongs to, besides the ids of its changelogs.
type Identity struct {
	Cluster  string          // a cluster that is restored from a backup keeps its topic ids, but not all records
	Manifest follow.ID       // changes when the application is reset
	Adopted  map[string]bool // the changelogs for which a release that saved no ids may have written rows
}

// MaxTakeoverWait is how long an app waits for members with a different protocol to leave its group. Java instances
// remain members after they have stopped, until their session times out. That takes 45 seconds by default, but an
// application can configure a longer timeout.
const MaxTakeoverWait = 5 * time.Minute

// pause gives other instances the time to finish a write.
func pause(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(500 * time.Millisecond):
		return nil
	}
}

// deploy is one check.
type deploy struct {
	*Deployer
	existing kadm.TopicDetails // before the app has created any topic
	last     *Layout           // of the previous session, or nil
	layout   *Layout
	commits  kadm.OffsetResponses
	before   manifest.Manifest
	now      manifest.Manifest // what the checks have found out about the state; it has no topic ids yet
	kept     *keptPositions    // nil until a check needs them

	isSecondLook   bool // see errTopicsUnseen
	hasReadAgain   bool // see positionsAgain
	needsQuiet     bool // see overlap.go
	mayRefuseLater bool // see dependsOnQuiet
	isQuiet        bool // no other version was running when the check began

	changes []Change     // that affect existing records
	notes   []func()     // log the warnings
	moves   kadm.Offsets // to commit before the start
}

// Prepare checks the state, creates the missing internal topics, and stores the manifest. last is the layout of the
// previous session, or nil.
func (p *Deployer) Prepare(ctx context.Context, topics Topics, last *Layout) (*Deployment, error) {
	isSecondLook, isQuiet := false, false
	for {
		d := &deploy{Deployer: p, last: last, isSecondLook: isSecondLook, isQuiet: isQuiet}
		result, err := d.run(ctx, topics)
		switch {
		case errors.Is(err, errTopicsUnseen):
			isSecondLook, err = true, pause(ctx)
		case errors.Is(err, errMayOverlap):
			isQuiet, err = true, d.requireQuiet(ctx, topics)
		case err == nil:
			p.blockedSince, p.sawOldVersion = time.Time{}, false
			return result, nil
		}
		if err != nil {
			return nil, err
		}
	}
}

// errTopicsUnseen means that the manifest names a changelog that the list of topics lacks. Another instance may have created
// both in between.
var errTopicsUnseen = errors.New("the manifest is newer than the list of topics")

func (d *deploy) run(ctx context.Context, topics Topics) (*Deployment, error) {
	p := d.Deployer
	var err error
	// The offsets come first. Another instance that is starting creates its topics and its manifest before it commits.
	if len(p.Published.Stores) > 0 {
		if d.commits, err = p.Brokers.AllCommits(ctx); err != nil {
			return nil, err
		}
	}
	cluster, err := p.Brokers.Admin.Metadata(ctx)
	if err != nil {
		return nil, fmt.Errorf("streams: list topics: %w", err)
	}
	d.existing = cluster.Topics
	if err := d.load(ctx); err != nil {
		return nil, err
	}
	renames, err := d.chooseTopics(ctx, topics.Repartitions())
	if err != nil {
		return nil, fmt.Errorf("streams: check the state: %w", err)
	}
	if d.layout, err = topics.Plan(d.existing, renames); err != nil {
		return nil, err
	}
	if err := d.check(ctx); err != nil {
		return nil, err
	}
	if d.layout, err = topics.Create(ctx, d.existing); err != nil {
		return nil, err
	}
	m := d.layout.withIDs(d.now)
	identity := Identity{Cluster: cluster.Cluster, Adopted: map[string]bool{}}
	for name, f := range m.Stores {
		old := d.before.Stores[name]
		f.Adopted = d.existing.Has(f.Topic) && (d.before.Version == 0 || old.Adopted && old.TopicID == f.TopicID)
		m.Stores[name], identity.Adopted[f.Topic] = f, f.Adopted
		if err := d.checkRetention(ctx, name, f); err != nil {
			return nil, err
		}
	}
	hasState := len(m.Stores)+len(m.Repartitions) > 0
	if hasState || d.KeepsPositions || d.layout.startsAtEnd() || d.before.Version > 0 {
		identity.Manifest, err = d.publishWithManifest(ctx, m)
		if err := p.manifestError(err); err != nil {
			return nil, err
		}
	} else {
		d.publishAlone(ctx)
	}
	keeper, err := d.newPositionKeeper(ctx, identity.Manifest.Short())
	return &Deployment{identity, d.originalInputs(m.Inputs), keeper, d.newMissedInput(ctx, identity.Manifest.Short())}, err
}

// originalInputs returns the inputs without the topics and partitions that have appeared while the app was stopped.
func (d *deploy) originalInputs(current map[string]manifest.Input) map[string]manifest.Input {
	resumes := d.before.Version > 0 && (len(d.commits) > 0 || len(d.recreatedInputs()) > 0)
	if !resumes {
		return current
	}
	inputs := maps.Clone(current)
	for _, topic := range d.layout.Matched {
		delete(inputs, topic)
	}
	maps.Copy(inputs, d.before.Inputs)
	return inputs
}

// load reads the manifest.
func (d *deploy) load(ctx context.Context) (err error) {
	if err := d.checkNoUndo(); err != nil {
		return err
	}
	if d.existing.Has(d.manifestTopic()) {
		if len(d.Published.Stores) == 0 {
			if d.commits, err = d.Brokers.AllCommits(ctx); err != nil {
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
	return nil
}

func (d *deploy) check(ctx context.Context) error {
	d.now = d.layout.Manifest
	checks := []func(context.Context) error{d.recoverOffsets, d.checkFormats, d.checkChangelogs, d.checkSources, d.checkSchemas}
	for _, check := range checks {
		if err := check(ctx); err != nil {
			return fmt.Errorf("streams: check the state: %w", err)
		}
	}
	if err := d.verdict(); err != nil {
		return err
	}
	if err := d.ReportGaps(d.recreatedInputs()...); err != nil {
		return brokers.Permanent(err)
	}
	if err := d.commitMoves(ctx); err != nil {
		return err
	}
	for _, c := range d.changes {
		d.Logger.Warn("the application allows a change of its state", "name", c.Name, "difference", c.Difference,
			"remedy", "remove it from Config.AllowStateChanges after this deploy")
	}
	for _, log := range d.notes {
		log()
	}
	return nil
}

// warn logs a warning if the start goes ahead.
func (d *deploy) warn(message string, args ...any) {
	d.notes = append(d.notes, func() { d.Logger.Warn(message, args...) })
}

func (d *deploy) refusal() error {
	return d.Refuse(d.changes...)
}

func (d *deploy) hasChange(name string) bool {
	return slices.ContainsFunc(d.changes, func(c Change) bool { return c.Name == name })
}

// refuseIfHeld adds a change, unless there are no records that it could affect.
func (d *deploy) refuseIfHeld(ctx context.Context, c Change) error {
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
			d.changes = append(d.changes, Change{Name: name, Remedy: "restore the topic from a backup",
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
	for _, topic := range d.layout.Sources {
		if !d.existing.Has(topic) || d.layout.FromEnd[topic] {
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
	return d.Brokers.Describe(ctx, c)
}

// rereadsInput reports whether the topology still reads one of the topics that the state was made from.
func (d *deploy) rereadsInput() bool {
	return slices.ContainsFunc(d.layout.Sources, func(topic string) bool {
		old, known := d.before.Inputs[topic]
		return known && !IsReplaced(d.existing, topic, old.ID)
	})
}

// holdsRecords reports whether an internal topic has records that the group has not consumed.
func (d *deploy) holdsRecords(ctx context.Context, topic string) (bool, error) {
	if !d.existing.Has(topic) {
		return false, nil
	}
	s, err := d.logsOf(ctx, topic)
	left := brokers.Unread{}
	for n, log := range s.Logs {
		left.Add(partition{Topic: topic, Number: n}, max(log.Start, d.commits[topic][n].At), log.End)
	}
	d.Brokers.DropHollow(ctx, d.Brokers.Kafka, left)
	return len(left) > 0, err
}

// recreatedInputs compares the inputs with those of the last session, or else with the manifest.
func (d *deploy) recreatedInputs() (gaps []follow.Event) {
	for _, topic := range d.layout.Sources {
		id := d.before.Inputs[topic].ID
		if d.last != nil {
			id = ShortID(d.last.IDs[topic])
		} else if len(d.commits[topic]) > 0 {
			continue // offsets are deleted with their topic, so both were copied from another cluster
		}
		if id != 0 && IsReplaced(d.existing, topic, id) {
			gaps = append(gaps, follow.Event{Kind: follow.Recreated, Topic: topic, Partition: follow.WholeTopic})
		}
	}
	return gaps
}
