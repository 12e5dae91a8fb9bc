package group

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group/grouptest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// TestResponseSizesAreEstimated checks that the estimates are neither below the size of the encoded responses nor far
// above it.
func TestResponseSizesAreEstimated(t *testing.T) {
	world, s, _ := leadWithMemory(1 << 30)
	fetch := kmsg.NewPtrOffsetFetchRequest() // all offsets of many groups
	fetch.Version = 8
	named := kmsg.NewPtrOffsetFetchRequest() // the same offset many times
	named.Version, named.Group = 7, "group-0"
	topic := kmsg.NewOffsetFetchRequestTopic()
	topic.Topic = "t"
	for i := range 1000 {
		id := fmt.Sprint("group-", i)
		commit := kmsg.NewPtrOffsetCommitRequest()
		commit.Version, commit.Group, commit.Generation = 7, id, -1
		offsets := kmsg.NewOffsetCommitRequestTopic()
		offsets.Topic = "t"
		for number := range int32(8) {
			offset := kmsg.NewOffsetCommitRequestTopicPartition()
			offset.Partition, offset.Metadata = number, kmsg.StringPtr(strings.Repeat("x", 1000))
			offsets.Partitions = append(offsets.Partitions, offset)
		}
		commit.Topics = append(commit.Topics, offsets)
		s.OffsetCommit(commit, func(*kmsg.OffsetCommitResponse) {})
		group := kmsg.NewOffsetFetchRequestGroup()
		group.Group, group.Topics = id, nil
		fetch.Groups = append(fetch.Groups, group)
		topic.Partitions = append(topic.Partitions, 0)
	}
	named.Topics = append(named.Topics, topic)
	world.Run(time.Second)

	check := func(name string, estimate int64, resp kmsg.Response) {
		if size := int64(len(resp.AppendTo(nil))); size < 20_000 || estimate < size || estimate > 20*size {
			t.Errorf("%s: estimated %d bytes, but the response is %d", name, estimate, size)
		}
	}
	list := kmsg.NewPtrListGroupsRequest()
	list.Version = 5
	s.ListGroups(list, func(r *kmsg.ListGroupsResponse) { check("ListGroups", s.ListGroupsSize(), r) })
	s.OffsetFetch(fetch, nil, func(r *kmsg.OffsetFetchResponse) { check("all offsets", s.OffsetFetchSize(fetch), r) })
	s.OffsetFetch(named, nil, func(r *kmsg.OffsetFetchResponse) { check("named partitions", s.OffsetFetchSize(named), r) })
	world.Run(time.Second)

	for i := range 40 {
		grouptest.Beat(t, s, grouptest.FirstHeartbeat("consumer", fmt.Sprint("m", i), strings.Repeat("x", 200), strings.Repeat("y", 200), strings.Repeat("z", 200)), kafka.None)
	}
	grouptest.JoinWithNewID(s, grouptest.JoinRequest("classic"), func(joined *kmsg.JoinGroupResponse) {
		sync := kmsg.NewPtrSyncGroupRequest()
		sync.Version, sync.Group, sync.MemberID, sync.Generation = 4, "classic", joined.MemberID, joined.Generation
		sync.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: joined.MemberID, MemberAssignment: make([]byte, 30_000)}}
		s.SyncGroup(sync, func(*kmsg.SyncGroupResponse) {})
	})
	world.Run(10 * time.Second)
	classic, consumer := []string{"classic", "missing"}, []string{"consumer", "missing"}
	s.DescribeGroups(&kmsg.DescribeGroupsRequest{Groups: classic}, func(r *kmsg.DescribeGroupsResponse) {
		check("classic group", s.DescribeSize(classic), r)
	})
	s.ConsumerGroupDescribe(&kmsg.ConsumerGroupDescribeRequest{Groups: consumer}, func(r *kmsg.ConsumerGroupDescribeResponse) {
		check("consumer group", s.DescribeSize(consumer), r)
	})
	world.Run(time.Hour) // the members expire, and so do their groups, which have no offsets

	remove := kmsg.NewPtrDeleteGroupsRequest()
	for _, group := range fetch.Groups {
		remove.Groups = append(remove.Groups, group.Group)
	}
	s.DeleteGroups(remove, func(r *kmsg.DeleteGroupsResponse) {
		if r.Groups[0].ErrorCode != kafka.None.Code() {
			t.Errorf("delete: %v", kafka.ErrorCode(r.Groups[0].ErrorCode))
		}
	})
	world.Run(time.Second)
	if size := s.ListGroupsSize(); size != 0 {
		t.Errorf("the estimate for an empty list is %d bytes", size)
	}
}
