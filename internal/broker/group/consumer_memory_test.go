package group

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/test/sim"
)

// firstHeartbeat returns the heartbeat that a member sends to join a group.
func firstHeartbeat(group, member string, topics ...string) *kmsg.ConsumerGroupHeartbeatRequest {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.RebalanceTimeoutMillis = 1, group, member, 60_000
	req.SubscribedTopicNames, req.Topics = topics, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	return req
}

// beat sends a heartbeat and checks the error code of its response.
func beat(t *testing.T, s *Service, req *kmsg.ConsumerGroupHeartbeatRequest, want kafka.ErrorCode) {
	t.Helper()
	s.ConsumerGroupHeartbeat(Client{ID: "c", Host: "/1.2.3.4"}, req, func(resp *kmsg.ConsumerGroupHeartbeatResponse) {
		if got := kafka.ErrorCode(resp.ErrorCode); got != want {
			t.Errorf("heartbeat of %.20s: %v, want %v", req.MemberID, got, want)
		}
	})
}

func TestConsumerGroupsReleaseMemory(t *testing.T) {
	world, s, pool := leadWithMemory(1 << 30)
	for i := range 10 {
		req := firstHeartbeat("g", fmt.Sprint("m", i), "t", "u")
		req.SubscribedTopicRegex = kmsg.StringPtr(fmt.Sprint("t", i))
		beat(t, s, req, kafka.None)
	}
	beat(t, s, firstHeartbeat("g", "m1", "t"), kafka.None)
	var classic string
	joinWithNewID(s, joinRequest("upgraded"), func(r *kmsg.JoinGroupResponse) { classic = r.MemberID })
	world.Run(5 * time.Second)
	beat(t, s, firstHeartbeat("upgraded", "m2", "t"), kafka.None)
	if classic == "" || pool.Used() < 10_000 {
		t.Fatalf("%d bytes are in use", pool.Used())
	}
	world.Run(time.Hour) // all sessions expire
	s.DeleteGroups(&kmsg.DeleteGroupsRequest{Groups: []string{"g", "upgraded"}}, func(*kmsg.DeleteGroupsResponse) {})
	world.Run(time.Second)
	if pool.Used() != 0 {
		t.Errorf("%d bytes are in use after the last group was deleted", pool.Used())
	}
}

func TestConsumerGroupsRejectLargeRequestsAndTooManyMembers(t *testing.T) {
	world, s, _ := leadWithMemory(100_000)
	long := strings.Repeat("x", maxIDBytes+1)
	beat(t, s, firstHeartbeat(long, "m", "t"), kafka.InvalidGroupID)
	beat(t, s, firstHeartbeat("g", long, "t"), kafka.InvalidRequest)
	beat(t, s, firstHeartbeat("g", "m", strings.Repeat("x", maxSubscriptionBytes)), kafka.InvalidRequest)
	owner := firstHeartbeat("g", "m", "t")
	owner.MemberEpoch = 1
	owner.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{{Partitions: make([]int32, maxOwnedPartitions)}}
	beat(t, s, owner, kafka.InvalidRequest)
	regex := firstHeartbeat("g", "m", "t")
	regex.SubscribedTopicRegex = kmsg.StringPtr(strings.Repeat("(.{100})?", 100))
	beat(t, s, regex, kafka.InvalidRegularExpression)
	accepted := 0
	for i := range 1000 {
		s.ConsumerGroupHeartbeat(Client{}, firstHeartbeat("g", fmt.Sprint("m", i), "t"), func(resp *kmsg.ConsumerGroupHeartbeatResponse) {
			if resp.ErrorCode == 0 {
				accepted++
			} else if resp.ErrorCode != kafka.GroupMaxSizeReached.Code() {
				t.Errorf("join: %v", kafka.ErrorCode(resp.ErrorCode))
			}
		})
		world.Run(time.Millisecond)
	}
	if accepted < 10 || accepted > 200 {
		t.Errorf("%d of 1000 members were accepted", accepted)
	}
	beat(t, s, firstHeartbeat("g", "m0", "t"), kafka.None) // existing members can still rejoin
	world.Run(time.Second)
}

