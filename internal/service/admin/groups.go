package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
)

// ListedGroup is the group summary that GroupClient.List returns.
type ListedGroup struct {
	Group       string `json:"group"`
	State       string `json:"state"`
	Type        string `json:"type"` // protocol type: consumer, share, streams, connect, …
	Coordinator int32  `json:"coordinator"`
}

// List returns all groups, sorted by name. If some brokers do not respond, it returns the groups from the remaining
// brokers along with ErrIncomplete.
func (c *GroupClient) List(ctx context.Context) ([]ListedGroup, error) {
	groups, err := c.admin.ListGroups(ctx)
	if err != nil && ignorePartialFailure(err) != nil {
		return nil, err
	}
	if err != nil {
		err = ErrIncomplete
	} else {
		err = c.topics.checkCoordinators(ctx, diagnose.PartGroups)
	}
	list := []ListedGroup{}
	for _, g := range groups.Sorted() {
		list = append(list, ListedGroup{g.Group, g.State, g.ProtocolType, g.Coordinator})
	}
	return list, err
}

// Group is a group with its members, committed offsets and lag.
type Group struct {
	Group       string        `json:"group"`
	State       string        `json:"state"`
	Type        string        `json:"type"`
	Assignor    string        `json:"assignor"`
	Coordinator int32         `json:"coordinator"`
	Lag         int64         `json:"lag"`                   // total across the partitions where it is known
	LagUpTo     bool          `json:"lag_up_to,omitempty"`   // Lag is an upper bound
	LagUnknown  bool          `json:"lag_unknown,omitempty"` // the lag of some partitions is unknown
	Members     []Member      `json:"members"`
	Offsets     []GroupOffset `json:"offsets"`
	NewProtocol bool          `json:"-"` // the coordinator assigns the partitions (KIP-848, KIP-1071)

	reads func(topic string) bool // the topics of a sink connector; nil for other groups
}

// Member is a member of a group.
type Member struct {
	Member     string  `json:"member"`
	Instance   *string `json:"instance"` // nil for a dynamic member
	Client     string  `json:"client"`
	Host       string  `json:"host"`
	Partitions int     `json:"partitions"`
	// Tasks and Standbys are set only in streams groups.
	Tasks    []string `json:"tasks,omitempty"`
	Standbys []string `json:"standbys,omitempty"`
}

// GroupOffset is a group's position in a partition, and the member that consumes the partition.
type GroupOffset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Committed *int64 `json:"committed"` // nil if the group has committed nothing
	End       *int64 `json:"end"`
	Lag       *int64 `json:"lag"` // nil if it is unknown
	LagUpTo   bool   `json:"lag_up_to,omitempty"`
	Metadata  string `json:"metadata,omitempty"`
	Member    string `json:"member"`
	Client    string `json:"client"`
	Host      string `json:"host"`
	Error     string `json:"error,omitempty"`

	start      *int64 // the log start offset
	unfinished int64  // see diagnose.Cursor
}

// Describe returns a group. It fails with a NotFoundError if the group does not exist.
func (c *GroupClient) Describe(ctx context.Context, name string) (Group, error) {
	g, err := c.describeGroup(ctx, name)
	if err != nil {
		return g, err
	}
	groups := []Group{g}
	c.addSinks(ctx, groups)
	err = c.addLags(ctx, groups)
	return groups[0], err
}

