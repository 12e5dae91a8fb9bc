package group

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/broker/group/grouptest"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// leadWithMemory returns a coordinator that leads one partition and has a pool of limit bytes.
func leadWithMemory(limit int64) (*sim.World, *Service, *memory.Pool) {
	world := sim.New(1)
	config := defaultConfig()
	config.Memory = memory.NewPool(limit)
	s := NewService(world, config, grouptest.FixedTopics(1), slog.New(slog.DiscardHandler))
	s.Elect(0, 1, &grouptest.Log{Epoch: 1, Later: func(f func()) { world.Schedule(0, f) }})
	world.Run(time.Second)
	return world, s, config.Memory
}

func TestFullCoordinatorServesExistingGroups(t *testing.T) {
	world, s, pool := leadWithMemory(100_000)
	refused := 0
	for i := range 1000 {
		commit(s, fmt.Sprint("g", i), 0, 1, func(code kafka.ErrorCode) {
			if code == kafka.InvalidCommitOffsetSize {
				refused++
			} else if code != kafka.None {
				t.Errorf("commit: %v", code)
			}
		})
	}
	world.Run(time.Second)
	if refused == 0 || refused > 950 {
		t.Errorf("%d of 1000 new groups were rejected", refused)
	}
	commit(s, "g0", 0, 2, func(code kafka.ErrorCode) {
		if code != kafka.None {
			t.Errorf("commit for an existing group: %v", code)
		}
	})
	grouptest.JoinWithNewID(s, grouptest.JoinRequest("g0"), func(r *kmsg.JoinGroupResponse) {
		if r.ErrorCode != 0 {
			t.Errorf("a consumer of an existing group cannot join: %v", kafka.ErrorCode(r.ErrorCode))
		}
	})
	world.Run(10 * time.Second)
	grouptest.JoinWithNewID(s, grouptest.JoinRequest("new"), func(r *kmsg.JoinGroupResponse) {
		if r.ErrorCode != kafka.GroupMaxSizeReached.Code() {
			t.Errorf("join a new group: %v", kafka.ErrorCode(r.ErrorCode))
		}
	})
	world.Run(time.Second)
	s.Resign(0)
	world.Run(time.Second)
	if pool.Used() != 0 {
		t.Errorf("%d bytes are in use after the coordinator has resigned", pool.Used())
	}
}

func TestDeletedGroupsReturnMemory(t *testing.T) {
	world, s, pool := leadWithMemory(1 << 30)
	var member string
	grouptest.JoinWithNewID(s, grouptest.JoinRequest("g"), func(r *kmsg.JoinGroupResponse) { member = r.MemberID })
	world.Run(10 * time.Second)
	if member == "" || pool.Used() < 1000 {
		t.Fatalf("member %q uses %d bytes", member, pool.Used())
	}
	leave := kmsg.NewPtrLeaveGroupRequest()
	leave.Version, leave.Group, leave.MemberID = 2, "g", member
	s.LeaveGroup(leave, func(*kmsg.LeaveGroupResponse) {})
	commit(s, "g", 0, 1, func(kafka.ErrorCode) {})
	world.Run(time.Second)
	s.DeleteGroups(&kmsg.DeleteGroupsRequest{Groups: []string{"g"}}, func(r *kmsg.DeleteGroupsResponse) {
		if r.Groups[0].ErrorCode != 0 {
			t.Errorf("delete: %v", kafka.ErrorCode(r.Groups[0].ErrorCode))
		}
	})
	world.Run(time.Second)
	if pool.Used() != 0 {
		t.Errorf("%d bytes are in use after the last group was deleted", pool.Used())
	}
}

func TestLongAndInvalidIDsAreRefused(t *testing.T) {
	world, s, _ := leadWithMemory(1 << 30)
	long := strings.Repeat("x", member.MaxIDBytes+1)
	for _, group := range []string{long, "bad\xff"} {
		commit(s, group, 0, 1, func(code kafka.ErrorCode) {
			if code != kafka.InvalidGroupID {
				t.Errorf("commit for group %.10q: %v", group, code)
			}
		})
	}
	s.JoinGroup(member.Client{ID: long}, grouptest.JoinRequest("g"), func(r *kmsg.JoinGroupResponse) {
		if r.ErrorCode != kafka.InvalidRequest.Code() {
			t.Errorf("join with a long client id: %v", kafka.ErrorCode(r.ErrorCode))
		}
	})
	world.Run(time.Second)
}
