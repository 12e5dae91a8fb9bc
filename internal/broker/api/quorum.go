package api

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// QuorumState is the state of the metadata quorum.
type QuorumState struct {
	Leader            kafka.NodeID
	Epoch             int32
	HighWatermark     int64
	Voters, Observers []QuorumReplica
	// Joining, Displaced, Outdated, LeftOut and Lagging are the content of wire.JoiningVotersTag and the tags that follow it.
	Joining, Displaced, Outdated, LeftOut, Lagging []kafka.NodeID
}

// QuorumReplica is a quorum voter or observer.
type QuorumReplica struct {
	Node      kafka.NodeID
	Directory [16]byte
	LogEnd    int64     // -1 if unknown because this node is not the leader
	Heard     time.Time // when the last message from this replica arrived; zero if none has
}

// handleDescribeQuorum describes the nodes that replicate the metadata log (KIP-595, KIP-836, KIP-853).
func handleDescribeQuorum(a *API, r *request) {
	req := r.body.(*kmsg.DescribeQuorumRequest)
	resp := kmsg.NewPtrDescribeQuorumResponse()
	described := false
	for _, t := range req.Topics {
		topic := kmsg.NewDescribeQuorumResponseTopic()
		topic.Topic = t.Topic
		for _, p := range t.Partitions {
			part := a.quorumPartition(t.Topic, p.Partition)
			described = described || part.ErrorCode == 0
			topic.Partitions = append(topic.Partitions, part)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	if !described { // as in Kafka, the response then has no nodes
		r.reply(resp)
		return
	}
	state := a.Quorum()
	tagNodes(&resp.UnknownTags, wire.JoiningVotersTag, state.Joining)
	tagNodes(&resp.UnknownTags, wire.DisplacedNodesTag, state.Displaced)
	tagNodes(&resp.UnknownTags, wire.OutdatedNodesTag, state.Outdated)
	tagNodes(&resp.UnknownTags, wire.LeftOutNodesTag, state.LeftOut)
	tagNodes(&resp.UnknownTags, wire.LaggingVotersTag, state.Lagging)
	for _, v := range state.Voters {
		node := kmsg.NewDescribeQuorumResponseNode()
		node.NodeID = int32(v.Node)
		if e, ok := a.endpoint(a.Image(), r.session.peer, v.Node); ok {
			l := kmsg.NewDescribeQuorumResponseNodeListener()
			l.Name, l.Host, l.Port = r.session.peer.Listener, e.Host, uint16(e.Port)
			node.Listeners = append(node.Listeners, l)
		}
		resp.Nodes = append(resp.Nodes, node)
	}
	r.reply(resp)
}

// tagNodes adds a tagged field with node ids, unless there are none.
func tagNodes(tags *kmsg.Tags, tag uint32, nodes []kafka.NodeID) {
	var field []byte
	for _, id := range nodes {
		field = binary.BigEndian.AppendUint32(field, uint32(id))
	}
	if field != nil {
		tags.Set(tag, field)
	}
}

func (a *API) quorumPartition(topic string, number int32) kmsg.DescribeQuorumResponseTopicPartition {
	part := kmsg.NewDescribeQuorumResponseTopicPartition()
	part.Partition = number
	if topic != kafka.ClusterMetadataTopic || number != 0 {
		part.ErrorCode, part.ErrorMessage = kafka.UnknownTopicOrPartition.Code(), kmsg.StringPtr(unknownPartition)
		return part
	}
	state := a.Quorum()
	part.LeaderID, part.LeaderEpoch, part.HighWatermark = int32(state.Leader), state.Epoch, state.HighWatermark
	for _, v := range state.Voters {
		part.CurrentVoters = append(part.CurrentVoters, quorumReplica(v, state.HighWatermark))
	}
	for _, o := range state.Observers {
		part.Observers = append(part.Observers, quorumReplica(o, state.HighWatermark))
	}
	return part
}

func quorumReplica(q QuorumReplica, committed int64) kmsg.DescribeQuorumResponseTopicPartitionReplicaState {
	replica := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
	replica.ReplicaID, replica.ReplicaDirectoryID, replica.LogEndOffset = int32(q.Node), q.Directory, q.LogEnd
	if !q.Heard.IsZero() {
		replica.LastFetchTimestamp = q.Heard.UnixMilli()
		if q.LogEnd >= committed {
			replica.LastCaughtUpTimestamp = q.Heard.UnixMilli()
		}
	}
	return replica
}

// handleAddRaftVoter allows a node that was removed from the metadata quorum to vote again (KIP-853).
func handleAddRaftVoter(a *API, r *request) {
	req := r.body.(*kmsg.AddRaftVoterRequest)
	if id := req.ClusterID; id != nil && *id != a.Image().ClusterID() {
		resp := kmsg.NewPtrAddRaftVoterResponse()
		resp.ErrorCode, resp.ErrorMessage = kafka.InconsistentClusterID.Code(), message(fmt.Sprintf("this cluster has the id %s, not %s", a.Image().ClusterID(), *id))
		r.reply(resp)
		return
	}
	// A voter that was just removed still votes until the quorum has changed. It can be re-added in the meantime.
	if b := a.Image().Broker(kafka.NodeID(req.VoterID)); a.isVoter(req.VoterID) && b != nil && !b.ExcludedFromQuorum {
		resp := kmsg.NewPtrAddRaftVoterResponse()
		resp.ErrorCode, resp.ErrorMessage = kafka.DuplicateVoter.Code(), message(fmt.Sprintf("node %d is already a voter", req.VoterID))
		r.reply(resp)
		return
	}
	a.Controller.AddRaftVoter(req, func(resp *kmsg.AddRaftVoterResponse) { r.replyApplied(resp) })
}

// isVoter reports whether a node votes in the metadata quorum.
func (a *API) isVoter(id int32) bool {
	return slices.ContainsFunc(a.Quorum().Voters, func(v QuorumReplica) bool { return int32(v.Node) == id })
}

// handleRemoveRaftVoter removes a node from the metadata quorum (KIP-853). Another node takes its place if one is
// available.
func handleRemoveRaftVoter(a *API, r *request) {
	req := r.body.(*kmsg.RemoveRaftVoterRequest)
	if id := req.ClusterID; id != nil && *id != a.Image().ClusterID() {
		resp := kmsg.NewPtrRemoveRaftVoterResponse()
		resp.ErrorCode, resp.ErrorMessage = kafka.InconsistentClusterID.Code(), message(fmt.Sprintf("this cluster has the id %s, not %s", a.Image().ClusterID(), *id))
		r.reply(resp)
		return
	}
	if a.Controller.Active() && !a.isVoter(req.VoterID) {
		resp := kmsg.NewPtrRemoveRaftVoterResponse()
		resp.ErrorCode, resp.ErrorMessage = kafka.VoterNotFound.Code(), message(fmt.Sprintf("node %d is not a voter", req.VoterID))
		r.reply(resp)
		return
	}
	a.Controller.RemoveRaftVoter(req, func(resp *kmsg.RemoveRaftVoterResponse) { r.replyApplied(resp) })
}

// handleUnregisterController ends a node's role as a controller (KIP-1312). A node has a single registration for its
// broker and controller roles. That registration must stay, because the node remains a broker. So the request only
// excludes the node from the metadata quorum, until an AddRaftVoter request admits the node again.
func handleUnregisterController(a *API, r *request) {
	id := r.body.(*kmsg.UnregisterControllerRequest).ControllerID
	if a.Controller.Active() && kafka.NodeID(id) == a.Node {
		r.reply(&kmsg.UnregisterControllerResponse{ErrorCode: kafka.InvalidRequest.Code(),
			ErrorMessage: message(fmt.Sprintf("node %d is the active controller; remove it as a voter first", id))})
		return
	}
	remove := &kmsg.RemoveRaftVoterRequest{VoterID: id}
	a.Controller.RemoveRaftVoter(remove, func(removed *kmsg.RemoveRaftVoterResponse) {
		resp := &kmsg.UnregisterControllerResponse{ErrorCode: removed.ErrorCode, ErrorMessage: removed.ErrorMessage}
		if resp.ErrorCode == kafka.VoterNotFound.Code() {
			resp.ErrorCode = kafka.ControllerIDNotRegistered.Code()
		}
		r.replyApplied(resp)
	})
}

// handleRaft receives a message from another member of the metadata quorum.
func handleRaft(a *API, r *request) {
	req := r.body.(*wire.RaftRequest)
	response := a.Raft.Receive(req)
	if response.ErrorCode == kafka.None.Code() {
		r.session.member = req.From
	}
	r.reply(response)
}

// handleFetchMetadata returns committed metadata to nodes that do not receive it through raft, such as quorum
// observers.
func handleFetchMetadata(a *API, r *request) {
	a.Raft.FetchMetadata(r.body.(*wire.FetchMetadataRequest), func(resp *wire.FetchMetadataResponse) { r.reply(resp) })
}
