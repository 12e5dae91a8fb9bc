package monitor

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// groupParts is a group that is being put together from several responses.
type groupParts struct {
	diagnose.Group
	owners     map[diagnose.PartitionID]string // member ids
	committed  map[diagnose.PartitionID]int64  // nil until the coordinator has answered
	unfinished map[diagnose.PartitionID]int64  // see diagnose.Cursor
	topics     map[string]bool                 // the existing topics that the group reads
}

// groups finds the groups that a node coordinates.
func (c *collection) groups(ctx context.Context, n *diagnose.Node) {
	listed := ask[*kmsg.ListGroupsResponse](ctx, c, diagnose.PartGroups, n.ID, kmsg.NewPtrListGroupsRequest())
	if listed == nil {
		return
	}
	c.accepts(diagnose.PartGroups, n.ID, listed.ErrorCode) // a coordinator that is loading still lists some groups
	admin.EachBatch(listed.Groups, func(batch []kmsg.ListGroupsResponseGroup) { c.describeGroups(ctx, n, batch) })
}

// describeGroups finds the members and the offsets of some of a node's groups.
func (c *collection) describeGroups(ctx context.Context, n *diagnose.Node, batch []kmsg.ListGroupsResponseGroup) {
	parts := map[string]*groupParts{}
	var classic, consumer, streams, share []string
	for _, l := range batch {
		g := &groupParts{Group: diagnose.Group{Name: l.Group, State: l.GroupState, Type: typeOf(l), Coordinator: n.ID},
			owners: map[diagnose.PartitionID]string{}, topics: map[string]bool{}}
		switch parts[l.Group] = g; {
		case g.Type == admin.ShareType:
			share = append(share, l.Group)
		case g.State == "Empty":
		case g.Type == "streams":
			streams = append(streams, l.Group)
		case g.Type == "consumer":
			consumer = append(consumer, l.Group)
		default:
			classic = append(classic, l.Group)
		}
	}
	if !c.classicMembers(ctx, n.ID, classic, parts) || !c.consumerMembers(ctx, n.ID, consumer, parts) ||
		!c.streamsMembers(ctx, n.ID, streams, parts) || !c.shareMembers(ctx, n.ID, share, parts) {
		return
	}
	c.commits(ctx, n.ID, parts)
	c.shareOffsets(ctx, n.ID, share, parts)
	c.mu.Lock()
	for _, g := range parts {
		if g.committed != nil && g.Name != wire.ConnectGroup {
			c.parts[g.Name] = g
		}
	}
	c.mu.Unlock()
}

func typeOf(l kmsg.ListGroupsResponseGroup) string {
	switch kind := strings.ToLower(l.GroupType); {
	case kind != "" && kind != "classic":
		return kind
	case l.ProtocolType == "":
		return "offsets"
	case l.ProtocolType == "consumer":
		return "classic"
	}
	return l.ProtocolType
}

func (g *groupParts) addMember(id string, instance *string, client, host string) {
	m := diagnose.Member{ID: id, Name: cmp.Or(client, id), Client: client, Host: strings.TrimPrefix(host, "/")}
	if instance != nil {
		if m.Name = *instance; strings.Trim(m.Name, "0123456789") == "" { // a bare number would not read as a name
			m.Name = client + "-" + m.Name
		}
	}
	g.Members = append(g.Members, m)
}

// maxAssigned limits the number of assigned partitions in a snapshot, and that of partitions without a commit. In classic groups, clients write the assignments
// and can make them arbitrarily large, and each assigned partition takes a hundred times more memory here than in the
// coordinator.
const maxAssigned = 200_000

func (c *collection) assign(g *groupParts, member, topic string, partitions []int32) {
	for _, number := range partitions {
		if c.Partition(topic, number) != nil && c.assigned.Add(1) <= maxAssigned {
			g.owners[diagnose.PartitionID{Topic: topic, Partition: number}] = member
		}
	}
}

// subscribe notes that a group reads topics.
func (c *collection) subscribe(g *groupParts, topics ...string) {
	for _, name := range topics {
		if t := c.Topic(name); t != nil {
			g.topics[t.Name] = true
		}
	}
}

func (c *collection) classicMembers(ctx context.Context, node int32, names []string,
	parts map[string]*groupParts) bool {
	if len(names) == 0 {
		return true
	}
	response := ask[*kmsg.DescribeGroupsResponse](ctx, c, diagnose.PartGroups, node, &kmsg.DescribeGroupsRequest{Groups: names})
	if response == nil {
		return false
	}
	for _, d := range response.Groups {
		if g := parts[d.Group]; g != nil && c.accepts(diagnose.PartGroups, node, d.ErrorCode) {
			g.State, g.Assignor = d.State, d.Protocol
			for _, m := range d.Members {
				g.addMember(m.MemberID, m.InstanceID, m.ClientID, m.ClientHost)
				var joined kmsg.ConsumerMemberMetadata
				if d.ProtocolType == "consumer" && joined.ReadFrom(m.ProtocolMetadata) == nil {
					c.subscribe(g, joined.Topics...)
				}
				var assigned kmsg.ConsumerMemberAssignment
				if d.ProtocolType == "consumer" && assigned.ReadFrom(m.MemberAssignment) == nil {
					for _, t := range assigned.Topics {
						c.assign(g, m.MemberID, t.Topic, t.Partitions)
					}
				}
			}
		}
	}
	return true
}

