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
	// written has the offsets that the link may have left here: the one that it saw last, and the one that it sent.
	written map[kafka.TopicPartition][2]int64
}

// groupSync is one pass over the groups.
type groupSync struct {
	*round
	final              bool // a promotion waits for it, so it must leave nothing out
	topics             map[string]metadata.LinkedTopic
	coordinators       map[string]kafka.NodeID // on the source
	active             map[string]bool         // have members on the source
	used               map[string]bool         // have had members here
	listed             map[kafka.NodeID]bool   // the nodes that used is from
	running, overtaken []string
}

// syncGroups copies the committed offsets.
func (r *round) syncGroups(t *task, final bool) error {
	s := &groupSync{round: r, final: final, topics: map[string]metadata.LinkedTopic{}, coordinators: map[string]kafka.NodeID{},
		active: map[string]bool{}, used: map[string]bool{}, listed: map[kafka.NodeID]bool{}}
	for _, topic := range r.topics() {
		if _, err := r.layout.find(r.link, &topic); err == nil && r.Image().TopicByID(topic.ID) != nil {
			s.topics[topic.Name] = topic
		}
	}
	r.found.Groups, r.found.MovedGroups = 0, nil
	shares, err := s.list(t)
	r.groupsListed = err == nil
	err = cmp.Or(err, each(t, slices.Sorted(maps.Keys(r.groups)), 16, func(t *task, group string) error {
		if err := s.sync(t, group); err != nil {
			return fmt.Errorf("cannot copy the offsets of group %s: %w", group, err)
		}
		return nil
	}))
	if slices.Sort(r.found.MovedGroups); !final {
		r.note("These groups still have members on the source", s.running)
		r.note("These groups were used here, but are further on the source; delete them here to copy them again", s.overtaken)
		if r.link.NoACLs { // otherwise the user may describe the cluster, and so sees all groups
			s.checkSight(t)
		}
		r.note("The positions of share groups are not copied", shares)
	}
	return err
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
func (s *groupSync) list(t *task) (shares []string, err error) {
	f, _ := newFilter(s.link.Groups, s.link.ExcludeGroups)
	err = each(t, s.layout.brokers, 16, func(t *task, broker kafka.NodeID) error {
		r, err := call[*kmsg.ListGroupsResponse](t, s.source.Call, broker, &kmsg.ListGroupsRequest{Version: 4})
		if err != nil {
			return err
		}
		for _, g := range r.Groups {
			if f.has(g.Group) && g.ProtocolType == "share" {
				shares = append(shares, g.Group)
			} else if f.has(g.Group) {
				s.coordinators[g.Group], s.active[g.Group] = broker, g.GroupState != "Empty"
				s.groups[g.Group] = cmp.Or(s.groups[g.Group], &seenGroup{map[kafka.TopicPartition][2]int64{}})
			}
		}
		return refusal(r.ErrorCode, "Describe")
	})
	if own := s.layout.topics[kafka.GroupMetadataTopic]; own != nil && slices.ContainsFunc(own.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader < 0 }) {
		err = errNoLeader
	}
	return shares, err
}

func (s *groupSync) sourceOffsets(t *task, group string) (*kmsg.OffsetFetchResponse, error) {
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
	r, err := call[*kmsg.OffsetFetchResponse](t, s.source.Call, broker, &kmsg.OffsetFetchRequest{Version: 7, Group: group, RequireStable: s.final})
	if err != nil {
		return nil, err
	}
	if r.ErrorCode == kafka.GroupIDNotFound.Code() || !listed && r.ErrorCode == 0 && len(r.Topics) == 0 {
		delete(s.groups, group)
		return new(kmsg.OffsetFetchResponse), nil
	}
	return r, refusal(r.ErrorCode, "Describe")
}

type committed = kmsg.OffsetFetchResponseTopicPartition

