package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// Missed deletions
//
// Compaction may remove a tombstone delete.retention.ms after it was written. If the task has not copied it by then, the
// target keeps a key that the source has deleted. All that remains of the tombstone is a gap in the offsets. So a position
// says when the copy last lacked nothing, and a gap is a loss if that is longer ago than delete.retention.ms.
//
// To keep that time current in idle and in busy partitions, a task notes where they end, and waits until it gets there.

// markInterval is how often a task notes the ends of compacted partitions.
const markInterval = 10 * time.Second

// mark is the end of a partition at a time, in Unix milliseconds. The zero value is unknown.
type mark struct{ end, ms int64 }

// watch is what a task knows about a compacted partition besides its position.
type watch struct {
	backlog  int64 // the partition's end when the task began to read it
	goal     mark  // becomes position.whole once it is copied
	previous int64 // position.next at the last call to markEnds
	storedMs int64 // position.whole.ms when markEnds last stored it
}

// learnRetentions finds out which of the topics are compacted. It leaves out those whose configs it may not read.
func (c *copier) learnRetentions(ctx context.Context, logs []*sourceLog) error {
	names := map[string]bool{}
	for _, l := range logs {
		names[l.Topic] = true
	}
	for chunk := range slices.Chunk(slices.Collect(maps.Keys(names)), maxDescribed) {
		described, err := kadm.NewClient(c.source).DescribeTopicConfigs(ctx, chunk...)
		if err != nil {
			return admin.Explain(err, "")
		}
		for _, topic := range described {
			if topic.Err != nil {
				c.host.Logger.Warn("cannot check for missed deletions", "topic", topic.Name, "error", topic.Err)
			}
			c.setRetention(topic.Name, topic.Configs)
		}
	}
	return nil
}

func (c *copier) setRetention(topic string, configs []kadm.Config) {
	values := map[string]string{}
	for _, config := range configs {
		values[config.Key] = config.MaybeValue()
	}
	ms, err := strconv.ParseInt(values["delete.retention.ms"], 10, 64)
	if err != nil || !strings.Contains(values["cleanup.policy"], "compact") {
		delete(c.retentions, topic)
		return
	}
	if _, known := c.retentions[topic]; !known {
		for p := range c.reading {
			if p.Topic == topic { // compaction has just been turned on
				c.reached[p].whole.ms = time.Now().UnixMilli()
			}
		}
	}
	c.retentions[topic] = ms
}

// overdue reports whether a tombstone at an offset may have been removed before the task could copy it.
func (c *copier) overdue(p admin.TopicPartition, offset int64) bool {
	at := c.reached[p]
	retention, compacted := c.retentions[p.Topic]
	if offset >= at.watch.backlog { // a task that keeps up is only as current as its marks
		retention = max(retention, 3*markInterval.Milliseconds())
	}
	return compacted && offset >= at.whole.end && time.Now().UnixMilli()-at.whole.ms > retention
}

// checkGaps looks for offsets that are missing before and between fetched records.
func (c *copier) checkGaps(p admin.TopicPartition, records []*kgo.Record) error {
	next := c.reached[p].next
	for _, r := range records {
		if r.Offset > next && c.overdue(p, r.Offset-1) {
			return c.missDeletions(p, next)
		}
		next = r.Offset + 1
	}
	return nil
}

// missDeletions is like lose, for a gap at an offset.
func (c *copier) missDeletions(p admin.TopicPartition, offset int64) error {
	loss := fmt.Sprintf("the copy of topic %s was behind for longer than delete.retention.ms, so compaction may have removed deletions "+
		"from offset %d of partition %d on, and the target may keep deleted keys", p.Topic, offset, p.Partition)
	if !c.continues() {
		return fatalError(fmt.Sprintf("%s; to copy the topic again, delete %s on the target, and then set %s=continue; "+
			"to accept such keys, only set that option", loss, c.remote(p.Topic), lossOption))
	}
	c.reached[p].whole.ms = time.Now().UnixMilli()
	return c.lose(loss)
}

// markEnds advances position.whole in compacted partitions, and finds the gaps that no record follows.
func (c *copier) markEnds(ctx context.Context) (positions []connect.SourceRecord, err error) {
	read := map[string]bool{}
	for p := range c.reading {
		read[p.Topic] = true
	}
	maps.DeleteFunc(c.retentions, func(topic string, _ int64) bool { return !read[topic] })
	if len(c.retentions) == 0 {
		return nil, nil
	}
	source, now := admin.New(c.source, requestTimeout), time.Now().UnixMilli()
	ends, err := source.EndOffsets(ctx, slices.Collect(maps.Keys(c.retentions))...)
	if err != nil {
		return nil, admin.Explain(err, "")
	}
	var stalled []admin.Range
	for p := range c.reading {
		retention, compacted := c.retentions[p.Topic]
		end, err := ends.Of(p.Topic, p.Partition)
		if !compacted || err != nil {
			continue
		}
		at := c.reached[p]
		at.note(mark{end, now})
		if at.next < end && at.next == at.watch.previous {
			stalled = append(stalled, admin.Range{TopicPartition: p, From: at.next, To: end})
		}
		if at.next < end && c.overdue(p, end-1) {
			c.marking.early = examineDelay
		}
		at.watch.previous = at.next
		if at.whole.ms-at.watch.storedMs > retention/10 {
			at.watch.storedMs = at.whole.ms
			positions = append(positions, c.store(p, at))
		}
	}
	for i, records := range source.CountRanges(ctx, stalled, true) {
		r := stalled[i]
		if records.Unknown || records.N > 0 {
			continue
		}
		if c.overdue(r.TopicPartition, r.To-1) {
			if err := c.missDeletions(r.TopicPartition, r.From); err != nil {
				return nil, err
			}
		}
		c.reached[r.TopicPartition].whole = mark{r.To, now}
	}
	return positions, nil
}

// note takes the partition's current end.
func (at *position) note(now mark) {
	copied := max(at.next, at.whole.end)
	switch {
	case copied >= now.end:
		at.whole, at.watch.goal = now, now
	case copied >= at.watch.goal.end:
		at.whole = mark{copied, max(at.whole.ms, at.watch.goal.ms)}
		at.watch.goal = now
	}
}
