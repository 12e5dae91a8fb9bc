package controller

import (
	"cmp"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// moveLeadersOffFullDisk moves leadership away from a broker whose disk is full, to in-sync replicas that can append. The
// broker stays in the ISR until the new leaders remove it. Once it has free space, it regains leadership of the
// partitions for which it is the preferred leader.
func (m *machine) moveLeadersOffFullDisk(id kafka.NodeID) []metadata.Record {
	records := m.moveLeadersOff(id, m.canAppend)
	if len(records) > 0 {
		m.options.Log.Warn("disk full: moved leaders to other brokers", "broker", id, "partitions", len(records))
	}
	return records
}

func (m *machine) canAppend(id kafka.NodeID) bool { return m.active(id) && !m.diskFull(id) }

// shouldLead reports whether a broker may take over from a leader that works.
func (m *machine) shouldLead(id kafka.NodeID) bool { return m.canAppend(id) && !m.inMaintenance(id) }

// moveLeadersOff gives a broker's partitions to the in-sync replicas for which live is true, where there is one.
func (m *machine) moveLeadersOff(id kafka.NodeID, live func(kafka.NodeID) bool) (records []metadata.Record) {
	m.image().Topics(func(t *metadata.Topic) bool {
		var h failover
		for _, p := range t.Partitions {
			if p.Leader != id || len(records) == maxElections {
				continue
			}
			o := unchanged(p)
			o.leader = m.chooseLeader(&h, p, o, live)
			if c := changeTo(t.ID, p, o); c != nil {
				records = append(records, c)
			}
		}
		return len(records) < maxElections
	})
	return records
}

// diskFull reports whether a broker's disk was full at its last heartbeat.
func (m *machine) diskFull(id kafka.NodeID) bool {
	b := m.image().Broker(id)
	return b != nil && m.session(b).diskFull
}

// removeFromISRs removes a broker from all ISRs and elects other leaders for its partitions.
func (m *machine) removeFromISRs(id kafka.NodeID) []metadata.Record {
	var records []metadata.Record
	image := m.image()
	stillLive := func(other kafka.NodeID) bool { return other != id && m.active(other) }
	image.Topics(func(t *metadata.Topic) bool {
		var threshold metadata.MinISR
		var h failover
		for _, p := range t.Partitions {
			if p.Leader != id && !slices.Contains(p.ISR, id) {
				continue
			}
			if threshold == 0 {
				threshold = m.elrThreshold(m.topicConfigs(t))
			}
			o := m.electUncleanIfAllowed(t, p, removeFromISR(p, id, threshold.Needed(p), m.active), stillLive)
			if p.Leader == id && len(o.isr) > 1 {
				o.leader = m.chooseLeader(&h, p, o, func(other kafka.NodeID) bool { return stillLive(other) && !m.inMaintenance(other) })
			}
			if c := changeTo(t.ID, p, o); c != nil {
				records = append(records, c)
			}
		}
		return true
	})
	return records
}

// failover counts the new leaders that chooseLeader has chosen for the partitions of one topic.
type failover struct {
	moved int                  // partitions with a new leader
	given map[kafka.NodeID]int // how many of these partitions went to each recently started broker
}

// recentStart is how long a broker counts as recently started. After this time, clients no longer have connections to
// its previous process: franz-go, for example, closes connections that it has not used for 20 s.
const recentStart = 30 * time.Second

// chooseLeader chooses a new leader from the ISR when a leader has failed or cannot append.
//
// The simple choice is the first live in-sync replica in assignment order. But in a rolling restart, this is often the
// broker that has just restarted. Clients still have connections to its previous process. They notice that such a
// connection is closed only when they use it, and then wait for their retry backoff (250 ms). The broker's page cache
// is also cold. A broker that started within the last 30 s therefore takes over only one in eight of each topic's
// partitions that need a new leader. This limit applies only if another in-sync replica has been running for longer.
func (m *machine) chooseLeader(h *failover, p *metadata.Partition, o outcome, live func(kafka.NodeID) bool) kafka.NodeID {
	started := m.options.Runtime.Now() // start time of the longest-running broker
	for _, id := range o.isr {
		if began := m.registeredAt(id); live(id) && began.Before(started) {
			started = began
		}
	}
	started, recently := started.Add(time.Second), m.options.Runtime.Now().Add(-recentStart)
	h.moved++
	leader := kafka.NoNode
	for _, id := range p.Replicas {
		if !live(id) || !slices.Contains(o.isr, id) {
			continue
		}
		if began := m.registeredAt(id); !began.After(started) || began.Before(recently) {
			if leader == kafka.NoNode {
				leader = id
			}
		} else if h.given[id]*8 < h.moved {
			if h.given == nil {
				h.given = map[kafka.NodeID]int{}
			}
			h.given[id]++
			return id
		}
	}
	if leader == kafka.NoNode {
		return o.leader
	}
	return leader
}

// registeredAt returns when a broker registered, or the zero time if that was before this controller became active.
func (m *machine) registeredAt(id kafka.NodeID) time.Time {
	if b := m.image().Broker(id); b != nil {
		return m.session(b).registered
	}
	return time.Time{}
}

// electAfterUnfencing elects leaders for leaderless partitions that a newly unfenced broker can lead.
func (m *machine) electAfterUnfencing(id kafka.NodeID) []metadata.Record {
	var records []metadata.Record
	live := func(other kafka.NodeID) bool { return other == id || m.active(other) }
	image := m.image()
	image.Topics(func(t *metadata.Topic) bool {
		for _, p := range t.Partitions {
			if p.Leader != kafka.NoNode || !slices.Contains(p.Replicas, id) {
				continue
			}
			if c := changeTo(t.ID, p, m.electUncleanIfAllowed(t, p, elect(p, unchanged(p), m.minISR(t, p), live), live)); c != nil {
				records = append(records, c)
			}
		}
		return true
	})
	return records
}

// removeReplicas removes a broker from all ISRs and ELRs because its data is lost. (A broker that is merely fenced can
// move from the ISR to the ELR instead.) As an exception, if a partition has no other eligible replica, the broker
// stays in its ELR: only an operator can decide to accept the data loss. LastKnownELR then lists the other replicas that
// still have their disks.
func (m *machine) removeReplicas(id kafka.NodeID) []metadata.Record {
	var records []metadata.Record
	image := m.image()
	image.Topics(func(t *metadata.Topic) bool {
		threshold := m.elrThreshold(m.topicConfigs(t))
		for _, p := range t.Partitions {
			if p.Leader != id && !slices.Contains(p.ISR, id) && !slices.Contains(p.ELR, id) && !slices.Contains(p.LastKnownELR, id) {
				continue
			}
			survivors := without(p.LastKnownELR, id)
			if m.hasOnlyCopy(p, id) {
				survivors = m.survivors(p, id)
			}
			o := removeFromISR(p, id, threshold.Needed(p), m.active)
			if !m.hasOnlyCopy(p, id) {
				o = outcome{isr: without(p.ISR, id), elr: without(p.ELR, id), leader: p.Leader, recovery: p.Recovery}
				o = elect(p, o, threshold.Needed(p), func(other kafka.NodeID) bool { return other != id && m.active(other) })
			}
			c := changeTo(t.ID, p, o)
			if o.leader == kafka.NoNode && !slices.Equal(survivors, p.LastKnownELR) {
				c = cmp.Or(c, &metadata.PartitionChange{Topic: t.ID, Partition: p.Number})
				c.LastKnownELR = append([]kafka.NodeID{}, survivors...) // never nil, because nil would mean no change
			}
			if c != nil {
				records = append(records, c)
			}
		}
		return true
	})
	return records
}
