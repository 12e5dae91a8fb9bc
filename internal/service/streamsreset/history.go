package streamsreset

// Can the state be computed again?
//
// Only if the inputs still have the records that it was built from. Topics keep seven days by default, and state lasts for
// years. The start of an input is no loss if no store with rows comes from it, if the application never read it, if only
// compaction has removed it, or if its windows have expired anyway.

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/internal/service/streamsapp"
)

// Missing is input that the state was built from, and that is gone.
type Missing struct {
	Topic string `json:"topic"`
	// Offsets includes transaction markers. It is nil if the whole topic is gone, and with it its length.
	Offsets *int64   `json:"offsets"`
	Stores  []string `json:"stores"`
	Text    string   `json:"text"` // a clause
}

// history is what is left of an application's input and state.
type history struct {
	logs   map[admin.TopicPartition]follow.Log // of the inputs, and of the topics to delete
	stores map[string]manifest.State           // those with rows that the reset discards; zero if no manifest describes them
	kept   map[admin.TopicPartition]int64      // stands in for offsets that have expired
}

func (s *survey) history(ctx context.Context, plan *Plan) (*history, error) {
	topics := plan.Names(Delete)
	for _, in := range plan.Inputs {
		topics = append(topics, in.Topic)
	}
	logs, err := s.client.logsOf(ctx, s.topics, topics...)
	if err != nil {
		return nil, err
	}
	h := &history{logs: logs, stores: map[string]manifest.State{}}
	hasRecords := func(p admin.TopicPartition) bool { return logs[p].End > logs[p].Start }
	for _, t := range plan.Topics {
		if t.Action == Delete && t.Kind == streamsapp.Changelog && slices.ContainsFunc(s.partitionsOf(t.Name), hasRecords) {
			name := strings.TrimSuffix(strings.TrimPrefix(t.Name, s.app.id+"-"), "-changelog")
			store, current := s.app.manifest.Stores[name]
			if !current {
				store = s.app.manifest.Retired[name]
			}
			h.stores[name] = store
		}
	}
	for name, store := range s.app.manifest.Stores {
		if store.DiskOnly {
			h.stores[name] = store
		}
	}
	if slices.ContainsFunc(plan.Inputs, func(in Input) bool { return !s.app.committed[in.Topic] }) {
		h.kept, err = s.keptPositions(ctx)
	}
	return h, err
}

// logsOf returns the bounds of all partitions of some of the known topics.
func (c *Client) logsOf(ctx context.Context, known map[string]admin.Topic, topics ...string) (map[admin.TopicPartition]follow.Log, error) {
	logs := map[admin.TopicPartition]follow.Log{}
	if len(topics) == 0 {
		return logs, nil
	}
	starts, err := c.admin.StartOffsets(ctx, topics...)
	if err != nil {
		return nil, err
	}
	ends, err := c.admin.EndOffsets(ctx, topics...)
	if err != nil {
		return nil, err
	}
	for _, topic := range topics {
		for _, p := range known[topic].Partitions {
			var log follow.Log
			if log.Start, err = starts.Of(topic, p.Partition); err == nil {
				log.End, err = ends.Of(topic, p.Partition)
			}
			if err != nil {
				return nil, fmt.Errorf("offsets of %s-%d: %w", topic, p.Partition, err)
			}
			logs[admin.TopicPartition{Topic: topic, Partition: p.Partition}] = log
		}
	}
	return logs, nil
}

// storesFrom returns the stores that are, or may be, built from a topic.
func (h *history) storesFrom(topic string) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(h.stores)) {
		if inputs := h.stores[name].Inputs; len(inputs) == 0 || slices.Contains(inputs, topic) {
			names = append(names, name)
		}
	}
	return names
}

