package streams

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func (s *Service) checkStreamsEnabled() error {
	if !s.config.Enabled() {
		return kafka.Errorf(kafka.UnsupportedVersion, "Streams groups are disabled. Raise the streams.version feature, and "+
			"include streams in group.coordinator.rebalance.protocols.")
	}
	return nil
}

// StreamsGroupHeartbeat lets a member join, stay in or leave a streams group (KIP-1071). c.Creator must be set.
func (s *Service) StreamsGroupHeartbeat(
	c Client, req *kmsg.StreamsGroupHeartbeatRequest, reply func(*kmsg.StreamsGroupHeartbeatResponse),
) {
	fail := func(err error) {
		resp := kmsg.NewPtrStreamsGroupHeartbeatResponse()
		resp.ErrorCode, resp.ErrorMessage = kafka.ErrorFields(err)
		resp.Status = []status{}
		reply(resp)
	}
	var t *topology
	err := s.checkStreamsEnabled()
	if err == nil {
		err = checkTopics(req.Topology)
	}
	if err == nil {
		err = checkStreamsHeartbeat(c, req)
	}
	if err == nil && req.Topology != nil {
		t, err = parseTopology(req.Topology)
	}
	if err != nil {
		fail(err)
		return
	}
	s.decide.OrFail(req.Group, func(m *Machine, d *decision) (err error) {
		var resp *kmsg.StreamsGroupHeartbeatResponse
		if req.MemberEpoch < member.JoinEpoch {
			resp, err = m.leaveStreamsGroup(d, req)
		} else {
			resp, err = m.streamsHeartbeat(d, c, req, t)
		}
		if err == nil {
			member.WhenCommitted(d, func() { reply(resp) }, fail)
		}
		return err
	}, fail)
}

// checkStreamsHeartbeat checks the fields of a heartbeat, apart from the content of its topology.
func checkStreamsHeartbeat(c Client, req *kmsg.StreamsGroupHeartbeatRequest) error {
	isEmpty := func(field *string) bool { return field != nil && *field == "" }
	joins, why := req.MemberEpoch == member.JoinEpoch, ""
	lists := [][]kmsg.TaskIDs{req.ActiveTasks, req.StandbyTasks, req.WarmupTasks}
	switch {
	case req.MemberID == "":
		why = "MemberId can't be empty."
	case req.Group == "":
		why = "GroupId can't be empty."
	case isEmpty(req.InstanceID):
		why = "InstanceId can't be empty."
	case isEmpty(req.RackID):
		why = "RackId can't be empty."
	case joins && req.RebalanceTimeoutMillis == -1:
		why = "RebalanceTimeoutMs must be provided in first request."
	case joins && slices.ContainsFunc(lists, func(l []kmsg.TaskIDs) bool { return l == nil || len(l) > 0 }):
		why = "ActiveTasks, StandbyTasks and WarmupTasks must be empty when (re-)joining."
	case joins && req.Topology == nil:
		why = "Topology must be non-null when (re-)joining."
	case req.MemberEpoch == member.LeaveStaticEpoch && req.InstanceID == nil:
		why = "InstanceId can't be null."
	case req.MemberEpoch < member.LeaveStaticEpoch:
		why = "MemberEpoch is invalid."
	case slices.ContainsFunc(lists, func(l []kmsg.TaskIDs) bool { return (l == nil) != (req.ActiveTasks == nil) }):
		why = "If one task-type is non-null, all must be non-null."
	case !joins && req.Topology != nil:
		why = "Topology can only be provided when (re-)joining."
	default:
		return checkStreamsHeartbeatSize(c, req)
	}
	return kafka.Errorf(kafka.InvalidRequest, "%s", why)
}

// maxClientTagBytes limits the total size of a member's client tags.
const maxClientTagBytes = 4 << 10

func checkStreamsHeartbeatSize(c Client, req *kmsg.StreamsGroupHeartbeatRequest) error {
	ids := []string{c.ID, req.MemberID, member.Optional(req.InstanceID), member.Optional(req.RackID), member.Optional(req.ProcessID)}
	if req.UserEndpoint != nil {
		ids = append(ids, req.UserEndpoint.Host)
	}
	if code := member.CheckIDs(req.Group, ids...); code != kafka.None {
		return kafka.Errorf(code, "An id or the endpoint is invalid or longer than %d bytes.", member.MaxIDBytes)
	}
	size := 0
	for _, t := range req.ClientTags {
		size += len(t.Key) + len(t.Value) + 3
	}
	if size > maxClientTagBytes {
		return kafka.Errorf(kafka.InvalidRequest, "The client tags are longer than %d bytes.", maxClientTagBytes)
	}
	owned := 0
	for _, list := range [][]kmsg.TaskIDs{req.ActiveTasks, req.StandbyTasks, req.WarmupTasks} {
		for _, ids := range list {
			owned += 1 + len(ids.Partitions)
		}
	}
	if max(owned, len(req.TaskOffsets), len(req.TaskEndOffsets)) > 2*maxInputs+maxSubtopologies {
		return kafka.Errorf(kafka.InvalidRequest, "The request has more tasks than a topology can have.")
	}
	for _, offsets := range [][]kmsg.TaskOffset{req.TaskOffsets, req.TaskEndOffsets} {
		seen := make(map[assign.Task]bool, len(offsets))
		for _, o := range offsets {
			task := assign.Task{Subtopology: o.SubtopologyID, Partition: o.Partition}
			if len(task.Subtopology) > maxSubtopologyID || seen[task] {
				return kafka.Errorf(kafka.InvalidRequest, "The offset of task %.100s_%d is repeated, or its subtopology id "+
					"is too long.", task.Subtopology, task.Partition)
			}
			seen[task] = true
		}
	}
	return nil
}

// EndpointsSize estimates the size of a group's endpoints. It may be called from any goroutine.
func (m *Machine) EndpointsSize(id string) int64 {
	if g, ok := m.Peek(id).(*streamsGroup); ok {
		return g.endpointBytes.Load()
	}
	return 0
}

// descriptionNotStored is the status that means that the broker has not stored a topology description (KIP-1331).
const descriptionNotStored = 1

// StreamsGroupDescribe describes streams groups, their topologies and their members.
func (s *Service) StreamsGroupDescribe(
	req *kmsg.StreamsGroupDescribeRequest, reply func(*kmsg.StreamsGroupDescribeResponse),
) {
	statemachine.Gather(len(req.Groups), func(i int, done func(kmsg.StreamsGroupDescribeResponseGroup)) {
		fail := func(err error) {
			resp := kmsg.NewStreamsGroupDescribeResponseGroup()
			resp.Group = req.Groups[i]
			resp.ErrorCode, resp.ErrorMessage = kafka.ErrorFields(err)
			done(resp)
		}
		if err := s.checkStreamsEnabled(); err != nil {
			fail(err)
			return
		}
		s.decide.OrFail(req.Groups[i], func(m *Machine, d *decision) error {
			g, err := m.streamsGroup(req.Groups[i])
			if err == nil {
				resp := g.describe()
				if req.IncludeTopologyDescription {
					resp.TopologyDescriptionStatus = descriptionNotStored
				}
				member.WhenCommitted(d, func() { done(resp) }, fail)
			}
			return err
		}, fail)
	}, func(all []kmsg.StreamsGroupDescribeResponseGroup) {
		resp := kmsg.NewPtrStreamsGroupDescribeResponse()
		resp.Groups = all
		reply(resp)
	})
}

// StreamsEnabled reports whether there can be streams groups (KIP-1071).
func (s *Service) StreamsEnabled() bool { return s.checkStreamsEnabled() == nil }
