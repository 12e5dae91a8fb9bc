package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// maxCommits is the number of groups whose offsets a task commits concurrently.
const maxCommits = 16

// groups translates consumer group offsets.
type groups struct {
	*task
	names  filter
	syncs  *syncReader
	commit bool // whether to commit the translated offsets on the target
	// written contains the latest checkpoints that this task has written.
	written  map[groupPartition]checkpoint
	followed map[groupPartition]followed // see rewinds.go
}

type groupPartition struct {
	group string
	admin.TopicPartition
}

// copyGroups is the part of a connector that translates consumer group offsets. Only the connector's first task
// translates offsets. See start in mirror.go.
func (t *task) copyGroups(ctx context.Context) error {
	if !t.isFirst() {
		return nil
	}
	g := &groups{task: t, commit: t.config.Bool("sync.group.offsets.enabled"), written: map[groupPartition]checkpoint{}}
	g.followed = map[groupPartition]followed{}
	var err error
	if g.names, err = newFilter(t.config.List("groups"), t.config.List("groups.exclude")); err != nil {
		return err
	}
	if err := createTopic(ctx, t.target, t.checkpointsTopic(), t.config.Int("checkpoints.topic.replication.factor")); err != nil {
		return err
	}
	topic, connectTo, err := t.openSyncs(ctx)
	if err != nil {
		return err
	}
	if g.syncs, err = newSyncReader(connectTo, topic, t.host.Logger); err != nil {
		return err
	}
	reading, stop := context.WithCancel(context.Background())
	done := make(chan struct{})
	var failure error // valid once done is closed
	go func() {
		defer close(done)
		failure = host.Guard(func() error {
			g.syncs.run(reading)
			return nil
		})
	}()
	t.closers = append(t.closers, func() { stop(); <-done })
	t.repeat("translate consumer group offsets", t.seconds("emit.checkpoints.interval.seconds"), func(ctx context.Context) ([]connect.SourceRecord, error) {
		select {
		case <-done:
			return nil, failure
		default:
			return g.translateAll(ctx)
		}
	})
	return nil
}

// openSyncs creates the offset syncs topic. It returns the topic's name and a function that connects to the cluster
// that hosts the topic.
func (t *task) openSyncs(ctx context.Context) (topic string, connectTo kit.Connect, err error) {
	onSource := t.config[syncsLocation] == "source"
	topic = t.syncsTopic(onSource)
	client, connectTo := t.target, t.host.Client
	if onSource {
		client, connectTo = t.source, t.connectSource
	}
	err = createTopic(ctx, client, topic, t.config.Int("offset-syncs.topic.replication.factor"))
	if onSource && (errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed)) {
		err = fmt.Errorf("%w; allow the connector to create and write to this topic on the source, or set %s=target", err, syncsLocation)
	}
	return topic, connectTo, err
}

// translateAll returns a checkpoint for each committed offset that has changed. If sync.group.offsets.enabled is set,
// it also commits the offsets on the target.
func (g *groups) translateAll(ctx context.Context) ([]connect.SourceRecord, error) {
	listed, err := admin.New(g.source, requestTimeout).Groups.List(ctx)
	if err != nil && !errors.Is(err, admin.ErrIncomplete) {
		return nil, err
	}
	var names []string
	for _, one := range listed {
		if (one.Type == "consumer" || one.Type == "streams" || one.Type == "") && g.names.matches(one.Group) {
			names = append(names, one.Group)
		}
	}
	fetched := kadm.NewClient(g.source).FetchManyOffsets(ctx, names...)
	// Read the offset syncs topic to its end, so that the syncs are at least as recent as the offsets just fetched.
	if err := g.syncs.Sync(ctx); err != nil {
		return nil, err
	}
	maps.DeleteFunc(g.written, func(p groupPartition, _ checkpoint) bool { _, exists := fetched[p.group]; return !exists })
	maps.DeleteFunc(g.followed, func(p groupPartition, _ followed) bool { _, exists := fetched[p.group]; return !exists })
	var records []connect.SourceRecord
	moves := map[string][]move{}
	for group, answer := range fetched {
		if answer.Err != nil {
			g.host.Logger.Warn("cannot read consumer group offsets", "group", group, "error", answer.Err)
			continue
		}
		for _, o := range answer.Fetched.Sorted() {
			if o.Err != nil || o.At < 0 || !g.mirrors(o.Topic) {
				continue
			}
			from := admin.TopicPartition{Topic: o.Topic, Partition: o.Partition}
			p := groupPartition{group, admin.TopicPartition{Topic: g.remote(o.Topic), Partition: o.Partition}}
			at, ok := g.translate(from, o.At)
			if !ok && g.commit {
				at, ok = g.rewindToStart(ctx, p, o.At, o.Metadata)
			}
			if !ok {
				continue
			}
			c := checkpoint{offsetSync{o.At, at}, o.Metadata}
			shared, held := g.locate(from, o.At)
			moves[group] = append(moves[group], move{p, c, shared, held})
			records = g.add(records, p, c)
		}
	}
	if g.commit {
		records = append(records, g.commitAll(ctx, moves)...)
	}
	return records, nil
}