// missing returns what a replay lacks, sorted by topic.
func (s *survey) missing(ctx context.Context, plan *Plan, h *history) []Missing {
	all := []Missing{}
	deleted := s.deletedFormerInputs(h)
	for topic := range s.app.inputs {
		if stores := h.storesFrom(topic); len(stores) > 0 && s.wasDeleted(topic) {
			deleted[topic] = append(deleted[topic], stores...)
		}
	}
	for topic, stores := range deleted { // any order: sorted below
		slices.Sort(stores)
		text := "topic " + topic + " was deleted after the application read it"
		all = append(all, Missing{Topic: topic, Stores: slices.Compact(stores), Text: text})
	}
	for _, in := range plan.Inputs {
		stores := h.storesFrom(in.Topic)
		onlyCompacted := slices.Equal(in.policy, []string{"compact"}) && (in.isRows || in.Use == Unknown)
		if len(stores) == 0 || in.Use == Skipped || onlyCompacted || s.wasDeleted(in.Topic) {
			continue
		}
		var gone, read int64
		for _, p := range s.partitionsOf(in.Topic) {
			from, to := h.firstRead(p, in.Use, stores), s.lastRead(p, h)
			read += max(to-from, 0)
			if n := min(to, h.logs[p].Start) - from; n > 0 && !s.hasExpired(ctx, p, h, stores) {
				gone += n
			}
		}
		if gone == 0 {
			continue
		}
		text := fmt.Sprintf("topic %s has lost %s of the %s that the application has read", in.Topic, diagnose.Number(gone),
			diagnose.Count(read, "offset"))
		if in.policyErr != nil {
			text += " (not checked: whether compaction has removed them)"
		}
		all = append(all, Missing{Topic: in.Topic, Offsets: &gone, Stores: stores, Text: text})
	}
	slices.SortFunc(all, func(a, b Missing) int { return strings.Compare(a.Topic, b.Topic) })
	return all
}

// deletedFormerInputs returns, for each topic that is gone although the application has run since, the stores with its rows.
func (s *survey) deletedFormerInputs(h *history) map[string][]string {
	stores := map[string][]string{}
	for name, store := range h.stores {
		for topic, id := range store.Former {
			if now, exists := s.topics[topic]; !exists || follow.FromShort(id).Differs(follow.FromShort(shortID(now.ID))) {
				stores[topic] = append(stores[topic], name)
			}
		}
	}
	return stores
}

// wasDeleted reports whether the topic that the application has read under a name is gone.
func (s *survey) wasDeleted(topic string) bool {
	now, exists := s.topics[topic]
	if !exists {
		return true
	}
	// Offsets are deleted with their topic, so a new id with offsets is that of a copy, or of a restored topic.
	read := follow.FromShort(s.app.manifest.Inputs[topic].ID)
	return read.Differs(follow.FromShort(shortID(now.ID))) && !s.app.committed[topic]
}

// firstRead returns the first offset of a partition that is in any of some stores, or 0 if that is not known.
func (h *history) firstRead(p admin.TopicPartition, use manifest.Use, stores []string) int64 {
	var firsts []int64
	for _, name := range stores {
		from := h.stores[name].From
		onlyLooksUp := use == manifest.Table && len(from) > 0 && from[p.Topic] == nil
		switch {
		case int(p.Partition) < len(from[p.Topic]):
			firsts = append(firsts, from[p.Topic][p.Partition])
		case !onlyLooksUp:
			return 0
		}
	}
	if len(firsts) == 0 {
		return 0
	}
	return slices.Min(firsts)
}

// lastRead returns the offset after the last one of a partition that is in the state, or may be.
func (s *survey) lastRead(p admin.TopicPartition, h *history) int64 {
	if commit, committed := s.commits[p]; committed {
		return commit.Offset
	}
	if offset, kept := h.kept[p]; kept {
		return offset
	}
	if s.app.committed[p.Topic] {
		return 0 // the application has yet to read this partition
	}
	return h.logs[p].End
}

// hasExpired reports whether some stores have all dropped the windows from before the start of a partition.
func (s *survey) hasExpired(ctx context.Context, p admin.TopicPartition, h *history, stores []string) bool {
	var retention int64
	for _, name := range stores {
		store := h.stores[name]
		if store.Kind != "window store" && store.Kind != "join store" { // a session can begin at any time
			return false
		}
		retention = max(retention, store.Retention)
	}
	commit, committed := s.commits[p]
	if !committed || retention == 0 {
		return false
	}
	now, timed := streamsapp.StreamTime(*commit.Metadata)
	// The first offsets can be transaction markers.
	for offset, last := h.logs[p].Start, min(h.logs[p].Start+10, h.logs[p].End); timed && offset < last; offset++ {
		records, _, err := s.client.admin.BatchAt(ctx, p, offset)
		if err != nil {
			return false
		}
		if len(records) > 0 {
			return records[0].Timestamp.UnixMilli() < now-retention
		}
	}
	return false
}
