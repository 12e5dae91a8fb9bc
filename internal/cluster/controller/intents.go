package controller

import (
	"maps"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/balance"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// maxMaintenance limits a maintenance, so that one that is forgotten does not hold off a repair for good.
const maxMaintenance = 30 * 24 * time.Hour

// controlPlacement answers wire.RelayPlacement. An error that repeating the command does not mend is kafka.InvalidRequest.
func (c *Controller) controlPlacement(command wire.PlacementCommand, answer func(wire.Outcome, error)) {
	var outcome wire.Outcome
	c.Edit(func(e *Editor) error {
		if command.Action != wire.ReleasePartitions {
			return e.addUnless(e.m.changeIntents(command))
		}
		records, err := e.m.release(command.Topics)
		outcome.Again = len(records) == maxRecords
		return e.addUnless(records, err)
	}, func(_ int64, err error) {
		if err != nil {
			answer(wire.Outcome{}, err)
			return
		}
		// The round makes the status show the change. If it fails, the change is made all the same.
		c.afterRound(func(*balancing, roundResult, error) { answer(outcome, nil) })
	})
}

func (m *machine) changeIntents(command wire.PlacementCommand) (records []metadata.Record, _ *kafka.Error) {
	nodes := toNodeIDs(slices.Compact(slices.Sorted(slices.Values(command.Nodes))))
	if err := m.checkIntents(command, nodes); err != nil {
		return nil, err
	}
	for _, id := range nodes {
		intent := m.image().Intent(id)
		switch command.Action {
		case wire.DrainNodes:
			intent.Drained, intent.AtOnce = true, min(max(command.AtOnce, 0), balance.MaxMovesAtOnce)
		case wire.UndrainNodes:
			if intent.Drained {
				records = append(records, m.setAwaitingReplicas([]kafka.NodeID{id}, metadata.Set)...)
			}
			intent.Drained, intent.AtOnce = false, 0
		case wire.BeginMaintenance:
			intent.MaintenanceUntil = m.options.Runtime.Now().UnixMilli() + command.ForMs
			delete(m.returning, id)
		case wire.EndMaintenance:
			intent.MaintenanceUntil = 0
			m.returning[id] = m.options.Runtime.Now().Add(returnWindow)
		default:
			return nil, kafka.Errorf(kafka.InvalidRequest, "unknown action %.100q", command.Action)
		}
		records = append(records, intent.Record(id))
	}
	if command.Action == wire.EndMaintenance {
		records = append(records, m.returnLeadersTo(nodes)...)
	}
	return records, nil
}

func (m *machine) checkIntents(command wire.PlacementCommand, nodes []kafka.NodeID) *kafka.Error {
	if len(nodes) == 0 {
		return kafka.Errorf(kafka.InvalidRequest, "the command names no node")
	}
	for _, id := range nodes {
		// A removed node can still be drained.
		if m.image().Broker(id) == nil && (command.Action != wire.DrainNodes || !m.hasReplicas(id)) {
			return kafka.Errorf(kafka.InvalidRequest, "the cluster has no node %d", id)
		}
	}
	stays := func(b placement.Broker) bool { return !slices.Contains(nodes, kafka.NodeID(b.ID)) }
	if command.Action == wire.DrainNodes && !slices.ContainsFunc(m.openBrokers(), stays) {
		return kafka.Errorf(kafka.InvalidRequest, "no node would be left for replicas: start another node first")
	}
	if command.Action == wire.BeginMaintenance && (command.ForMs <= 0 || command.ForMs > maxMaintenance.Milliseconds()) {
		return kafka.Errorf(kafka.InvalidRequest, "a maintenance must last between 1 ms and 30 days, not %d ms", command.ForMs)
	}
	return nil
}

func (m *machine) hasReplicas(id kafka.NodeID) bool {
	for t := range m.image().Topics {
		if slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return slices.Contains(p.Replicas, id) }) {
			return true
		}
	}
	return false
}

// forgetIntent keeps a later node with the same id from inheriting an intent.
func (m *machine) forgetIntent(id kafka.NodeID) []metadata.Record {
	if m.image().Intent(id) == (metadata.Intent{}) {
		return nil
	}
	return []metadata.Record{metadata.Intent{}.Record(id)}
}

func (m *machine) inMaintenance(id kafka.NodeID) bool {
	return m.image().Intent(id).InMaintenance(m.options.Runtime.Now())
}

// keepMaintenance moves leaders off the nodes in maintenance, and ends a maintenance whose time is over.
func (m *machine) keepMaintenance() []metadata.Record {
	for b := range m.image().Brokers {
		intent := m.image().Intent(b.ID)
		if intent.MaintenanceUntil == 0 {
			continue
		}
		if !m.inMaintenance(b.ID) {
			m.logDecision("maintenance has expired", "broker", b.ID)
			intent.MaintenanceUntil = 0
			return append(m.returnLeadersTo([]kafka.NodeID{b.ID}), intent.Record(b.ID))
		}
		if records := m.moveLeadersOff(b.ID, m.shouldLead); len(records) > 0 {
			return records
		}
	}
	return m.returnLateLeaders()
}

// returnWindow is how long a broker may still be catching up after the end of its maintenance. Later, the periodic check
// returns its leaders.
const returnWindow = 5 * time.Minute

func (m *machine) returnLateLeaders() []metadata.Record {
	now := m.options.Runtime.Now()
	maps.DeleteFunc(m.returning, func(_ kafka.NodeID, until time.Time) bool { return now.After(until) })
	if len(m.returning) == 0 {
		return nil
	}
	return m.returnLeadersTo(slices.DeleteFunc(slices.Sorted(maps.Keys(m.returning)), m.inMaintenance))
}

// release makes the planner the owner of up to maxRecords partitions of some topics, or of all.
func (m *machine) release(topics []string) (records []metadata.Record, _ *kafka.Error) {
	named := map[string]bool{}
	for _, name := range topics {
		if m.image().Topic(name) == nil {
			return nil, kafka.Errorf(kafka.InvalidRequest, "the cluster has no topic %.250q", name)
		}
		named[name] = true
	}
	for t := range m.image().Topics {
		if len(named) > 0 && !named[t.Name] {
			continue
		}
		for _, p := range t.Partitions {
			if p.Origin.Owner != placement.Planner && len(records) < maxRecords {
				records = append(records, changeOwner(t.ID, p, placement.Planner))
			}
		}
	}
	return records, nil
}

func changeOwner(topic kafka.TopicID, p *metadata.Partition, owner placement.Owner) *metadata.PartitionChange {
	origin := metadata.Origin{Owner: owner, Reason: p.Origin.Reason}
	return &metadata.PartitionChange{Topic: topic, Partition: p.Number, Replicas: p.Replicas, Origin: origin}
}
