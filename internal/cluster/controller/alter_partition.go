package controller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// AlterPartition accepts or rejects the ISR changes that leaders propose (KIP-497, KIP-903). An accepted proposal
// always increments the partition epoch, even if the ISR stays the same. Leaders rely on this. They may send a proposal
// more than once, so a duplicate of a rejected proposal could arrive later and be accepted. To prevent that, the leader
// proposes the current ISR after a rejection. Once this proposal is accepted, the duplicate has a stale partition epoch
// and is rejected.
func (c *Controller) AlterPartition(req *kmsg.AlterPartitionRequest, reply func(*kmsg.AlterPartitionResponse)) {
	resp := kmsg.NewPtrAlterPartitionResponse()
	resp.Version = req.Version
	broker := kafka.NodeID(req.BrokerID)
	c.decidePlanned(func(m *machine) []metadata.Record {
		resp.Topics = nil
		b := m.image().Broker(broker)
		if b == nil || b.Epoch != req.BrokerEpoch {
			resp.ErrorCode = kafka.StaleBrokerEpoch.Code()
			return nil
		}
		var changes changeSet
		for i := range req.Topics {
			t := &req.Topics[i]
			result := kmsg.NewAlterPartitionResponseTopic()
			result.TopidID = t.TopicID
			topic := m.image().TopicByID(kafka.TopicID(t.TopicID))
			for j := range t.Partitions {
				asked := &t.Partitions[j]
				r := kmsg.NewAlterPartitionResponseTopicPartition()
				r.Partition = asked.Partition
				change, code := m.alterPartition(b, topic, asked)
				if code == kafka.None {
					code = changes.add(change)
				}
				r.ErrorCode = code.Code()
				result.Partitions = append(result.Partitions, r)
			}
			resp.Topics = append(resp.Topics, result)
		}
		return changes.records
	}, func(err error) {
		if err != nil {
			resp.Topics = nil
			resp.ErrorCode = toAPIError(err).Code.Code()
		}
		reply(resp)
	})
}

// alterPartition accepts or rejects one proposal.
func (m *machine) alterPartition(
	leader *metadata.Broker, t *metadata.Topic, asked *kmsg.AlterPartitionRequestTopicPartition,
) (*metadata.PartitionChange, kafka.ErrorCode) {
	if t == nil {
		return nil, kafka.UnknownTopicID
	}
	p := t.Partition(asked.Partition)
	switch {
	case p == nil:
		return nil, kafka.UnknownTopicOrPartition
	case asked.LeaderEpoch > p.LeaderEpoch || asked.PartitionEpoch > p.PartitionEpoch:
		return nil, kafka.NotController // the leader has seen metadata from a newer controller
	case asked.LeaderEpoch < p.LeaderEpoch:
		return nil, kafka.FencedLeaderEpoch
	case p.Leader != leader.ID:
		return nil, kafka.InvalidRequest
	case asked.PartitionEpoch < p.PartitionEpoch:
		return nil, kafka.InvalidUpdateVersion
	}
	isr := make([]kafka.NodeID, len(asked.NewEpochISR))
	for n, member := range asked.NewEpochISR {
		isr[n] = kafka.NodeID(member.BrokerID)
	}
	if !validISR(isr, p, leader.ID) {
		return nil, kafka.InvalidRequest
	}
	for n, id := range isr {
		if epoch := asked.NewEpochISR[n].BrokerEpoch; !slices.Contains(p.ISR, id) && !m.canJoinISR(id, epoch) {
			return nil, kafka.IneligibleReplica
		}
	}
	return m.changeISR(t, p, isr), kafka.None
}

// validISR reports whether an ISR contains the leader, contains only replicas of the partition, and has no duplicates.
func validISR(isr []kafka.NodeID, p *metadata.Partition, leader kafka.NodeID) bool {
	for n, id := range isr {
		if !slices.Contains(p.Replicas, id) || slices.Contains(isr[:n], id) {
			return false
		}
	}
	return slices.Contains(isr, leader)
}

// canJoinISR reports whether a broker is running, and has not restarted since the leader saw it catch up. epoch is the
// broker epoch that the leader saw.
func (m *machine) canJoinISR(id kafka.NodeID, epoch int64) bool {
	b := m.image().Broker(id)
	return b.Active() && b.Epoch == epoch
}

// changeISR returns the record that applies an accepted ISR to a partition. It also completes a reassignment when all
// new replicas are in sync.
func (m *machine) changeISR(t *metadata.Topic, p *metadata.Partition, isr []kafka.NodeID) *metadata.PartitionChange {
	next := *p
	next.ISR, next.ELR = isr, intersect(p.ELR, without(p.Replicas, isr...))
	if len(isr) >= m.elrThreshold(m.topicConfigs(t)).Needed(p) {
		next.ELR = nil
	} else {
		for _, id := range p.ISR {
			if !slices.Contains(isr, id) && !slices.Contains(next.ELR, id) {
				// The replica has all committed records, and that stays true because no further records are committed
				// while the ISR is smaller than min.insync.replicas (KIP-966).
				next.ELR = append(next.ELR, id)
			}
		}
	}
	next.Recovery = metadata.Recovered
	o := unchanged(&next)
	if p.Reassigning() {
		target := targetReplicas(p)
		if done, ok := m.finalOutcome(t, &next, target); ok && containsAll(isr, p.Adding) {
			c := m.completeReassignment(t.ID, p, target, done)
			c.ISR = append([]kafka.NodeID{}, done.isr...)
			return c
		}
	}
	c := changeTo(t.ID, p, o)
	if c == nil {
		c = &metadata.PartitionChange{Topic: t.ID, Partition: p.Number}
	}
	c.ISR = append([]kafka.NodeID{}, isr...) // even if unchanged: the leader waits to see this ISR in the metadata
	return c
}

// targetReplicas returns the replicas that a partition will have after its current reassignment.
func targetReplicas(p *metadata.Partition) []kafka.NodeID {
	return slices.DeleteFunc(slices.Clone(p.Replicas), func(id kafka.NodeID) bool { return slices.Contains(p.Removing, id) })
}

func containsAll(list, wanted []kafka.NodeID) bool {
	for _, id := range wanted {
		if !slices.Contains(list, id) {
			return false
		}
	}
	return true
}
