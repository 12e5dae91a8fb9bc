package streams

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/manifest"
)

// This file gives a group that has lost offsets those that app_positions.go has kept. An offset that the group has always
// wins, because a user may have set it.

// keptPositions is the content of the positions' topic, as far as it is about the topics that exist now.
type keptPositions struct {
	inputs     map[partition]manifest.Position
	seen       map[storeInput]int64 // up to where the records of a partition have reached a store
	changelogs map[partition]manifest.Extent
}

type storeInput struct {
	store string
	partition
}

// positions reads the topic, once in a deploy.
func (d *deploy) positions(ctx context.Context) (*keptPositions, error) {
	if d.kept != nil {
		return d.kept, nil
	}
	kept := &keptPositions{map[partition]manifest.Position{}, map[storeInput]int64{}, map[partition]manifest.Extent{}}
	if topic := d.config.positionsTopic(); d.before.Version > 0 && d.existing.Has(topic) {
		err := d.brokers.readPartition(ctx, partition{topic, 0}, 0, func(r *kgo.Record) bool {
			d.addPositions(kept, r.Value)
			return true
		}, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		if isDenied(err) {
			d.warnings.log(positionsNotKept, "topic", topic, "error", err)
		} else if err != nil {
			return nil, fmt.Errorf("topic %s: %w", topic, err)
		}
	}
	d.kept = kept
	return kept, nil
}

func (d *deploy) addPositions(kept *keptPositions, value []byte) {
	var p manifest.Positions
	if json.Unmarshal(value, &p) != nil || p.ManifestID == 0 || isReplaced(d.existing, d.config.manifestTopic(), p.ManifestID) {
		return
	}
	for _, in := range p.Inputs {
		if isReplaced(d.existing, in.Topic, in.TopicID) {
			continue
		}
		at := partition{in.Topic, p.Partition}
		kept.inputs[at] = in
		for _, store := range in.Feeds {
			kept.seen[storeInput{store, at}] = in.Offset
		}
	}
	for _, changelog := range p.Changelogs {
		if !isReplaced(d.existing, changelog.Topic, changelog.TopicID) {
			kept.changelogs[partition{changelog.Topic, p.Partition}] = changelog
		}
	}
}

// commitOf returns the offset at which the group will go on.
func (d *deploy) commitOf(p partition) (kadm.Offset, bool) {
	o, ok := d.commits.Lookup(p.topic, p.number)
	return o.Offset, ok && o.At >= 0
}

// move plans to commit an offset. The later checks take it for committed.
func (d *deploy) move(p partition, offset int64, metadata string) {
	o := kadm.Offset{Topic: p.topic, Partition: p.number, At: offset, LeaderEpoch: -1, Metadata: metadata}
	d.moves.Delete(p.topic, p.number) // Add keeps the higher offset
	d.moves.Add(o)
	if d.commits == nil {
		d.commits = kadm.OffsetResponses{}
	}
	if d.commits[p.topic] == nil {
		d.commits[p.topic] = map[int32]kadm.OffsetResponse{}
	}
	d.commits[p.topic][p.number] = kadm.OffsetResponse{Offset: o}
}

// uncommittedInputs returns the partitions without an offset that the state may have been built from.
func (d *deploy) uncommittedInputs() (all []partition) {
	for _, topic := range d.layout.sources {
		_, wasRead := d.before.Inputs[topic]
		for name, f := range d.now.Stores {
			_, known := d.before.Stores[name]
			_, returns := d.retired(name)
			wasRead = wasRead || (known || returns) && (d.layout.repartition[topic] || slices.Contains(f.Inputs, topic))
		}
		for n := range int32(len(d.existing[topic].Partitions)) {
			if _, committed := d.commitOf(partition{topic, n}); wasRead && !committed {
				all = append(all, partition{topic, n})
			}
		}
	}
	return all
}

// stateRemains reports whether the application still has the state of the last manifest. A user who has deleted the
// changelogs and the offsets wants it to start over.
func (d *deploy) stateRemains(ctx context.Context) (bool, error) {
	logged := slices.DeleteFunc(slices.Collect(maps.Values(d.before.Stores)), func(f stateFormat) bool { return f.DiskOnly })
	if slices.ContainsFunc(logged, d.isIntact) {
		return true, nil
	}
	for _, f := range logged { // a topic that was restored has another id
		if holds, err := d.holdsRecords(ctx, f.Topic); holds || err != nil {
			return holds, err
		}
	}
	return len(logged) == 0 && len(d.before.Stores) > 0, nil
}

// recoverOffsets plans to commit the kept positions of the inputs that have no offsets.
func (d *deploy) recoverOffsets(ctx context.Context) error {
	if len(d.uncommittedInputs()) == 0 {
		return nil
	}
	if remains, err := d.stateRemains(ctx); err != nil || !remains {
		return err
	}
	kept, err := d.positions(ctx)
	if err != nil {
		return err
	}
	var doubtful []string
	if len(d.commits) == 0 && d.rereadsInput() {
		if doubtful, err = d.storesAhead(ctx, kept); err != nil {
			return err
		}
	}
	if d.commits, err = d.brokers.allCommits(ctx); err != nil { // another instance may just have started
		return err
	}
	if len(d.commits) > 0 {
		doubtful = nil
	}
	var topics []string
	for _, p := range d.uncommittedInputs() {
		if position, found := kept.inputs[p]; found {
			d.move(p, position.Offset, position.Metadata)
			topics = append(topics, p.topic)
		}
	}
	for _, name := range doubtful {
		d.changes = append(d.changes, StateChange{Name: name, Remedy: d.offsetsRemedy(),
			Difference: "the group's offsets were deleted or have expired, and it is not known how far the store has read its input"})
	}
	if len(topics) > 0 && len(doubtful) == 0 {
		d.warn(`offsets were deleted or have expired: going on from where the stores are; to start over, run "gregor streams reset"`,
			"topics", slices.Compact(topics))
	}
	return nil
}

// storesAhead returns the stores that may contain input after the kept positions.
func (d *deploy) storesAhead(ctx context.Context, kept *keptPositions) (names []string, err error) {
	for _, name := range slices.Sorted(maps.Keys(d.now.Stores)) {
		old := d.before.Stores[name]
		holds, err := d.holdsRecords(ctx, old.Topic)
		if err != nil {
			return nil, err
		}
		if !holds {
			continue
		}
		ahead := len(old.Inputs) == 0 // an earlier release has written the manifest, and kept no positions
		if !ahead {
			ahead, err = d.lacksPosition(ctx, kept, old)
		}
		if err == nil && !ahead {
			ahead, err = d.changelogHasMoved(ctx, kept, old.Topic)
		}
		if err != nil {
			return nil, err
		}
		if ahead {
			names = append(names, name)
		}
	}
	return names, nil
}

// lacksPosition reports whether a partition that feeds a store has records, but no position.
func (d *deploy) lacksPosition(ctx context.Context, kept *keptPositions, store stateFormat) (bool, error) {
	for _, topic := range store.Inputs {
		before, wasRead := d.before.Inputs[topic]
		if !wasRead || isReplaced(d.existing, topic, before.ID) {
			continue
		}
		s, err := d.logsOf(ctx, topic)
		if err != nil {
			return false, err
		}
		for n, log := range s.Logs {
			if _, found := kept.inputs[partition{topic, n}]; !found && n < before.Partitions && log.End > 0 {
				return true, nil
			}
		}
	}
	return false, nil
}

// changelogHasMoved reports whether a changelog ends elsewhere than at the kept positions.
func (d *deploy) changelogHasMoved(ctx context.Context, kept *keptPositions, topic string) (bool, error) {
	s, err := d.logsOf(ctx, topic)
	if err != nil {
		return false, err
	}
	for n, log := range s.Logs {
		extent := kept.changelogs[partition{topic, n}]
		left := extent.Records
		err := d.brokers.readPartition(ctx, partition{topic, n}, extent.From, func(*kgo.Record) bool {
			left--
			return left >= 0
		})
		if err != nil || left < 0 || log.End < extent.From+extent.Records {
			return true, err
		}
	}
	return false, nil
}

// offsetsRemedy returns the commands that give the group offsets again.
func (d *deploy) offsetsRemedy() string {
	command := "gregor group reset " + d.config.ApplicationID + " --create"
	topics := slices.DeleteFunc(slices.Clone(d.layout.sources), func(topic string) bool {
		_, wasRead := d.before.Inputs[topic]
		return !wasRead
	})
	atEnd := fmt.Sprintf(`run "%s --topic %s --to latest", which skips the input that has arrived since it stopped, `+
		`or put @ and the time of that stop in place of latest`, command, strings.Join(topics, " --topic "))
	if len(d.moves) == 0 {
		return "if the application had read all its input, " + atEnd
	}
	return fmt.Sprintf(`if the application has crashed, run "%s%s", which repeats the input since its last commit; `+
		`if Java or an earlier release has run it last, %s`, command, offsetsFlags(d.moves), atEnd)
}

// offsetsFlags returns the flags of "gregor group reset" that set the offsets.
func offsetsFlags(offsets kadm.Offsets) string {
	var flags strings.Builder
	topic := ""
	for _, o := range offsets.Sorted() {
		if o.Topic != topic {
			fmt.Fprintf(&flags, " --offsets %s:%d=%d", o.Topic, o.Partition, o.At)
		} else {
			fmt.Fprintf(&flags, ",%d=%d", o.Partition, o.At)
		}
		topic = o.Topic
	}
	return flags.String()
}

// commitMoves commits the planned offsets. Brokers accept that only while the group has no members, so no instance that is
// running can be overruled. Until then, the error is retriable, and the next attempt checks everything anew.
func (d *deploy) commitMoves(ctx context.Context) error {
	if len(d.moves) == 0 {
		return nil
	}
	results, err := d.brokers.admin.CommitOffsets(ctx, d.config.ApplicationID, d.moves)
	err = errors.Join(err, results.Error())
	if err == nil {
		d.blockedSince = time.Time{}
		return nil
	}
	if !isRebalance(err) && !errors.Is(err, kerr.FencedMemberEpoch) {
		return fmt.Errorf("streams: set the group's offsets: %w", err)
	}
	if d.blockedSince.IsZero() {
		d.blockedSince = time.Now()
	}
	err = fmt.Errorf("streams: the offsets of %s must be set for the stores, but group %s still has members: stop the other instances",
		strings.Join(slices.Sorted(maps.Keys(d.moves)), ", "), d.config.ApplicationID)
	if time.Since(d.blockedSince) > maxTakeoverWait {
		return layoutError{err}
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(rejoinDelay):
		return err
	}
}
