package worker

// A host.KeyedSink may keep a copy of a topic, which must lack neither rows nor deletions; see package copycheck. Whether it does
// can depend on the records, so the task first notes a doubt about a partition, and stops once the sink has said that it deletes by
// key. The doubts are in the metadata of the group's offsets, with the partitions' marks. An offset without them is from a user or
// an earlier release, and the task takes its copy as whole.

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

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/worker/copycheck"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/follow"
)

// copyLabel is what a task knows about the sink's copy of one partition.
type copyLabel struct {
	copycheck.Mark
	IsKeyed   bool  `json:"keyed,omitempty"`  // the sink has said that it deletes by key
	Start     int64 `json:"start,omitempty"`  // where the sink began, until a record has shown whether it needs the earlier ones
	HasMissed bool  `json:"missed,omitempty"` // it has passed a hole that may have had a tombstone
}

// parseCopyLabel returns nil unless the metadata of an offset has such a label; see offsetNotes.
func parseCopyLabel(metadata string) (label *copyLabel) {
	first, _, _ := strings.Cut(metadata, " ")
	if text, isOwn := strings.CutPrefix(first, pastMarkers); !isOwn || json.Unmarshal([]byte(text), &label) != nil {
		return nil
	}
	return label
}

// copiedPartition is an assigned partition of a host.KeyedSink.
type copiedPartition struct {
	copyLabel
	next     int64 // the position
	hasBegun bool  // the group has an offset, or gets one
	storedAt int64 // the WholeAt in the group
}

// keyedCopies checks the copies of a sink whose group has its positions. Without a sink, it does nothing. The caller holds
// sinkRun.putting.
type keyedCopies struct {
	run     *sinkRun
	sink    host.KeyedSink
	watch   copycheck.Watch
	topics  map[string]map[int32]*copiedPartition
	isAsked map[string]bool // by topic: the sink has said yes while this task ran
}

func newKeyedCopies(s *sinkRun) *keyedCopies {
	return &keyedCopies{run: s, topics: map[string]map[int32]*copiedPartition{}, isAsked: map[string]bool{}}
}

func (c *keyedCopies) brokers() *admin.Client { return admin.New(c.run.reader.Client(), brokerTimeout) }

// assign takes new partitions.
func (c *keyedCopies) assign(ctx context.Context, assigned follow.Offsets) error {
	if len(assigned) == 0 {
		return nil
	}
	committed, err := kadm.NewClient(c.run.reader.Client()).FetchOffsets(ctx, "connect-"+c.run.id.Connector)
	if err = errors.Join(err, committed.Error()); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return fmt.Errorf("read the offsets of the connector's group: %w", err)
	}
	topics := slices.Collect(maps.Keys(assigned))
	starts, err := c.brokers().StartOffsets(ctx, topics...)
	if err != nil {
		return err
	}
	ends, err := c.brokers().EndOffsets(ctx, topics...)
	if err != nil {
		return err
	}
	for topic, partitions := range assigned {
		isTrusted := hasUnlabelledOffset(committed[topic])
		for number := range partitions {
			id := connect.Partition{Topic: topic, Number: number}
			offset, isCommitted := committed.Lookup(topic, number)
			log := follow.Log{Start: offset.At, End: offset.At}
			if start, end := starts.Known(topic, number), ends.Known(topic, number); start != nil && end != nil {
				log = follow.Log{Start: *start, End: *end}
			} else if !isCommitted || offset.At < 0 { // any other partition can wait for its leader
				return fmt.Errorf("the leader of %s-%d does not answer", topic, number)
			}
			c.add(id, log, offset, isCommitted && offset.At >= 0, isTrusted)
		}
	}
	return nil
}

func hasUnlabelledOffset(offsets map[int32]kadm.OffsetResponse) bool {
	for _, o := range offsets {
		if o.At >= 0 && parseCopyLabel(o.Metadata) == nil {
			return true
		}
	}
	return false
}

// add begins to check a partition. isTrusted means that the sink has read the topic without these checks.
func (c *keyedCopies) add(id connect.Partition, log follow.Log, offset kadm.OffsetResponse, isCommitted, isTrusted bool) {
	p := &copiedPartition{next: offset.At, hasBegun: isCommitted}
	p.Mark = copycheck.NewMark(log.End)
	switch stored := parseCopyLabel(offset.Metadata); {
	case isCommitted && stored != nil:
		p.copyLabel, p.storedAt = *stored, stored.WholeAt
	case isCommitted:
	case isTrusted && log.Start > 0: // the next task may find only labelled offsets
		p.next, p.hasBegun = log.Start, true
		c.run.commitAt(id, p.next)
	default:
		p.next, p.Start = log.Start, log.Start
	}
	if c.topics[id.Topic] == nil {
		c.topics[id.Topic] = map[int32]*copiedPartition{}
	}
	c.topics[id.Topic][id.Number] = p
	c.watch.Add(id.Topic, id.Number, p.next, log.End, p.Mark)
}

// forget drops partitions that the task no longer reads.
func (c *keyedCopies) forget(partitions map[string][]int32) {
	for topic, numbers := range partitions {
		for _, number := range numbers {
			delete(c.topics[topic], number)
			c.watch.Remove(topic, number)
		}
	}
}

// endTopic drops a deleted topic.
func (c *keyedCopies) endTopic(topic string) {
	delete(c.topics, topic)
	c.watch.Remove(topic)
}

// advance moves a position.
func (c *keyedCopies) advance(topic string, number int32, next int64) {
	if p := c.topics[topic][number]; p != nil {
		p.next, p.hasBegun = next, true
		c.watch.Advance(topic, number, next)
	}
}

