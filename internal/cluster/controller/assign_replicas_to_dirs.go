package controller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// AssignReplicasToDirs handles brokers' reports of which log directories hold their replicas (KIP-858).
//
// A Gregor broker keeps track of its replicas' directories itself. It uses this request to report replicas that are
// damaged or in a failed directory: it assigns them to DirectoryLost. The controller removes such a replica from the
// ISR and the ELR (the eligible leader replicas) and starts a new leader epoch, so that the leader no longer relies on
// the replica's earlier progress. If no other replica has all committed records, and no unclean election is possible,
// the response is ELIGIBLE_LEADERS_NOT_AVAILABLE and nothing changes.
func (c *Controller) AssignReplicasToDirs(
	req *kmsg.AssignReplicasToDirsRequest, reply func(*kmsg.AssignReplicasToDirsResponse),
) {
	resp := kmsg.NewPtrAssignReplicasToDirsResponse()
	resp.Version = req.Version
	c.decide(func(m *machine) []metadata.Record {
		b := m.image().Broker(kafka.NodeID(req.BrokerID))
		if b == nil || b.Epoch != req.BrokerEpoch {
			resp.ErrorCode = kafka.StaleBrokerEpoch.Code()
			return nil
		}
		var changes changeSet
		for _, d := range req.Directories {
			directory := kmsg.NewAssignReplicasToDirsResponseDirectory()
			directory.ID = d.ID
			for _, t := range d.Topics {
				topic := kmsg.NewAssignReplicasToDirsResponseDirectoryTopic()
				topic.TopicID = t.TopicID
				for _, p := range t.Partitions {
					id := metadata.PartitionID{Topic: t.TopicID, Partition: p.Partition}
					change, code := m.assignDirectory(b, d.ID, id)
					if change != nil {
						code = changes.add(change)
					} else if raised := m.raiseLeaderEpoch(b.ID, id, &p.UnknownTags); raised != nil && code == kafka.None {
						code = changes.addFor(id, raised)
					}
					result := kmsg.NewAssignReplicasToDirsResponseDirectoryTopicPartition()
					result.Partition, result.ErrorCode = p.Partition, code.Code()
					topic.Partitions = append(topic.Partitions, result)
				}
				directory.Topics = append(directory.Topics, topic)
			}
			resp.Directories = append(resp.Directories, directory)
		}
		return changes.records
	}, func(err error) {
		if err != nil {
			resp.Directories = nil
			resp.ErrorCode = toAPIError(err).Code.Code()
		}
		reply(resp)
	})
}

// assignDirectory handles the report about one replica. Nothing changes if the replica is in one of the broker's
// directories.
func (m *machine) assignDirectory(
	b *metadata.Broker, directory metadata.DirectoryID, id metadata.PartitionID,
) (*metadata.PartitionChange, kafka.ErrorCode) {
	t := m.image().TopicByID(id.Topic)
	if t == nil {
		return nil, kafka.UnknownTopicID
	}
	p := t.Partition(id.Partition)
	switch {
	case p == nil:
		return nil, kafka.UnknownTopicOrPartition
	case !slices.Contains(p.Replicas, b.ID):
		return nil, kafka.NotLeaderOrFollower
	case slices.Contains(b.Directories, directory):
		return nil, kafka.None
	case directory != metadata.DirectoryLost:
		return nil, kafka.InvalidRequest
	}
	return m.removeLostReplica(t, p, b.ID)
}

// removeLostReplica removes a damaged replica from the ISR and the ELR. If a broker has lost all its replicas,
// removeReplicas is used instead.
func (m *machine) removeLostReplica(
	t *metadata.Topic, p *metadata.Partition, id kafka.NodeID,
) (*metadata.PartitionChange, kafka.ErrorCode) {
	live := func(other kafka.NodeID) bool { return other != id && m.active(other) }
	o := outcome{isr: without(p.ISR, id), elr: without(p.ELR, id), leader: p.Leader, recovery: p.Recovery}
	o = m.electUncleanIfAllowed(t, p, elect(p, o, m.minISR(t, p), live), live)
	electsSoon := m.uncleanAllowed(t.Name) && slices.ContainsFunc(p.Replicas, live)
	if m.hasOnlyCopy(p, id) && o.leader == kafka.NoNode && !electsSoon {
		return nil, kafka.EligibleLeadersNotAvailable
	}
	m.options.Log.Warn("replica is damaged or offline", "topic", t.Name, "partition", p.Number, "broker", id,
		"leader", o.leader, "isr", o.isr)
	c := changeTo(t.ID, p, o)
	if c == nil {
		c = &metadata.PartitionChange{Topic: t.ID, Partition: p.Number}
	}
	c.Leader = new(o.leader) // always starts a new leader epoch
	return c, kafka.None
}
