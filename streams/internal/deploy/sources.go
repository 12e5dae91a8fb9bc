package deploy

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/internal/protocol/streamcommit"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/streams/internal/brokers"
	"github.com/gregorhq/gregor/streams/internal/order"
)

// All stores of an application share the group's offsets. A store that is new, that has other inputs than before, or that
// was not in the last version may therefore not have seen the input up to these offsets:
//
//   - A table that is only looked up reads its topic again. Any other table is refused, because that would repeat results.
//   - Any other store is refused if it comes back with old rows. If it is new, or has other inputs, it gets a warning.

// isIntact reports whether the rows of a store can still be those that a manifest describes.
func (d *deploy) isIntact(f stateFormat) bool {
	return f.DiskOnly || !IsReplaced(d.existing, f.Topic, f.TopicID)
}

// retired returns the description of a store that was not in the last version, but still has its changelog.
func (d *deploy) retired(name string) (stateFormat, bool) {
	f, found := d.before.Retired[name]
	return f, found && d.isIntact(f)
}

// retiredStores returns the stores that have left the topology, now or earlier.
func (d *deploy) retiredStores() map[string]stateFormat {
	retired := map[string]stateFormat{}
	maps.Copy(retired, d.before.Retired)
	maps.Copy(retired, d.before.Stores)
	maps.DeleteFunc(retired, func(name string, f stateFormat) bool {
		_, present := d.now.Stores[name]
		return present || !d.isIntact(f)
	})
	return retired
}

// storeCheck compares one store with what it was built from.
type storeCheck struct {
	*deploy
	name string
	old  stateFormat // zero if no manifest knows the store
	Store
	holds   bool // it has rows
	wasAway bool // it was not in the last version
}

// checkSources checks what the stores were built from, and notes where the new ones begin.
func (d *deploy) checkSources(ctx context.Context) error {
	for _, name := range slices.Sorted(maps.Keys(d.now.Stores)) {
		if err := d.checkSourcesOf(ctx, name); err != nil {
			return err
		}
	}
	d.now.Retired = d.retiredStores()
	return nil
}

func (d *deploy) checkSourcesOf(ctx context.Context, name string) (err error) {
	f := d.now.Stores[name]
	old, known := d.before.Stores[name]
	retired, returns := d.retired(name)
	if returns {
		old = retired
	}
	f.From = maps.Clone(old.From)
	defer func() { d.now.Stores[name] = f }()
	s := &storeCheck{deploy: d, name: name, old: old, Store: d.layout.Stores[name], wasAway: !known}
	removed, added := s.changedInputs(f.Inputs)
	if removed, err = s.withRecords(ctx, removed); err != nil {
		return err
	}
	if f.Former, err = s.formerInputs(ctx, removed); err != nil {
		return err
	}
	if known && d.isIntact(old) && len(removed)+len(added) == 0 {
		return nil
	}
	if s.holds, err = d.holdsRecords(ctx, f.Topic); err != nil {
		return err
	}
	s.holds = s.holds || f.DiskOnly && (known || returns)
	if adopted := d.before.Version == 0 && (d.existing.Has(f.Topic) || f.DiskOnly); adopted {
		return nil
	}
	flowing := s.Inputs
	wasRead := slices.ContainsFunc(flowing, func(topic string) bool { return d.before.Inputs[topic].Partitions > 0 })
	switch {
	case !s.wasAway || !wasRead:
	case s.IsOnlyLookedUp: // it reads again what it has missed by then
		d.awaitsQuiet(name)
	case s.holds || s.IsTable:
		d.dependsOnQuiet(name)
	}
	gained := slices.DeleteFunc(slices.Clone(flowing), func(topic string) bool { return !slices.Contains(added, topic) })
	switch {
	case known && !d.isIntact(old) && !s.holds: // see checkChangelogs
		f.From, gained = nil, flowing
	case !s.holds:
		f.From, gained = nil, flowing
		err = s.checkMissed(ctx, flowing)
	case s.wasAway:
		s.reportChangedInputs(removed, Without(added, gained))
		err = s.checkMissed(ctx, flowing)
	default:
		s.reportChangedInputs(removed, Without(added, gained))
		err = s.checkMissed(ctx, gained)
	}
	if err != nil {
		return err
	}
	return s.noteStarts(ctx, &f, gained)
}

