package controller

import (
	"slices"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// describeBroker returns what the planner needs to know about a broker, except for its disks.
func (m *machine) describeBroker(b *metadata.Broker) placement.Broker {
	return placement.Broker{
		ID: int32(b.ID), Rack: b.Rack, Down: !b.Active(), Cordoned: m.cordoned(b), Full: b.Active() && m.diskFull(b.ID),
		Drained: m.image().Intent(b.ID).Drained, Maintenance: m.inMaintenance(b.ID),
	}
}

// openBrokers returns the registered brokers that are neither cordoned nor drained, whether they are running or not.
func (m *machine) openBrokers() (open []placement.Broker) {
	for registered := range m.image().Brokers {
		b := m.describeBroker(registered)
		b.Disks = m.disks[b.ID]
		if !b.Cordoned && !b.Drained {
			open = append(open, b)
		}
	}
	return open
}

// placeNewPartitions assigns replicas to new partitions, or returns an error if there are too few brokers. existing has
// the topic's other partitions.
//
// As in Kafka, replicas are assigned to brokers that are down only if too few brokers are running. The brokers that are
// down come last in the replica list and join the ISR when they return. This allows topics to be created during a
// rolling restart.
func (m *machine) placeNewPartitions(existing []*metadata.Partition, partitions, replicas int) ([][]kafka.NodeID, *kafka.Error) {
	request := placement.NewPartitions{Brokers: m.openBrokers(), Loads: m.loads, Count: partitions, Replicas: replicas}
	if err := m.checkEnoughBrokers(request.Brokers, replicas); err != nil {
		return nil, err
	}
	for _, p := range existing {
		request.Existing = append(request.Existing, toInt32s(targetReplicas(p)))
	}
	var placed [][]kafka.NodeID
	for _, ids := range request.Place(m.options.Runtime.Rand()) {
		placed = append(placed, toNodeIDs(ids))
		for place, id := range ids {
			load := m.loads[id]
			load.Replicas++
			if place == 0 {
				load.Leaders++
			}
			m.loads[id] = load
		}
	}
	return placed, nil
}

func (m *machine) checkEnoughBrokers(open []placement.Broker, replicas int) *kafka.Error {
	registered, running, closed := 0, 0, "have all their log directories cordoned"
	for b := range m.image().Brokers {
		registered++
		if m.image().Intent(b.ID).Drained {
			closed = "are drained or have all their log directories cordoned"
		}
	}
	for _, b := range open {
		if !b.Down {
			running++
		}
	}
	switch {
	case len(open) < registered && (len(open) < replicas || running == 0):
		return kafka.Errorf(kafka.InvalidReplicationFactor,
			"Unable to replicate the partition %d time(s): %d of the %d registered broker(s) %s, and %d of the others are running.",
			replicas, registered-len(open), registered, closed, running)
	case registered < replicas:
		return kafka.Errorf(kafka.InvalidReplicationFactor,
			"Unable to replicate the partition %d time(s): The target replication factor of %d cannot be reached "+
				"because only %d broker(s) are registered.", replicas, replicas, registered)
	case running == 0:
		return kafka.Errorf(kafka.InvalidReplicationFactor,
			"Unable to replicate the partition %d time(s): All brokers are currently fenced.", replicas)
	}
	return nil
}

// checkAssignment validates a client's manual replica assignment for a partition, including the replica count.
func (m *machine) checkAssignment(replicas []kafka.NodeID, number int) *kafka.Error {
	if len(replicas) == 0 {
		return kafka.Errorf(kafka.InvalidReplicaAssignment, "The manual partition assignment includes an empty replica list.")
	}
	for n, id := range replicas {
		if slices.Contains(replicas[:n], id) {
			return kafka.Errorf(kafka.InvalidReplicaAssignment,
				"The manual partition assignment includes the broker %d more than once.", id)
		}
		if m.image().Broker(id) == nil {
			return kafka.Errorf(kafka.InvalidReplicaAssignment,
				"The manual partition assignment includes broker %d, but no such broker is registered.", id)
		}
	}
	if len(replicas) != number {
		return kafka.Errorf(kafka.InvalidReplicaAssignment, "The manual partition assignment includes a partition with %d "+
			"replica(s), but this is not consistent with previous partitions, which have %d replica(s).",
			len(replicas), number)
	}
	return nil
}

// newPartition returns a new partition, with all running replicas in the ISR and the first of them as its leader.
func (m *machine) newPartition(number int32, replicas []kafka.NodeID, set *metadata.Configs, assignedByUser bool,
) (metadata.Partition, *kafka.Error) {
	p := metadata.Partition{Number: number, Replicas: replicas, Directories: m.newDirectories(replicas)}
	p.Origin.Owner = placement.Planner
	if assignedByUser {
		p.Origin.Owner = placement.User
	}
	for _, id := range replicas {
		if m.active(id) {
			p.ISR = append(p.ISR, id)
		}
	}
	if len(p.ISR) == 0 {
		return p, kafka.Errorf(kafka.InvalidReplicaAssignment, "All brokers specified in the manual partition assignment for "+
			"partition %d are fenced or in controlled shutdown.", number)
	}
	if len(p.ISR) < m.elrThreshold(set).Needed(&p) {
		p.ELR = without(replicas, p.ISR...) // nothing is committed until one of them is back
	}
	p.Leader = p.ISR[0]
	return p, nil
}

func toNodeIDs(ids []int32) []kafka.NodeID {
	list := make([]kafka.NodeID, len(ids))
	for n, id := range ids {
		list[n] = kafka.NodeID(id)
	}
	return list
}
