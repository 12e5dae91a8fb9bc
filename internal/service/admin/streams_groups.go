package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// StreamsType is the Type of streams groups (KIP-1071).
const StreamsType = "streams"

// streamsGroup describes a streams group. It reports the input partitions of each member's active tasks as that
// member's assigned partitions.
func (c *GroupClient) streamsGroup(ctx context.Context, name string) (Group, error) {
	coordinator := kit.NewCoordinator(c.kafka, name)
	resp, err := coordinator.Request(ctx, &kmsg.StreamsGroupDescribeRequest{Groups: []string{name}})
	if err != nil {
		return Group{}, err
	}
	groups := resp.(*kmsg.StreamsGroupDescribeResponse).Groups
	if len(groups) == 0 {
		return Group{}, kerr.GroupIDNotFound
	}
	d := groups[0]
	if err := kerr.ErrorForCode(d.ErrorCode); err != nil {
		return Group{}, err
	}
	described := kadm.DescribedConsumerGroup{Group: name, State: d.State}
	described.Coordinator.NodeID = coordinator.Node
	if d.AssignorName != nil {
		described.AssignorName = *d.AssignorName
	}
	inputs := streamsInputs(d.Topology)
	var topics []string
	for _, some := range inputs { // any order
		topics = append(topics, some...)
	}
	var existing kadm.TopicDetails
	if len(topics) > 0 {
		existing, err = c.admin.ListTopics(ctx, topics...)
	}
	// A user who may describe a query's group need not see its internal topics. The lag in them is then unknown.
	isOwned := func(topic string) bool { return auth.OwnedTopic(topic) != nil }
	hidesState := errors.Is(err, kerr.TopicAuthorizationFailed) && slices.ContainsFunc(topics, isOwned)
	if hidesState {
		existing, err = c.admin.ListTopics(ctx, slices.DeleteFunc(topics, isOwned)...)
	}
	if err != nil {
		return Group{}, err
	}
	for _, m := range d.Members {
		member := kadm.ConsumerGroupMember{MemberID: m.MemberID, InstanceID: m.InstanceID, ClientID: m.ClientID,
			ClientHost: m.ClientHost}
		for _, tasks := range m.Assignment.ActiveTasks {
			for _, topic := range inputs[tasks.SubtopologyID] {
				missing := func(n int32) bool { return int(n) >= len(existing[topic].Partitions) }
				if numbers := slices.DeleteFunc(slices.Clone(tasks.Partitions), missing); len(numbers) > 0 {
					member.Assignment.Add(topic, numbers...)
				}
			}
		}
		described.Members = append(described.Members, member)
	}
	g, err := c.withOffsets(ctx, described, StreamsType)
	g.LagUnknown = g.LagUnknown || hidesState
	addTasks(g.Members, d.Members)
	return g, err
}

// streamsInputs returns the topics that each subtopology reads, by subtopology id. t may be nil.
func streamsInputs(t *kmsg.StreamsGroupDescribeResponseGroupTopology) map[string][]string {
	if t == nil {
		return nil
	}
	inputs := map[string][]string{}
	for _, s := range t.Subtopologies {
		topics := slices.Clone(s.SourceTopics)
		for _, repartition := range s.RepartitionSourceTopics {
			topics = append(topics, repartition.Topic)
		}
		inputs[s.SubtopologyID] = topics
	}
	return inputs
}

func addTasks(members []Member, described []kmsg.StreamsGroupDescribeResponseGroupMember) {
	assignments := map[string]kmsg.StreamsAssignment{}
	for _, m := range described {
		assignments[m.MemberID] = m.Assignment
	}
	for i := range members {
		a := assignments[members[i].Member]
		members[i].Tasks, members[i].Standbys = taskNames(a.ActiveTasks), taskNames(a.StandbyTasks)
	}
}

// taskNames returns the names that Kafka Streams uses for tasks, such as 0_3.
func taskNames(tasks []kmsg.TaskIDs) (names []string) {
	for _, ids := range tasks {
		for _, n := range ids.Partitions {
			names = append(names, fmt.Sprintf("%s_%d", ids.SubtopologyID, n))
		}
	}
	return names
}