// label returns what to commit with a partition's offset, or "". It has no spaces.
func (c *keyedCopies) label(id connect.Partition) string {
	p := c.topics[id.Topic][id.Number]
	if p == nil {
		return ""
	}
	p.Mark, _ = c.watch.Mark(id.Topic, id.Number)
	p.storedAt = p.WholeAt
	text, _ := json.Marshal(p.copyLabel) // it has only plain fields
	return string(text)
}

// survey does the periodic work of the watch, and has the task commit the marks of idle partitions.
func (c *keyedCopies) survey(ctx context.Context) error {
	if !c.watch.IsDue() {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	missed, err := c.watch.Survey(limited, c.brokers())
	if err != nil {
		return &kafkaError{err}
	}
	for _, id := range missed {
		c.topics[id.Topic][id.Partition].HasMissed = true
		if err := c.stopIfMissed(id.Topic); err != nil {
			return err
		}
	}
	for topic, partitions := range c.topics {
		for number, p := range partitions {
			mark, _ := c.watch.Mark(topic, number)
			if p.hasBegun && c.watch.IsCompacted(topic) && c.watch.IsWorthStoring(topic, p.storedAt, mark.WholeAt) {
				c.run.commitAt(connect.Partition{Topic: topic, Number: number}, p.next)
			}
		}
	}
	return nil
}

// screen returns an error if the sink must not get a batch, which the task has converted from the fetched records.
func (c *keyedCopies) screen(ctx context.Context, fetched []kgo.FetchTopicPartition, batch []*connect.Record) error {
	if c.sink == nil {
		return nil
	}
	if err := c.survey(ctx); err != nil {
		return err
	}
	var doubted []string
	for _, part := range fetched {
		if c.watch.Check(part) {
			c.topics[part.Topic][part.Partition].HasMissed = true
			doubted = append(doubted, part.Topic)
		}
	}
	for topic, r := range copycheck.Samples(batch) {
		if err := c.judge(ctx, topic, r); err != nil {
			return err
		}
		doubted = append(doubted, topic)
	}
	for _, topic := range doubted {
		if err := c.stopIfMissed(topic); err != nil {
			return err
		}
	}
	return nil
}

// judge asks the sink about a record's topic, and settles the doubts about its start.
func (c *keyedCopies) judge(ctx context.Context, topic string, r *connect.Record) (err error) {
	isKeyed := c.isAsked[topic]
	if !isKeyed {
		if isKeyed, err = c.sink.DeletesByKey(ctx, r); err != nil || !isKeyed && r.Value == nil {
			return err
		}
		c.isAsked[topic] = isKeyed
	}
	starts := map[int32]int64{}
	for number, p := range c.topics[topic] {
		p.IsKeyed, p.HasMissed = isKeyed, p.HasMissed && isKeyed
		if p.Start > 0 && r.Value != nil {
			starts[number] = p.Start
		}
	}
	if len(starts) > 0 && isKeyed {
		if err := c.checkStart(ctx, topic, copycheck.TableOf(r), starts); err != nil {
			return err
		}
	}
	for number := range starts {
		c.topics[topic][number].Start = 0
	}
	return nil
}

// checkStart returns an error if a new copy of a table would lack rows. The table is empty for other topics.
func (c *keyedCopies) checkStart(ctx context.Context, topic, table string, starts map[int32]int64) error {
	if table == "" {
		return nil
	}
	isWhole, err := copycheck.HasAllRows(ctx, c.brokers(), kafka.TopicID(c.run.reader.ID(topic)), starts)
	if err != nil {
		return &kafkaError{err}
	} else if isWhole {
		return nil
	}
	remedy := "To copy the table again, " + copycheck.SnapshotRemedy(c.run.id.Connector, topic, table)
	return c.stop(copycheck.LostStart(topic), remedy, "the copy lacks these rows")
}

// stopIfMissed returns an error if a copy may keep deleted rows.
func (c *keyedCopies) stopIfMissed(topic string) error {
	hasMissed := false
	for _, p := range c.topics[topic] {
		hasMissed = hasMissed || p.HasMissed && p.IsKeyed
	}
	if !hasMissed {
		return nil
	}
	if err := c.stop(copycheck.MissedTombstones(topic), "To "+c.rebuilding(topic), "deleted rows may stay"); err != nil {
		return err
	}
	c.watch.Accept(topic)
	for _, p := range c.topics[topic] {
		p.HasMissed = false
	}
	return nil
}

// stop returns nil if the connector may go on with a copy that differs.
func (c *keyedCopies) stop(reason, remedy, risk string) error {
	if c.run.config[lossOption.Name] == "continue" {
		c.run.logger.Warn("the sink continues with a copy that may differ", "reason", reason)
		return nil
	}
	return fmt.Errorf("the sink has stopped, because %s. %s; to continue although %s, set %s=continue",
		reason, remedy, risk, lossOption.Name)
}

// rebuilding says how to get a whole copy of a topic, after "to".
func (c *keyedCopies) rebuilding(topic string) string {
	name := c.run.id.Connector
	return fmt.Sprintf(`rebuild the copy, run "%s", delete what the sink has written from that topic, and run "%s" and "%s"`,
		diagnose.Command("connector", "stop", name), diagnose.Command("group", "delete", "connect-"+name, "--topic", topic),
		diagnose.Command("connector", "resume", name))
}

// gapRemedy returns what follows the usual remedy for vanished records.
func (c *keyedCopies) gapRemedy(e follow.Event) string {
	if p := c.topics[e.Topic][e.Partition]; p == nil || !p.IsKeyed {
		return ""
	}
	return "; to " + c.rebuilding(e.Topic)
}