// describeGroup is like Describe, but leaves out the lags.
func (c *GroupClient) describeGroup(ctx context.Context, name string) (Group, error) {
	lags, err := c.admin.Lag(ctx, name)
	if err != nil {
		return Group{}, err
	}
	g := lags[name]
	if errors.Is(g.Error(), kerr.GroupIDNotFound) {
		group, err := c.otherGroup(ctx, name)
		switch {
		case err == nil:
			return group, nil
		case ctx.Err() != nil, kerr.IsRetriable(err), errors.Is(err, kerr.GroupAuthorizationFailed),
			errors.Is(err, kerr.TopicAuthorizationFailed):
			return Group{}, fmt.Errorf("group %q: %w", name, Explain(err, ""))
		}
	}
	switch {
	case errors.Is(g.Error(), kerr.GroupIDNotFound), g.Error() == nil && g.State == "Dead" && len(g.Lag) == 0:
		e := &NotFoundError{Kind: "group", Name: name}
		if groups, err := c.admin.ListGroups(ctx); err == nil {
			e.Known = groups.Groups()
		}
		return Group{}, e
	case g.Error() != nil:
		return Group{}, fmt.Errorf("group %q: %w", name, Explain(g.Error(), ""))
	}
	return groupOf(g), nil
}

// DescribeGroups returns groups without their offsets, in the given order. For groups that use the consumer protocol,
// it does not return members either. It omits groups that no longer exist or that the user is not allowed to see.
func (c *GroupClient) DescribeGroups(ctx context.Context, names ...string) ([]Group, error) {
	classic, err := c.admin.DescribeGroups(ctx, names...)
	if err != nil {
		return nil, err
	}
	others := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !errors.Is(classic[name].Err, kerr.GroupIDNotFound) })
	var consumers kadm.DescribedConsumerGroups
	if len(others) > 0 {
		if consumers, err = c.admin.DescribeConsumerGroups(ctx, others...); err != nil {
			return nil, err
		}
	}
	groups := []Group{}
	for _, name := range names {
		g := classic[name]
		if n, ok := consumers[name]; ok && n.Err == nil {
			group := groupOf(kadm.DescribedGroupLag{Group: name, Coordinator: n.Coordinator, State: n.State, ProtocolType: "consumer", Protocol: n.AssignorName})
			group.NewProtocol = true
			groups = append(groups, group)
		} else if g.Err == nil && g.State != "Dead" {
			groups = append(groups, groupOf(kadm.DescribedGroupLag{Group: name, Coordinator: g.Coordinator, State: g.State, ProtocolType: g.ProtocolType, Protocol: g.Protocol, Members: g.Members}))
		} else if err := cmp.Or(n.Err, g.Err); err != nil && !errors.Is(err, kerr.GroupIDNotFound) && !errors.Is(err, kerr.GroupAuthorizationFailed) {
			return nil, fmt.Errorf("describe group %q: %w", name, Explain(err, ""))
		}
	}
	return groups, nil
}

func groupOf(g kadm.DescribedGroupLag) Group {
	d := Group{Group: g.Group, State: g.State, Type: g.ProtocolType, Assignor: g.Protocol, Coordinator: g.Coordinator.NodeID,
		Members: []Member{}, Offsets: []GroupOffset{}}
	for _, m := range g.Members {
		one := Member{Member: m.MemberID, Instance: m.InstanceID, Client: m.ClientID, Host: strings.TrimPrefix(m.ClientHost, "/")}
		if assigned, ok := m.Assigned.AsConsumer(); ok {
			for _, t := range assigned.Topics {
				one.Partitions += len(t.Partitions)
			}
		}
		d.Members = append(d.Members, one)
	}
	for _, l := range g.Lag.Sorted() {
		d.Offsets = append(d.Offsets, groupOffsetOf(l))
	}
	slices.SortFunc(d.Members, func(a, b Member) int { return cmp.Compare(a.Member, b.Member) })
	return d
}

func groupOffsetOf(l kadm.GroupMemberLag) GroupOffset {
	o := GroupOffset{Topic: l.Topic, Partition: l.Partition, Metadata: l.Commit.Metadata}
	if l.Commit.At >= 0 {
		o.Committed = &l.Commit.At
	}
	if l.Err != nil {
		o.Error = Explain(l.Err, "").Error()
	} else {
		o.End = &l.End.Offset
	}
	if l.Start.Err == nil {
		o.start = &l.Start.Offset
	}
	if l.Member != nil {
		o.Member, o.Client, o.Host = l.Member.MemberID, l.Member.ClientID, strings.TrimPrefix(l.Member.ClientHost, "/")
	}
	return o
}

