package consumer_test

import (
	"log/slog"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group"
	"github.com/gregorhq/gregor/internal/broker/group/grouptest"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

func TestGrowthOfDepartures(t *testing.T) {
	written := func(size int) (bytes int) {
		world := sim.New(1)
		log := &grouptest.Log{Epoch: 1, Later: func(f func()) { world.Schedule(0, f) }}
		s := group.NewService(world, defaultConfig(), grouptest.FixedTopics(1), slog.New(slog.DiscardHandler))
		s.Elect(0, 1, log)
		world.Run(time.Second)
		var members []string
		for range size {
			grouptest.JoinWithNewID(s, grouptest.JoinRequest("g"), func(r *kmsg.JoinGroupResponse) { members = append(members, r.MemberID) })
		}
		world.RunUntil(time.Minute, func() bool { return len(members) == size })
		before := len(log.Batches)
		for _, id := range members {
			s.LeaveGroup(&kmsg.LeaveGroupRequest{Group: "g", MemberID: id}, func(r *kmsg.LeaveGroupResponse) {
				if r.ErrorCode != 0 {
					t.Errorf("leaving has failed with error %d", r.ErrorCode)
				}
			})
			world.Run(5 * time.Millisecond)
			if len(log.Batches) == before {
				t.Fatal("the first departure is not recorded")
			}
		}
		for _, b := range log.Batches {
			bytes += len(b)
		}
		return bytes
	}
	if small, large := written(100), written(400); small == 0 || large > 5*small {
		t.Errorf("100 members have written %d bytes, and 400 have written %d", small, large)
	}
}
