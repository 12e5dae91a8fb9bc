package controller

// In Kafka, a broker that joins a cluster stays empty until an operator reassigns partitions. Gregor's controller marks it
// (Broker.AwaitingReplicas), and package balance plans moves until it has its share. This file turns the decisions of that
// package into records.

import (
	"slices"

	"github.com/gregorhq/gregor/internal/cluster/balance"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// applyDecision returns the records for a decision that was made on an earlier image, and the moves that they start.
func (m *machine) applyDecision(seen *metadata.Image, d balance.Decision) (records []metadata.Record, started []placement.Move) {
	m.loads, m.disks = d.Loads, map[int32][]placement.Disk{}
	for _, b := range d.Brokers {
		m.disks[b.ID] = b.Disks
	}
	for _, name := range d.Cancel {
		t, p := m.unchangedSince(seen, name.Topic, name.Partition)
		if p == nil {
			continue
		}
		if change, done := m.tryReassignment(t, p, originalReplicas(p)); done {
			records = append(records, change)
		}
	}
	for _, move := range d.Moves {
		if change := m.startMove(seen, move); change != nil {
			records, started = append(records, change), append(started, move)
		}
	}
	records = append(records, m.setAwaitingReplicas(toNodeIDs(d.Refill), metadata.Set)...)
	if len(d.Filled) > 0 && len(records) == 0 {
		records = m.finishJoin(toNodeIDs(d.Filled))
	}
	return records, started
}

// unchangedSince returns a partition of an earlier image, or nil if it has changed since.
func (m *machine) unchangedSince(seen *metadata.Image, topic string, number int32) (*metadata.Topic, *metadata.Partition) {
	t := m.image().TopicByID(seen.Topic(topic).ID)
	p := t.Partition(number)
	if p == nil || p.PartitionEpoch != seen.Partition(topic, number).PartitionEpoch {
		return nil, nil
	}
	return t, p
}

// startMove returns the change that starts a planned move, or nil if the move is not safe at present.
func (m *machine) startMove(seen *metadata.Image, move placement.Move) *metadata.PartitionChange {
	t, p := m.unchangedSince(seen, move.Topic, move.Partition)
	if p == nil {
		return nil
	}
	target := toNodeIDs(move.To)
	isDown := func(id kafka.NodeID) bool { return !m.active(id) }
	if slices.ContainsFunc(without(target, p.Replicas...), isDown) || m.checkNotCordoned(target, p.Replicas) != nil {
		return nil
	}
	change, done := m.tryReassignment(t, p, target)
	if !done {
		change = m.startReassignment(t, p, target)
		change.Origin.Reason = move.Reason
		if p.Reassigning() && !balance.MayCancel(p.Origin.Reason) {
			change.Origin.Reason = p.Origin.Reason // only one of its targets changes
		}
	}
	if change == nil || dropsCopies(p, change, target) {
		return nil
	}
	if done && move.Reason == placement.ForLeaders && slices.Contains(p.ISR, target[0]) && m.shouldLead(target[0]) {
		change.Leader = &target[0]
	}
	return change
}

// dropsCopies reports whether a change leaves a partition with fewer replicas in sync than it has and is meant to have. That
// can happen when one move replaces another.
func dropsCopies(p *metadata.Partition, change *metadata.PartitionChange, target []kafka.NodeID) bool {
	return change.ISR != nil && len(change.ISR) < min(len(p.ISR), len(target))
}

// finishJoin lets new brokers that have their replicas lead, and then clears their marks.
func (m *machine) finishJoin(brokers []kafka.NodeID) []metadata.Record {
	if records := m.returnLeadersTo(brokers); len(records) > 0 {
		return records
	}
	m.options.Log.Info("moved replicas to new brokers", "brokers", brokers)
	return append(m.setAwaitingReplicas(brokers, metadata.Cleared), m.forgetWantedReplicas()...)
}

// joinsExistingPartitions reports whether any existing partition has no replica on a newly registered broker. The
// broker may already have replicas if it was previously unregistered.
func (m *machine) joinsExistingPartitions(id kafka.NodeID) (joins bool) {
	m.image().Topics(func(t *metadata.Topic) bool {
		for _, p := range t.Partitions {
			joins = joins || !slices.Contains(p.Replicas, id)
		}
		return !joins
	})
	return joins
}

// stopRebalance stops filling new brokers, because a user has moved replicas. A user who empties a new broker with Kafka's
// tools would otherwise see it fill up again.
func (m *machine) stopRebalance() []metadata.Record {
	var brokers []kafka.NodeID
	for b := range m.image().Brokers {
		if b.AwaitingReplicas && b.Active() {
			brokers = append(brokers, b.ID)
		}
	}
	if len(brokers) > 0 {
		m.logDecision("stopped moving replicas to new brokers", "brokers", brokers, "reason", "an operator reassigned partitions")
	}
	return m.setAwaitingReplicas(brokers, metadata.Cleared)
}

func (m *machine) setAwaitingReplicas(brokers []kafka.NodeID, to metadata.FlagChange) (records []metadata.Record) {
	for _, id := range brokers {
		if b := m.image().Broker(id); b != nil && b.AwaitingReplicas != (to == metadata.Set) {
			records = append(records, &metadata.BrokerChange{ID: id, Epoch: b.Epoch, AwaitingReplicas: to})
		}
	}
	return records
}
