package tablesink

// Compaction may remove a tombstone delete.retention.ms after it was written, and leaves only a hole in the offsets. A table of
// upserts that has not read it by then keeps a deleted row. So a position says when the table last lacked nothing, and a hole
// stops the table if that is too long ago. To keep that time current, a task notes where the partitions end, and waits until it
// gets there. An idle table makes no commit, so the group's label has its time.

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// markInterval is how often a task notes the ends of the partitions.
const markInterval = 10 * time.Second

type tombstoneWatch struct {
	isCompacted bool
	retention   int64        // delete.retention.ms
	opened      []follow.Log // by partition, when the table was opened
	ends, nexts []int64      // by partition: the ends and the positions at the last call of markEnds
	goal        []int64      // the ends at the time goalAt, which becomes WholeAt once they are reached
	goalAt      int64
}

// checkHoles looks for offsets that are missing before and between fetched records.
func (r *Run) checkHoles(t *openTable, p kgo.FetchTopicPartition) error {
	if !t.watch.isCompacted {
		return nil
	}
	next := t.position.Partitions[p.Partition].Next
	for _, record := range p.Records {
		if record.Offset > next {
			if err := r.passHole(t, p.Partition, record.Offset-1); err != nil {
				return err
			}
			if endsAbortedRecords := record.Attrs.IsControl() && bytes.Equal(record.Key, abortKey); !endsAbortedRecords {
				t.position.Partitions[p.Partition].ThinnedTo = p.LastStableOffset
			}
		}
		next = record.Offset + 1
	}
	return nil
}

// abortKey is the key of the marker that aborts a transaction.
var abortKey = []byte{0, 0, 0, 0}

// FollowsHole implements host.Host.FollowsHole.
func (r *Run) FollowsHole(topic string, partition int32, offset int64) bool {
	return offset < r.open[topic].position.Partitions[partition].ThinnedTo
}

// passHole returns an error if a tombstone at an offset may have been removed before the task could read it.
func (r *Run) passHole(t *openTable, partition int32, offset int64) error {
	p, retention, now := &t.position, t.watch.retention, kit.Now().UnixMilli()
	if offset >= t.watch.opened[partition].End { // a task that keeps up is only as current as its marks
		retention = max(retention, 3*markInterval.Milliseconds())
	}
	if offset < p.Partitions[partition].WholeTo || now-p.WholeAt <= retention {
		return nil
	}
	stop := &host.TableStop{
		Reason: fmt.Sprintf("it was behind topic %q for longer than delete.retention.ms, so it may have missed tombstones", p.Topic),
		Event:  fmt.Sprint("behind since ", p.WholeAt),
		Risk:   "it may keep the rows of deleted keys",
	}
	t.hasMoved = true // the next task must find the same time, or the token would not fit
	if err := stop.Check(r.task.Config, t.state); err != nil {
		return err
	}
	p.WholeAt = now
	for i, end := range t.watch.ends {
		p.Partitions[i].WholeTo = end
	}
	return nil
}

// markEnds advances WholeAt in the tables of upserts, if that is due, and finds the holes that no record follows.
func (r *Run) markEnds() error {
	if time.Now().Before(r.marksDue) {
		return nil
	}
	var topics []string
	for topic, t := range r.open {
		if t.state.Upserts {
			topics = append(topics, topic)
		}
	}
	r.marksDue = time.Now().Add(markInterval)
	if len(topics) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.task.Writing, brokerTimeout)
	defer cancel()
	now := kit.Now().UnixMilli()
	ends, err := r.brokers().StableOffsets(ctx, topics...)
	if err == nil {
		err = r.learnRetentions(ctx, topics, ends)
	}
	if err != nil {
		return &RestartError{fmt.Errorf("check for missed tombstones: %w", err)}
	}
	var stalled []admin.Range
	for _, topic := range topics {
		stalled = append(stalled, r.open[topic].noteEnds(ends, now)...)
	}
	for i, records := range r.brokers().CountRanges(ctx, stalled, true) {
		if rest := stalled[i]; !records.Unknown && records.N == 0 && r.open[rest.Topic] != nil {
			t := r.open[rest.Topic]
			if err := r.passHole(t, rest.Partition, rest.To-1); err != nil {
				r.commitAndStop(rest.Topic, err)
				continue
			}
			t.position.Partitions[rest.Partition].WholeTo, t.hasMoved = rest.To, true
		}
	}
	return nil
}

func (r *Run) learnRetentions(ctx context.Context, topics []string, ends admin.Offsets) (failure error) {
	var resources []admin.Resource
	for _, topic := range topics {
		isGone := ends.Known(topic, 0) == nil && r.open[topic].watch.ends != nil
		if !isGone {
			resources = append(resources, admin.TopicResource(topic))
		}
	}
	err := r.brokers().EachConfigs(ctx, resources, func(topic admin.Resource, configs []admin.Config, err error) {
		failure = cmp.Or(failure, err)
		w := &r.open[topic.Name()].watch
		for _, c := range configs {
			switch {
			case c.Value == nil:
			case c.Key == "cleanup.policy":
				w.isCompacted = strings.Contains(*c.Value, "compact")
			case c.Key == "delete.retention.ms":
				w.retention, _ = strconv.ParseInt(*c.Value, 10, 64) // 0 is the safe side
			}
		}
	})
	return cmp.Or(err, failure)
}

// noteEnds takes the ends of the partitions at a time. It returns the unread ranges of a compacted topic that have not shrunk.
func (t *openTable) noteEnds(listed admin.Offsets, now int64) (stalled []admin.Range) {
	p, w := &t.position, &t.watch
	var ends, nexts []int64
	for i, mark := range p.Partitions {
		end, err := listed.Of(p.Topic, int32(i))
		if err != nil {
			return nil // WholeAt stays, which is the safe side
		}
		ends, nexts = append(ends, end), append(nexts, mark.Next)
		if w.isCompacted && w.nexts != nil && mark.Next == w.nexts[i] && max(mark.Next, mark.WholeTo) < w.ends[i] {
			partition := admin.TopicPartition{Topic: p.Topic, Partition: int32(i)}
			stalled = append(stalled, admin.Range{TopicPartition: partition, From: mark.Next, To: w.ends[i]})
		}
	}
	w.ends, w.nexts = ends, nexts
	if t.hasReached(w.goal) {
		p.WholeAt = max(p.WholeAt, w.goalAt)
		w.goal, w.goalAt = ends, now
	}
	if t.hasReached(ends) || !w.isCompacted {
		p.WholeAt = now
	}
	if !t.hasMoved && p.WholeAt-t.stored.WholeAt > w.retention/10 {
		t.stored.WholeAt, t.isCopied = p.WholeAt, false
	}
	return stalled
}

func (t *openTable) hasReached(ends []int64) bool {
	for i, end := range ends {
		if mark := t.position.Partitions[i]; max(mark.Next, mark.WholeTo) < end {
			return false
		}
	}
	return true
}
