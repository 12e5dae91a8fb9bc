package replica

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func TestResumeVisitsOnlyPartitionsWithNewRecords(t *testing.T) {
	s := newFixture(t, 10, []kafka.NodeID{1}, nil)
	s.manager.remote = &Remote{PausedMicros: new(atomic.Int64)}
	for range 2 {
		s.manager.Pause(time.Minute)
		r := s.produce(-1, 30_000, 1, 3, 7)
		s.send(r)
		s.world.Run(time.Second)
		s.expect(r, 0)
		if n := len(s.manager.heldBack.partitions); n != 2 {
			t.Errorf("the end of the pause visits %d partitions, want 2", n)
		}
		s.manager.Resume()
		s.expect(r, 1, kafka.None, kafka.None)
	}
}
