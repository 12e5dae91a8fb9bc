// Package locator finds where the reading of an input continues: at its commit, at its start or its end, or after a gap. It
// remembers the inputs that the application began with.
package locator

import (
	"context"
	"maps"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/streams/internal/brokers"
	"github.com/gregorhq/gregor/streams/internal/engine"
)

// Locator decides where the reading of an input continues.
type Locator struct {
	group   string
	brokers *brokers.Client
	layout  func() Layout

	// See firstOffset.
	originalInputs map[string]manifest.Input
	latestStarts   sync.Map
}

// Layout describes the application's topics.
type Layout struct {
	IDs           map[string][16]byte
	FromEnd       map[string]bool // the inputs that start at their end if the group has no offset
	HasChangelogs bool
	// FirstOffset is that of streamhook.Settings, or nil.
	FirstOffset func(topic string, id [16]byte, partition int32) (offset int64, isKnown bool)
}

// New returns the locator for a group. layout returns the current layout.
func New(group string, b *brokers.Client, layout func() Layout) *Locator {
	return &Locator{group: group, brokers: b, layout: layout}
}

// SetOriginalInputs notes the inputs that are not new. Only the call before the first session counts.
func (l *Locator) SetOriginalInputs(inputs map[string]manifest.Input) {
	if l.originalInputs == nil {
		l.originalInputs = inputs
	}
}

// Locate returns where reading continues after the given offsets, which are negative if there is no commit.
func (l *Locator) Locate(ctx context.Context, topic string, offsets map[int32]int64) (map[int32]int64, []follow.Event, error) {
	c := follow.Cursor{Topic: topic, ID: l.layout().IDs[topic], Next: maps.Clone(offsets), Fixed: true}
	s, err := l.brokers.Describe(ctx, c)
	if err != nil {
		return nil, nil, err
	}
	for n, offset := range offsets {
		if offset < 0 {
			c.Next[n] = l.firstOffset(engine.Partition{Topic: topic, Number: n}, s)
		}
	}
	c.Latest = l.layout().HasChangelogs // after a truncation, stores must not count the whole log again
	gaps := c.Update(s)
	return c.Next, gaps, nil
}

// firstOffset returns where an input without a commit starts. streams.Latest skips only what was there before the application.
func (l *Locator) firstOffset(p engine.Partition, s follow.State) int64 {
	if chosen := l.layout().FirstOffset; chosen != nil {
		if offset, isKnown := chosen(p.Topic, s.ID, p.Number); isKnown {
			return offset
		}
	}
	original, seen := l.originalInputs[p.Topic]
	isNew := !seen || follow.FromShort(original.ID).Differs(s.ID) || p.Number >= original.Partitions
	if !l.layout().FromEnd[p.Topic] || isNew {
		return s.Logs[p.Number].Start
	}
	type key struct {
		engine.Partition
		id follow.ID
	}
	end, _ := l.latestStarts.LoadOrStore(key{p, s.ID}, s.Logs[p.Number].End) // the task and the client must agree
	return end.(int64)
}

// CommittedOffsets returns the committed offsets of the inputs. While the previous owner of an input has an open
// transaction, the broker returns a retriable error.
func (l *Locator) CommittedOffsets(
	ctx context.Context, client *kgo.Client, inputs []engine.Partition,
) (map[engine.Partition]kmsg.OffsetFetchResponseGroupTopicPartition, error) {
	group := kmsg.NewOffsetFetchRequestGroup()
	group.Group = l.group
	for name, numbers := range brokers.ByTopic(inputs) {
		topic := kmsg.NewOffsetFetchRequestGroupTopic()
		topic.Topic, topic.TopicID, topic.Partitions = name, l.layout().IDs[name], numbers
		group.Topics = append(group.Topics, topic)
	}
	req := kmsg.NewPtrOffsetFetchRequest()
	req.RequireStable, req.Groups = true, []kmsg.OffsetFetchRequestGroup{group}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	committed := map[engine.Partition]kmsg.OffsetFetchResponseGroupTopicPartition{}
	for _, g := range resp.Groups {
		if err := kerr.ErrorForCode(g.ErrorCode); err != nil {
			return nil, err
		}
		for _, topic := range g.Topics {
			for _, p := range topic.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					return nil, err
				}
				committed[engine.Partition{Topic: topic.Topic, Number: p.Partition}] = p
			}
		}
	}
	return committed, nil
}
