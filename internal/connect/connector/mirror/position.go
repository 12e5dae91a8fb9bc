package mirror

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// A position is only valid while the source still has the log that it was taken from. If the topic was recreated, the
// log was truncated, or records were deleted before the task read them, a consumer simply continues somewhere, and the
// two clusters differ without a sign. So the task compares each position with the source before it begins to read.

// epochField holds the leader epoch of the last record read, or -1. Positions from the first release do not have it.
const epochField = host.PrivateField + "epoch"

// copyField holds the id of the topic on the target. Positions from earlier releases do not have it.
const copyField = host.PrivateField + "copy_id"

// sharedField holds position.shared, unless that is 0.
const sharedField = host.PrivateField + "shared"

// These fields hold position.whole. Positions from earlier releases do not have them.
const wholeEndField, wholeTimeField = host.PrivateField + "whole_end", host.PrivateField + "whole_ms"

// These fields hold position.hold, if there is one.
const holdSourceField, holdTargetField = host.PrivateField + "hold_source", host.PrivateField + "hold_target"

// position is how far a task has read a partition.
type position struct {
	topicID string // "" if it is unknown
	copyID  string // of the topic on the target; "" if it is unknown
	next    int64  // the offset after the last record or transaction marker
	epoch   int32  // -1 if it is unknown
	shared  int64  // both clusters have the same records before this offset; see promotion.go
	whole   mark   // the copy has all that the source had then; see tombstones.go
	watch   watch
	gap     *gap // nil unless an application's state is incomplete; see trims.go
	// hold means that a group at or before its source offset must not be after its target offset. See delayed.go.
	hold     offsetSync
	releases ownReleases
	// beforeMarker means that the offset next probably holds a transaction marker. The first release did not move
	// positions past markers.
	beforeMarker bool
	outOfRange   bool // the source has refused to fetch from next
}

// place returns the key under which the position in a partition is stored. Kafka Connect calls this key the source
// partition.
func (t *task) place(p admin.TopicPartition) map[string]any {
	return map[string]any{"cluster": t.sourceAlias, "topic": p.Topic, "partition": int64(p.Partition)}
}

// stored returns the position that the worker has stored for a partition, or nil.
func (t *task) stored(p admin.TopicPartition) *position {
	fields := t.positions(t.place(p))
	last, known := fields["offset"].(int64)
	if !known {
		return nil
	}
	at := &position{next: last + 1, epoch: -1}
	at.topicID, _ = fields["topic_id"].(string)
	at.copyID, _ = fields[copyField].(string)
	at.shared, _ = fields[sharedField].(int64)
	at.whole.end, _ = fields[wholeEndField].(int64)
	at.whole.ms, _ = fields[wholeTimeField].(int64)
	at.hold.source, _ = fields[holdSourceField].(int64)
	at.hold.target, _ = fields[holdTargetField].(int64)
	if application, ok := fields[gapApplicationField].(string); ok && !t.continues() {
		at.gap = &gap{application: application}
		at.gap.end, _ = fields[gapEndField].(int64)
		at.gap.cut, _ = fields[gapCutField].(int64)
	}
	if epoch, ok := fields[epochField].(int64); ok {
		at.epoch = int32(epoch)
	} else {
		at.beforeMarker = fields["lag"] == int64(1)
	}
	return at
}

// store returns a record that only stores a position. As in MirrorMaker, "offset" is the last offset that was read.
func (t *task) store(p admin.TopicPartition, at *position) connect.SourceRecord {
	fields := map[string]any{"offset": at.next - 1, "topic_id": at.topicID, epochField: int64(at.epoch), copyField: at.copyID}
	fields[wholeEndField], fields[wholeTimeField] = at.whole.end, at.whole.ms
	if at.hold.source > 0 {
		fields[holdSourceField], fields[holdTargetField] = at.hold.source, at.hold.target
	}
	if g := at.gap; g != nil {
		fields[gapApplicationField], fields[gapEndField], fields[gapCutField] = g.application, g.end, g.cut
	}
	if at.shared > 0 {
		fields[sharedField] = at.shared
	}
	return connect.SourceRecord{Source: t.place(p), Position: fields}
}