// withRecords leaves out the former inputs that have never had a record.
func (d *deploy) withRecords(ctx context.Context, topics []string) (used []string, err error) {
	for _, topic := range topics {
		isEmpty, err := d.allLogs(ctx, topic, func(_ int32, log follow.Log) bool { return log.End == 0 })
		if err != nil {
			return nil, err
		}
		if !isEmpty {
			used = append(used, topic)
		}
	}
	return used, nil
}

// allLogs reports whether an input of the last manifest still exists, and all its partitions pass a test.
func (d *deploy) allLogs(ctx context.Context, topic string, test func(number int32, log follow.Log) bool) (bool, error) {
	before, wasRead := d.before.Inputs[topic]
	if !wasRead || IsReplaced(d.existing, topic, before.ID) {
		return false, nil
	}
	s, err := d.logsOf(ctx, topic)
	for n, log := range s.Logs {
		if !test(n, log) {
			return false, nil
		}
	}
	return err == nil, err
}

// canBeReadAgain reports whether the topics of a table still have all records that it was filled from.
func (d *deploy) canBeReadAgain(ctx context.Context, f stateFormat) (bool, error) {
	if !f.Table || len(f.Former) > 0 || len(f.Inputs) == 0 {
		return false, nil
	}
	for _, topic := range f.Inputs {
		from := f.From[topic]
		isWhole, err := d.allLogs(ctx, topic, func(n int32, log follow.Log) bool {
			return log.Start == 0 || int(n) < len(from) && log.Start <= from[n]
		})
		if !isWhole {
			return false, err
		}
	}
	return true, nil
}

// formerInputs returns the topics that the store has rows from, although they are no inputs any more or were created again.
// A reset has to know of them for as long as the rows last.
func (s *storeCheck) formerInputs(ctx context.Context, removed []string) (map[string]int64, error) {
	left := slices.Clone(removed)
	for _, gap := range s.recreatedInputs() {
		if slices.Contains(s.old.Inputs, gap.Topic) {
			left = append(left, gap.Topic)
		}
	}
	if rowsExpire := s.old.Retention > 0; rowsExpire || len(left)+len(s.old.Former) == 0 {
		return nil, nil
	}
	if holds, err := s.holdsState(ctx, s.old); !holds || err != nil {
		return nil, err
	}
	former := map[string]int64{}
	for _, topic := range left {
		former[topic] = s.before.Inputs[topic].ID
	}
	maps.Copy(former, s.old.Former)
	return former, nil
}

// changedInputs leaves out the topics that a pattern has gained or lost by itself.
func (s *storeCheck) changedInputs(now []string) (removed, added []string) {
	if len(s.old.Inputs) == 0 {
		return nil, nil
	}
	removed = slices.DeleteFunc(Without(s.old.Inputs, now), func(topic string) bool {
		return s.layout.matchesPattern(topic) && !s.existing.Has(topic)
	})
	added = slices.DeleteFunc(Without(now, s.old.Inputs), func(topic string) bool {
		_, wasRead := s.before.Inputs[topic]
		return wasRead && slices.Contains(s.layout.Matched, topic)
	})
	return removed, added
}

// reportChangedInputs reports the rows of a store that were computed with other topics.
func (s *storeCheck) reportChangedInputs(removed, lookedUp []string) {
	switch {
	case len(removed) > 0 && s.IsTable:
		s.changes = append(s.changes, Change{Name: s.name,
			Difference: "the table has rows from " + strings.Join(removed, " and ") + ", which it no longer reads",
			Remedy:     "to fill it anew, give its store another name, and allow the change for this one"})
	case len(removed) > 0:
		s.warn("a store keeps rows that were computed from topics that no longer feed it", "store", s.name, "topics", removed)
	}
	if len(lookedUp) > 0 {
		s.warn("a store keeps rows that were computed without its new inputs", "store", s.name, "topics", lookedUp)
	}
}