// partitions returns the partitions for which the group has offsets, or that its members read.
func (g Group) partitions() []TopicPartition {
	var partitions []TopicPartition
	for _, o := range g.Offsets {
		partitions = append(partitions, TopicPartition{Topic: o.Topic, Partition: o.Partition})
	}
	return partitions
}

// inUse returns the error for a change that is not allowed while the group has members.
func (g Group) inUse() error {
	var clients []string
	for _, m := range g.Members {
		clients = append(clients, strings.Trim(strconv.QuoteToGraphic(m.Client), `"`)+" at "+m.Host)
	}
	slices.Sort(clients)
	clients = slices.Compact(clients)
	if len(clients) > 3 {
		clients = append(clients[:3], "…")
	}
	members := fmt.Sprintf("%d members", len(g.Members))
	switch len(g.Members) {
	case 0:
		members, clients = "a member has just joined", nil
	case 1:
		members = "1 member"
	}
	if len(clients) > 0 {
		members += " (" + strings.Join(clients, ", ") + ")"
	}
	return &InUseError{g.Group, members}
}

// InUseError is returned for a change that is not allowed while a group has members.
type InUseError struct{ group, members string }

func (e *InUseError) Error() string {
	return fmt.Sprintf("group %q is in use: %s; stop its members first", e.group, e.members)
}

// RemoveMember removes a member from its group, as if it had left.
func (c *GroupClient) RemoveMember(ctx context.Context, group, member string) error {
	request := kmsg.NewPtrLeaveGroupRequest()
	request.Group, request.MemberID = group, member
	request.Members = []kmsg.LeaveGroupRequestMember{{MemberID: member}}
	response, err := request.RequestWith(ctx, c.kafka)
	if err != nil {
		return err
	}
	code := response.ErrorCode
	for _, m := range response.Members {
		code = cmp.Or(code, m.ErrorCode)
	}
	return codeError(code, nil)
}

// DeleteGroup deletes a group and all of its committed offsets. It fails if the group has members.
func (c *GroupClient) DeleteGroup(ctx context.Context, name string) error {
	g, err := c.describeGroup(ctx, name)
	if err != nil {
		return err
	}
	_, err = c.admin.DeleteGroup(ctx, name)
	return g.deletionError(err)
}

// DeleteGroupOffsets deletes the offsets that a group has committed for a topic. It fails if the group's members
// subscribe to the topic.
func (c *GroupClient) DeleteGroupOffsets(ctx context.Context, name, topic string) error {
	g, err := c.describeGroup(ctx, name)
	if err != nil {
		return err
	}
	partitions := slices.DeleteFunc(g.partitions(), func(p TopicPartition) bool { return p.Topic != topic })
	if len(partitions) == 0 {
		return withCode(ErrNotFound, "group %q has no offsets in topic %q", name, topic)
	}
	if g.Type == ShareType {
		answers, err := c.admin.DeleteShareGroupOffsets(ctx, name, topic)
		return g.deletionError(cmp.Or(err, answers[topic]))
	}
	answers, err := c.admin.DeleteOffsets(ctx, name, partitionSet(partitions))
	if err == nil {
		err = answers.Error()
	}
	return g.deletionError(err)
}

// CheckDeletion returns an error if a group, or its offsets in a topic if that is not empty, are missing or in use.
func (c *GroupClient) CheckDeletion(ctx context.Context, name, topic string) error {
	g, err := c.describeGroup(ctx, name)
	own := slices.DeleteFunc(slices.Clone(g.Offsets), func(o GroupOffset) bool { return o.Topic != topic })
	isRead := slices.ContainsFunc(own, func(o GroupOffset) bool { return o.Member != "" })
	switch {
	case err != nil:
		return err
	case topic != "" && len(own) == 0:
		return withCode(ErrNotFound, "group %q has no offsets in topic %q", name, topic)
	case isRead || len(g.Members) > 0 && (topic == "" || g.Type == ShareType):
		return g.inUse()
	}
	return nil
}

