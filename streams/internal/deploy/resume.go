package deploy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/streams/internal/brokers"
)

// This file gives a group that has lost offsets those that positions.go has kept. An offset that the group has always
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
	if topic := d.positionsTopic(); d.before.Version > 0 && d.existing.Has(topic) {
		err := d.Brokers.ReadPartition(ctx, partition{Topic: topic, Number: 0}, 0, func(r *kgo.Record) bool {
			d.addPositions(kept, r.Value)
			return true
		}, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		if isDenied(err) {
			d.Brokers.Warnings.Log(positionsNotKept, "topic", topic, "error", err)
		} else if err != nil {
			return nil, fmt.Errorf("topic %s: %w", topic, err)
		}
	}
	d.kept = kept
	return kept, nil
}

// positionsAgain reads the topic a second time after a pause, once in a deploy.
func (d *deploy) positionsAgain(ctx context.Context) (*keptPositions, error) {
	if !d.hasReadAgain {
		d.kept, d.hasReadAgain = nil, true
		if err := pause(ctx); err != nil {
			return nil, err
		}
	}
	return d.positions(ctx)
}

func (d *deploy) addPositions(kept *keptPositions, value []byte) {
	var p manifest.Positions
	if json.Unmarshal(value, &p) != nil || p.ManifestID == 0 || IsReplaced(d.existing, d.manifestTopic(), p.ManifestID) {
		return
	}
	for _, in := range p.Inputs {
		if IsReplaced(d.existing, in.Topic, in.TopicID) {
			continue
		}
		at := partition{Topic: in.Topic, Number: p.Partition}
		kept.inputs[at] = in
		for _, store := range in.Feeds {
			kept.seen[storeInput{store, at}] = in.Offset
		}
	}
	for _, changelog := range p.Changelogs {
		if !IsReplaced(d.existing, changelog.Topic, changelog.TopicID) {
			kept.changelogs[partition{Topic: changelog.Topic, Number: p.Partition}] = changelog
		}
	}
}

// commitOf returns the offset at which the group will go on.
func (d *deploy) commitOf(p partition) (kadm.Offset, bool) {
	o, ok := d.commits.Lookup(p.Topic, p.Number)
	return o.Offset, ok && o.At >= 0
}

// move plans to commit an offset. The later checks take it for committed.
func (d *deploy) move(p partition, offset int64, metadata string) {
	o := kadm.Offset{Topic: p.Topic, Partition: p.Number, At: offset, LeaderEpoch: -1, Metadata: metadata}
	d.moves.Delete(p.Topic, p.Number) // Add keeps the higher offset
	d.moves.Add(o)
	if d.commits == nil {
		d.commits = kadm.OffsetResponses{}
	}
	if d.commits[p.Topic] == nil {
		d.commits[p.Topic] = map[int32]kadm.OffsetResponse{}
	}
	d.commits[p.Topic][p.Number] = kadm.OffsetResponse{Offset: o}
}

// uncommittedInputs returns the partitions without an offset that the state may have been built from.
func (d *deploy) uncommittedInputs() (all []partition) {
	for _, topic := range d.layout.Sources {
		_, wasRead := d.before.Inputs[topic]
		for name, f := range d.now.Stores {
			_, known := d.before.Stores[name]
			_, returns := d.retired(name)
			wasRead = wasRead || (known || returns) && (d.layout.Repartition[topic] || slices.Contains(f.Inputs, topic))
		}
		for n := range int32(len(d.existing[topic].Partitions)) {
			if _, committed := d.commitOf(partition{Topic: topic, Number: n}); wasRead && !committed {
				all = append(all, partition{Topic: topic, Number: n})
			}
		}
	}
	return all
}

// stateRemains reports whether the application still has the state of the last manifest. A user who has deleted the
// changelogs and the offsets wants it to start over.
func (d *deploy) stateRemains(ctx context.Context) (bool, error) {
	stores := slices.Collect(maps.Values(d.before.Stores))
	for name := range d.now.Stores {
		if f, returns := d.retired(name); returns && len(d.before.Stores) == 0 {
			stores = append(stores, f)
		}
	}
	logged := slices.DeleteFunc(slices.Clone(stores), func(f stateFormat) bool { return f.DiskOnly })
	if slices.ContainsFunc(logged, d.isIntact) {
		return true, nil
	}
	for _, f := range logged { // a topic that was restored has another id
		if holds, err := d.holdsRecords(ctx, f.Topic); holds || err != nil {
			return holds, err
		}
	}
	return len(logged) == 0 && len(stores) > 0, nil
}

