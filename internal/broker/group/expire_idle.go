package group

// In Kafka, an idle group loses its offsets after a week, although its topic may still have the records. Its consumers then skip
// those records, or read them again. So by default, offsets last as long as the topic's retention.
//
// Abandoned groups must not fill the pool that all coordinators of a node share, though. While it is half full, those that
// have been idle for longest lose their extra time. The coordinators do not compare their groups. Instead, each lowers its
// cutoff in the same steps from when it sees the pool half full, so all evict groups of about the same age at the same time.

import (
	"cmp"
	"slices"
	"time"
)

const (
	maxIdleMs = int64(365 * 24 * time.Hour / time.Millisecond)
	// maxForIdle is the pool usage, in percent, up to which offsets outlast offsets.retention.minutes.
	maxForIdle = 50
	// stepsPerCheck is the number of steps in offsets.retention.check.interval.ms. Each lowers the cutoff by a tenth, so it
	// comes down to a week before the next check.
	stepsPerCheck = 60
)

// idleGroups are the groups whose offsets have outlasted offsets.retention.minutes at their last check.
type idleGroups struct {
	since     map[string]int64 // of each group's oldest such offset, in Unix milliseconds
	isWatched bool             // a step is scheduled
}

// lifetimeMs returns how long an idle group keeps its offsets in a topic while the pool has room.
func (m *Machine) lifetimeMs(topic string) int64 {
	if m.config.TopicRetention == nil {
		return m.retentionMs
	}
	retention := m.config.TopicRetention(topic)
	if retention < 0 {
		retention = maxIdleMs
	}
	return max(m.retentionMs, min(retention, maxIdleMs))
}

func (m *Machine) isHalfFull() bool {
	pool := m.config.Memory
	return pool != nil && pool.Used() >= pool.Limit()/100*maxForIdle
}

// noteIdle remembers a group that is on extra time. Since is 0 for any other group.
func (m *Machine) noteIdle(id string, since int64) {
	if since == 0 {
		delete(m.idle.since, id)
		return
	}
	m.idle.since[id] = since
	if !m.idle.isWatched {
		m.idle.isWatched = true
		m.evictIdle(maxIdleMs)
	}
}

// evictIdle schedules the next step, which evicts the groups that have been idle for cutoffMs.
func (m *Machine) evictIdle(cutoffMs int64) {
	m.Host.After(max(m.config.OffsetsRetentionCheck/stepsPerCheck, time.Second), func(*decision) {
		if m.idle.isWatched = len(m.idle.since) > 0; !m.idle.isWatched {
			return
		}
		if !m.isHalfFull() {
			m.evictIdle(maxIdleMs)
			return
		}
		m.evictIdle(max(cutoffMs/10*9, m.retentionMs))
		for _, id := range m.idle.before(m.Clock.Confirmed(m.Host.Now()) - cutoffMs) {
			m.Host.After(0, func(d *decision) { m.expireOffsets(d, id, m.isHalfFull()) })
		}
	})
}

// before returns the groups that have been idle since a time or longer, the oldest first.
func (g *idleGroups) before(ms int64) (ids []string) {
	for id, since := range g.since { // any order
		if since <= ms {
			ids = append(ids, id)
		}
	}
	slices.SortFunc(ids, func(a, b string) int { return cmp.Or(cmp.Compare(g.since[a], g.since[b]), cmp.Compare(a, b)) })
	return ids
}
