package controller

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// This file starts the timers for the elections that the controller holds on its own, and returns leadership to preferred replicas.

const (
	// leaderlessInterval is how often the controller checks for leaderless partitions.
	leaderlessInterval = 5 * time.Second
	// maxElections limits the number of elections in one batch of records.
	maxElections = 1000
)

// startLeaderTimers starts the active controller's timers, which periodically elect leaders for leaderless partitions
// and return leadership to preferred replicas.
func startLeaderTimers(s shard, m *machine) {
	repeat(s, leaderlessInterval, func(m *machine) []metadata.Record { return append(m.clearELRs(), m.electLeaderless()...) })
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
