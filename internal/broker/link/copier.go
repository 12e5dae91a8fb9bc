package link

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// tick is how often a copier looks for new work, and how long it waits after an error.
const tick = 100 * time.Millisecond

// copier copies the partitions of a link that this node leads.
type copier struct {
	*worker
	link   metadata.Link
	source Source

	image      *metadata.Image // that partitions is based on
	partitions []*partition
	fetchers   map[kafka.NodeID]bool // that are running, by the source's broker
	unasked    []kafka.NodeID        // the source's brokers take turns, because one may have stale metadata
	trimming   bool
	checks     []*check

	trimLimits trimLimits
}

func startCopier(e *env, l metadata.Link) *copier {
	c := &copier{worker: e.newWorker("link copier"), link: l, fetchers: map[kafka.NodeID]bool{}}
	c.start(c.run)
	return c
}

func (c *copier) run(t *task) {
	c.source = c.Dial(c.link.LinkSpec)
	defer c.source.Close()
	var located time.Time
	for pause := tick; ; t.Sleep(tick) {
		c.refresh()
		c.trim()
		waited := c.Runtime.Now().Sub(located).Abs()
		lost := slices.ContainsFunc(c.partitions, func(p *partition) bool { return p.copies() && p.source.leader == kafka.NoNode })
		if !lost && waited > c.interval {
			pause = tick
		}
		if lost && waited >= pause || waited > 4*c.interval { // a leader that is cut off may never say so
			c.locate(t)
			located, pause = c.Runtime.Now(), backoff.Double(pause, tick, c.interval)
		}
	}
}

// refresh brings the partitions in line with the metadata.
func (c *copier) refresh() {
	if c.image == c.Image() {
		return
	}
	known := map[*replica.Partition]*partition{}
	for _, p := range c.partitions {
		known[p.Partition], p.gone = p, true
	}
	c.image, c.partitions = c.Image(), nil
	for _, topic := range c.image.LinkedTopics(c.link.Name) {
		for own := range c.led(topic) {
			p, epoch := known[own], own.State().LeaderEpoch
			if p == nil || p.epoch != epoch || p.topic.Run != topic.Run {
				p = &partition{Partition: own, env: c.env, epoch: epoch, source: place{leader: kafka.NoNode, epoch: -1}}
			}
			p.topic, p.gone, c.partitions = &topic, false, append(c.partitions, p)
		}
	}
}

func (c *copier) led(topic metadata.LinkedTopic) iter.Seq[*replica.Partition] {
	return func(yield func(*replica.Partition) bool) {
		local, replicas := c.image.TopicByID(topic.ID), c.Replicas.TopicByID(topic.ID)
		for n := 0; local != nil && n < len(local.Partitions); n++ {
			if p := replicas.Partition(int32(n)); p != nil && p.State().Leading && !yield(p) {
				return
			}
		}
	}
}

// locate finds the source's leaders, and starts a fetcher for each.
func (c *copier) locate(t *task) {
	var names []string
	wanted := slices.DeleteFunc(slices.Clone(c.partitions), func(p *partition) bool { return !p.copies() })
	for _, p := range wanted {
		names = append(names, p.Topic)
	}
	if len(names) == 0 {
		return
	}
	if len(c.unasked) == 0 {
		c.unasked = []kafka.NodeID{kafka.NoNode}
	}
	asked := c.unasked[0]
	l, unreachable := describeAt(t, c.source, asked, false, slices.Compact(names))
	if c.unasked = c.unasked[1:]; asked == kafka.NoNode {
		c.unasked = l.brokers
	} else if unreachable != nil {
		return
	}
	for _, p := range wanted {
		found, err := l.find(c.link, p.topic)
		if err = cmp.Or(unreachable, err); err != nil {
			p.halt(errors.New(err.Error())) // the metadata may be stale, so the steering node decides what fails
			continue
		}
		at := placeOf(found, p.TopicPartition.Partition)
		if at == p.source || at.epoch < p.source.epoch && p.source.leader != kafka.NoNode {
			continue
		}
		if p.halt(p.problem); at.leader == kafka.NoNode {
			p.problem = errNoLeader
		} else if p.source = at; !c.fetchers[at.leader] {
			c.fetchers[at.leader] = true
			c.start((&fetcher{copier: c, broker: at.leader}).run)
		}
	}
}

// trim moves the log starts to those of the source.
func (c *copier) trim() {
	if c.trimming {
		return
	}
	var deletions []*replica.Deletion
	for _, p := range c.partitions {
		if to := min(c.trimTarget(p), p.HighWatermark()); p.copies() && to > 0 && to > p.LogStart() {
			deletions = append(deletions, &replica.Deletion{Partition: p.Partition, Offset: to, ByLink: true, Done: func(int64, kafka.ErrorCode) {}})
		}
	}
	if c.trimming = len(deletions) > 0; c.trimming {
		c.Replicas.DeleteRecords(deletions, time.Second) // after an error, a later call tries again
		c.loop.After(min(c.interval, time.Second), func() { c.trimming = false })
	}
}

// report is the state of a partition on its leader.
type report struct {
	Topic     string
	Partition int32
	Epoch     int32 `json:",omitempty"`
	Run       int   `json:",omitempty"`
	replica.Imported
	Unchecked  bool   `json:",omitempty"` // it is not known to match the source, or its start has yet to follow
	CaughtUp   int64  `json:",omitempty"`
	Problem    string `json:",omitempty"`
	Failed     bool   `json:",omitempty"`
	PassesGaps bool   `json:",omitempty"` // always set, or version 0.9 gives the leader no LinkedTopic.Gaps
}

// failure returns the reason with which the partition stops its topic.
func (r report) failure() string { return fmt.Sprintf("partition %d: %s", r.Partition, r.Problem) }

func (c *copier) report(q question) (all []report) {
	c.refresh()
	if q.TrimLimits != nil {
		c.trimLimits = q.TrimLimits
	}
	for _, p := range c.partitions {
		if p.topic.State.Open() {
			continue
		}
		state, err := p.Imported(p.epoch)
		if err != nil {
			continue
		}
		r := report{Topic: p.Topic, Partition: p.TopicPartition.Partition, Epoch: p.epoch, Run: p.topic.Run, Imported: state,
			Unchecked: !p.matches || p.problem != nil || p.LogStart() < c.trimTarget(p), PassesGaps: true, CaughtUp: p.caughtUp, Failed: p.failed}
		if p.problem != nil {
			r.Problem = p.problem.Error()
		}
		all = append(all, r)
	}
	return all
}