// sourceLog is a partition as the source has it now.
type sourceLog struct {
	admin.TopicPartition
	topicID    string
	copyID     string // "" if it is unknown
	epoch      int32
	at         *position // nil if no task has read the partition
	unstored   bool      // at comes from a promotion
	start, end int64
	diverges   int64 // where the log stops being the one that the position was taken from; -1 if it does not
	err        error // why the position cannot be judged yet

	trimmedBy    string   // the application whose commits explain a start after the position
	deniedGroups []string // those that might explain it, but that the connector may not read
}

func (t *task) logOf(topic admin.Topic, p admin.Partition) *sourceLog {
	tp := admin.TopicPartition{Topic: topic.Name, Partition: p.Partition}
	return &sourceLog{TopicPartition: tp, topicID: topic.ID, epoch: p.LeaderEpoch, at: t.stored(tp), diverges: -1}
}

// followRestores carries positions over to the topics and the copies that have come back from the trash. If it cannot find
// that out for a log, it sets the log's error.
func (t *task) followRestores(ctx context.Context, logs []*sourceLog) {
	type answer struct {
		admin.Lineage
		err error
	}
	known := map[[2]string]answer{}
	ask := func(client *kgo.Client, topic, before, now string) answer {
		ids := [2]string{before, now}
		if _, isKnown := known[ids]; !isKnown && admin.IDsDiffer(before, now) {
			lineage, err := admin.New(client, requestTimeout).Trash.Lineage(ctx, topic, before, now)
			known[ids] = answer{lineage, err}
		}
		return known[ids]
	}
	for _, l := range logs {
		if l.at == nil {
			continue
		}
		original := ask(t.source, l.Topic, l.at.topicID, l.topicID)
		copied := ask(t.target, t.remote(l.Topic), l.at.copyID, l.copyID)
		if l.err = cmp.Or(original.err, copied.err); l.err != nil {
			continue
		}
		if original.Identity == admin.TopicRestored { // the position shows that no topic in between was copied
			l.at.topicID, l.at.epoch, l.unstored = l.topicID, -1, true
		}
		if copied.Unbroken() {
			l.at.copyID, l.unstored = l.copyID, true
		}
	}
}

// examine asks the source for the state of the logs.
func (t *task) examine(ctx context.Context, logs []*sourceLog) error {
	if len(logs) == 0 {
		return nil
	}
	t.followRestores(ctx, logs)
	names, epochs := map[string]bool{}, kadm.OffsetForLeaderEpochRequest{}
	for _, l := range logs {
		if names[l.Topic] = true; l.at != nil && l.at.epoch >= 0 && l.at.epoch != l.epoch && !admin.IDsDiffer(l.at.topicID, l.topicID) {
			epochs.Add(l.Topic, l.Partition, l.at.epoch)
		}
	}
	source, topics := admin.New(t.source, requestTimeout), slices.Collect(maps.Keys(names))
	starts, err := source.StartOffsets(ctx, topics...)
	if err != nil {
		return admin.Explain(err, "")
	}
	ends, err := source.EndOffsets(ctx, topics...)
	if err != nil {
		return admin.Explain(err, "")
	}
	var epochEnds kadm.OffsetsForLeaderEpochs
	if len(epochs) > 0 {
		epochEnds, _ = kadm.NewClient(t.source).OffsetForLeaderEpoch(ctx, epochs) // not all brokers support it
	}
	for _, l := range logs {
		if l.err != nil {
			continue
		}
		if l.start, l.err = starts.Of(l.Topic, l.Partition); l.err == nil {
			l.end, l.err = ends.Of(l.Topic, l.Partition)
		}
		if l.err != nil {
			l.err = fmt.Errorf("find the end of partition %d of topic %s: %w", l.Partition, l.Topic, l.err)
		} else if e, ok := epochEnds[l.Topic][l.Partition]; ok && e.Err == nil {
			if e.EndOffset >= 0 && e.EndOffset < l.at.next {
				l.diverges = e.EndOffset
			} else if e.EndOffset < 0 && l.epoch >= 0 && l.epoch < l.at.epoch { // the log has never seen that epoch
				l.diverges = l.start
			}
		}
	}
	t.explainGaps(ctx, logs)
	return nil
}

