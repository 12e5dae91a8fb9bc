package node_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
)

// whileStopped opens the host's data directory on the given file system, and calls f.
func (h *host) whileStopped(fs vfs.FS, f func(*node.Stopped) error) error {
	s, err := node.OpenStopped(node.Options{Runtime: h.cluster.client, FS: fs, Dir: "/gregor"})
	if err != nil {
		return err
	}
	defer s.Close()
	return f(s)
}

func recoverAlone(s *node.Stopped) error {
	plan, err := s.Plan(nil)
	if err != nil {
		return err
	}
	return s.Recover(plan)
}

func (h *host) awaitFailure(words string) {
	c := h.cluster
	c.t.Helper()
	c.await(h.String()+" fails", func() bool { return h.process.failure != nil })
	if !strings.Contains(h.process.failure.Error(), words) {
		c.t.Fatalf("%v: %v; want %q", h, h.process.failure, words)
	}
	h.kill()
}

// Two old voters form a quorum of their own while they cannot reach the recovered node.
func TestSecondQuorumStopsWhenItMeetsTheRecoveredOne(t *testing.T) {
	c := newClusterOfThree(t, 31)
	survivor, old := c.hosts[0], c.hosts[1:]
	c.createTopic(survivor, "before", 3)
	survivor.kill()
	survivor.isolate(true)
	c.await("the old voters have a controller", func() bool { return c.controller() != nil })
	if code := c.createTopic(old[0], "lost", 2); code != kafka.None {
		t.Fatal(code)
	}
	if err := survivor.whileStopped(survivor.disk, recoverAlone); err != nil {
		t.Fatal(err)
	}
	survivor.start()
	c.await("the survivor serves", survivor.serves)
	survivor.isolate(false)
	for _, h := range old {
		h.awaitFailure("gregor cluster recover --rejoin --data-dir /gregor")
	}
	for _, h := range old {
		if err := h.whileStopped(h.disk, (*node.Stopped).Rejoin); err != nil {
			t.Fatal(err)
		}
		h.start()
	}
	c.awaitAgreement()
	c.awaitVoters(0, 1, 2)
	if image := old[0].node().Image(); image.Topic("before") == nil || image.Topic("lost") != nil || survivor.process.failure != nil {
		t.Errorf("the old voters have changed the recovered cluster; its failure: %v", survivor.process.failure)
	}
}

func TestRecoveryCanBeRepeatedAfterAPowerFailure(t *testing.T) {
	c := newClusterOfThree(t, 32)
	h := c.hosts[1]
	c.createTopic(h, "t", 3)
	for _, h := range c.hosts {
		h.kill()
	}
	var crashes []*vfs.Memory
	disk := h.disk
	disk.BeforeChange(func(vfs.Change) { crashes = append(crashes, disk.Crash(c.rand)) })
	if err := h.whileStopped(disk, recoverAlone); err != nil || len(crashes) < 5 {
		t.Fatalf("%d steps: %v", len(crashes), err)
	}
	for step, crashed := range crashes {
		h.disk = crashed
		if err := h.whileStopped(h.disk, recoverAlone); err != nil {
			t.Fatalf("after step %d: %v", step, err)
		}
		h.start()
		c.await("the survivor serves", h.serves)
		if p := h.node().Image().Partition("t", 0); p == nil || p.Leader != h.id() {
			t.Fatalf("after step %d, the partition is %+v", step, p)
		}
		h.kill()
	}
}

// Each node knows only the new address of the node before it, and the first knows none.
func TestMovedNodesFindEachOtherThroughAChainOfSeeds(t *testing.T) {
	c := newCluster(t, 33)
	c.config["controller.quorum.voters.max"] = "5"
	first := c.create()
	for range 5 {
		c.await("the new node is serving", c.join(first).serves)
	}
	c.awaitVoters(0, 1, 2, 3, 4)
	old := slices.Clone(c.hosts)
	for _, h := range old {
		h.kill()
	}
	for i, h := range old {
		moved := c.addHost()
		if moved.disk = h.disk; i > 0 {
			moved.seeds = []peer.Address{c.address(moved.number - 1)}
		}
		moved.start()
	}
	c.awaitAgreement()
}

func TestNewClusterGivesWayToTheMemberAtItsAddress(t *testing.T) {
	c := newClusterOfThree(t, 34)
	first := c.hosts[0]
	first.kill()
	c.await("another node is the controller", func() bool { return c.controller() != nil })
	first.disk = vfs.NewMemory()
	first.start()
	first.awaitFailure("--node-id 0 --join 10.0.0.")
	c.await("the cluster knows why", func() bool { return slices.Equal(c.controller().node().Quorum().Displaced, []kafka.NodeID{0}) })
}

func TestEstablishedClusterKeepsAReusedAddress(t *testing.T) {
	for _, establish := range []func(*host){
		func(h *host) { h.kill(); h.start() },
		func(h *host) { h.cluster.createTopic(h, "t", 1); h.cluster.world.Run(61 * time.Second) },
		func(h *host) { h.cluster.await("a second node serves", h.cluster.join(h).serves) },
	} {
		c := newClusterOfThree(t, 35)
		reused, old := c.hosts[0], slices.Clone(c.hosts[1:])
		for _, h := range c.hosts {
			h.kill()
		}
		reused.disk = vfs.NewMemory()
		reused.start()
		c.await("the new cluster serves", reused.serves)
		establish(reused)
		for _, h := range old {
			h.seeds = []peer.Address{c.address(reused.number)}
			h.start()
		}
		c.await("the old cluster serves", func() bool { return old[0].serves() && old[1].serves() })
		c.world.Run(5 * time.Second)
		for _, h := range c.hosts {
			if h.process.failure != nil {
				t.Errorf("%v: %v", h, h.process.failure)
			}
		}
	}
}

func TestThirdNodeIsJoiningUntilItVotes(t *testing.T) {
	c := newCluster(t, 36)
	first := c.create()
	second := c.join(first)
	c.await("the second node is serving", second.serves)
	if second.node().AwaitsVote() || len(first.node().Quorum().Joining) > 0 {
		t.Fatal("a cluster of two nodes waits for a second voter")
	}
	third := c.join(first)
	c.await("the third node is serving", third.serves)
	if !third.node().AwaitsVote() || !slices.Contains(first.node().Quorum().Joining, third.id()) {
		t.Fatal("the third node is not reported as joining")
	}
	c.await("all nodes vote", func() bool {
		return len(first.node().Quorum().Joining) == 0 && !second.node().AwaitsVote() && !third.node().AwaitsVote()
	})
	first.kill()
	c.await("the others elect a controller", func() bool {
		if second.node().AwaitsVote() || third.node().AwaitsVote() {
			t.Fatal("a loss has made a survivor wait")
		}
		return c.controller() != nil
	})
}

func TestLearnerReportsTheLossOfTheOnlyVoter(t *testing.T) {
	c := newCluster(t, 37)
	first := c.create()
	second := c.join(first)
	c.await("the second node hears the leader", func() bool { return second.serves() && second.node().Quorum().LeaderNode == 0 })
	first.kill()
	c.world.Run(2 * time.Second)
	if _, _, leader := c.quorum(second); leader >= 0 {
		t.Errorf("node %d is reported as the leader", leader)
	}
}
