package controller

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// This file implements the elections that the controller starts on its own: it returns leadership to preferred
// replicas, and holds unclean elections for leaderless partitions whose topic allows them.

const (
	// leaderlessInterval is how often the controller checks for leaderless partitions.
	leaderlessInterval = 5 * time.Second
	// maxElections limits the number of elections in one batch of records.
	maxElections = 1000
)

// startLeaderTimers starts the active controller's timers, which periodically elect leaders for leaderless partitions
// and return leadership to preferred replicas.
func startLeaderTimers(s shard, m *machine) {
	repeat(s, leaderlessInterval, (*machine).electLeaderless)
	if d := m.options.LeaderRebalanceInterval; d > 0 {
		repeatPlanned(s, d, (*machine).rebalanceLeaders)
	}
}

// repeat runs decide every d for as long as the controller is active.
func repeat(s shard, d time.Duration, decide func(*machine) []metadata.Record) {
	var watch func()
	watch = func() {
		s.After(d, func(m *machine) []metadata.Record {
			watch()
			return decide(m)
		})
	}
	watch()
}

// rebalanceLeaders returns leadership to preferred replicas that are running and in sync.
func (m *machine) rebalanceLeaders() []metadata.Record {
	records := m.electPreferred(m.shouldLead, (*machine).rebalanceLeaders)
	if len(records) > 0 {
		m.logDecision("moved leaders to preferred replicas", "partitions", len(records))
	}
	return records
}

// returnLeadersTo makes some brokers the leaders of the partitions for which they are the preferred replicas.
func (m *machine) returnLeadersTo(brokers []kafka.NodeID) []metadata.Record {
	eligible := func(id kafka.NodeID) bool { return slices.Contains(brokers, id) && m.canAppend(id) }
	return m.electPreferred(eligible, func(m *machine) []metadata.Record {
		return m.returnLeadersTo(slices.DeleteFunc(slices.Clone(brokers), m.inMaintenance))
	})
}

// electPreferred elects up to maxElections preferred replicas that are in sync, on the brokers that are eligible. If there may
// be more, a planned decision continues with rest as soon as these are committed.
func (m *machine) electPreferred(eligible func(kafka.NodeID) bool, rest func(*machine) []metadata.Record) (records []metadata.Record) {
	for t := range m.image().Topics {
		for _, p := range t.Partitions {
			preferred := p.Replicas[0]
			if p.Leader == preferred || !slices.Contains(p.ISR, preferred) || !eligible(preferred) {
				continue
			}
			records = append(records, &metadata.PartitionChange{Topic: t.ID, Partition: p.Number, Leader: new(preferred)})
			if len(records) < maxElections {
				continue
			}
			if m.tentative != nil {
				m.tentative.rest = rest
			}
			return records
		}
	}
	return records
}

// electLeaderless elects a leader for each partition that has none, if its topic allows unclean elections.
func (m *machine) electLeaderless() (records []metadata.Record) {
	m.image().Topics(func(t *metadata.Topic) bool {
		for _, p := range t.Partitions {
			if p.Leader != kafka.NoNode || len(records) == maxElections {
				continue
			}
			if o := m.electUncleanIfAllowed(t, p, unchanged(p), m.active); o.leader != kafka.NoNode {
				records = append(records, changeTo(t.ID, p, o))
			}
		}
		return len(records) < maxElections
	})
	return records
}

// electUncleanIfAllowed holds an unclean election if o has no leader and the topic has
// unclean.leader.election.enable=true. The new leader may be missing records.
func (m *machine) electUncleanIfAllowed(
	t *metadata.Topic, p *metadata.Partition, o outcome, live func(kafka.NodeID) bool,
) outcome {
	if o.leader != kafka.NoNode || !m.uncleanAllowed(t.Name) {
		return o
	}
	unclean, ok := electUnclean(p, live)
	if !ok {
		return o
	}
	m.options.Log.Warn("unclean leader election as configured: committed records may be lost",
		"topic", t.Name, "partition", p.Number, "leader", unclean.leader, "isr", p.ISR, "elr", p.ELR)
	return unclean
}

func (m *machine) uncleanAllowed(topic string) bool {
	const key = "unclean.leader.election.enable"
	value, set := m.image().Config(metadata.TopicResource, topic, key)
	if !set {
		value = m.options.Configs.Default(m.image(), metadata.TopicResource, topic, key)
	}
	return value == "true"
}