func (c *collection) consumerMembers(ctx context.Context, node int32, names []string,
	parts map[string]*groupParts) bool {
	if len(names) == 0 {
		return true
	}
	request := &kmsg.ConsumerGroupDescribeRequest{Groups: names}
	response := ask[*kmsg.ConsumerGroupDescribeResponse](ctx, c, diagnose.PartGroups, node, request)
	if response == nil {
		return false
	}
	for _, d := range response.Groups {
		if g := parts[d.Group]; g != nil && c.accepts(diagnose.PartGroups, node, d.ErrorCode) {
			g.State, g.Assignor = d.State, d.AssignorName
			for _, m := range d.Members {
				g.addMember(m.MemberID, m.InstanceID, m.ClientID, m.ClientHost)
				c.subscribe(g, m.SubscribedTopics...)
				for _, t := range m.Assignment.TopicPartitions {
					c.assign(g, m.MemberID, t.Topic, t.Partitions)
				}
			}
		}
	}
	return true
}

// streamsMembers treats the source partitions of a member's active tasks as its partitions.
func (c *collection) streamsMembers(ctx context.Context, node int32, names []string,
	parts map[string]*groupParts) bool {
	if len(names) == 0 {
		return true
	}
	request := &kmsg.StreamsGroupDescribeRequest{Groups: names}
	response := ask[*kmsg.StreamsGroupDescribeResponse](ctx, c, diagnose.PartGroups, node, request)
	if response == nil {
		return false
	}
	for _, d := range response.Groups {
		g, sources := parts[d.Group], map[string][]string{}
		if g == nil || !c.accepts(diagnose.PartGroups, node, d.ErrorCode) {
			continue
		}
		for _, s := range cmp.Or(d.Topology, &kmsg.StreamsGroupDescribeResponseGroupTopology{}).Subtopologies {
			for _, t := range s.RepartitionSourceTopics {
				s.SourceTopics = append(s.SourceTopics, t.Topic)
			}
			sources[s.SubtopologyID] = s.SourceTopics
		}
		g.State = d.State
		for _, m := range d.Members {
			g.addMember(m.MemberID, m.InstanceID, m.ClientID, m.ClientHost)
			for _, tasks := range m.Assignment.ActiveTasks {
				for _, topic := range sources[tasks.SubtopologyID] {
					c.assign(g, m.MemberID, topic, tasks.Partitions)
				}
			}
		}
	}
	return true
}

// shareMembers adds the members of share groups. It records no partition owners, because several members can read the
// same partition.
func (c *collection) shareMembers(ctx context.Context, node int32, names []string, parts map[string]*groupParts) bool {
	if len(names) == 0 {
		return true
	}
	request := &kmsg.ShareGroupDescribeRequest{GroupIDs: names}
	response := ask[*kmsg.ShareGroupDescribeResponse](ctx, c, diagnose.PartGroups, node, request)
	if response == nil {
		return false
	}
	for _, d := range response.Groups {
		if g := parts[d.GroupID]; g != nil && c.accepts(diagnose.PartGroups, node, d.ErrorCode) {
			g.State = d.GroupState
			for i, m := range d.Members {
				g.addMember(m.MemberID, nil, m.ClientID, m.ClientHost)
				for _, t := range m.Assignment.TopicPartitions {
					g.Members[i].Partitions += len(t.Partitions)
				}
			}
		}
	}
	return true
}

// shareOffsets finds the start offsets of share groups, which take the place of committed offsets.
func (c *collection) shareOffsets(ctx context.Context, node int32, names []string, parts map[string]*groupParts) {
	if len(names) == 0 {
		return
	}
	request := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	for _, name := range names {
		request.Groups = append(request.Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: name})
	}
	response := ask[*kmsg.DescribeShareGroupOffsetsResponse](ctx, c, diagnose.PartGroups, node, request)
	if response == nil {
		return
	}
	for _, answer := range response.Groups {
		g := parts[answer.GroupID]
		if g == nil || !c.accepts(diagnose.PartGroups, node, answer.ErrorCode) {
			continue
		}
		g.committed, g.unfinished = map[diagnose.PartitionID]int64{}, map[diagnose.PartitionID]int64{}
		for _, t := range answer.Topics {
			c.subscribe(g, t.Topic)
			for _, p := range t.Partitions {
				id := diagnose.PartitionID{Topic: t.Topic, Partition: p.Partition}
				if c.accepts(diagnose.PartGroups, node, p.ErrorCode) && p.StartOffset >= 0 {
					g.committed[id], g.unfinished[id] = p.StartOffset, p.Lag
				}
			}
		}
	}
}

