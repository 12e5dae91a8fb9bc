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

	readIn     uint64 // the round that has read theirs
	wasRefused bool
	checkpoint *checkpoint // of a stream application, if this cluster has yet to reach it
}

// groupSync is one pass over the groups.
type groupSync struct {
	*round
	final        bool // a promotion waits for it, so it must leave nothing out
	topics       map[string]metadata.LinkedTopic
	coordinators map[string]kafka.NodeID // on the source
	active       map[string]bool         // have members on the source
	used, busy   map[string]bool         // have had members here, and have some now
	listed       map[kafka.NodeID]error  // the nodes that were asked for used and busy
	running      []string
	skipped      bool // a position in a topic that is being copied has to wait for the next pass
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
		active: map[string]bool{}, used: map[string]bool{}, busy: map[string]bool{}, listed: map[kafka.NodeID]error{}}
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
	began := r.now()
	err := s.list(t)
	r.groupsListed = err == nil
	linked, unread := s.readTheirs(t)
	err = cmp.Or(err, unread, s.checkStateGroups(t))
	for some := range slices.Chunk(linked, batchSize) {
		err = cmp.Or(err, s.sync(t, some))
	}
	if err == nil && !s.skipped && !r.link.State.Open() {
		r.offsetsAt = began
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

// noteGroups reports the result of a routine pass.
func (r *round) noteGroups(err error) {
	r.block("source", "", err)
	if err == nil {
		r.groupsFailingSince = 0
		return
	}
	r.groupsFailingSince = cmp.Or(r.groupsFailingSince, r.now())
	r.found.GroupsError, r.found.GroupsFailingSince = err.Error(), r.groupsFailingSince
}

// readOwnPositions keeps this cluster's side of the comparison current while the link copies nothing.
func (r *round) readOwnPositions(t *task) {
	isUnrelated := func(group string) bool { return r.groups[group].own == nil }
	linked := slices.DeleteFunc(slices.Sorted(maps.Keys(r.groups)), isUnrelated)
	for _, read := range r.newGroupSync(false).readOwn(t, linked) {
		r.unreadPositions = cmp.Or(r.unreadPositions, read.err)
	}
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
	var unread error
	for _, read := range s.readOwn(t, groups) {
		plan, err := s.plan(read)
		if err != nil {
			unread = cmp.Or(unread, copyError(read.name, err))
			continue
		}
		plans, marks = append(plans, plan), append(marks, plan.marks...)
	}
	if err := s.storeMarks(t, marks); err != nil {
		return err
	}
	commit := func(t *task, plan *groupPlan) error { return copyError(plan.group, s.commit(t, plan)) }
	return cmp.Or(unread, each(t, plans, len(plans), commit))
}

func copyError(group string, err error) error {
	if err != nil {
		return fmt.Errorf("cannot copy the offsets of group %s: %w", group, err)
	}
	return nil
}

// readTheirs reads the positions of all groups on the source. It returns the groups that have some in linked topics, and
// one of the errors of those that it could not read.
func (s *groupSync) readTheirs(t *task) (linked []string, failure error) {
	var all, unlocated []*groupRead
	for _, group := range slices.Sorted(maps.Keys(s.groups)) {
		broker, listed := s.coordinators[group]
		read := &groupRead{name: group, share: s.groups[group].share, coordinator: broker}
		all = append(all, read)
		if !listed || s.final {
			unlocated = append(unlocated, read)
		}
	}
	reader := groupReader{send: s.source.Call, stable: s.final}
	reader.locate(t, unlocated)
	reader.read(t, all)
	for _, read := range all {
		g, err := s.noteTheirs(read)
		if isRefusal(err) {
			err = s.noteRefusedGroup(t, read.name, err)
		}
		failure = cmp.Or(failure, copyError(read.name, err))
		if g != nil && len(s.linkedPartitions(g)) > 0 {
			linked = append(linked, read.name)
		}
	}
	return linked, failure
}

func (s *groupSync) linkedPartitions(g *seenGroup) []kafka.TopicPartition {
	return slices.DeleteFunc(g.theirs.partitions(), func(tp kafka.TopicPartition) bool { return s.topics[tp.Topic].Name == "" })
}

// noteTheirs keeps a group's positions on the source. It returns nil if the group is gone.
func (s *groupSync) noteTheirs(read *groupRead) (*seenGroup, error) {
	g, theirs := s.groups[read.name], read.offsets
	_, listed := s.coordinators[read.name]
	switch {
	case read.err != nil:
		return nil, read.err
	case read.code == kafka.GroupIDNotFound || !listed && read.code == kafka.None && len(theirs) == 0:
		delete(s.groups, read.name)
		return nil, nil
	case read.code != kafka.None:
		return nil, refusal(read.code.Code(), "Describe")
	}
	for tp, one := range theirs { // any order
		// Kafka's start offset can stay before records that are finished. The ends were read earlier, so none of them is skipped.
		if end, known := s.sourceEnd(tp); known && one.waiting != nil && *one.waiting == 0 {
			one.at = max(one.at, end)
			theirs[tp] = one
		}
	}
	g.theirs, g.readIn = theirs, s.number
	return g, nil
}

func (r *round) sourceEnd(tp kafka.TopicPartition) (end int64, known bool) {
	if seen := r.seen[tp.Topic]; seen != nil && uint(tp.Partition) < uint(len(seen.ends)) {
		return seen.ends[tp.Partition], true
	}
	return 0, false
}

// readOwn reads the positions of groups here.
func (s *groupSync) readOwn(t *task, groups []string) (all []*groupRead) {
	if len(groups) > 0 && s.Cluster.PartitionCount(kafka.GroupMetadataTopic) == 0 { // this creates the topic
		_, _ = call[*kmsg.FindCoordinatorResponse](t, s.Cluster.Send, s.Cluster.Controller(),
			&kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: groups[0]})
	}
	for _, group := range groups {
		node := s.Cluster.Leader(kafka.TopicPartition{Topic: kafka.GroupMetadataTopic, Partition: s.GroupPartition(group)})
		all = append(all, &groupRead{name: group, share: s.groups[group].share, coordinator: node})
	}
	groupReader{send: s.Cluster.Send}.read(t, all)
	for _, read := range all {
		if read.err == nil {
			read.err = s.noteOwn(t, read)
		}
	}
	return all
}