// recoverOffsets plans to commit the kept positions of the inputs that have no offsets.
func (d *deploy) recoverOffsets(ctx context.Context) error {
	if len(d.uncommittedInputs()) == 0 {
		return nil
	}
	remains, err := d.stateRemains(ctx)
	if err != nil {
		return err
	}
	if !remains && !d.KeepsPositions {
		return d.checkStartOver(ctx)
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
	if d.commits, err = d.Brokers.AllCommits(ctx); err != nil { // another instance may just have started
		return err
	}
	if len(d.commits) > 0 {
		doubtful = nil
	}
	var topics []string
	for _, p := range d.uncommittedInputs() {
		if position, found := kept.inputs[p]; found {
			d.move(p, position.Offset, position.Metadata)
			topics = append(topics, p.Topic)
		}
	}
	for _, name := range doubtful {
		d.changes = append(d.changes, Change{Name: name, Remedy: d.offsetsRemedy(),
			Difference: "the group's offsets were deleted or have expired, and it is not known how far the store has read its input"})
	}
	if len(topics) > 0 && len(doubtful) == 0 && !d.KeepsPositions {
		d.warn("offsets were deleted or have expired: going on from where the stores are",
			"remedy", `to start over, run "gregor streams reset"`,
			"topics", slices.Compact(topics))
	}
	return nil
}

// checkStartOver finds the stores that would get records twice when an application without state or offsets reads its input
// again: a repartition topic keeps the records that were processed after its last purge.
func (d *deploy) checkStartOver(ctx context.Context) error {
	if len(d.commits) > 0 {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(d.layout.Stores)) {
		s := d.layout.Stores[name]
		rereads := slices.ContainsFunc(s.Inputs, func(topic string) bool { return !d.layout.FromEnd[topic] })
		if toleratesRepeats := s.IsTable || s.OrdersRows; toleratesRepeats || !rereads {
			continue
		}
		for _, topic := range s.Repartitions {
			holds, err := d.holdsRecords(ctx, topic)
			switch {
			case err != nil:
				return err
			case !holds:
			case !d.isQuiet: // an instance may be running that has not committed yet
				d.dependsOnQuiet(name)
			default:
				d.changes = append(d.changes, Change{Name: name, Remedy: "reset the application",
					Difference: "the group's offsets are gone, but " + topic + " has old records, so the store could get input twice"})
			}
		}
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
		if !wasRead || IsReplaced(d.existing, topic, before.ID) {
			continue
		}
		s, err := d.logsOf(ctx, topic)
		if err != nil {
			return false, err
		}
		for n, log := range s.Logs {
			if _, found := kept.inputs[partition{Topic: topic, Number: n}]; !found && n < before.Partitions && log.End > 0 {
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
		extent := kept.changelogs[partition{Topic: topic, Number: n}]
		left := extent.Records
		err := d.Brokers.ReadPartition(ctx, partition{Topic: topic, Number: n}, extent.From, func(*kgo.Record) bool {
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
	command := "gregor group reset " + d.ApplicationID + " --create"
	topics := slices.DeleteFunc(slices.Clone(d.layout.Sources), func(topic string) bool {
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
	results, err := d.Brokers.Admin.CommitOffsets(ctx, d.ApplicationID, d.moves)
	err = errors.Join(err, results.Error())
	if err == nil {
		return nil
	}
	if !brokers.IsRebalance(err) && !errors.Is(err, kerr.FencedMemberEpoch) {
		return fmt.Errorf("streams: set the group's offsets: %w", err)
	}
	err = fmt.Errorf("streams: the offsets of %s must be set for the stores, but group %s still has members",
		strings.Join(slices.Sorted(maps.Keys(d.moves)), ", "), d.ApplicationID)
	return d.blocked(ctx, err)
}
