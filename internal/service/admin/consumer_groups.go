package admin

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
)

// consumerGroup describes a group that uses the consumer protocol (KIP-848). Kafka's DescribeGroups API only describes
// classic groups.
func (c *GroupClient) consumerGroup(ctx context.Context, name string) (Group, error) {
	groups, err := c.admin.DescribeConsumerGroups(ctx, name)
	if err != nil {
		return Group{}, err
	}
	described := groups[name]
	if described.Err != nil {
		return Group{}, described.Err
	}
	return c.withOffsets(ctx, described, "consumer")
}

// withOffsets adds the offsets and the lag to the description of a consumer group or a streams group.
func (c *GroupClient) withOffsets(ctx context.Context, described kadm.DescribedConsumerGroup, kind string) (Group, error) {
	name := described.Group
	offsets, err := c.admin.FetchOffsets(ctx, name)
	if err != nil {
		return Group{}, err
	}
	members := make([]kadm.DescribedGroupMember, len(described.Members))
	owners, counts := map[TopicPartition]*kadm.DescribedGroupMember{}, map[string]int{}
	for i, m := range described.Members {
		members[i] = kadm.DescribedGroupMember{MemberID: m.MemberID, InstanceID: m.InstanceID, ClientID: m.ClientID, ClientHost: m.ClientHost}
		m.Assignment.Each(func(topic string, number int32) {
			owners[TopicPartition{Topic: topic, Partition: number}] = &members[i]
			counts[m.MemberID]++
			if _, ok := offsets.Lookup(topic, number); !ok {
				offsets.Add(kadm.OffsetResponse{Offset: kadm.Offset{Topic: topic, Partition: number, At: -1}})
			}
		})
	}
	lag, err := c.lagOf(ctx, offsets)
	if err != nil {
		return Group{}, err
	}
	for topic, partitions := range lag {
		for number, l := range partitions {
			l.Member = owners[TopicPartition{Topic: topic, Partition: number}]
			partitions[number] = l
		}
	}
	g := groupOf(kadm.DescribedGroupLag{Group: name, Coordinator: described.Coordinator, State: described.State,
		ProtocolType: kind,
		Protocol:     described.AssignorName, Members: members, Lag: lag})
	g.NewProtocol = true
	for i := range g.Members {
		g.Members[i].Partitions = counts[g.Members[i].Member]
	}
	return g, nil
}

// lagOf returns how far each offset lags behind the end of its partition.
func (c *GroupClient) lagOf(ctx context.Context, offsets kadm.OffsetResponses) (kadm.GroupLag, error) {
	topics := offsets.Offsets().TopicsSet().Topics()
	if len(topics) == 0 {
		return nil, nil
	}
	starts, err := c.admin.ListStartOffsets(ctx, topics...)
	if err != nil && ignorePartialFailure(err) != nil {
		return nil, err
	}
	ends, err := c.admin.ListEndOffsets(ctx, topics...)
	if err != nil && ignorePartialFailure(err) != nil {
		return nil, err
	}
	return kadm.CalculateGroupLagWithStartOffsets(kadm.DescribedGroup{State: "Empty"}, offsets, starts, ends), nil
}
