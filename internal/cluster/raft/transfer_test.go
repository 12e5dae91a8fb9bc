package raft

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// newTrioWithOutdatedVoter returns a cluster whose node 3 is down, and needs a snapshot of several parts.
func newTrioWithOutdatedVoter(t *testing.T) *cluster {
	c := newTrio(t, 1)
	c.kill(3)
	c.batchSize = partSize / 4
	for range 16 {
		c.write()
	}
	c.world.Run(time.Second)
	return c
}

func (c *cluster) awaitCatchUp(id kafka.NodeID) {
	c.t.Helper()
	c.waitFor("the voter's log", func() bool {
		leader := c.leader()
		return leader != nil && c.nodes[id].Status().End == leader.Status().End && len(leader.Status().Lagging) == 0
	})
	c.checkAgreement()
	if c.nodes[id].LogIsBehind() {
		c.t.Error("the voter takes itself for behind")
	}
}

func TestSnapshotTravelsInParts(t *testing.T) {
	for _, victim := range []kafka.NodeID{1, 3} {
		c, halfway := newTrioWithOutdatedVoter(t), false
		c.start(3).inspect = func(r *wire.RaftRequest, size int) error {
			if size > partSize+1000 {
				t.Errorf("a request has %d bytes", size)
			}
			halfway = halfway || r.Part != nil && r.Part.Offset > 0
			return nil
		}
		c.waitFor("a part of the snapshot", func() bool { return halfway })
		c.kill(victim)
		c.start(victim)
		c.awaitCatchUp(3)
	}
}

func TestVoterCountsOnlyWhenItHasTakenTheSnapshot(t *testing.T) {
	c, limit, refused := newTrioWithOutdatedVoter(t), partSize/2, 0
	c.start(3).inspect = func(_ *wire.RaftRequest, size int) error {
		if size > limit {
			refused++
			return errors.New("too large")
		}
		return nil
	}
	c.world.Run(time.Minute)
	if refused == 0 || refused > 10 {
		t.Errorf("the leader has sent the snapshot %d times", refused)
	}
	if lagging := c.leader().Status().Lagging; !slices.Equal(lagging, []kafka.NodeID{3}) || !c.nodes[3].LogIsBehind() {
		t.Errorf("the lagging voters are %v: %v", lagging, c)
	}
	limit = MaxMetadata
	c.awaitCatchUp(3)
}

func TestVoterThatAnswersButStoresNothingLags(t *testing.T) {
	c := newTrio(t, 1)
	c.nodes[3].slow = time.Hour
	c.write()
	if lagging := c.leader().Status().Lagging; len(lagging) > 0 {
		t.Errorf("%v lag at once", lagging)
	}
	c.waitFor("the report", func() bool { return slices.Equal(c.leader().Status().Lagging, []kafka.NodeID{3}) })
}
