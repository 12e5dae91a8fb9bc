package group

import (
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/broker/group/grouptest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

const day = 24 * time.Hour

type idleCoordinator struct {
	*Service
	world *sim.World
	pool  *memory.Pool
}

// startIdle leads two partitions. retention is that of all topics.
func startIdle(retention time.Duration, isSet bool) idleCoordinator {
	c := idleCoordinator{world: sim.New(1), pool: memory.NewPool(1 << 20)}
	config := defaultConfig()
	config.Memory, config.OffsetsRetentionCheck = c.pool, day/2
	config.IsSinkGroup = func(group string) bool { return group == "connect-archive" }
	if !isSet {
		config.TopicRetention = func(string) int64 { return retention.Milliseconds() }
	}
	c.Service = NewService(c.world, config, grouptest.FixedTopics(2), slog.New(slog.DiscardHandler))
	for partition := range int32(2) {
		c.Elect(partition, 1, &grouptest.Log{Epoch: 1, Later: func(f func()) { c.world.Schedule(0, f) }})
	}
	c.world.Run(time.Second)
	return c
}

func (c idleCoordinator) commitAndWait(group string, idle time.Duration) {
	commit(c.Service, group, 0, 1, func(kafka.ErrorCode) {})
	c.world.Run(idle)
}

func (c idleCoordinator) groups() (names []string) {
	c.ListGroups(kmsg.NewPtrListGroupsRequest(), func(resp *kmsg.ListGroupsResponse) {
		for _, g := range resp.Groups {
			names = append(names, g.Group)
		}
	})
	c.world.Run(time.Second)
	slices.Sort(names)
	return names
}

func TestOffsetsLastAsLongAsTheirRecords(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		retention time.Duration
		isSet     bool // offsets.retention.minutes
		days      time.Duration
	}{{day, false, 7}, {30 * day, false, 30}, {-time.Millisecond, false, 365}, {900 * day, false, 365}, {30 * day, true, 7}} {
		c := startIdle(test.retention, test.isSet)
		c.commitAndWait("connect-archive", time.Second)
		c.commitAndWait("billing", (test.days-1)*day)
		if got := c.groups(); len(got) != 2 {
			t.Errorf("%+v: a day before the end, the groups are %q", test, got)
		}
		if c.world.Run(2 * day); !slices.Equal(c.groups(), []string{"connect-archive"}) {
			t.Errorf("%+v: a day after the end, the groups are %q", test, c.groups())
		}
	}
}

func TestLongestIdleGroupsMakeRoom(t *testing.T) {
	t.Parallel()
	c := startIdle(-time.Millisecond, false)
	c.commitAndWait("connect-archive", time.Second)
	perGroup := c.pool.Used()
	for number := range 6 { // the partitions take turns
		c.commitAndWait(fmt.Sprint("idle-", number), 5*day)
	}
	c.commitAndWait("young-0", day/2)
	c.pool.Add(c.pool.Limit()/100*maxForIdle - c.pool.Used() + 2*perGroup)
	c.world.Run(day / 2)
	if got, want := c.groups(), []string{"connect-archive", "idle-3", "idle-4", "idle-5", "young-0"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}

	c.pool.Add(c.pool.Limit() / 4)
	c.world.Run(day / 2)
	if got, want := c.groups(), []string{"connect-archive", "idle-5", "young-0"}; !slices.Equal(got, want) {
		t.Errorf("with a pool that stays half full: got %q, want %q", got, want)
	}
}
