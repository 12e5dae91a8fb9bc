package controller

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// AddRaftVoter allows a node to be a voter again after RemoveRaftVoter (KIP-853). The metadata quorum chooses its
// voters itself, so the node does not necessarily become a voter.
func (c *Controller) AddRaftVoter(req *kmsg.AddRaftVoterRequest, reply func(*kmsg.AddRaftVoterResponse)) {
	c.setQuorumExclusion(kafka.NodeID(req.VoterID), req.ClusterID, req.VoterDirectoryID, false, func(apiErr *kafka.Error) {
		resp := kmsg.NewPtrAddRaftVoterResponse()
		resp.Version = req.Version
		apiErr.SetOn(&resp.ErrorCode, &resp.ErrorMessage)
		reply(resp)
	})
}

// RemoveRaftVoter removes a node from the voter set. The quorum replaces it with another node if one is available.
func (c *Controller) RemoveRaftVoter(req *kmsg.RemoveRaftVoterRequest, reply func(*kmsg.RemoveRaftVoterResponse)) {
	c.setQuorumExclusion(kafka.NodeID(req.VoterID), req.ClusterID, req.VoterDirectoryID, true, func(apiErr *kafka.Error) {
		resp := kmsg.NewPtrRemoveRaftVoterResponse()
		resp.Version = req.Version
		apiErr.SetOn(&resp.ErrorCode, &resp.ErrorMessage)
		reply(resp)
	})
}

func (c *Controller) setQuorumExclusion(
	id kafka.NodeID, cluster *string, directory [16]byte, excluded bool, reply func(*kafka.Error),
) {
	var apiErr *kafka.Error
	c.decide(func(m *machine) (records []metadata.Record) {
		b := m.image().Broker(id)
		switch {
		case cluster != nil && *cluster != m.image().ClusterID():
			apiErr = kafka.Errorf(kafka.InconsistentClusterID, "this is cluster %s, not %s", m.image().ClusterID(), *cluster)
		case b == nil || b.RaftID == 0:
			apiErr = kafka.Errorf(kafka.VoterNotFound, "node %d is not registered", id)
		case directory != [16]byte{} && (len(b.Directories) == 0 || b.Directories[0] != directory):
			apiErr = kafka.Errorf(kafka.VoterNotFound, "node %d has no directory with id %s", id, kafka.TopicID(directory))
		case excluded && m.otherVoters(id) == 0:
			apiErr = kafka.Errorf(kafka.InvalidRequest, "node %d is the only possible voter; add another node first", id)
		case excluded && !b.ExcludedFromQuorum:
			records = append(records, &metadata.BrokerChange{ID: id, Epoch: b.Epoch, ExcludedFromQuorum: metadata.Set})
		case !excluded && b.ExcludedFromQuorum:
			records = append(records, &metadata.BrokerChange{ID: id, Epoch: b.Epoch, ExcludedFromQuorum: metadata.Cleared})
		}
		return records
	}, func(err error) {
		if err != nil {
			apiErr = toAPIError(err)
		}
		reply(apiErr)
	})
}

// otherVoters returns how many running brokers, apart from the given one, are eligible to be voters.
func (m *machine) otherVoters(id kafka.NodeID) (count int) {
	m.image().Brokers(func(b *metadata.Broker) bool {
		if b.ID != id && b.Active() && !b.ExcludedFromQuorum && b.RaftID != 0 {
			count++
		}
		return true
	})
	return count
}