// The records for an assignment of 100,000 partitions do not fit into one batch.
func TestAssignLargeTopic(t *testing.T) {
	world, topics := sim.New(1), &scenario{topics: map[string]int32{"large": 100_000, kafka.GroupMetadataTopic: 1}, topicVersions: map[string]byte{}, topicsVersion: 1}
	log := &memoryLog{epoch: 1, later: func(f func()) { world.Schedule(0, f) }, maxBytes: 1 << 20}
	config := DefaultConfig()
	config.Memory = memory.NewPool(1 << 30)
	s := NewService(world, config, topics, slog.New(slog.DiscardHandler))
	s.Elect(0, 1, log)
	world.Run(time.Second)
	for range 3 { // the first member has to give up partitions before the others get them
		for i := range 10 {
			beat(t, s, firstHeartbeat("g", fmt.Sprint("m", i), "large"), kafka.None)
			world.Run(10 * time.Millisecond)
		}
		world.Run(2 * time.Second)
	}
	for id, m := range s.Led()[0].Machine().groups["g"].(*consumerGroup).members {
		if len(m.assigned) != 10_000 {
			t.Errorf("%s has %d partitions", id, len(m.assigned))
		}
	}
}

// Each member can subscribe to an expensive regular expression. Other requests must not wait until the coordinator has
// matched all expressions.
func TestMatchManyRegexesInSeveralDecisions(t *testing.T) {
	topic := strings.Repeat("x", 249)
	world, topics := sim.New(1), &scenario{topics: map[string]int32{topic: 1, kafka.GroupMetadataTopic: 1}, topicVersions: map[string]byte{}}
	s := NewService(world, DefaultConfig(), topics, slog.New(slog.DiscardHandler))
	s.Elect(0, 1, &memoryLog{epoch: 1, later: func(f func()) { world.Schedule(0, f) }})
	world.Run(time.Second)
	const count = 30
	for i := range count {
		req := firstHeartbeat("g", fmt.Sprint("m", i))
		req.SubscribedTopicRegex = kmsg.StringPtr(fmt.Sprint("(x?){900}x*|", i))
		beat(t, s, req, kafka.None)
	}
	world.Run(minRegexInterval*time.Millisecond + time.Second)
	topics.topicsVersion++ // so that the next heartbeat makes the coordinator match all expressions again
	beat(t, s, firstHeartbeat("g", "m", "u"), kafka.None)
	group := s.Led()[0].Machine().groups["g"].(*consumerGroup)
	if !world.RunUntil(time.Second, func() bool { return group.resolving }) {
		t.Error("the coordinator matched all expressions in a single decision")
	}
	world.Run(time.Second)
	if len(group.regexes) != count {
		t.Errorf("%d expressions are resolved, want %d", len(group.regexes), count)
	}
	for expression, resolved := range group.regexes {
		if !slices.Equal(resolved.topics, []string{topic}) {
			t.Errorf("%s matches %q", expression, resolved.topics)
		}
	}
}

// skewedWorld is a runtime whose wall clock can be set.
type skewedWorld struct {
	*sim.World
	skew time.Duration
}

func (w *skewedWorld) Now() time.Time { return w.World.Now().Add(w.skew) }

func TestPartitionsAreAssignedAfterClockIsSetBack(t *testing.T) {
	world := &skewedWorld{World: sim.New(1), skew: time.Hour}
	topics := &scenario{topics: map[string]int32{"t": 1, "u": 1, kafka.GroupMetadataTopic: 1}, topicVersions: map[string]byte{}, topicsVersion: 1}
	s := NewService(world, DefaultConfig(), topics, slog.New(slog.DiscardHandler))
	s.Elect(0, 1, &memoryLog{epoch: 1, later: func(f func()) { world.Schedule(0, f) }})
	world.Run(time.Second)
	beat(t, s, firstHeartbeat("g", "before", "t"), kafka.None)
	world.Run(time.Second)
	world.skew = 0
	beat(t, s, firstHeartbeat("g", "after", "u"), kafka.None)
	world.Run(time.Second)
	if m := s.Led()[0].Machine().groups["g"].(*consumerGroup).members["after"]; len(m.assigned) != 1 {
		t.Errorf("the new member has %d partitions, want 1", len(m.assigned))
	}
}