// resume returns the offset at which to read on. If the position is no longer valid, it also says what has happened.
func (l *sourceLog) resume() (from int64, loss string) {
	newCopy := l.at != nil && admin.IDsDiffer(l.at.copyID, l.copyID)
	switch at := l.at; {
	case at == nil, newCopy && admin.IDsDiffer(at.topicID, l.topicID):
		return l.start, ""
	case newCopy && at.next > 0:
		return l.start, fmt.Sprintf("the copy of topic %s was deleted and created again on the target, so it lacks partition %d up to offset %d",
			l.Topic, l.Partition, at.next-1)
	case admin.IDsDiffer(at.topicID, l.topicID):
		return l.start, fmt.Sprintf("topic %s was deleted and created again on the source (its id was %s and is %s), so the copy holds records of the old topic",
			l.Topic, at.topicID, l.topicID)
	case at.beforeMarker && at.next+1 == l.start:
		return l.start, ""
	case at.next < l.start:
		return l.start, l.explainTrim()
	case l.diverges >= 0:
		return max(min(l.diverges, l.end), l.start), truncated(l.TopicPartition, at.next)
	case at.next > l.end || at.outOfRange:
		return l.start, truncated(l.TopicPartition, at.next)
	}
	return l.at.next, ""
}

func trimmed(p admin.TopicPartition, next, start int64) string {
	return fmt.Sprintf("the source has deleted offsets %d to %d of partition %d of topic %s before they were copied", next, start-1, p.Partition, p.Topic)
}

func truncated(p admin.TopicPartition, next int64) string {
	return fmt.Sprintf("partition %d of topic %s was truncated on the source after it was copied up to offset %d, so the copy holds records that the source has lost",
		p.Partition, p.Topic, next-1)
}

// fatalError fails the task, because only a person can decide how to go on.
type fatalError string

func (e fatalError) Error() string { return string(e) }

// lose handles a position that is no longer valid. It returns an error unless the connector may continue.
func (t *task) lose(loss string) error {
	if t.continues() {
		t.host.Logger.Warn("the copy differs from the source", "reason", loss)
		return nil
	}
	return fatalError(fmt.Sprintf("%s; to accept that and copy what the source has now, set %s=continue, or leave the topic out with topics.exclude", loss, lossOption))
}

func (t *task) continues() bool { return t.config[lossOption] == "continue" }

