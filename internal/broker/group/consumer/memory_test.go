package consumer_test

import (
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	"weak"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/broker/group"
	"github.com/gregorhq/gregor/internal/broker/group/consumer"
	"github.com/gregorhq/gregor/internal/broker/group/grouptest"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

func defaultConfig() group.Config { return group.ConfigFrom(config.Layers{}, grouptest.Defaults{}) }

// leadWithMemory returns a coordinator that leads one partition and has a pool of limit bytes.
func leadWithMemory(limit int64) (*sim.World, *group.Service, *memory.Pool) {
	world := sim.New(1)
	config := defaultConfig()
	config.Memory = memory.NewPool(limit)
	s := group.NewService(world, config, grouptest.FixedTopics(1), slog.New(slog.DiscardHandler))
	s.Elect(0, 1, &grouptest.Log{Epoch: 1, Later: func(f func()) { world.Schedule(0, f) }})
	world.Run(time.Second)
	return world, s, config.Memory
}

func TestConsumerGroupsReleaseMemory(t *testing.T) {
	world, s, pool := leadWithMemory(1 << 30)
	for i := range 10 {
		req := grouptest.FirstHeartbeat("g", fmt.Sprint("m", i), "t", "u")
		req.SubscribedTopicRegex = kmsg.StringPtr(fmt.Sprint("t", i))
		grouptest.Beat(t, s, req, kafka.None)
	}
	grouptest.Beat(t, s, grouptest.FirstHeartbeat("g", "m1", "t"), kafka.None)
	var classic string
	grouptest.JoinWithNewID(s, grouptest.JoinRequest("upgraded"), func(r *kmsg.JoinGroupResponse) { classic = r.MemberID })
	world.Run(5 * time.Second)
	grouptest.Beat(t, s, grouptest.FirstHeartbeat("upgraded", "m2", "t"), kafka.None)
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
	long := strings.Repeat("x", member.MaxIDBytes+1)
	grouptest.Beat(t, s, grouptest.FirstHeartbeat(long, "m", "t"), kafka.InvalidGroupID)
	grouptest.Beat(t, s, grouptest.FirstHeartbeat("g", long, "t"), kafka.InvalidRequest)
	grouptest.Beat(t, s, grouptest.FirstHeartbeat("g", "m", strings.Repeat("x", member.MaxSubscriptionBytes)), kafka.InvalidRequest)
	owner := grouptest.FirstHeartbeat("g", "m", "t")
	owner.MemberEpoch = 1
	owner.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{{Partitions: make([]int32, member.MaxOwnedPartitions)}}
	grouptest.Beat(t, s, owner, kafka.InvalidRequest)
	regex := grouptest.FirstHeartbeat("g", "m", "t")
	regex.SubscribedTopicRegex = kmsg.StringPtr(strings.Repeat("(.{100})?", 100))
	grouptest.Beat(t, s, regex, kafka.InvalidRegularExpression)
	accepted := 0
	for i := range 1000 {
		s.ConsumerGroupHeartbeat(member.Client{}, grouptest.FirstHeartbeat("g", fmt.Sprint("m", i), "t"), func(resp *kmsg.ConsumerGroupHeartbeatResponse) {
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
	grouptest.Beat(t, s, grouptest.FirstHeartbeat("g", "m0", "t"), kafka.None) // existing members can still rejoin
	world.Run(time.Second)
}

// The records for an assignment of 100,000 partitions do not fit into one batch.
func TestAssignLargeTopic(t *testing.T) {
	world, topics := sim.New(1), grouptest.NewTopics(map[string]int32{"large": 100_000})
	log := &grouptest.Log{Epoch: 1, Later: func(f func()) { world.Schedule(0, f) }, MaxBytes: 1 << 20}
	config := defaultConfig()
	config.Memory = memory.NewPool(1 << 30)
	s := group.NewService(world, config, topics, slog.New(slog.DiscardHandler))
	s.Elect(0, 1, log)
	world.Run(time.Second)
	for range 3 { // the first member has to give up partitions before the others get them
		for i := range 10 {
			grouptest.Beat(t, s, grouptest.FirstHeartbeat("g", fmt.Sprint("m", i), "large"), kafka.None)
			world.Run(10 * time.Millisecond)
		}
		world.Run(2 * time.Second)
	}
	for id, n := range s.Led()[0].Machine().Group("g").(*consumer.Group).Assigned() {
		if n != 10_000 {
			t.Errorf("%s has %d partitions", id, n)
		}
	}
}

// Each member can subscribe to an expensive regular expression. Other requests must not wait until the coordinator has
// matched all expressions.
func TestMatchManyRegexesInSeveralDecisions(t *testing.T) {
	t.Parallel()
	topic := strings.Repeat("x", 249)
	world, topics := sim.New(1), grouptest.NewTopics(map[string]int32{topic: 1})
	s := group.NewService(world, defaultConfig(), topics, slog.New(slog.DiscardHandler))
	s.Elect(0, 1, &grouptest.Log{Epoch: 1, Later: func(f func()) { world.Schedule(0, f) }})
	world.Run(time.Second)
	const count = 30
	for i := range count {
		req := grouptest.FirstHeartbeat("g", fmt.Sprint("m", i))
		req.SubscribedTopicRegex = kmsg.StringPtr(fmt.Sprint("(x?){900}x*|", i))
		grouptest.Beat(t, s, req, kafka.None)
	}
	world.Run(consumer.MinRegexInterval*time.Millisecond + time.Second)
	topics.Changes++ // so that the next heartbeat makes the coordinator match all expressions again
	grouptest.Beat(t, s, grouptest.FirstHeartbeat("g", "m", "u"), kafka.None)
	g := s.Led()[0].Machine().Group("g").(*consumer.Group)
	if !world.RunUntil(time.Second, g.Resolving) {
		t.Error("the coordinator matched all expressions in a single decision")
	}
	world.Run(time.Second)
	if len(g.Resolved()) != count {
		t.Errorf("%d expressions are resolved, want %d", len(g.Resolved()), count)
	}
	for expression, resolved := range g.Resolved() {
		if !slices.Equal(resolved, []string{topic}) {
			t.Errorf("%s matches %q", expression, resolved)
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
	topics := grouptest.NewTopics(map[string]int32{"t": 1, "u": 1})
	s := group.NewService(world, defaultConfig(), topics, slog.New(slog.DiscardHandler))
	s.Elect(0, 1, &grouptest.Log{Epoch: 1, Later: func(f func()) { world.Schedule(0, f) }})
	world.Run(time.Second)
	grouptest.Beat(t, s, grouptest.FirstHeartbeat("g", "before", "t"), kafka.None)
	world.Run(time.Second)
	world.skew = 0
	grouptest.Beat(t, s, grouptest.FirstHeartbeat("g", "after", "u"), kafka.None)
	world.Run(time.Second)
	if n := s.Led()[0].Machine().Group("g").(*consumer.Group).Assigned()["after"]; n != 1 {
		t.Errorf("the new member has %d partitions, want 1", n)
	}
}

// TestUnusedMemberIDsAreForgotten checks that clients which ask for member ids and never join can neither exhaust the
// memory nor keep other clients from joining.
func TestUnusedMemberIDsAreForgotten(t *testing.T) {
	world, s, _ := leadWithMemory(1 << 30)
	for range 10_000 {
		s.JoinGroup(member.Client{ID: strings.Repeat("x", 500)}, grouptest.JoinRequest("g"), func(*kmsg.JoinGroupResponse) {})
	}
	joined := false
	grouptest.JoinWithNewID(s, grouptest.JoinRequest("other"), func(r *kmsg.JoinGroupResponse) { joined = r.ErrorCode == 0 })
	world.Run(10 * time.Second)
	if ids, bytes := consumer.Pending(s.Led()[0].Machine().Group("g")); bytes > consumer.MaxPendingBytes || ids == 0 {
		t.Errorf("%d member ids use %d bytes", ids, bytes)
	}
	if !joined {
		t.Error("a client could not join")
	}
}

func TestWaitingMemberIsChargedAndDropsItsRequest(t *testing.T) {
	world, s, pool := leadWithMemory(1 << 30)
	grouptest.JoinWithNewID(s, grouptest.JoinRequest("g"), func(*kmsg.JoinGroupResponse) {})
	world.Run(5 * time.Second)
	req := grouptest.JoinRequest("g")
	req.Version = 3
	req.Protocols = append(req.Protocols, make([]kmsg.JoinGroupRequestProtocol, 1000)...)
	request := weak.Make(req)
	s.JoinGroup(member.Client{}, req, func(*kmsg.JoinGroupResponse) { t.Error("the member does not wait") })
	world.Run(time.Second)
	for range 100 { // a loop's queue refers to its latest functions
		s.Heartbeat(&kmsg.HeartbeatRequest{Group: "g"}, func(*kmsg.HeartbeatResponse) {})
	}
	world.Run(time.Second)
	runtime.GC()
	if isKept := request.Value() != nil; isKept || pool.Used() < 40_000 {
		t.Errorf("the pool holds %d bytes; the request is kept: %t", pool.Used(), isKept)
	}
	runtime.KeepAlive(s)
}
