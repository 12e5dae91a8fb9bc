package group

import (
	"maps"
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
			m.Host.After(0, func(d *decision) { m.expireOffsets(d, id) })
		}
	})
}

// expireOffsets deletes the expired offsets of a group (KIP-211), and then deletes the group itself if it has neither
// members nor offsets left.
func (m *Machine) expireOffsets(d *decision, id string) {
	g := m.Group(id)
	now := m.Clock.Confirmed(m.Host.Now())
	if g == nil || m.config.RetainFrom != nil && now-m.config.RetainFrom() < m.retentionMs {
		return
	}
	expired, kept := m.expiredOffsets(g, id, now)
	if len(expired) > maxTombstones {
		expired, kept = expired[:maxTombstones], kept+1
		m.Host.After(0, func(d *decision) { m.expireOffsets(d, id) })
	}
	for _, tp := range expired {
		d.Append(offsetTombstone(id, tp))
	}
	if kept == 0 && g.Unused() {
		d.Append(g.Tombstones()...)
	}
}

func (m *Machine) expiredOffsets(g member.Group, id string, now int64) (expired []kafka.TopicPartition, kept int) {
	for topic, partitions := range m.offsets[id] { // any order
		if m.isRedrivePosition(id, topic) {
			kept += len(partitions)
			continue
		}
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
			}
			if over {
				expired = append(expired, kafka.TopicPartition{Topic: topic, Partition: number})
			} else {
				kept++
			}
		}
	}
	slices.SortFunc(expired, kafka.TopicPartition.Compare)
	return expired, kept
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