// lag implements connect.Plugin.Lag. It needs no running task.
func lag(ctx context.Context, config connect.Config, positions func(map[string]any) map[string]any) (lags []connect.Lag, err error) {
	t := &task{naming: newNaming(config), config: config, host: host.Of(ctx), positions: positions}
	if t.topics, err = newFilter(config.List("topics"), config.List("topics.exclude")); err != nil {
		return nil, err
	}
	if t.source, err = t.connectSource(kgo.DialTimeout(checkTimeout/2), kgo.RequestRetries(2)); err != nil {
		return nil, err
	}
	defer t.source.Close()
	source := admin.New(t.source, requestTimeout)
	topics, err := source.Topics(ctx)
	var logs []*sourceLog
	mirrored := map[string]admin.Topic{}
	for _, topic := range topics {
		if !topic.Internal && t.mirrors(topic.Name) {
			mirrored[topic.Name] = topic
			for _, p := range topic.Partitions {
				logs = append(logs, t.logOf(topic, p))
			}
		}
	}
	var delayed map[string]map[int32]admin.Delayed
	if err == nil { // before the ends, so that a record that becomes due in between is counted
		delayed, err = t.delayedOn(ctx, mirrored)
	}
	if err == nil {
		err = t.examine(ctx, logs)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot reach the source at %s: %w", config[sourceServers], admin.Explain(err, ""))
	}
	cursors := make([]admin.Cursor, len(logs))
	for i, l := range logs {
		lags = append(lags, connect.Lag{Source: t.place(l.TopicPartition)})
		from, loss := l.resume()
		if l.err != nil {
			lags[i].Unknown = l.err.Error()
		} else if loss != "" && !t.continues() {
			lags[i].Unknown = loss
		} else if l.trimmedBy != "" {
			lags[i].Unknown = (&gap{application: l.trimmedBy}).describe(l.TopicPartition)
		} else if l.at != nil && l.at.gap != nil {
			lags[i].Unknown = l.at.gap.describe(l.TopicPartition)
		} else {
			if l.at == nil && config["consumer.auto.offset.reset"] == "latest" {
				from = diagnose.Unknown
			}
			cursors[i].Cursor = diagnose.Cursor{Committed: from, Start: l.start, End: l.end}
		}
		cursors[i].TopicPartition = l.TopicPartition
	}
	for i, amount := range source.Groups.LagsAt(ctx, cursors) {
		lags[i].Records, lags[i].UpTo = amount.N, amount.UpTo
		l := logs[i]
		partitions, timed := delayed[l.Topic]
		if d, known := partitions[l.Partition]; known {
			lags[i].Records, lags[i].Delayed = amount.N+d.Pending, d.Pending
		} else if timed && lags[i].Unknown == "" {
			lags[i].Unknown = fmt.Sprintf("the source has not yet counted the delayed records in partition %d of topic %s; try again",
				l.Partition, l.Topic)
		}
	}
	hidden, err := t.hiddenTopics(ctx, topics)
	for _, name := range hidden {
		lags = append(lags, connect.Lag{Source: t.place(admin.TopicPartition{Topic: name}), Unknown: fmt.Sprintf(
			"the source does not let the connector describe topic %s; allow Describe and Read there, or leave the topic out with topics.exclude", name)})
	}
	return lags, err
}

// hiddenTopics returns the topics that the connector should copy, but may not describe. The source leaves those out of
// its list, like deleted ones. So hiddenTopics asks by name: for the names in the option topics, and for the topics that
// a task has read before.
func (t *task) hiddenTopics(ctx context.Context, listed []admin.Topic) (hidden []string, err error) {
	target, err := t.host.Client()
	if err != nil {
		return nil, err
	}
	defer target.Close()
	copies, err := admin.New(target, requestTimeout).Topics(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the target's topics: %w", admin.Explain(err, ""))
	}
	names := map[string]bool{}
	for _, name := range t.config.List("topics") {
		names[name] = kafka.CheckTopicName(name) == nil
	}
	for _, c := range copies {
		for _, name := range []string{c.Name, strings.TrimPrefix(c.Name, t.sourceAlias+t.separator)} {
			names[name] = names[name] || t.stored(admin.TopicPartition{Topic: name}) != nil
		}
	}
	for _, topic := range listed {
		delete(names, topic.Name)
	}
	request := kmsg.NewPtrMetadataRequest()
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if names[name] && t.mirrors(name) {
			request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &name})
		}
	}
	if len(request.Topics) == 0 {
		return nil, nil
	}
	response, err := request.RequestWith(ctx, t.source)
	if err != nil {
		return nil, fmt.Errorf("cannot reach the source at %s: %w", t.config[sourceServers], admin.Explain(err, ""))
	}
	for _, topic := range response.Topics {
		if topic.Topic != nil && topic.ErrorCode == kerr.TopicAuthorizationFailed.Code {
			hidden = append(hidden, *topic.Topic)
		}
	}
	return hidden, nil
}