// commits finds the committed offsets. It needs Kafka 3.0 or later, which answers for many groups at once (KIP-709).
func (c *collection) commits(ctx context.Context, node int32, parts map[string]*groupParts) {
	request := kmsg.NewPtrOffsetFetchRequest()
	for name, g := range parts {
		if g.Type != admin.ShareType {
			one := kmsg.NewOffsetFetchRequestGroup()
			one.Group = name
			request.Groups = append(request.Groups, one)
		}
	}
	if len(request.Groups) == 0 {
		return
	}
	response := ask[*kmsg.OffsetFetchResponse](ctx, c, diagnose.PartGroups, node, request)
	if response == nil {
		return
	}
	for _, answer := range response.Groups {
		g := parts[answer.Group]
		if g == nil || !c.accepts(diagnose.PartGroups, node, answer.ErrorCode) {
			continue
		}
		g.committed = map[diagnose.PartitionID]int64{}
		for _, t := range answer.Topics {
			for _, p := range t.Partitions {
				if c.accepts(diagnose.PartGroups, node, p.ErrorCode) && p.Offset >= 0 {
					g.committed[diagnose.PartitionID{Topic: cmp.Or(t.Topic, c.names[t.TopicID]), Partition: p.Partition}] = p.Offset
				}
			}
		}
	}
}

// assembleGroups adds the groups to the snapshot, including those of sinks that have not started.
func (c *collection) assembleGroups(connectors []diagnose.Connector) {
	unstarted := map[string]bool{}
	for _, one := range connectors {
		reads, name := one.Reads(), diagnose.SinkGroupPrefix+one.Name
		if reads == nil {
			continue
		}
		if c.parts[name] == nil {
			unstarted[name], c.parts[name] = true, &groupParts{Group: diagnose.Group{Name: name},
				committed: map[diagnose.PartitionID]int64{}, topics: map[string]bool{}}
		}
		for _, t := range c.Topics {
			if reads(t.Name) {
				c.parts[name].topics[t.Name] = true
			}
		}
	}
	room := maxAssigned
	for _, name := range slices.Sorted(maps.Keys(c.parts)) {
		g := c.parts[name]
		if c.addUncommitted(g, &room); unstarted[name] {
			c.Unstarted = append(c.Unstarted, g.assemble(&c.Snapshot))
		} else {
			c.Groups = append(c.Groups, g.assemble(&c.Snapshot))
		}
	}
}

// addUncommitted adds the partitions of a group's topics in which it has no commit. room is how many may still be added.
func (c *collection) addUncommitted(g *groupParts, room *int) {
	for id := range g.owners {
		c.subscribe(g, id.Topic)
	}
	for id := range g.committed {
		c.subscribe(g, id.Topic)
	}
	for _, name := range slices.Sorted(maps.Keys(g.topics)) {
		for number := range c.Topic(name).Partitions {
			id := diagnose.PartitionID{Topic: name, Partition: int32(number)}
			if _, ok := g.committed[id]; ok {
				continue
			} else if g.Incomplete = *room == 0; g.Incomplete {
				return
			}
			g.committed[id] = diagnose.Unknown
			*room--
		}
	}
}

// assemble returns the group with its positions. It does not fill in their lag.
func (g *groupParts) assemble(s *diagnose.Snapshot) diagnose.Group {
	slices.SortStableFunc(g.Members, func(a, b diagnose.Member) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID))
	})
	members, uses := map[string]*diagnose.Member{}, map[string]int{}
	for i := range g.Members {
		m := &g.Members[i]
		members[m.ID] = m
		uses[m.Name]++
	}
	for _, m := range members {
		if uses[m.Name] > 1 {
			m.Name = fmt.Sprintf("%s-%s", m.Name, m.ID[max(len(m.ID)-4, 0):])
		}
		m.Name = diagnose.Clip(m.Name, 100)
	}
	g.Positions = make([]diagnose.Position, 0, len(g.committed))
	for id, offset := range g.committed {
		if s.Partition(id.Topic, id.Partition) != nil {
			p := diagnose.Position{Topic: id.Topic, Partition: id.Partition, Committed: offset,
				Member: members[g.owners[id]], Unfinished: g.unfinished[id]}
			if g.Positions = append(g.Positions, p); p.Member != nil {
				p.Member.Partitions++
			}
		}
	}
	slices.SortFunc(g.Positions, func(a, b diagnose.Position) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return g.Group
}
