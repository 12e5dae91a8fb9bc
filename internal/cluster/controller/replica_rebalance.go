package controller

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

const (
	// rebalanceInterval is how often the controller checks whether to move replicas to new brokers.
	rebalanceInterval = time.Second
	// maxReassignments limits how many partitions move at the same time.
	maxReassignments = 20
	// rebalanceStallTimeout is how long a rebalance may go without progress before the controller gives up.
	rebalanceStallTimeout = 15 * time.Minute
)

// replicaRebalance tracks the progress of a rebalance, in which the controller moves replicas to new brokers.
//
// In Kafka, a broker that joins a cluster with existing partitions stays empty until an operator reassigns partitions.
// In Gregor, the controller marks such a broker in the metadata (Broker.AwaitingReplicas), and gives it a fair share of
// the replicas and leaders. The moves are normal reassignments, at most 20 at a time.
//
// The controller does not store a plan. Every second, it computes a new one from the current state and starts the first
// moves in it. That way a new controller picks up where the old one left off, and partitions that were created or
// deleted in the meantime need no special treatment.
//
//   - A rebalance starts some time after the last new broker has joined, and pauses while any broker is down.
//   - It ends when the new brokers have their share, or after 15 minutes in which nothing could be moved.
//   - It also ends when an operator reassigns partitions, because the operator and the controller would undo each
//     other's moves. For example, if an operator drains a new broker, the controller does not fill it again. A reassignment
//     that only adds replicas does not end it, or the internal topics would never get their additional replicas.
//
// Once the replicas are in place, each new broker takes over leadership of the partitions for which it is the preferred
// replica.
type replicaRebalance struct {
	brokers      []kafka.NodeID // the new brokers, sorted
	stableSince  time.Time      // when the list of new brokers last changed, or any broker was last down
	lastProgress time.Time      // when a reassignment was last started or in progress
	moved        int            // number of reassignments started
	logged       bool           // whether the controller has logged that it is waiting for a broker
}

