package streams

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/broker/group/member"
)

// assignorName is the name of the only assignor for streams groups.
const assignorName = "sticky"

func (g *streamsGroup) describe() kmsg.StreamsGroupDescribeResponseGroup {
	resp := kmsg.NewStreamsGroupDescribeResponseGroup()
	resp.Group, resp.State, resp.Epoch, resp.AssignmentEpoch = g.id, g.state(), g.epoch, g.assignmentEpoch
	resp.AssignorName = kmsg.StringPtr(assignorName)
	if g.topology != nil {
		resp.Topology = g.layoutOf(g.topology).describe()
	}
	for _, id := range g.memberIDs() {
		resp.Members = append(resp.Members, g.members[id].describe())
	}
	return resp
}

// describe describes the topology. If it is ready, the internal topics have their actual partition counts.
func (l *layout) describe() *kmsg.StreamsGroupDescribeResponseGroupTopology {
	internal := func(topics []kmsg.TopicInfo) []kmsg.TopicInfo {
		topics = slices.Clone(topics)
		for i := 0; i < len(topics) && l.ready(); i++ {
			topics[i].NumPartitions = l.internal[topics[i].Topic]
		}
		slices.SortStableFunc(topics, func(a, b kmsg.TopicInfo) int { return strings.Compare(a.Topic, b.Topic) })
		return topics
	}
	t := &kmsg.StreamsGroupDescribeResponseGroupTopology{Epoch: l.Epoch,
		Subtopologies: []kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{}}
	for _, s := range l.Subtopologies {
		t.Subtopologies = append(t.Subtopologies, kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{
			SubtopologyID: s.SubtopologyID, SourceTopics: member.SortNames(s.SourceTopics),
			RepartitionSinkTopics:   member.SortNames(s.RepartitionSinkTopics),
			StateChangelogTopics:    internal(s.StateChangelogTopics),
			RepartitionSourceTopics: internal(s.RepartitionSourceTopics),
		})
	}
	return t
}

func (m *streamsMember) describe() kmsg.StreamsGroupDescribeResponseGroupMember {
	d := kmsg.NewStreamsGroupDescribeResponseGroupMember()
	d.MemberID, d.MemberEpoch, d.InstanceID, d.RackID = m.id, m.epoch, member.Nullable(m.instanceID), member.Nullable(m.rackID)
	d.ClientID, d.ClientHost, d.TopologyEpoch, d.ProcessID = m.clientID, m.clientHost, m.topologyEpoch, m.processID
	if e := m.endpoint; e.set {
		d.UserEndpoint = &kmsg.StreamsGroupDescribeResponseGroupMemberUserEndpoint{Host: e.host, Port: e.port}
	}
	for _, t := range decodePairs(m.clientTags) {
		d.ClientTags = append(d.ClientTags,
			kmsg.StreamsGroupDescribeResponseGroupMemberClientTag{Key: t.Key, Value: t.Value})
	}
	d.TaskOffsets, d.TaskEndOffsets = describeOffsets(m.offsets), describeOffsets(m.endOffsets)
	d.Assignment, d.TargetAssignment = m.assigned.describe(), m.target.describe()
	return d
}

func (s taskSet) describe() kmsg.StreamsAssignment {
	return kmsg.StreamsAssignment{ActiveTasks: s.list(active), StandbyTasks: s.list(standby),
		WarmupTasks: s.list(warmup)}
}

func describeOffsets(offsets []assign.TaskOffset) (described []kmsg.TaskOffset) {
	for _, o := range offsets {
		described = append(described,
			kmsg.TaskOffset{SubtopologyID: o.Subtopology, Partition: o.Partition, Offset: o.Offset})
	}
	return described
}

type (
	endpointPartitions = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint
	activePartitions   = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointActivePartition
	standbyPartitions  = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointStandbyPartition
)

// endpointsChanged makes the members fetch the endpoints again.
func (g *streamsGroup) endpointsChanged() {
	g.endpointEpoch++
	g.endpoints = nil
}

// describeEndpoints returns the input partitions of each member that has an endpoint. Members use this information to
// route interactive queries. All responses share the result.
func (g *streamsGroup) describeEndpoints() []endpointPartitions {
	if g.endpoints != nil || g.topology == nil {
		return g.endpoints
	}
	l, size := g.layoutOf(g.topology), int64(0)
	g.endpoints = []endpointPartitions{}
	for _, id := range g.memberIDs() {
		m := g.members[id]
		if !m.endpoint.set {
			continue
		}
		e := endpointPartitions{UserEndpoint: kmsg.Endpoint{Host: m.endpoint.host, Port: m.endpoint.port},
			ActivePartitions: l.inputsOfTasks(m.assigned.list(active))}
		size += int64(len(m.endpoint.host)) + inputsSize(e.ActivePartitions)
		copies := l.inputsOfTasks(append(m.assigned.list(standby), m.assigned.list(warmup)...))
		for _, p := range copies {
			e.StandbyPartitions = append(e.StandbyPartitions, standbyPartitions(p))
		}
		size += inputsSize(copies)
		g.endpoints = append(g.endpoints, e)
	}
	g.Use(size - g.endpointBytes.Swap(size))
	return g.endpoints
}

// inputsOfTasks returns the partitions that tasks read. It returns nothing while the topics are not ready.
func (l *layout) inputsOfTasks(tasks []kmsg.TaskIDs) (inputs []activePartitions) {
	for _, ids := range tasks {
		i, ok := l.find(ids.SubtopologyID)
		if !ok || !l.ready() {
			continue
		}
		for topic := range inputsOf(&l.Subtopologies[i]) {
			if n, _ := slices.BinarySearch(ids.Partitions, l.existing[topic]); n > 0 {
				inputs = append(inputs, activePartitions{Topic: topic, Partitions: ids.Partitions[:n]})
			}
		}
	}
	return inputs
}

func inputsSize(inputs []activePartitions) (size int64) {
	for _, p := range inputs {
		size += int64(member.OwnedBytes + len(p.Topic) + 4*len(p.Partitions))
	}
	return size
}
