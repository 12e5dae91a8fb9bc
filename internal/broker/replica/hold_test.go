package replica

import (
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// holdAfterAppend appends to two logs, and holds a fetch for them. It returns how often the fetch has been resumed.
func holdAfterAppend(s *fixture) (r *reporter, resumed *int) {
	s.send(s.produce(1, 1000, 1, 0, 1))
	r, resumed = s.manager.link(lane{leader: 2}).reporter, new(int)
	if !r.holdFetch(&r.hold, []logEnd{{s.partition(0).Log(), 1}, {s.partition(1).Log(), 1}}, s.world.Now(), func() { *resumed++ }) {
		s.t.Fatal("the fetch is not held, although the records are not durable")
	}
	return r, resumed
}

func TestHeldFetchReplacesTheReport(t *testing.T) {
	s := newFixture(t, 2, []kafka.NodeID{1}, nil)
	r, resumed := holdAfterAppend(s)
	r.add(s.partition(0))
	if *resumed != 0 || r.queued {
		t.Fatalf("before the sync: resumed %d times, report queued: %v", *resumed, r.queued)
	}
	s.world.Run(maxHold / 2)
	r.add(s.partition(1))
	if *resumed != 1 || r.queued || len(r.dirty) > 0 {
		t.Fatalf("after the sync: resumed %d times, report queued: %v", *resumed, r.queued)
	}
	if r.holdFetch(&r.hold, []logEnd{{s.partition(0).Log(), 1}}, s.world.Now(), nil) {
		t.Error("a fetch is held for a durable log")
	}
	s.world.Run(time.Second)
	if *resumed != 1 {
		t.Errorf("resumed %d times", *resumed)
	}
}

func TestHoldEndsWithoutASync(t *testing.T) {
	s := newFixture(t, 2, []kafka.NodeID{1}, nil)
	r, resumed := holdAfterAppend(s) // the reporter hears of no sync, because this node is not a follower
	s.world.Run(maxHold + time.Millisecond)
	r.add(s.partition(0))
	if *resumed != 1 || !r.queued {
		t.Errorf("resumed %d times, late report queued: %v", *resumed, r.queued)
	}
}