// noteOwn keeps a group's positions here.
func (s *groupSync) noteOwn(t *task, read *groupRead) error {
	if read.code != kafka.None && read.code != kafka.GroupIDNotFound {
		return kafka.CoordinatorNotAvailable
	}
	for _, tp := range read.offsets.partitions() {
		if code := read.offsets[tp].code; code != kafka.None {
			return code
		}
	}
	if _, asked := s.listed[read.coordinator]; !asked {
		s.listed[read.coordinator] = s.listOwn(t, read.coordinator)
	}
	if err := s.listed[read.coordinator]; err != nil {
		return err
	}
	s.groups[read.name].own = read.offsets
	return nil
}

// listOwn finds out which of a node's groups have, or have had, members.
func (s *groupSync) listOwn(t *task, node kafka.NodeID) error {
	all, err := call[*kmsg.ListGroupsResponse](t, s.Cluster.Send, node, &kmsg.ListGroupsRequest{Version: 4})
	if err != nil || all.ErrorCode != 0 {
		return cmp.Or(err, error(kafka.CoordinatorNotAvailable))
	}
	for _, g := range all.Groups {
		s.used[g.Group], s.busy[g.Group] = g.ProtocolType != "", g.GroupState != "Empty"
	}
	return nil
}

// limit returns the highest offset that may be committed. ok is false if the source's offsets may not fit the copy, or if
// the topic is open.
func (s *groupSync) limit(tp kafka.TopicPartition) (offset int64, ok bool) {
	topic := s.topics[tp.Topic]
	r, ok := s.reports[tp]
	return r.End, ok && r.Run == topic.Run && (topic.State == wire.Promoting || topic.State == wire.Copying && !r.Unchecked)
}

// plan decides for each partition whether the group has moved here, or follows the source.
func (s *groupSync) plan(own *groupRead) (*groupPlan, error) {
	if own.err != nil {
		return nil, own.err
	}
	group, g := own.name, s.groups[own.name]
	plan := &groupPlan{group: group, node: own.coordinator, commits: offsets{}}
	s.recall(group, g)
	moved := s.busy[group]
	for _, tp := range s.linkedPartitions(g) {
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
			s.skipped = s.skipped || s.topics[tp.Topic].State == wire.Copying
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
