package link

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// seenGroup is a group of the source.
type seenGroup struct {
	share       bool
	theirs, own offsets // as they were last seen, on the source and here
	// written has the offsets that the link may have left here: the one that it saw last, and the one that it sent.
	written map[kafka.TopicPartition][2]int64
}

// groupSync is one pass over the groups.
type groupSync struct {
	*round
	final        bool // a promotion waits for it, so it must leave nothing out
	topics       map[string]metadata.LinkedTopic
	coordinators map[string]kafka.NodeID // on the source
	active       map[string]bool         // have members on the source
	used, busy   map[string]bool         // have had members here, and have some now
	listed       map[kafka.NodeID]bool   // the nodes that used and busy are from
	running      []string
}

// groupPlan is what a pass changes for one group.
type groupPlan struct {
	group   string
	node    kafka.NodeID // its coordinator here
	commits offsets
	marks   []metadata.Record
}

func (r *round) newGroupSync(final bool) *groupSync {
	return &groupSync{round: r, final: final, topics: map[string]metadata.LinkedTopic{}, coordinators: map[string]kafka.NodeID{},
		active: map[string]bool{}, used: map[string]bool{}, busy: map[string]bool{}, listed: map[kafka.NodeID]bool{}}
}

// syncGroups copies the positions of the groups.
func (r *round) syncGroups(t *task, final bool) error {
	s := r.newGroupSync(final)
	for _, topic := range r.topics() {
		if _, err := r.layout.find(r.link, &topic); err == nil && r.Image().TopicByID(topic.ID) != nil {
			s.topics[topic.Name] = topic
		}
	}
	r.found.Groups, r.found.MovedGroups = 0, nil
	err := s.list(t)
	r.groupsListed = err == nil
	for some := range slices.Chunk(slices.Sorted(maps.Keys(r.groups)), 200) {
		err = cmp.Or(err, s.sync(t, some))
	}
	if err == nil {
		r.groupsKnown = true
		err = r.dropGroupMarks(t)
	}
	if slices.Sort(r.found.MovedGroups); !final {
		r.note("These groups still have members on the source", s.running)
		if r.link.NoACLs { // otherwise the user may describe the cluster, and so sees all groups
			s.checkSight(t)
		}
	}
	return err
}

// readOwnPositions keeps this cluster's side of the comparison current while the link copies nothing.
func (r *round) readOwnPositions(t *task) {
	s := r.newGroupSync(false)
	r.unreadPositions = each(t, slices.Sorted(maps.Keys(r.groups)), 16, func(t *task, group string) (err error) {
		if r.groups[group].own != nil {
			_, err = s.readOwn(t, group)
		}
		return err
	})
}

// checkSight warns if the source hides groups, which it does without an error.
func (s *groupSync) checkSight(t *task) {
	found, err := call[*kmsg.FindCoordinatorResponse](t, s.source.Call, kafka.NoNode, &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: "gregor-link-permission-check"})
	switch {
	case err != nil:
		s.block("source", "", fmt.Errorf("cannot check that the link's user sees the groups: %w", err))
	case found.ErrorCode != kafka.GroupAuthorizationFailed.Code():
	case len(s.groups)+len(s.link.Groups)+len(s.link.ExcludeGroups) == 0:
		s.block("source", "", errors.New("the link's user sees no group on the source: give it the permission Describe for the groups"))
	default:
		s.found.Notes = append(s.found.Notes, "The link's user may not describe every group, so offsets may be missing.")
	}
}

