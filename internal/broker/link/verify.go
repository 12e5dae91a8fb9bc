package link

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// checkTime is how long a verification goes on after its client has last asked, and how long it retries a read.
	checkTime = 20 * time.Second
	maxChecks = 4
)

// verdict is the result of comparing one partition, or its progress.
type verdict struct {
	kafka.TopicPartition
	Done                   bool   `json:",omitempty"`
	Batches, Bytes, Behind int64  `json:",omitempty"`
	Difference             string `json:",omitempty"`
}

// verify sums up the leaders' verdicts.
func (o *order) verify() {
	verdicts, v := map[kafka.TopicPartition]verdict{}, &wire.Verification{Differences: []string{}}
	for _, one := range askLeaders[verdict](o.task, wire.VerifyPartitions, question{Link: o.Name, Ticket: o.Ticket, Topics: o.Topics}) {
		if old := verdicts[one.TopicPartition]; !old.Done || one.Difference != "" {
			verdicts[one.TopicPartition] = one
		}
	}
	for _, t := range o.pilot.status().Topics {
		switch {
		case !concerns(o.LinkCommand, t.Topic):
		case t.State == wire.Unlinked || t.Partitions == 0:
			v.Differences = append(v.Differences, fmt.Sprintf("%s has no copy: %s", t.Topic, cmp.Or(t.Reason, "it was deleted here")))
		default:
			if strings.HasPrefix(t.Reason, wire.MissedErasure) {
				v.Differences = append(v.Differences, t.Topic+": "+t.Reason)
			}
			for n := range int32(t.Partitions) {
				tp := kafka.TopicPartition{Topic: t.Topic, Partition: n}
				one, ok := verdicts[tp]
				if v.Partitions, v.Batches, v.Bytes, v.Behind = v.Partitions+1, v.Batches+one.Batches, v.Bytes+one.Bytes, v.Behind+one.Behind; !ok {
					o.outcome.Error = tp.String() + " has no leader that can verify it now"
				} else if one.Done {
					v.Done++
				}
				if one.Difference != "" {
					v.Differences = append(v.Differences, tp.String()+": "+one.Difference)
				}
			}
		}
	}
	o.outcome.Verification, o.outcome.Again = v, !o.isFresh(o.pilot.last.Load()) || v.Done < v.Partitions
}

// check is a leader's part in a verification.
type check struct {
	*copier
	ticket   uint64
	askedAt  time.Time
	verdicts map[kafka.TopicPartition]*verdict
	queue    []*partition
}

func (k *check) abandoned() bool { return k.Runtime.Now().Sub(k.askedAt) > checkTime }

// verify starts to compare the partitions that this node leads, and returns how far that has got.
func (c *copier) verify(q question) (all []verdict) {
	c.refresh()
	c.checks = slices.DeleteFunc(c.checks, (*check).abandoned)
	i := slices.IndexFunc(c.checks, func(k *check) bool { return k.ticket == q.Ticket })
	if i < 0 {
		if len(slices.DeleteFunc(slices.Clone(c.checks), func(k *check) bool { return len(k.queue) == 0 })) >= maxChecks {
			return nil
		}
		i, c.checks = len(c.checks), append(c.checks, &check{copier: c, ticket: q.Ticket, verdicts: map[kafka.TopicPartition]*verdict{}})
	}
	k := c.checks[i]
	k.askedAt = c.Runtime.Now()
	for _, p := range c.partitions {
		if k.verdicts[p.TopicPartition] == nil && concerns(wire.LinkCommand{Topics: q.Topics}, p.Topic) {
			if k.verdicts[p.TopicPartition], k.queue = (&verdict{TopicPartition: p.TopicPartition}), append(k.queue, p); len(k.queue) == 1 {
				c.start(k.run)
			}
		}
	}
	for _, tp := range slices.SortedFunc(maps.Keys(k.verdicts), kafka.TopicPartition.Compare) {
		all = append(all, *k.verdicts[tp])
	}
	return all
}

func (k *check) run(t *task) {
	remote := &remoteLog{check: k, task: t, source: k.Dial(k.link.LinkSpec)} // the copier's connections are busy
	defer remote.source.Close()
	for ; len(k.queue) > 0 && !k.abandoned(); k.queue = k.queue[1:] {
		p := k.queue[0]
		v := k.verdicts[p.TopicPartition]
		remote.of = p
		err := remote.compare(v)
		switch v.Done = true; {
		case p.CheckLeader(p.epoch) != kafka.None || errors.Is(err, kafka.OffsetOutOfRange): // the next question starts it again
			delete(k.verdicts, p.TopicPartition)
		case isDifference(err):
			v.Difference = err.Error()
		case err != nil:
			v.Difference = "cannot compare: " + err.Error()
		}
	}
}

// remoteLog reads the source of one partition after the other.
type remoteLog struct {
	check  *check
	task   *task
	source Source
	of     *partition
	layout layout
	failed time.Time // since when nothing has worked
}