// startReplicaRebalance periodically checks for new brokers while the controller is active.
func startReplicaRebalance(s *shard, m *machine) {
	if m.options.ReplicaRebalanceDelay > 0 {
		repeat(s, rebalanceInterval, (*machine).rebalanceReplicas)
	}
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

// awaitingReplicas returns the new brokers. inactive is one of the brokers that are not active, or NoNode if all
// brokers are active.
func (m *machine) awaitingReplicas() (brokers []kafka.NodeID, inactive kafka.NodeID) {
	inactive = kafka.NoNode
	m.image().Brokers(func(b *metadata.Broker) bool {
		if b.AwaitingReplicas {
			brokers = append(brokers, b.ID)
		}
		if !b.Active() {
			inactive = b.ID
		}
		return true
	})
	slices.Sort(brokers)
	return brokers, inactive
}

// rebalanceReplicas decides the next step of a rebalance.
func (m *machine) rebalanceReplicas() []metadata.Record {
	brokers, inactive := m.awaitingReplicas()
	if !m.canRebalance(brokers, inactive) {
		return nil
	}
	r, now := &m.rebalance, m.options.Runtime.Now()
	active := m.activeReassignments()
	if active > 0 {
		r.lastProgress = now
	}
	if active >= maxReassignments {
		return nil
	}
	plan, stuck := m.newPlan()
	records := m.moveReplicas(plan, maxReassignments-active)
	if len(records) > 0 {
		if r.moved == 0 {
			m.options.Log.Info("moving replicas to new brokers", "brokers", brokers)
		}
		r.moved += len(records)
		r.lastProgress = now
		return records
	}
	if active > 0 || stuck && now.Sub(r.lastProgress) < rebalanceStallTimeout {
		return nil
	}
	if records = m.electNewBrokers(brokers); len(records) > 0 {
		return records
	}
	if r.moved > 0 {
		m.options.Log.Info("moved replicas to new brokers", "brokers", brokers, "partitions", r.moved)
	}
	return append(m.finishRebalance(brokers), m.forgetRestoredReplicas()...)
}

// canRebalance reports whether there are new brokers, and all brokers have been active for long enough.
func (m *machine) canRebalance(brokers []kafka.NodeID, inactive kafka.NodeID) bool {
	r, now := &m.rebalance, m.options.Runtime.Now()
	if !slices.Equal(brokers, r.brokers) {
		*r = replicaRebalance{brokers: brokers, stableSince: now, lastProgress: now}
	}
	switch {
	case len(brokers) == 0:
		return false
	case inactive != kafka.NoNode:
		if r.stableSince = now; !r.logged && !slices.Contains(brokers, inactive) {
			r.logged = true
			m.options.Log.Info("waiting to move replicas to new brokers until all brokers are up",
				"new", brokers, "down", inactive)
		}
		return false
	case now.Sub(r.stableSince) < m.options.ReplicaRebalanceDelay:
		return false
	}
	r.logged = false
	return true
}

// activeReassignments returns the number of reassignments that can make progress.
func (m *machine) activeReassignments() (count int) {
	inactive := func(id kafka.NodeID) bool { return !m.active(id) }
	m.image().Topics(func(t *metadata.Topic) bool {
		for _, p := range t.Partitions {
			if p.Reassigning() && p.Leader != kafka.NoNode && !slices.ContainsFunc(p.Adding, inactive) {
				count++
			}
		}
		return true
	})
	return count
}

// newPlan returns a plan for the current state. Partitions that are being reassigned count as if they had already
// moved. The plan does not move them again, nor does it move partitions that have no leader or have replicas that are
// not in sync. stuck reports whether any partition cannot move for one of these reasons.
func (m *machine) newPlan() (plan *placement.Plan, stuck bool) {
	var brokers []placement.Broker
	active, _ := m.brokers()
	for _, b := range active {
		brokers = append(brokers, placement.Broker{ID: int32(b.ID), Rack: b.Rack})
	}
	var partitions []placement.Partition
	m.image().Topics(func(t *metadata.Topic) bool {
		for _, p := range t.Partitions {
			replicas := p.Replicas
			if p.Reassigning() {
				replicas = targetReplicas(p)
			}
			fixed := p.Reassigning() || p.Leader == kafka.NoNode || len(p.ISR) < len(p.Replicas)
			stuck = stuck || fixed
			partitions = append(partitions, placement.Partition{
				Topic: t.Name, Number: p.Number, Replicas: toInt32s(replicas), Fixed: fixed,
			})
		}
		return true
	})
	return placement.New(brokers, partitions), stuck
}

// moveReplicas starts at most limit reassignments. It also adds replicas to internal topics that were created when
// there were too few brokers, and to restored topics.
func (m *machine) moveReplicas(plan *placement.Plan, limit int) (records []metadata.Record) {
	left := limit
	m.image().Topics(func(t *metadata.Topic) bool {
		if replicas := max(m.options.Configs.InternalReplicas(m.image(), t.Name), restoredReplicas(m.image(), t)); replicas > 0 {
			left -= plan.AddReplicas(t.Name, replicas, left)
		}
		return true
	})
	plan.SpreadTo(toInt32s(m.rebalance.brokers), left)
	for _, move := range plan.Moves() {
		t := m.image().Topic(move.Topic)
		p := t.Partition(move.Partition)
		target := toNodeIDs(move.To)
		c, done := m.tryReassignment(t, p, target)
		if !done {
			c = m.startReassignment(t, p, target)
		}
		if c != nil {
			records = append(records, c)
		}
	}
	return records
}

// electNewBrokers makes each new broker the leader of the partitions for which it is the preferred replica.
func (m *machine) electNewBrokers(brokers []kafka.NodeID) (records []metadata.Record) {
	m.image().Topics(func(t *metadata.Topic) bool {
		for _, p := range t.Partitions {
			if !slices.Contains(brokers, p.Replicas[0]) || len(records) == maxElections || m.diskFull(p.Replicas[0]) {
				continue
			}
			if record, apiErr := m.electRequested(preferredElection, t, p); apiErr == nil {
				records = append(records, record)
			}
		}
		return len(records) < maxElections
	})
	return records
}

// stopRebalance ends the rebalance before it is complete.
func (m *machine) stopRebalance(reason string) []metadata.Record {
	brokers, _ := m.awaitingReplicas()
	if len(brokers) > 0 && m.options.ReplicaRebalanceDelay > 0 {
		m.options.Log.Info("stopped moving replicas to new brokers", "brokers", brokers, "reason", reason)
	}
	return m.finishRebalance(brokers)
}

// finishRebalance returns the records that clear AwaitingReplicas on the new brokers.
func (m *machine) finishRebalance(brokers []kafka.NodeID) (records []metadata.Record) {
	for _, id := range brokers {
		epoch := m.image().Broker(id).Epoch
		records = append(records, &metadata.BrokerChange{ID: id, Epoch: epoch, AwaitingReplicas: metadata.Cleared})
	}
	return records
}
