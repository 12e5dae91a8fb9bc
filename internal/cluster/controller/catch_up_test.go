package controller

import (
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
)

// catchUpOn calls CatchUp, and returns its result and the simulated time that it took.
func catchUpOn(t *testing.T, c *Client, s *forwardServer, insist bool) (upToDate bool, took time.Duration) {
	t.Helper()
	answered := false
	c.CatchUp(insist, func(result bool) { upToDate, answered = result, true })
	for ; !answered; took += time.Millisecond {
		if took > catchUpTimeout {
			t.Fatal("CatchUp has not answered")
		}
		s.world.Run(time.Millisecond)
	}
	return upToDate, took
}

func TestCatchUpWaitsForSlowDiskButOnlyOnceForHungDisk(t *testing.T) {
	c, s, _ := newForwardingClient(t)
	lag := 4 * catchUpPatience
	c.o.AfterOffset = func(_ int64, f func()) { s.world.Schedule(lag, f) }
	if upToDate, took := catchUpOn(t, c, s, true); !upToDate || took < lag {
		t.Errorf("with a slow disk: %t after %v", upToDate, took)
	}
	if upToDate, took := catchUpOn(t, c, s, false); upToDate || took >= lag {
		t.Errorf("without insisting: %t after %v", upToDate, took)
	}
	if upToDate, _ := catchUpOn(t, c, s, true); !upToDate {
		t.Error("a caller that insists has given up, because an earlier one has")
	}
	lag, c.o.Stuck = time.Hour, func() bool { return true }
	if upToDate, took := catchUpOn(t, c, s, true); upToDate || took > 2*catchUpPatience {
		t.Errorf("with a hung disk: %t after %v", upToDate, took)
	}
	if upToDate, took := catchUpOn(t, c, s, true); upToDate || took >= patiencePoll {
		t.Errorf("the next caller got %t after %v", upToDate, took)
	}
}

func TestCatchUpHardlyWaitsUntilThereIsALeader(t *testing.T) {
	c, s, _ := newForwardingClient(t)
	elected := c.o.Leader
	c.o.Leader = func() (kafka.NodeID, peer.Address) { return kafka.NoNode, peer.Address{} }
	var total time.Duration
	for range 10 {
		upToDate, took := catchUpOn(t, c, s, true)
		if total += took; upToDate || total > 2*barrierTimeout {
			t.Fatalf("without a leader: %t after %v in all", upToDate, total)
		}
	}
	s.world.Run(2 * catchUpPatience)
	c.o.Leader = elected
	if upToDate, _ := catchUpOn(t, c, s, true); !upToDate {
		t.Error("the first caller after the election has not waited")
	}
}
