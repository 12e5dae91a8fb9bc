package controller

import (
	"math/rand/v2"
	"slices"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// placeReplicas assigns the replicas of new partitions to brokers. There must be at least as many brokers as
// replicas.
//
// Preferred leaders are assigned round-robin, so that each broker leads the same number of partitions. The first broker
// is chosen at random, so that small topics do not all land on the same one. A partition's replicas are placed in
// different racks where possible.
func placeReplicas(rng *rand.Rand, brokers []*metadata.Broker, partitions, replicas int) [][]kafka.NodeID {
	ring := interleaveRacks(brokers)
	start := rng.IntN(len(ring))
	placed := make([][]kafka.NodeID, partitions)
	for n := range placed {
		// Shift the followers after each round, so that a failed leader's load is spread across all other brokers.
		first, shift := (start+n)%len(ring), n/len(ring)
		placed[n] = placePartition(ring, first, shift, replicas)
	}
	return placed
}

// interleaveRacks orders brokers so that adjacent brokers are in different racks where possible.
func interleaveRacks(brokers []*metadata.Broker) []*metadata.Broker {
	var racks []string
	of := map[string][]*metadata.Broker{}
	for _, b := range brokers {
		if len(of[b.Rack]) == 0 {
			racks = append(racks, b.Rack)
		}
		of[b.Rack] = append(of[b.Rack], b)
	}
	slices.Sort(racks)
	var ring []*metadata.Broker
	for round := 0; len(ring) < len(brokers); round++ {
		for _, rack := range racks {
			if round < len(of[rack]) {
				ring = append(ring, of[rack][round])
			}
		}
	}
	return ring
}

func placePartition(ring []*metadata.Broker, first, shift, replicas int) []kafka.NodeID {
	chosen := []kafka.NodeID{ring[first].ID}
	racks := map[string]bool{ring[first].Rack: true}
	for _, newRack := range []bool{true, false} {
		for n := range len(ring) - 1 {
			if len(chosen) == replicas {
				return chosen
			}
			b := ring[(first+1+(shift+n)%(len(ring)-1))%len(ring)]
			if slices.Contains(chosen, b.ID) || newRack && racks[b.Rack] {
				continue
			}
			chosen = append(chosen, b.ID)
			racks[b.Rack] = true
		}
	}
	return chosen
}

// brokers returns the active brokers, and the registered brokers that are fenced or shutting down. It leaves out
// cordoned brokers, because they must get no new replicas.
func (m *machine) brokers() (active, inactive []*metadata.Broker) {
	m.image().Brokers(func(b *metadata.Broker) bool {
		switch {
		case m.cordoned(b):
		case b.Active():
			active = append(active, b)
		default:
			inactive = append(inactive, b)
		}
		return true
	})
	return active, inactive
}

// placeNewPartitions assigns replicas to new partitions, or returns an error if there are too few brokers.
//
// As in Kafka, replicas are assigned to brokers that are down only if too few brokers are running. The brokers that are
// down come last in the replica list and join the ISR when they return. This allows topics to be created during a
// rolling restart.
func (m *machine) placeNewPartitions(partitions, replicas int) ([][]kafka.NodeID, *kafka.Error) {
	active, inactive := m.brokers()
	usable, registered := len(active)+len(inactive), 0
	m.image().Brokers(func(*metadata.Broker) bool { registered++; return true })
	if usable < registered && (usable < replicas || len(active) == 0) {
		return nil, kafka.Errorf(kafka.InvalidReplicationFactor,
			"Unable to replicate the partition %d time(s): %d of the %d registered broker(s) have all their log "+
				"directories cordoned, and %d of the others are running.", replicas, registered-usable, registered, len(active))
	}
	if registered < replicas {
		return nil, kafka.Errorf(kafka.InvalidReplicationFactor,
			"Unable to replicate the partition %d time(s): The target replication factor of %d cannot be reached "+
				"because only %d broker(s) are registered.", replicas, replicas, registered)
	}
	if len(active) == 0 {
		return nil, kafka.Errorf(kafka.InvalidReplicationFactor,
			"Unable to replicate the partition %d time(s): All brokers are currently fenced.", replicas)
	}
	rng := m.options.Runtime.Rand()
	placed := placeReplicas(rng, active, partitions, min(replicas, len(active)))
	if missing := replicas - len(active); missing > 0 {
		for n, more := range placeReplicas(rng, inactive, partitions, missing) {
			placed[n] = append(placed[n], more...)
		}
	}
	return placed, nil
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
func (m *machine) newPartition(number int32, replicas []kafka.NodeID) (metadata.Partition, *kafka.Error) {
	p := metadata.Partition{Number: number, Replicas: replicas, Directories: m.newDirectories(replicas)}
	for _, id := range replicas {
		if m.active(id) {
			p.ISR = append(p.ISR, id)
		}
	}
	if len(p.ISR) == 0 {
		return p, kafka.Errorf(kafka.InvalidReplicaAssignment, "All brokers specified in the manual partition assignment for "+
			"partition %d are fenced or in controlled shutdown.", number)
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
