package group

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// maxTombstones limits the number of tombstones in a batch, because a batch must not exceed max.message.bytes (1 MiB by
// default). With maximum-length group and topic names, a tombstone takes 1.3 KB.
const maxTombstones = 500

func (m *Machine) scheduleExpiry() {
	m.Host.After(m.config.OffsetsRetentionCheck, func(d *decision) {
		m.scheduleExpiry()
		m.savePositions(d)
		m.forgetPositions(d)
		m.retentionMs = m.config.OffsetsRetention.Milliseconds()
		if longest := m.config.LongestRetention; longest != nil {
			m.retentionMs = longest() * time.Minute.Milliseconds()
		}
		for _, id := range m.GroupIDs() {
			// One decision for each group keeps batches small, and lets other requests run in between.
			m.Host.After(0, func(d *decision) { m.expireOffsets(d, id, false) })
		}
	})
}

// expireOffsets deletes the expired offsets of a group (KIP-211), and then deletes the group itself if it has neither
// members nor offsets left. With evicts, no offset outlasts offsets.retention.minutes.
func (m *Machine) expireOffsets(d *decision, id string, evicts bool) {
	g := m.Group(id)
	now := m.Clock.Confirmed(m.Host.Now())
	if g == nil || now-m.retainFrom() < m.retentionMs {
		m.noteIdle(id, 0)
		return
	}
	expired, kept, idleSince := m.expiredOffsets(g, id, now, evicts)
	m.noteIdle(id, idleSince)
	if len(expired) > maxTombstones {
		expired, kept = expired[:maxTombstones], kept+1
		m.Host.After(0, func(d *decision) { m.expireOffsets(d, id, evicts) })
	}
	for _, tp := range expired {
		d.Append(offsetTombstone(id, tp))
	}
	if kept == 0 && g.Unused() {
		d.Append(g.Tombstones()...)
	}
}

func (m *Machine) retainFrom() int64 {
	if m.config.RetainFrom == nil {
		return math.MinInt64 / 2
	}
	return m.config.RetainFrom()
}

// expiredOffsets also returns the time from which the oldest offset on extra time counts, or 0.
func (m *Machine) expiredOffsets(g member.Group, id string, now int64, evicts bool) (
	expired []kafka.TopicPartition, kept int, idleSince int64,
) {
	isOfSink := m.config.IsSinkGroup != nil && m.config.IsSinkGroup(id)
	for topic, partitions := range m.offsets[id] { // any order
		if isOfSink || m.isRedrivePosition(id, topic) {
			kept += len(partitions)
			continue
		}
		var lifetimeMs int64                     // looked up only if it matters
		for number, stored := range partitions { // any order
			o := stored.committed
			if o == nil || stored.pending > 0 { // an open transaction may replace the offset
				kept++
				continue
			}
			from, counts := g.ExpiresFrom(topic, o.committed)
			if m.inTrash(topic) { // a restored position is new, even if its group has long been empty
				from = max(from, o.committed)
			}
			over := counts && now-from >= m.retentionMs
			if counts && o.expires >= 0 {
				over = now >= o.expires
			} else if over && !evicts {
				if lifetimeMs == 0 {
					lifetimeMs = m.lifetimeMs(topic)
				}
				from = max(from, m.retainFrom(), 1)
				if over = now-from >= lifetimeMs; !over {
					idleSince = min(cmp.Or(idleSince, from), from)
				}
			}
			if over {
				expired = append(expired, kafka.TopicPartition{Topic: topic, Partition: number})
			} else {
				kept++
			}
		}
	}
	slices.SortFunc(expired, kafka.TopicPartition.Compare)
	return expired, kept, idleSince
}

// topicsDeleted deletes all offsets of deleted topics. It saves those of the topics that are in the trash.
func (m *Machine) topicsDeleted(d *decision, topics []string) {
	others := slices.DeleteFunc(slices.Clone(topics), m.inTrash)
	if len(others) < len(topics) {
		m.savePositions(d)
	}
	m.deleteTopics(d, others, m.GroupIDs(), m.replayed)
}

// deleteTopics deletes the given groups' offsets for the given topics, in as many decisions as necessary. It keeps
// offsets whose commit records come after log offset upTo, because those were committed after the deletion and belong
// to recreated topics with the same names.
func (m *Machine) deleteTopics(d *decision, topics, groups []string, upTo int64) {
	for i, id := range groups {
		for _, topic := range topics {
			for _, number := range slices.Sorted(maps.Keys(m.offsets[id][topic])) {
				if o := m.offsets[id][topic][number].committed; o != nil && o.record > upTo {
					continue
				}
				if d.Len() == maxTombstones {
					m.Host.After(0, func(d *decision) { m.deleteTopics(d, topics, groups[i:], upTo) })
					return
				}
				d.Append(offsetTombstone(id, kafka.TopicPartition{Topic: topic, Partition: number}))
			}
		}
	}
}

// isRedrivePosition reports whether a group's offsets in a topic say which dead letters have been returned. They last as
// long as the topic, because the next redrive would otherwise run finished jobs again.
func (m *Machine) isRedrivePosition(group, topic string) bool {
	return strings.HasSuffix(group, kafka.RedriveSuffix) && m.config.HasDeadLetters != nil && m.config.HasDeadLetters(topic)
}
