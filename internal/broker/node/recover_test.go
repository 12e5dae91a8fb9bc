package node_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
)

// whileStopped opens the host's data directory on the given file system, and calls f.
func whileStopped(h *nodetest.Host, fs vfs.FS, f func(*node.Stopped) error) error {
	s, err := node.OpenStopped(node.Options{Runtime: h.Cluster.Client, FS: fs, Dir: "/gregor"})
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

func awaitFailure(h *nodetest.Host, words string) {
	c := h.Cluster
	c.T.Helper()
	c.Await(h.String()+" fails", func() bool { return h.Process.Failure != nil })
	if !strings.Contains(h.Process.Failure.Error(), words) {
		c.T.Fatalf("%v: %v; want %q", h, h.Process.Failure, words)
	}
	h.Kill()
}

// Two old voters form a quorum of their own while they cannot reach the recovered node.
func TestSecondQuorumStopsWhenItMeetsTheRecoveredOne(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 31)
	survivor, old := c.Hosts[0], c.Hosts[1:]
	c.CreateTopic(survivor, "before", 3)
	survivor.Kill()
	survivor.Isolate(true)
	c.Await("the old voters have a controller", func() bool { return c.Controller() != nil })
	if code := c.CreateTopic(old[0], "lost", 2); code != kafka.None {
		t.Fatal(code)
	}
	if err := whileStopped(survivor, survivor.Disk, recoverAlone); err != nil {
		t.Fatal(err)
	}
	survivor.Start()
	c.Await("the survivor serves", survivor.Serves)
	survivor.Isolate(false)
	for _, h := range old {
		awaitFailure(h, "gregor cluster recover --rejoin --data-dir /gregor")
	}
	for _, h := range old {
		if err := whileStopped(h, h.Disk, (*node.Stopped).Rejoin); err != nil {
			t.Fatal(err)
		}
		h.Start()
	}
	c.AwaitAgreement()
	c.AwaitVoters(0, 1, 2)
	if image := old[0].Node().Image(); image.Topic("before") == nil || image.Topic("lost") != nil || survivor.Process.Failure != nil {
		t.Errorf("the old voters have changed the recovered cluster; its failure: %v", survivor.Process.Failure)
	}
}

func TestRecoveryCanBeRepeatedAfterAPowerFailure(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 32)
	h := c.Hosts[1]
	c.CreateTopic(h, "t", 3)
	for _, h := range c.Hosts {
		h.Kill()
	}
	var crashes []*vfs.Memory
	disk := h.Disk
	disk.BeforeChange(func(vfs.Change) { crashes = append(crashes, disk.Crash(c.Rand)) })
	if err := whileStopped(h, disk, recoverAlone); err != nil || len(crashes) < 5 {
		t.Fatalf("%d steps: %v", len(crashes), err)
	}
	for step, crashed := range crashes {
		h.Disk = crashed
		if err := whileStopped(h, h.Disk, recoverAlone); err != nil {
			t.Fatalf("after step %d: %v", step, err)
		}
		h.Start()
		c.Await("the survivor serves", h.Serves)
		if p := h.Node().Image().Partition("t", 0); p == nil || p.Leader != h.ID() {
			t.Fatalf("after step %d, the partition is %+v", step, p)
		}
		h.Kill()
	}
}

// Each node knows only the new address of the node before it, and the first knows none.
func TestMovedNodesFindEachOtherThroughAChainOfSeeds(t *testing.T) {
	c := nodetest.NewCluster(t, 33)
	c.Config["controller.quorum.voters.max"] = "5"
	first := c.Create()
	for range 5 {
		c.Await("the new node is serving", c.Join(first).Serves)
	}
	c.AwaitVoters(0, 1, 2, 3, 4)
	old := slices.Clone(c.Hosts)
	for _, h := range old {
		h.Kill()
	}
	for i, h := range old {
		moved := c.AddHost()
		if moved.Disk = h.Disk; i > 0 {
			moved.Seeds = []peer.Address{c.Address(moved.Number - 1)}
		}
		moved.Start()
	}
	c.AwaitAgreement()
}

func TestNewClusterGivesWayToTheMemberAtItsAddress(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 34)
	first := c.Hosts[0]
	first.Kill()
	c.Await("another node is the controller", func() bool { return c.Controller() != nil })
	first.Disk = vfs.NewMemory()
	first.Start()
	awaitFailure(first, "--node-id 0 --join 10.0.0.")
	c.Await("the cluster knows why", func() bool { return slices.Equal(c.Controller().Node().Quorum().Displaced, []kafka.NodeID{0}) })
}

func TestEstablishedClusterKeepsAReusedAddress(t *testing.T) {
	for _, establish := range []func(*nodetest.Host){
		func(h *nodetest.Host) { h.Kill(); h.Start() },
		func(h *nodetest.Host) { h.Cluster.CreateTopic(h, "t", 1); h.Cluster.World.Run(61 * time.Second) },
		func(h *nodetest.Host) { h.Cluster.Await("a second node serves", h.Cluster.Join(h).Serves) },
	} {
		c := nodetest.NewClusterOfThree(t, 35)
		reused, old := c.Hosts[0], slices.Clone(c.Hosts[1:])
		for _, h := range c.Hosts {
			h.Kill()
		}
		reused.Disk = vfs.NewMemory()
		reused.Start()
		c.Await("the new cluster serves", reused.Serves)
		establish(reused)
		for _, h := range old {
			h.Seeds = []peer.Address{c.Address(reused.Number)}
			h.Start()
		}
		c.Await("the old cluster serves", func() bool { return old[0].Serves() && old[1].Serves() })
		c.World.Run(5 * time.Second)
		for _, h := range c.Hosts {
			if h.Process.Failure != nil {
				t.Errorf("%v: %v", h, h.Process.Failure)
			}
		}
	}
}

func TestThirdNodeIsJoiningUntilItVotes(t *testing.T) {
	c := nodetest.NewCluster(t, 36)
	first := c.Create()
	second := c.Join(first)
	c.Await("the second node is serving", second.Serves)
	if second.Node().AwaitsVote() || len(first.Node().Quorum().Joining) > 0 {
		t.Fatal("a cluster of two nodes waits for a second voter")
	}
	third := c.Join(first)
	c.Await("the third node knows that it serves", func() bool { return third.Serves() && third.Node().Image().Broker(third.ID()).Active() })
	if !third.Node().AwaitsVote() || !slices.Contains(first.Node().Quorum().Joining, third.ID()) {
		t.Fatal("the third node is not reported as joining")
	}
	c.Await("all nodes vote", func() bool {
		return len(first.Node().Quorum().Joining) == 0 && !second.Node().AwaitsVote() && !third.Node().AwaitsVote()
	})
	first.Kill()
	c.Await("the others elect a controller", func() bool {
		if second.Node().AwaitsVote() || third.Node().AwaitsVote() {
			t.Fatal("a loss has made a survivor wait")
		}
		return c.Controller() != nil
	})
}

func TestLearnerReportsTheLossOfTheOnlyVoter(t *testing.T) {
	c := nodetest.NewCluster(t, 37)
	first := c.Create()
	second := c.Join(first)
	c.Await("the second node hears the leader", func() bool { return second.Serves() && second.Node().Quorum().LeaderNode == 0 })
	first.Kill()
	c.World.Run(2 * time.Second)
	if _, _, leader := c.Quorum(second); leader >= 0 {
		t.Errorf("node %d is reported as the leader", leader)
	}
}