// add appends a checkpoint to records if its target offset has advanced, or if its source offset has moved backward.
// The checkpointed target offset therefore only moves backward when the group rewinds on the source.
func (g *groups) add(records []connect.SourceRecord, p groupPartition, c checkpoint) []connect.SourceRecord {
	if last, ok := g.written[p]; ok && c.source >= last.source && c.target <= last.target {
		return records
	}
	g.written[p] = c
	key, value := encodeCheckpoint(p.group, p.TopicPartition, c)
	return append(records, connect.SourceRecord{Record: connect.Record{Topic: g.checkpointsTopic(), Partition: new(int32), Key: key, Value: value}})
}

// commitAll commits offsets on the target, and returns the records that store what it has seen. See rewinds.go.
func (g *groups) commitAll(ctx context.Context, moves map[string][]move) (records []connect.SourceRecord) {
	target := kadm.NewClient(g.target)
	names := slices.Collect(maps.Keys(moves))
	committed := target.FetchManyOffsets(ctx, names...)
	var running sync.WaitGroup
	free := make(chan struct{}, maxCommits)
	made := make([][]move, len(names))
	seen := map[groupPartition]followed{}
	for i, group := range names {
		answer := committed[group]
		if answer.Err != nil && !errors.Is(answer.Err, kerr.GroupIDNotFound) {
			g.host.Logger.Warn("cannot read consumer group offsets on the target", "group", group, "error", answer.Err)
			continue
		}
		var needed []move
		offsets := kadm.Offsets{}
		for _, m := range moves[group] {
			have, hasNewMetadata := int64(-1), false
			if last, ok := answer.Fetched.Lookup(m.Topic, m.Partition); ok {
				// A stream application also commits a new floor without a new offset.
				have, hasNewMetadata = last.At, last.At == m.target && supersedes(m.metadata, last.Metadata)
			}
			var commit bool
			if commit, seen[m.groupPartition] = g.decide(m, have); commit || hasNewMetadata {
				needed = append(needed, m)
				offsets.Add(kadm.Offset{Topic: m.Topic, Partition: m.Partition, At: m.target, LeaderEpoch: -1, Metadata: m.metadata})
			}
		}
		if len(needed) == 0 {
			continue
		}
		free <- struct{}{}
		running.Go(func() {
			defer func() { <-free }()
			err := host.Guard(func() error { return target.CommitAllOffsets(ctx, group, offsets) })
			if err == nil {
				made[i] = needed
			} else if !inUse(err) {
				g.host.Logger.Warn("cannot commit consumer group offsets on the target", "group", group, "error", admin.Explain(err, ""))
			}
		})
	}
	running.Wait()
	for _, m := range slices.Concat(made...) {
		seen[m.groupPartition] = followed{m.source, m.target}
	}
	for p, f := range seen {
		records = g.follow(records, p, f)
	}
	return records
}

// inUse reports whether a broker rejected a commit because the group has active members, which commit their own
// offsets.
func inUse(err error) bool {
	for _, code := range []*kerr.Error{kerr.UnknownMemberID, kerr.IllegalGeneration, kerr.RebalanceInProgress, kerr.StaleMemberEpoch, kerr.GroupIDNotFound} {
		if errors.Is(err, code) {
			return true
		}
	}
	return false
}