// drift is how the group's offsets differ from what a store has seen. Its offsets are those at which the store is.
type drift struct {
	missed, repeated kadm.Offsets
	unknown          bool // the store has rows, but no positions
	chosen           bool // a user or the topology has chosen to skip the missed records
}

func (s *storeCheck) checkMissed(ctx context.Context, topics []string) error {
	if s.OrdersRows {
		return nil // the table behind it has its own check
	}
	isStale := s.holds && s.wasAway
	if isStale && !s.IsTable { // another store may have got a backlog in a repartition topic
		topics = slices.Concat(topics, s.Repartitions)
	}
	drift, err := s.driftIn(ctx, topics)
	if err != nil {
		return err
	}
	missed := slices.Sorted(maps.Keys(drift.missed))
	switch {
	case drift.unknown:
		s.warn("a store is back with its old rows, and lacks the input that was processed without it", "store", s.name)
	case len(missed) == 0:
	case s.IsTable && drift.chosen:
		s.warn("a table lacks the records before the group's offsets", "store", s.name, "topics", missed)
	case s.IsTable && s.IsOnlyLookedUp:
		s.notes = append(s.notes, func() { s.Logger.Info("reading a topic again to fill a table", "store", s.name, "topics", missed) })
		drift.missed.Each(s.readAgain)
	case s.IsTable:
		s.changes = append(s.changes, Change{Name: s.name,
			Difference: "the table lacks the records of " + strings.Join(missed, " and ") + " that were processed without it",
			Remedy:     s.resetCommand(drift.missed) + ", which also gives these records to the other operators again"})
	case isStale:
		remedy := fmt.Sprintf(`to start it empty, run "gregor topic delete %s"`, s.now.Stores[s.name].Topic)
		if s.now.Stores[s.name].DiskOnly {
			remedy = "to start it empty, give it another name"
		}
		s.changes = append(s.changes, Change{Name: s.name, Remedy: remedy,
			Difference: "the store is stale: it lacks the records of " + strings.Join(missed, " and ") + " that were processed without it"})
	case s.holds:
		s.warn("a store has new inputs, and lacks their records that have already been processed", "store", s.name, "topics", missed)
	case s.hasProcessed(), s.before.Version > 0 && !s.layout.startsAtEnd(): // after a reset to a time, all stores are new
		s.warn("a store is new, and lacks the input that has already been processed", "store", s.name, "topics", missed)
	}
	if len(drift.repeated) > 0 && s.holds && !s.IsTable {
		s.changes = append(s.changes, Change{Name: s.name, Remedy: s.resetCommand(drift.repeated),
			Difference: "the group's offsets were set back while the store was away, so it would get records twice"})
	}
	return nil
}

// readAgain moves a table's input back. If the last version had its rows too, they all come before the next lookup.
func (s *storeCheck) readAgain(from kadm.Offset) {
	p, metadata := partition{Topic: from.Topic, Number: from.Partition}, ""
	if commit, _ := s.commitOf(p); s.before.Inputs[p.Topic].Use == manifest.Table {
		metadata = order.Refill(from.At, commit.At)
	}
	s.move(p, from.At, metadata)
}

func (s *storeCheck) resetCommand(offsets kadm.Offsets) string {
	return fmt.Sprintf(`stop all instances and run "gregor group reset %s --create%s"`, s.ApplicationID, offsetsFlags(offsets))
}

