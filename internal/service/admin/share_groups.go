package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// ShareType is the Type of a share group (KIP-932).
const ShareType = "share"

// otherGroup describes a group that DescribeGroups does not know: a consumer protocol group, a streams group or a share
// group.
func (c *GroupClient) otherGroup(ctx context.Context, name string) (Group, error) {
	g, err := c.consumerGroup(ctx, name)
	if errors.Is(err, kerr.GroupIDNotFound) {
		g, err = c.streamsGroup(ctx, name)
		if err != nil && ctx.Err() == nil && !errors.Is(err, kerr.TopicAuthorizationFailed) && !kerr.IsRetriable(err) {
			return c.shareGroup(ctx, name) // not a streams group, or the brokers do not support streams groups
		}
	}
	return g, err
}

// shareGroup describes a share group. The Committed field of its offsets holds the start offset. Several members can
// read a partition, so the Member and Client fields list all of them, separated by commas.
func (c *GroupClient) shareGroup(ctx context.Context, name string) (Group, error) {
	groups, err := c.admin.DescribeShareGroups(ctx, name)
	described := groups[name]
	if err = cmp.Or(err, described.Err); err != nil {
		return Group{}, err
	}
	offsets, err := c.admin.DescribeShareGroupOffsets(ctx, name)
	if err = cmp.Or(err, offsets[name].Err); err != nil {
		return Group{}, err
	}
	g := Group{Group: name, State: described.GroupState, Type: ShareType, Assignor: described.Assignor,
		Coordinator: described.Coordinator.NodeID, Members: []Member{}, Offsets: []GroupOffset{}}
	readers := map[TopicPartition][]Member{}
	for _, m := range described.Members {
		one := Member{Member: m.MemberID, Client: m.ClientID, Host: strings.TrimPrefix(m.ClientHost, "/")}
		m.Assignment.Each(func(topic string, number int32) {
			readers[TopicPartition{Topic: topic, Partition: number}] = append(readers[TopicPartition{Topic: topic, Partition: number}], one)
			one.Partitions++
		})
		g.Members = append(g.Members, one)
	}
	for topic, partitions := range offsets[name].Offsets { // any order: sorted below
		for number, o := range partitions { // any order
			g.Offsets = append(g.Offsets, shareOffsetOf(o, readers[TopicPartition{Topic: topic, Partition: number}]))
		}
	}
	sortByPartition(g.Offsets, func(o GroupOffset) TopicPartition { return TopicPartition{Topic: o.Topic, Partition: o.Partition} })
	return g, nil
}

func shareOffsetOf(from kadm.ShareOffset, readers []Member) GroupOffset {
	o := GroupOffset{Topic: from.Topic, Partition: from.Partition, unfinished: from.Lag}
	switch {
	case from.Err != nil:
		o.Error = Explain(from.Err, "").Error()
	case from.StartOffset >= 0:
		o.Committed = &from.StartOffset
	}
	var members, clients []string
	for _, m := range readers {
		members, clients = append(members, m.Member), append(clients, m.Client)
	}
	slices.Sort(clients)
	o.Member, o.Client = strings.Join(members, ","), strings.Join(slices.Compact(clients), ",")
	return o
}

// resetShareGroup sets the start offsets of a share group, and creates the group if necessary.
func (c *GroupClient) resetShareGroup(ctx context.Context, name string, plan []OffsetReset) error {
	offsets := kadm.Offsets{}
	for _, p := range plan {
		offsets.AddOffset(p.Topic, p.Partition, p.After, -1)
	}
	answers, err := c.admin.AlterShareGroupOffsets(ctx, name, offsets)
	for _, p := range plan {
		err = cmp.Or(err, answers[p.Topic][p.Partition])
	}
	switch {
	case errors.Is(err, kerr.NonEmptyGroup):
		return Group{Group: name}.inUse()
	case err != nil:
		return fmt.Errorf("set the offsets of group %q: %w", name, Explain(err, ""))
	}
	return nil
}
