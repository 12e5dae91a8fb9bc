package monitor

import (
	"context"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// partitionTrack is what a tracker remembers about a partition.
type partitionTrack struct {
	end, appended int64 // as in diagnose.Partition, when the end was last known
	seen          bool
	rate          rate
}

// counts collects the ranges that a snapshot has to count, so that each leader is asked once.
type counts struct {
	tallies []*admin.Tally
	uses    []func(diagnose.Amount)
}

func (c *counts) add(t *diagnose.Topic, partition int32, from, to int64, fetch bool, use func(diagnose.Amount)) {
	if amount := diagnose.Between(from, to); amount.N == 0 {
		use(amount)
		return
	}
	r := admin.Range{TopicPartition: admin.TopicPartition{Topic: t.Name, Partition: partition}, From: from, To: to}
	c.tallies = append(c.tallies, &admin.Tally{Range: r, TopicID: t.ID, Leader: t.Partitions[partition].Leader, Fetch: fetch})
	c.uses = append(c.uses, use)
}

// count finds the records and the write rate of each partition, the lag of each position, and how many records each
// position has passed since the previous snapshot.
func (t *tracker) count(ctx context.Context, v *View, positions []tracked) {
	ctx, cancel := context.WithTimeout(ctx, t.stepTimeout)
	defer cancel()
	var c counts
	t.countPartitions(&c, v)
	for _, one := range positions {
		topic, k := v.Topic(one.Topic), one.track
		partition := &topic.Partitions[one.Partition]
		cursor := diagnose.Cursor{Committed: one.Committed, Start: partition.Start, End: partition.End,
			Share: one.share, Unfinished: one.Unfinished}
		from, to := cursor.Unread()
		c.add(topic, one.Partition, from, to, true, func(unread diagnose.Amount) {
			lag := cursor.Lag(unread)
			one.Lag, one.LagUpTo, one.LagUnknown = lag.N, lag.UpTo, lag.Unknown
		})
		if k.hasRead(one.Committed, one.readers, v.Time) {
			c.add(topic, one.Partition, k.committed, min(one.Committed, to), false, func(read diagnose.Amount) { k.passed += read.N })
		}
	}
	t.brokers.Count(ctx, c.tallies)
	for i, use := range c.uses {
		use(c.tallies[i].Records)
	}
	for _, topic := range v.Topics {
		tracks := t.topics[topic.ID+topic.Name]
		for i := range topic.Partitions {
			if p, k := &topic.Partitions[i], &tracks[i]; p.End >= 0 {
				p.Appended, p.Rate = k.appended, k.rate.observe(mark{v.Time.UnixMilli(), k.appended}, topicWindow, minTopicSpan)
			}
		}
	}
}

func (t *tracker) countPartitions(c *counts, v *View) {
	topics := make(map[string][]partitionTrack, len(v.Topics))
	for i := range v.Topics {
		topic := &v.Topics[i]
		tracks := t.topics[topic.ID+topic.Name]
		tracks = append(tracks, make([]partitionTrack, max(len(topic.Partitions)-len(tracks), 0))...)
		for j := range topic.Partitions {
			p, k := &topic.Partitions[j], &tracks[j]
			c.add(topic, int32(j), p.Start, p.End, false, func(records diagnose.Amount) { p.Records = records })
			if k.seen {
				c.add(topic, int32(j), k.end, p.End, false, func(added diagnose.Amount) { k.appended += added.N })
			}
			if p.End >= 0 {
				k.end, k.seen = p.End, true
			}
		}
		topics[topic.ID+topic.Name] = tracks
	}
	t.topics = topics
}