// ownOffsets returns a group's coordinator here, and its offsets.
func (s *groupSync) ownOffsets(t *task, group string) (kafka.NodeID, map[kafka.TopicPartition]committed, error) {
	if s.Cluster.PartitionCount(kafka.GroupMetadataTopic) == 0 { // this creates the topic
		_, _ = call[*kmsg.FindCoordinatorResponse](t, s.Cluster.Send, s.Cluster.Controller(),
			&kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: group})
	}
	node := s.Cluster.Leader(kafka.TopicPartition{Topic: kafka.GroupMetadataTopic, Partition: s.GroupPartition(group)})
	r, err := call[*kmsg.OffsetFetchResponse](t, s.Cluster.Send, node, &kmsg.OffsetFetchRequest{Version: 7, Group: group})
	if err != nil || r.ErrorCode != 0 {
		return node, nil, cmp.Or(err, error(kafka.CoordinatorNotAvailable))
	}
	if !s.listed[node] {
		all, err := call[*kmsg.ListGroupsResponse](t, s.Cluster.Send, node, &kmsg.ListGroupsRequest{Version: 4})
		if err != nil || all.ErrorCode != 0 {
			return node, nil, cmp.Or(err, error(kafka.CoordinatorNotAvailable))
		}
		for _, g := range all.Groups {
			s.used[g.Group] = g.ProtocolType != ""
		}
		s.listed[node] = true
	}
	own := map[kafka.TopicPartition]committed{}
	for _, topic := range r.Topics {
		for _, p := range topic.Partitions {
			own[kafka.TopicPartition{Topic: topic.Topic, Partition: p.Partition}] = p
		}
	}
	return node, own, nil
}

// limit returns the highest offset that may be committed. ok is false if the source's offsets may not fit the copy.
func (s *groupSync) limit(tp kafka.TopicPartition) (offset int64, ok bool) {
	topic := s.topics[tp.Topic]
	if topic.State == wire.Promoted && uint(tp.Partition) < uint(len(topic.Ends)) {
		return topic.Ends[tp.Partition], true
	}
	r, ok := s.reports[tp]
	return r.End, ok && r.Run == topic.Run && (topic.State == wire.Promoting || topic.State == wire.Copying && !r.Unchecked)
}

func (s *groupSync) sync(t *task, group string) error {
	theirs, err := s.sourceOffsets(t, group)
	if err != nil || !slices.ContainsFunc(theirs.Topics, func(t kmsg.OffsetFetchResponseTopic) bool { return s.topics[t.Topic].Name != "" }) {
		return err
	}
	node, own, err := s.ownOffsets(t, group)
	if err != nil {
		return err
	}
	request, moved := &kmsg.OffsetCommitRequest{Version: 8, Group: group, Generation: -1}, s.used[group]
	for _, topic := range theirs.Topics {
		commit := kmsg.OffsetCommitRequestTopic{Topic: topic.Topic}
		for _, p := range topic.Partitions {
			tp := kafka.TopicPartition{Topic: topic.Topic, Partition: p.Partition}
			if p.ErrorCode != 0 && s.topics[tp.Topic].State == wire.Promoting {
				return refusal(p.ErrorCode, "Describe")
			}
			limit, ok := s.limit(tp)
			here, has := own[tp]
			written, known := s.groups[group].written[tp]
			switch offset := min(p.Offset, limit); {
			case !ok || p.ErrorCode != 0 || offset < 0 || s.used[group]:
			case has && here.Offset == offset && reflect.DeepEqual(here.Metadata, p.Metadata):
				s.groups[group].written[tp] = [2]int64{offset, offset}
			case has && (known && !slices.Contains(written[:], here.Offset) || !known && (here.Offset > p.Offset || s.topics[tp.Topic].State.Open())):
				moved = true
			default:
				s.groups[group].written[tp] = [2]int64{here.Offset, offset}
				commit.Partitions = append(commit.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p.Partition, Offset: offset, LeaderEpoch: -1, Metadata: p.Metadata})
			}
			if ok && moved && (has && here.Offset < min(p.Offset, limit) || !has && s.used[group] && p.Offset >= 0) {
				s.overtaken = append(s.overtaken, group)
			}
		}
		if len(commit.Partitions) > 0 {
			request.Topics = append(request.Topics, commit)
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
	return s.commit(t, node, request)
}

func (s *groupSync) commit(t *task, node kafka.NodeID, request *kmsg.OffsetCommitRequest) error {
	if !s.Controller.Active() {
		return kafka.NotController
	} else if len(request.Topics) == 0 {
		return nil
	}
	r, err := call[*kmsg.OffsetCommitResponse](t, s.Cluster.Send, node, request)
	for i := 0; err == nil && i < len(r.Topics); i++ {
		for _, p := range r.Topics[i].Partitions {
			if p.ErrorCode != 0 {
				return kafka.ErrorCode(p.ErrorCode)
			}
		}
	}
	return err
}