func (g Group) deletionError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, kerr.NonEmptyGroup), errors.Is(err, kerr.GroupSubscribedToTopic):
		return g.inUse()
	}
	return fmt.Errorf("group %q: deletion failed: %w", g.Group, Explain(err, ""))
}

// Commit is an offset that a group has committed or will commit. Metadata is an arbitrary string chosen by the client.
type Commit struct {
	Offset   int64
	Metadata *string
}

// Commits returns the offsets that a group has committed.
func (c *GroupClient) Commits(ctx context.Context, group string) (map[TopicPartition]Commit, error) {
	answers, err := c.admin.FetchOffsets(ctx, group)
	if err == nil {
		err = answers.Error()
	}
	if err != nil {
		return nil, fmt.Errorf("read the offsets of group %q: %w", group, Explain(err, ""))
	}
	commits := map[TopicPartition]Commit{}
	answers.Each(func(o kadm.OffsetResponse) {
		if o.At >= 0 {
			commits[TopicPartition{Topic: o.Topic, Partition: o.Partition}] = Commit{o.At, &o.Metadata}
		}
	})
	return commits, nil
}

// Committed returns the offsets that a group has committed, without their metadata.
func (c *GroupClient) Committed(ctx context.Context, group string) (map[TopicPartition]int64, error) {
	commits, err := c.Commits(ctx, group)
	if err != nil {
		return nil, err
	}
	committed := map[TopicPartition]int64{}
	for p, one := range commits { // any order
		committed[p] = one.Offset
	}
	return committed, nil
}

// Commit commits offsets on behalf of a group, which must have no members.
func (c *GroupClient) Commit(ctx context.Context, group string, offsets map[TopicPartition]Commit) error {
	commits := kadm.Offsets{}
	for p, one := range offsets { // any order
		o := kadm.Offset{Topic: p.Topic, Partition: p.Partition, At: one.Offset, LeaderEpoch: -1}
		if one.Metadata != nil {
			o.Metadata = *one.Metadata
		}
		commits.Add(o)
	}
	err := c.admin.CommitAllOffsets(ctx, group, commits)
	if errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.RebalanceInProgress) || errors.Is(err, kerr.IllegalGeneration) {
		return Group{Group: group}.inUse()
	}
	if err != nil {
		return fmt.Errorf("commit the offsets of group %q: %w", group, Explain(err, ""))
	}
	return nil
}

// OffsetReset is a planned or completed change to one committed offset.
type OffsetReset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Before    *int64 `json:"before"` // nil if nothing was committed
	After     int64  `json:"after"`
	Change    int64  `json:"change"` // After - Before; a nil Before counts as the partition's first offset
	// Records is the number of records between the two offsets.
	Records diagnose.Amount `json:"-"`
}

// PlanReset returns the offsets that a group would have after a reset to a position, without changing anything. If
// partitions is empty, it covers all partitions with committed offsets. If create is set, the group need not exist.
func (c *GroupClient) PlanReset(ctx context.Context, name string, partitions []TopicPartition, to Position, create bool) ([]OffsetReset, error) {
	g, err := c.describeGroup(ctx, name)
	var missing *NotFoundError
	if err != nil && (!create || !errors.As(err, &missing)) {
		return nil, err
	}
	if len(g.Members) > 0 {
		return nil, g.inUse()
	}
	g.Group = name
	return c.planReset(ctx, g, partitions, to)
}