// list finds the source's groups. Earlier ones stay known, because no broker lists a group while its coordinator changes.
func (s *groupSync) list(t *task) error {
	f, _ := newFilter(s.link.Groups, s.link.ExcludeGroups)
	err := each(t, s.layout.brokers, 16, func(t *task, broker kafka.NodeID) error {
		r, err := call[*kmsg.ListGroupsResponse](t, s.source.Call, broker, &kmsg.ListGroupsRequest{Version: 4})
		if err != nil {
			return err
		}
		for _, g := range r.Groups {
			if !f.has(g.Group) {
				continue
			}
			s.coordinators[g.Group], s.active[g.Group] = broker, g.GroupState != "Empty"
			if seen, share := s.groups[g.Group], g.ProtocolType == "share"; seen == nil || seen.share != share {
				s.groups[g.Group] = &seenGroup{share: share, written: map[kafka.TopicPartition][2]int64{}}
			}
		}
		return refusal(r.ErrorCode, "Describe")
	})
	leaderless := func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader < 0 }
	if own := s.layout.topics[kafka.GroupMetadataTopic]; own != nil && slices.ContainsFunc(own.Partitions, leaderless) {
		err = errNoLeader
	}
	return err
}

// sync copies the positions of some groups. It stores what it is about to write first, for the next controller.
func (s *groupSync) sync(t *task, groups []string) error {
	var plans []*groupPlan
	var marks []metadata.Record
	explain := func(group string, err error) error {
		if err != nil {
			return fmt.Errorf("cannot copy the offsets of group %s: %w", group, err)
		}
		return nil
	}
	unread := each(t, groups, 16, func(t *task, group string) error {
		plan, err := s.plan(t, group)
		if plan != nil {
			plans, marks = append(plans, plan), append(marks, plan.marks...)
		}
		return explain(group, err)
	})
	if err := s.storeMarks(t, marks); err != nil {
		return err
	}
	return cmp.Or(unread, each(t, plans, 16, func(t *task, plan *groupPlan) error { return explain(plan.group, s.commit(t, plan)) }))
}

// readTheirs reads a group's positions on the source. It returns nil if the group is gone.
func (s *groupSync) readTheirs(t *task, group string) (*seenGroup, error) {
	broker, listed := s.coordinators[group]
	if !listed || s.final {
		found, err := call[*kmsg.FindCoordinatorResponse](t, s.source.Call, kafka.NoNode, &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: group})
		if err != nil {
			return nil, err
		}
		if broker = kafka.NodeID(found.NodeID); found.ErrorCode != 0 {
			return nil, refusal(found.ErrorCode, "Describe")
		}
	}
	g := s.groups[group]
	theirs, code, err := groupAt{s.source.Call, broker, group, g.share}.read(t, s.final)
	switch {
	case err != nil:
		return nil, err
	case code == kafka.GroupIDNotFound || !listed && code == kafka.None && len(theirs) == 0:
		delete(s.groups, group)
		return nil, nil
	case code != kafka.None:
		return nil, refusal(code.Code(), "Describe")
	}
	for tp, one := range theirs { // any order
		// Kafka's start offset can stay before records that are finished. The ends were read earlier, so none of them is skipped.
		if end, known := s.sourceEnd(tp); known && one.waiting != nil && *one.waiting == 0 {
			one.at = max(one.at, end)
			theirs[tp] = one
		}
	}
	g.theirs = theirs
	return g, nil
}

func (r *round) sourceEnd(tp kafka.TopicPartition) (end int64, known bool) {
	if seen := r.seen[tp.Topic]; seen != nil && uint(tp.Partition) < uint(len(seen.ends)) {
		return seen.ends[tp.Partition], true
	}
	return 0, false
}

