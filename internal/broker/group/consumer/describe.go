package consumer

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// describeConsumerGroup describes a group for ConsumerGroupDescribe.
func (m *Machine) describeConsumerGroup(id string) kmsg.ConsumerGroupDescribeResponseGroup {
	g, ok := m.Group(id).(*consumerGroup)
	if !ok {
		why := "Group %s not found."
		if m.Group(id) != nil {
			why = "Group %s is not a consumer group."
		}
		return consumerDescribeFailed(id, kafka.GroupIDNotFound, fmt.Sprintf(why, id))
	}
	resp := kmsg.NewConsumerGroupDescribeResponseGroup()
	resp.Group, resp.State, resp.Epoch, resp.AssignmentEpoch, resp.AssignorName = g.id, g.state(), g.epoch, g.assignmentEpoch, g.assignor()
	for _, id := range g.memberIDs() {
		resp.Members = append(resp.Members, g.describeMember(g.members[id]))
	}
	return resp
}

func (g *consumerGroup) describeMember(m *consumerMember) kmsg.ConsumerGroupDescribeResponseGroupMember {
	d := kmsg.NewConsumerGroupDescribeResponseGroupMember()
	d.MemberID, d.InstanceID, d.RackID, d.MemberEpoch = m.id, member.Nullable(m.instanceID), member.Nullable(m.rackID), m.epoch
	d.ClientID, d.ClientHost = m.clientID, m.clientHost
	d.SubscribedTopics, d.SubscribedTopicRegex = m.subscription.names, &m.subscription.regex
	d.Assignment = g.describePartitions(withoutEpochs(sortOwned(append(m.assigned[:len(m.assigned):len(m.assigned)], m.revoking...))))
	d.TargetAssignment = g.describePartitions(m.target)
	if d.MemberType = 1; m.classic != nil {
		d.MemberType = 0
	}
	return d
}

// describePartitions returns sorted partitions in the format of ConsumerGroupDescribe. It omits deleted topics.
func (g *consumerGroup) describePartitions(all []assign.Partition) kmsg.Assignment {
	a := kmsg.NewAssignment()
	for _, partitions := range member.ByTopic(all) {
		name, ok := g.machine.Topics.NameOf(partitions[0].Topic)
		if !ok {
			continue
		}
		t := kmsg.NewAssignmentTopicPartition()
		t.TopicID, t.Topic = partitions[0].Topic, name
		for _, p := range partitions {
			t.Partitions = append(t.Partitions, p.Number)
		}
		a.TopicPartitions = append(a.TopicPartitions, t)
	}
	return a
}

func consumerDescribeFailed(id string, code kafka.ErrorCode, why string) kmsg.ConsumerGroupDescribeResponseGroup {
	resp := kmsg.NewConsumerGroupDescribeResponseGroup()
	resp.Group, resp.ErrorCode, resp.ErrorMessage = strings.Clone(id), code.Code(), member.Nullable(why)
	return resp
}