// PlanOffsets is like PlanReset, for a given offset in each partition. An offset before a partition's start stays as it
// is, so that a group can get back exactly what it had.
func (c *GroupClient) PlanOffsets(ctx context.Context, name string, offsets map[TopicPartition]int64, create bool) ([]OffsetReset, error) {
	partitions := slices.Collect(maps.Keys(offsets))
	sortByPartition(partitions, func(p TopicPartition) TopicPartition { return p })
	plan, err := c.PlanReset(ctx, name, partitions, Position{Kind: Latest}, create)
	for i, p := range plan {
		offset, end := offsets[partitions[i]], p.After
		if offset > end {
			return nil, withCode(kerr.OffsetOutOfRange, "offset %d is beyond the end of %s-%d, which is at %d", offset, p.Topic, p.Partition, end)
		}
		plan[i] = OffsetReset{Topic: p.Topic, Partition: p.Partition, Before: p.Before, After: offset, Change: p.Change + offset - end,
			Records: diagnose.Amount{Unknown: true}}
	}
	return plan, err
}

// PreviewReset is like PlanReset, but also works while the group has members. It also returns the number of members.
func (c *GroupClient) PreviewReset(ctx context.Context, name string, partitions []TopicPartition, to Position) (
	plan []OffsetReset, members int, err error) {
	g, err := c.describeGroup(ctx, name)
	if err == nil {
		plan, err = c.planReset(ctx, g, partitions, to)
	}
	return plan, len(g.Members), err
}

func (c *GroupClient) planReset(ctx context.Context, g Group, partitions []TopicPartition, to Position) (
	[]OffsetReset, error) {
	committed := map[TopicPartition]*int64{}
	for _, o := range g.Offsets {
		committed[TopicPartition{Topic: o.Topic, Partition: o.Partition}] = o.Committed
	}
	if len(partitions) == 0 {
		partitions = g.partitions()
	}
	if len(partitions) == 0 {
		return nil, fmt.Errorf("group %q has no committed offsets: specify the topics to reset", g.Group)
	}
	s, err := c.topics.span(ctx, to, topicsOf(partitions))
	if err != nil {
		return nil, err
	}
	plan, beyond := []OffsetReset{}, 0
	var passed []Range
	for _, p := range partitions {
		start, offset, end, err := s.resolve(to, p.Topic, p.Partition)
		if err != nil {
			return nil, err
		}
		one := OffsetReset{Topic: p.Topic, Partition: p.Partition, Before: committed[p]}
		before := start
		if one.Before != nil {
			before = *one.Before
		}
		if to.Kind == FromGroup {
			offset = before + to.N
		}
		if offset > end {
			beyond++
		}
		one.After = min(max(offset, start), end)
		one.Change = one.After - before
		plan, passed = append(plan, one), append(passed, Range{TopicPartition: p, From: max(min(before, one.After), start), To: min(max(before, one.After), end)})
	}
	if to.Kind == AtOffset && beyond == len(partitions) {
		return nil, beyondEnd(to.N, partitions, s)
	}
	for i, records := range c.topics.CountRanges(ctx, passed, true) {
		plan[i].Records = records
	}
	return plan, nil
}

// ResetGroup commits the offsets in plan. The group must have no members. If the group does not exist, the share
// argument determines whether it is created as a share group.
func (c *GroupClient) ResetGroup(ctx context.Context, name string, plan []OffsetReset, share bool) error {
	g, err := c.describeGroup(ctx, name)
	if _, missing := errors.AsType[*NotFoundError](err); err != nil && !missing {
		return err // the group's type is unknown
	}
	if err == nil && share && g.Type != ShareType {
		return fmt.Errorf("group %q exists and is not a share group", name)
	} else if share || g.Type == ShareType {
		return c.resetShareGroup(ctx, name, plan)
	}
	offsets := map[TopicPartition]Commit{}
	for _, p := range plan {
		offsets[TopicPartition{Topic: p.Topic, Partition: p.Partition}] = Commit{Offset: p.After}
	}
	return c.Commit(ctx, name, offsets)
}