// driftIn compares the group's offsets in some topics with the store's positions, or else with the start of the logs.
func (s *storeCheck) driftIn(ctx context.Context, topics []string) (drift drift, err error) {
	topics = slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return len(s.commits[topic]) == 0 })
	if len(topics) == 0 {
		return drift, nil
	}
	kept, err := s.positions(ctx)
	if err != nil {
		return drift, err
	}
	if s.isPassedByCommits(kept) { // an instance that has the store may be running, and its position on the way
		if kept, err = s.positionsAgain(ctx); err != nil {
			return drift, err
		}
	}
	hasPositions := s.hasPositions(kept)
	if s.holds && s.wasAway && !hasPositions {
		drift.unknown = s.hasProcessed()
		return drift, nil
	}
	drift.chosen = true
	unseen := brokers.Unread{}
	for _, topic := range topics {
		logs, err := s.logsOf(ctx, topic)
		if err != nil {
			return drift, err
		}
		for n, log := range logs.Logs {
			p := partition{Topic: topic, Number: n}
			commit, committed := s.commitOf(p)
			at, hasSeen := kept.seen[storeInput{s.name, p}]
			if hasSeen = hasSeen && hasPositions; !hasSeen {
				at = log.Start
			}
			// Instances that have the store may be running, and the commits were read first. But a commit beyond its position
			// comes from a version that has kept no positions.
			isCurrent := hasSeen && slices.Contains(kept.inputs[p].Feeds, s.name) && s.before.Inputs[topic].Use != ""
			switch {
			case !committed, commit.At == at, commit.At < at && isCurrent && followsRecord(commit):
			case commit.At < at && hasSeen:
				drift.repeated.Add(kadm.Offset{Topic: topic, Partition: n, At: at})
			case at < log.Start:
				drift.missed.Add(kadm.Offset{Topic: topic, Partition: n, At: log.Start})
			default:
				unseen.Add(p, at, min(commit.At, log.End))
			}
		}
	}
	starts := maps.Clone(unseen)
	s.Brokers.DropHollow(ctx, s.Brokers.Kafka, unseen)
	for p := range unseen {
		drift.missed.Add(kadm.Offset{Topic: p.Topic, Partition: p.Number, At: starts[p].From})
	}
	drift.missed.Each(func(o kadm.Offset) {
		commit, _ := s.commitOf(partition{Topic: o.Topic, Number: o.Partition})
		drift.chosen = drift.chosen && (!followsRecord(commit) || s.layout.FromEnd[o.Topic])
	})
	return drift, nil
}

// isPassedByCommits reports whether the latest position of an input names the store, but the group is further.
func (s *storeCheck) isPassedByCommits(kept *keptPositions) bool {
	for p, position := range kept.inputs {
		if commit, _ := s.commitOf(p); commit.At > position.Offset && slices.Contains(position.Feeds, s.name) {
			return true
		}
	}
	return false
}

// hasPositions reports whether the kept positions are those of the store's present rows.
func (s *storeCheck) hasPositions(kept *keptPositions) bool {
	f := s.now.Stores[s.name]
	for p := range kept.changelogs {
		if p.Topic == f.Topic {
			return true
		}
	}
	for in := range kept.seen {
		if f.DiskOnly && s.holds && in.store == s.name {
			return true
		}
	}
	return false
}

// followsRecord reports whether an offset was committed after a record. A reset of the offsets removes their metadata.
func followsRecord(o kadm.Offset) bool {
	metadata, ok := streamcommit.Parse(o.Metadata)
	return ok && o.At > 0 && metadata.Time >= 0
}

// noteStarts records where the records of some topics begin to reach a store.
func (s *storeCheck) noteStarts(ctx context.Context, f *manifest.State, topics []string) error {
	for _, topic := range topics {
		if f.From[topic] != nil {
			continue
		}
		logs, err := s.logsOf(ctx, topic)
		if err != nil {
			return err
		}
		from := make([]int64, len(logs.Logs))
		for n := range from {
			log := logs.Logs[int32(n)]
			from[n] = log.Start
			if commit, committed := s.commitOf(partition{Topic: topic, Number: int32(n)}); committed {
				from[n] = max(commit.At, log.Start)
			} else if _, wasRead := s.before.Inputs[topic]; s.layout.FromEnd[topic] && (wasRead || s.before.Version == 0) {
				from[n] = log.End
			}
		}
		if f.From == nil {
			f.From = map[string][]int64{}
		}
		f.From[topic] = from
	}
	return nil
}