// retry calls attempt with the source's partition until that works, or has failed for too long.
func (r *remoteLog) retry(attempt func(place, *kmsg.MetadataResponseTopic) error) (err error) {
	for ; !r.check.abandoned(); r.task.Sleep(2 * tick) {
		var found *kmsg.MetadataResponseTopic
		if err != nil || r.layout.topics[r.of.Topic] == nil {
			r.layout, err = describe(r.task, r.source, false, r.of.Topic)
		}
		if err == nil {
			found, err = r.layout.find(r.check.link, r.of.topic)
		}
		if err == nil {
			err = attempt(placeOf(found, r.of.TopicPartition.Partition), found)
		}
		now := r.task.Runtime.Now()
		if r.failed = cmp.Or(r.failed, now); err == nil {
			r.failed = time.Time{}
		}
		if err == nil || isDifference(err) || errors.Is(err, kafka.OffsetOutOfRange) || now.Sub(r.failed) > checkTime {
			return err
		}
	}
	return errors.New("the client no longer asks for the result")
}

func (r *remoteLog) offset(timestamp int64, isolation int8) (offset int64, err error) {
	err = r.retry(func(at place, topic *kmsg.MetadataResponseTopic) error {
		if n := r.task.Cluster.PartitionCount(at.Topic); len(topic.Partitions) > int(n) {
			return fmt.Errorf("the source has %d partitions, and the copy %d", len(topic.Partitions), n)
		}
		offsets, err := listOffsets(r.task, r.source, []place{at}, timestamp, isolation)
		offset = offsets[at.TopicPartition]
		return err
	})
	return offset, err
}

func (r *remoteLog) read(from int64, isolation int8) (batches []record.Batch, aborted storage.AbortedTransactions, err error) {
	err = r.retry(func(at place, _ *kmsg.MetadataResponseTopic) error {
		request := newFetch()
		request.IsolationLevel = isolation
		position{at, from, -1}.addTo(request)
		answer, err := call[*kmsg.FetchResponse](r.task, r.source.Call, at.leader, request)
		if err == nil && len(answer.Topics) == 1 && len(answer.Topics[0].Partitions) == 1 {
			p := &answer.Topics[0].Partitions[0]
			if batches, err = batchesOf(p); len(batches) > 0 && batches[len(batches)-1].LastOffset() >= from {
				for _, a := range p.AbortedTransactions {
					aborted = append(aborted, storage.AbortedTransaction{Producer: a.ProducerID, FirstOffset: a.FirstOffset})
				}
				return nil
			}
		}
		return cmp.Or(err, fmt.Errorf("the source gives no records at offset %d", from))
	})
	return batches, aborted, err
}

func (r *remoteLog) readOwn(from, end int64, committed bool) (batches []record.Batch, aborted storage.AbortedTransactions, err error) {
	r.task.Sleep(0) // the copier shares the loop
	for waits := 0; ; waits++ {
		if batches, aborted, err = r.of.ReadBatches(from, 1<<20, end, committed); err != tier.ErrPending || waits > 2000 {
			return batches, aborted, err
		}
		r.task.Sleep(10 * time.Millisecond)
	}
}

// compare compares the ranges of a partition and its source, and then the offsets that both have.
func (r *remoteLog) compare(v *verdict) error {
	p, n := r.of, int(r.of.TopicPartition.Partition)
	if code := p.CheckLeader(p.epoch); code != kafka.None || p.topic.State.Open() && n >= len(p.topic.Ends) {
		return nil
	}
	start, copied := p.LogStart(), p.HighWatermark()
	if p.topic.State.Open() {
		copied = p.topic.Ends[n]
	}
	theirStart, err := r.offset(replica.EarliestTimestamp, 0)
	theirEnd, noEnd := r.offset(replica.LatestTimestamp, 0)
	if err = cmp.Or(err, noEnd); err != nil {
		return err
	}
	c := comparison{verdict: v, from: max(start, theirStart), to: min(copied, theirEnd), compacted: p.topic.TombstoneMs >= 0,
		limits: record.DecompressionFor(p.Settings().Limits.MaxBytes, nil)}
	isolation := int8(0)
	c.ends = func() ([2]int64, error) { return [2]int64{c.to, c.to}, nil }
	if c.compacted { // aborted records are no values
		isolation, c.ends = 1, func() ([2]int64, error) {
			stable, err := r.offset(replica.LatestTimestamp, 1)
			return [2]int64{stable, p.LastStableOffset()}, err
		}
	}
	c.sides[source].read = func(from, _ int64) ([]record.Batch, storage.AbortedTransactions, error) {
		return r.read(from, isolation)
	}
	c.sides[local].read = func(from, end int64) ([]record.Batch, storage.AbortedTransactions, error) {
		return r.readOwn(from, end, c.compacted)
	}
	switch err := c.run(); {
	case err != nil:
		return err
	case copied > theirEnd:
		return differs("the copy ends at offset %d, but the source at %d", copied, theirEnd)
	case theirStart > copied && (copied > 0 || p.TopicPartition.Partition < p.topic.Begun):
		return differs("the source has deleted the offsets %d to %d, which were not copied", copied, theirStart-1)
	case p.topic.State.Open() && theirEnd > copied:
		return differs("the source has the offsets %d to %d, which were not copied", copied, theirEnd-1)
	case !p.topic.State.Open() && start > theirStart:
		return differs("the copy starts at offset %d, but the source at %d", start, theirStart)
	}
	v.Behind = theirEnd - max(c.to, theirStart)
	return nil
}
