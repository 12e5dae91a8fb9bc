package raft

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

var noSpaceForSnapshots = vfs.Rule{Op: "create", Name: "snapshot-*.tmp", Err: vfs.ErrNoSpace}

func TestFullDiskDelaysSnapshot(t *testing.T) {
	world, memory := sim.New(1), vfs.NewMemory()
	fs := vfs.NewFaulty(memory)
	m := open(t, world, fs, smallSnapshots)
	before, _ := listSnapshots(memory, "metadata")
	fs.Add(noSpaceForSnapshots)
	for i := range 200 {
		m.commit(t, fmt.Sprintf("entry-%d", i))
	}
	world.Run(time.Second)
	if now, _ := listSnapshots(memory, "metadata"); len(m.failed) > 0 || len(now) != len(before) {
		t.Fatalf("with a full disk: snapshots %v, failed with %v", now, m.failed)
	}
	fs.Clear()
	for i := range 200 {
		m.commit(t, fmt.Sprintf("later-%d", i))
	}
	world.Run(time.Second)
	if now, _ := listSnapshots(memory, "metadata"); len(m.failed) > 0 || now[0] == before[0] {
		t.Fatalf("with space: snapshots %v, failed with %v", now, m.failed)
	}
}

// TestFullDiskOfLeaderDelaysNewVoter replaces a voter while the leader has no space for the snapshot that the new voter
// needs. Until there is space, the new node is an observer: it applies committed batches, but does not vote.
func TestFullDiskOfLeaderDelaysNewVoter(t *testing.T) {
	c := newCluster(t, 8)
	for id := kafka.NodeID(2); id <= 3; id++ {
		c.start(id)
	}
	c.waitForVoters(1, 2, 3)
	leader := c.leader()
	leader.faulty.Add(noSpaceForSnapshots)
	c.start(4)
	removed := kafka.NodeID(3)
	if leader.id == removed {
		removed = 2
	}
	c.nodes[removed].unregistered = true
	for range 20 {
		c.write()
		c.world.Run(time.Second)
		for _, m := range leader.Status().Members {
			if m.Node == 4 && m.Voter {
				t.Fatalf("node 4 votes without a snapshot: %s", c)
			}
		}
	}
	if len(c.acked) < 15 || leader.epoch == 0 {
		t.Fatalf("%d of 20 batches were acknowledged: %s", len(c.acked), c)
	}
	c.checkAgreement()
	leader.faulty.Clear()
	// Nothing more is written: the leader has to retry by itself.
	c.waitForVoters(slices.DeleteFunc([]kafka.NodeID{1, 2, 3, 4}, func(id kafka.NodeID) bool { return id == removed })...)
}
