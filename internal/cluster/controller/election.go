package controller

import (
	"slices"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// outcome is the result of an election or another change: a partition's ISR, ELR and leader.
//
// The replicas in the ISR have all committed records, so any of them can become the leader. The controller chooses the
// first in-sync replica, in assignment order, whose broker is running (see chooseLeader for an exception).
//
// But what if no in-sync replica is running? Older Kafka versions never removed the last replica from the ISR, and only
// that replica could lead again. Often other replicas had all committed records as well, because they had left the ISR
// only moments before. But the controller could not know that. If the last replica was lost, an operator had to accept
// an unclean election.
//
// The eligible leader replicas (ELR, KIP-966) solve this problem. Nothing is committed while the ISR is smaller than
// min.insync.replicas. So a replica that leaves the ISR in that state still has all committed records, and moves to the
// ELR. When the ISR is empty, the controller elects a member of the ELR. When the ISR is large enough again, the
// controller clears the ELR, because the partition can then commit new records that the ELR members lack.
//
// removeFromISR and elect are pure functions. Their live callback reports whether a broker can lead.
type outcome struct {
	isr, elr []kafka.NodeID
	leader   kafka.NodeID
	recovery metadata.RecoveryState
}

// unchanged returns the current state of a partition as an outcome.
func unchanged(p *metadata.Partition) outcome {
	return outcome{isr: p.ISR, elr: p.ELR, leader: p.Leader, recovery: p.Recovery}
}

// removeFromISR returns the outcome when a replica's broker is fenced or shuts down. min is the number of
// replicas that must be in sync.
func removeFromISR(p *metadata.Partition, replica kafka.NodeID, min int, live func(kafka.NodeID) bool) outcome {
	isr := without(p.ISR, replica)
	elr := p.ELR
	if len(isr) < min {
		for _, id := range p.ISR {
			if !slices.Contains(isr, id) && !slices.Contains(elr, id) {
				elr = append(slices.Clone(elr), id)
			}
		}
	} else {
		elr = nil
	}
	stillLive := func(id kafka.NodeID) bool { return id != replica && live(id) }
	return elect(p, outcome{isr: isr, elr: elr, leader: p.Leader, recovery: p.Recovery}, min, stillLive)
}

// elect chooses the leader for an outcome, keeping the current leader if possible. If the new leader comes from the
// ELR, it becomes the only member of the ISR.
func elect(p *metadata.Partition, o outcome, min int, live func(kafka.NodeID) bool) outcome {
	if o.leader != kafka.NoNode && live(o.leader) && slices.Contains(o.isr, o.leader) {
		return o
	}
	o.leader = kafka.NoNode
	candidates := o.isr
	if len(o.isr) == 0 {
		candidates = o.elr
	}
	for _, id := range p.Replicas {
		if slices.Contains(candidates, id) && live(id) {
			o.leader = id
			break
		}
	}
	if o.leader != kafka.NoNode && len(o.isr) == 0 {
		o.isr, o.elr = []kafka.NodeID{o.leader}, without(o.elr, o.leader)
		if len(o.isr) >= min {
			o.elr = nil
		}
	}
	return o
}

// changeTo returns the record that changes a partition to an outcome, or nil if nothing changes.
func changeTo(topic kafka.TopicID, p *metadata.Partition, o outcome) *metadata.PartitionChange {
	c := &metadata.PartitionChange{Topic: topic, Partition: p.Number}
	changed := false
	list := func(to *[]kafka.NodeID, was, is []kafka.NodeID) {
		if !slices.Equal(was, is) {
			*to = append([]kafka.NodeID{}, is...) // never nil, because nil would mean no change
			changed = true
		}
	}
	list(&c.ISR, p.ISR, o.isr)
	list(&c.ELR, p.ELR, o.elr)
	if o.leader != p.Leader {
		if o.leader != kafka.NoNode {
			list(&c.LastKnownELR, p.LastKnownELR, nil)
		}
		c.Leader = new(o.leader)
		changed = true
	}
	if o.recovery != p.Recovery {
		c.Recovery = new(o.recovery)
		changed = true
	}
	if !changed {
		return nil
	}
	return c
}

// changeSet collects the changes that one request makes, at most one for each partition.
type changeSet struct {
	records []metadata.Record
	changed map[metadata.PartitionID]bool
}

// add adds a change. It returns INVALID_REQUEST if the request has already changed the partition, and
// OPERATION_NOT_ATTEMPTED if the request makes too many changes.
func (s *changeSet) add(c *metadata.PartitionChange) kafka.ErrorCode {
	return s.addFor(metadata.PartitionID{Topic: c.Topic, Partition: c.Partition}, c)
}

// addFor is like add, for any record that changes a partition.
func (s *changeSet) addFor(id metadata.PartitionID, c metadata.Record) kafka.ErrorCode {
	switch {
	case s.changed[id]:
		return kafka.InvalidRequest
	case len(s.records) == maxRecords:
		return kafka.OperationNotAttempted
	case s.changed == nil:
		s.changed = map[metadata.PartitionID]bool{}
	}
	s.changed[id] = true
	s.records = append(s.records, c)
	return kafka.None
}

// without returns the elements of list that are not in ids.
func without(list []kafka.NodeID, ids ...kafka.NodeID) []kafka.NodeID {
	return slices.DeleteFunc(slices.Clone(list), func(id kafka.NodeID) bool { return slices.Contains(ids, id) })
}