// readOwn reads a group's positions here, and returns its coordinator.
func (s *groupSync) readOwn(t *task, group string) (kafka.NodeID, error) {
	if s.Cluster.PartitionCount(kafka.GroupMetadataTopic) == 0 { // this creates the topic
		_, _ = call[*kmsg.FindCoordinatorResponse](t, s.Cluster.Send, s.Cluster.Controller(),
			&kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: group})
	}
	g, node := s.groups[group], s.Cluster.Leader(kafka.TopicPartition{Topic: kafka.GroupMetadataTopic, Partition: s.GroupPartition(group)})
	own, code, err := groupAt{s.Cluster.Send, node, group, g.share}.read(t, false)
	if err != nil || code != kafka.None && code != kafka.GroupIDNotFound {
		return node, cmp.Or(err, error(kafka.CoordinatorNotAvailable))
	}
	for _, tp := range own.partitions() {
		if own[tp].code != kafka.None {
			return node, own[tp].code
		}
	}
	if !s.listed[node] {
		all, err := call[*kmsg.ListGroupsResponse](t, s.Cluster.Send, node, &kmsg.ListGroupsRequest{Version: 4})
		if err != nil || all.ErrorCode != 0 {
			return node, cmp.Or(err, error(kafka.CoordinatorNotAvailable))
		}
		for _, g := range all.Groups {
			s.used[g.Group], s.busy[g.Group] = g.ProtocolType != "", g.GroupState != "Empty"
		}
		s.listed[node] = true
	}
	g.own = own
	return node, nil
}

// limit returns the highest offset that may be committed. ok is false if the source's offsets may not fit the copy, or if
// the topic is open.
func (s *groupSync) limit(tp kafka.TopicPartition) (offset int64, ok bool) {
	topic := s.topics[tp.Topic]
	r, ok := s.reports[tp]
	return r.End, ok && r.Run == topic.Run && (topic.State == wire.Promoting || topic.State == wire.Copying && !r.Unchecked)
}

// plan decides for each partition whether the group has moved here, or follows the source. It returns nil if the group
// does not concern the link.
func (s *groupSync) plan(t *task, group string) (*groupPlan, error) {
	g, err := s.readTheirs(t, group)
	if g == nil {
		return nil, err
	}
	linked := slices.DeleteFunc(g.theirs.partitions(), func(tp kafka.TopicPartition) bool { return s.topics[tp.Topic].Name == "" })
	if len(linked) == 0 {
		return nil, nil
	}
	plan := &groupPlan{group: group, commits: offsets{}}
	if plan.node, err = s.readOwn(t, group); err != nil {
		return nil, err
	}
	s.recall(group, g)
	moved := s.busy[group]
	for _, tp := range linked {
		theirs := g.theirs[tp]
		if theirs.code != kafka.None && s.topics[tp.Topic].State == wire.Promoting {
			return nil, refusal(theirs.code.Code(), "Describe")
		}
		limit, ok := s.limit(tp)
		here, has := g.own[tp]
		written, known := g.written[tp]
		want := offset{at: min(theirs.at, limit), metadata: theirs.metadata}
		committedHere := known && !slices.Contains(written[:], here.at) || !known && (here.at > theirs.at || s.used[group])
		switch {
		case !ok || theirs.code != kafka.None:
			moved = moved || has && committedHere && s.topics[tp.Topic].State.Open()
		case has && here.at == want.at && (committedHere || reflect.DeepEqual(here.metadata, want.metadata)):
			g.written[tp] = [2]int64{want.at, want.at}
		case has && committedHere:
			g.written[tp], moved = notWritten, true
		case !s.busy[group]: // only its members may commit
			g.written[tp], plan.commits[tp] = [2]int64{here.at, want.at}, want
		}
	}
	if s.active[group] {
		s.running = append(s.running, group)
	}
	if moved {
		s.found.MovedGroups = append(s.found.MovedGroups, group)
	} else {
		s.found.Groups++
	}
	plan.marks = s.changedMarks(group, g, plan.commits)
	return plan, nil
}

func (s *groupSync) commit(t *task, plan *groupPlan) error {
	if !s.Controller.Active() {
		return kafka.NotController
	} else if len(plan.commits) == 0 {
		return nil
	}
	g := s.groups[plan.group]
	switch err := (groupAt{s.Cluster.Send, plan.node, plan.group, g.share}).write(t, plan.commits); err {
	case nil:
		maps.Copy(g.own, plan.commits)
		return nil
	case kafka.UnknownMemberID, kafka.NonEmptyGroup, kafka.GroupIDNotFound: // it has members, or is of another kind
		return nil // the comparison shows both positions
	default:
		return err
	}
}
