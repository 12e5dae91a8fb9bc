package group

// Members that have read a replaced topic
//
// Consumers keep their positions by name. A member that owns a partition of a deleted topic's successor would read the restored
// topic from its position in the successor, and commit that. So the topic stays hidden until all such members have given up their
// partitions. Most do within a heartbeat. But a member may be busy, and librdkafka does not join a rebalance while all its topics
// are missing. To wait for their sessions would hold up the topic's producers, so the coordinator fences them: their commits fail,
// and they join again without positions.

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// releaseTime is how long members get to give up their partitions. It exceeds the default interval of heartbeats in both protocols.
const releaseTime = 6 * time.Second

// openingInterval is how often a coordinator checks whether a restore has ended.
const openingInterval = 500 * time.Millisecond

// holder is a group that knows which partitions its members own.
type holder interface {
	member.Group
	Holders(topic string) (members []string)
	Remind(d *decision)
	Fence(d *decision, members []string)
}

// release is a restore's wait for the groups of one coordinator. A later coordinator begins it again.
type release struct {
	Restore
	groups []string // that may still own partitions; no other can get a position while the topic is hidden
}

// releaseSuccessor takes the partitions of a replaced topic from its readers, and returns the groups that may still own some.
func (m *Machine) releaseSuccessor(d *decision, restore Restore) []string {
	if r := m.releases[restore.To]; r != nil {
		return m.stillHolding(r)
	}
	r := &release{Restore: restore}
	if m.namesakes(r.Topic).Succeeded {
		r.groups = slices.Clone(m.GroupIDs())
	}
	if m.releases == nil {
		m.releases = map[kafka.TopicID]*release{}
	}
	m.releases[r.To] = r
	for _, id := range m.stillHolding(r) {
		m.Group(id).(holder).Remind(d)
	}
	m.fenceLater(r)
	m.awaitOpening(r)
	return r.groups
}

func (m *Machine) stillHolding(r *release) []string {
	r.groups = slices.DeleteFunc(r.groups, func(id string) bool {
		g, knows := m.Group(id).(holder)
		return !knows || len(g.Holders(r.Topic)) == 0
	})
	return r.groups
}

func (m *Machine) fenceLater(r *release) {
	m.Host.After(releaseTime, func(d *decision) {
		if !r.Running() || len(m.stillHolding(r)) == 0 {
			return
		}
		for _, id := range r.groups {
			g := m.Group(id).(holder)
			g.Fence(d, g.Holders(r.Topic))
			d.EndBatch()
		}
		m.fenceLater(r)
	})
}

// awaitOpening has the restored topic assigned once clients see it. A classic group whose leader has found it missing would
// otherwise wait for that client's next refresh of its metadata, which can take five minutes.
func (m *Machine) awaitOpening(r *release) {
	m.Host.After(openingInterval, func(d *decision) {
		if r.Running() {
			m.awaitOpening(r)
			return
		}
		delete(m.releases, r.To)
		m.remindSubscribers(d, r.Topic)
		m.Host.After(releaseTime, func(d *decision) { m.remindSubscribers(d, r.Topic) }) // for those that were in a rebalance
	})
}

func (m *Machine) remindSubscribers(d *decision, topic string) {
	for _, id := range m.GroupIDs() {
		if g, knows := m.Group(id).(holder); knows && g.Subscribes(topic) && len(g.Holders(topic)) == 0 {
			g.Remind(d)
		}
	}
}

// mustRejoin reports whether a commit comes from a classic member, for a name that a restore may have taken from another topic.
// Before a Java consumer gives up its partitions, it repeats its commit for as long as the topic is unknown.
func (m *Machine) mustRejoin(req *kmsg.OffsetCommitRequest, topic string) bool {
	g := m.Group(req.Group)
	return m.namesakes(topic).Succeeded && req.Generation >= 0 && g != nil && g.Listing().Kind == "classic"
}
