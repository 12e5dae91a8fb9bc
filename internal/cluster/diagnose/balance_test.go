package diagnose

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// racked returns a cluster with a node for each letter of racks, and one partition. Node 0 is the controller.
func racked(racks string, replicas ...int32) *Snapshot {
	s := &Snapshot{Time: healthy().Time}
	balance := &wire.BalanceStatus{Automatic: true}
	for id, rack := range racks {
		s.Nodes = append(s.Nodes, Node{ID: int32(id), Address: "127.0.0.1:9092", State: "serving", Rack: strings.Trim(string(rack), "-")})
		balance.Nodes = append(balance.Nodes, wire.NodeBalance{Node: int32(id)})
	}
	for _, id := range replicas {
		balance.Nodes[id].Replicas++
	}
	s.Nodes[0].Health.Balance = balance
	s.Topics = []Topic{{Name: "t", MinInSync: 2, Partitions: []Partition{
		{Leader: replicas[0], Replicas: replicas, InSync: slices.Clone(replicas), Size: 1e6}}}}
	return s
}

func (s *Snapshot) stop(ids ...int32) *Snapshot {
	p := s.Partition("t", 0)
	for _, id := range ids {
		s.Node(id).State = "fenced"
		p.InSync = slices.DeleteFunc(p.InSync, func(other int32) bool { return other == id })
	}
	return s
}

func (s *Snapshot) voting(ids ...int32) *Snapshot {
	s.Voters = ids
	return s
}

func (s *Snapshot) drain(id int32) *Snapshot {
	s.Balance().Nodes[id].Drained = true
	return s
}

func (s *Snapshot) stall(id int32, reason, obstacle string) *Snapshot {
	s.Balance().Stalls = []wire.Stall{{Node: id, Reason: reason, Obstacle: obstacle, Partitions: 1, Topic: "t"}}
	return s
}

// expectOnly checks that a snapshot has one problem of a kind, or none if kind is empty. It returns the problem's text.
func expectOnly(t *testing.T, s *Snapshot, kind string, parts ...string) string {
	t.Helper()
	found := s.Problems()
	if kind == "" && len(found) == 0 {
		return ""
	}
	if len(found) != 1 || found[0].Kind != kind {
		t.Fatalf("got %+v, want only %q", found, kind)
	}
	check(t, &found[0], parts)
	return text(&found[0])
}

func TestLostRackIsOneProblem(t *testing.T) {
	expectOnly(t, racked("abcabc", 0, 1, 2).stop(2, 5), "rack_down", "critical: Rack c is down", "Nodes 2 and 5", "drain 2 5")
	expectOnly(t, racked("abcabc", 0, 1, 2).stop(2), "node_down")
	expectOnly(t, racked("abca", 0, 1, 2).voting(0, 1, 3).stop(2), "node_down")
}

func TestVotersInOneRack(t *testing.T) {
	expectOnly(t, racked("abcaa", 0, 1, 2).voting(0, 1, 2, 3, 4), "voters_in_one_rack", "Rack a has 3 of 5 voters", "by itself")
	expectOnly(t, racked("aba", 0, 1, 2).voting(0, 1, 2), "voters_in_one_rack", "third rack")
	s := racked("abcab", 0, 1, 2).voting(0, 1, 3)
	s.Balance().Nodes[2].NoVote, s.Balance().Nodes[4].NoVote = true, true
	expectOnly(t, s, "voters_in_one_rack", "Let node 2 vote again", "gregor cluster add 2")
	for _, racks := range []string{"abcaa", "aaa", "---"} {
		expectOnly(t, racked(racks, 0, 1, 2).voting(0, 1, 2), "")
	}
}

func TestNodeWithoutARack(t *testing.T) {
	expectOnly(t, racked("aa-", 0, 1, 2).voting(0, 1, 2), "rack_missing", "warning: Node 2 has no rack", "broker.rack")
	expectOnly(t, racked("aab-", 0, 1, 2), "rack_missing") // no spread would help
}

func TestMoreThanThreeMachinesNeedRacks(t *testing.T) {
	at := func(racks, address string) *Snapshot {
		s := racked(racks, 0, 1, 2)
		s.Nodes[1].Address = address
		return s
	}
	expectOnly(t, at("----", "10.0.0.2:9092"), "no_racks", "warning: The 4 nodes have no racks", "broker.rack", "same name")
	expectOnly(t, at("------", "gregor-1.gregor:9092"), "no_racks")
	expectOnly(t, at("---", "10.0.0.2:9092"), "")
	expectOnly(t, at("aaaaaa", "10.0.0.2:9092").voting(0, 1, 2, 3, 4), "")
	for _, local := range []string{"127.0.0.2:9092", "[::1]:9092", "localhost:9092"} {
		expectOnly(t, at("----", local), "")
	}
}

func TestHungDiskExplainsItsEffects(t *testing.T) {
	hung := []wire.HungDisk{{Node: 2, Directory: "/data/logs", WaitedMs: 7000}}
	s := racked("---", 0, 1, 2).stop(2)
	s.Nodes[0].Health.Hung = hung
	expectOnly(t, s, "disk_hung", "critical: Node 2 has a hung disk", "/data/logs has not returned for 7 s", "out of service")
	s = racked("---", 2, 1) // the list of nodes is older than the partition
	s.Nodes[0].Health.Hung, s.Topics[0].Partitions[0].Leader = hung, -1
	expectOnly(t, s, "disk_hung", "1 partition of t can be neither read nor written")
	s = racked("---", 2)
	s.Nodes[0].Health.Hung, s.Nodes[2].Health.Hung, s.Topics = hung, hung, nil
	if shown := expectOnly(t, s, "disk_hung", "at least half"); strings.Count(shown, "/data/logs") != 1 {
		t.Errorf("the disk is not named once: %s", shown)
	}
}

func TestReplicasInOneRack(t *testing.T) {
	expectOnly(t, racked("aabc", 0, 1, 2), "replicas_in_one_rack", "acks=all for t-0 (rack a)", "gregor cluster spread")
	expectOnly(t, racked("aab", 0, 1), "replicas_in_one_rack", "reads and writes for t-0")
	expectOnly(t, racked("aabb", 0, 1, 2), "")
	expectOnly(t, racked("aabc", 0, 1, 2).drain(3), "")
	lenient := racked("aabc", 0, 1, 2)
	lenient.Topics[0].MinInSync = 1
	expectOnly(t, lenient, "")
}

func TestNodeDownFollowsTheRepair(t *testing.T) {
	s := racked("----", 0, 1, 2).stop(2)
	node := &s.Balance().Nodes[2]
	expectOnly(t, s, "node_down", "off, because replica.repair.delay.ms")
	node.RepairAtMs = s.Time.Add(10 * time.Minute).UnixMilli()
	expectOnly(t, s, "node_down", "begins in 10 min")
	node.MaintenanceUntilMs = node.RepairAtMs
	expectOnly(t, s, "node_down", "critical", "maintenance holds the repair")
	s.Time = s.Time.Add(time.Hour)
	expectOnly(t, s, "node_down", "is running, with 1 replica left")
	s.Balance().Automatic = false
	expectOnly(t, s, "node_down", "off, because auto.replica.rebalance.enable")
	expectOnly(t, s.stall(2, "repair", "no_room"), "node_down", "stalled", "(t-0)", "no other node has room")
	expectOnly(t, racked("---", 0, 1, 2).stop(2), "node_down", "needs another node")
	s = racked("--", 1).stop(1)
	s.Partition("t", 0).Leader = Unknown
	expectOnly(t, s, "node_down", "cannot be repaired")

	s = racked("----", 0, 1, 2).stop(3)
	expectOnly(t, s, "node_down", "critical", "can be removed")
	expectOnly(t, s.drain(3), "node_down", "warning")
	expectOnly(t, s.voting(0, 1, 3), "node_down", "critical")
}

func TestRemovedNodeIsNotRemovedAgain(t *testing.T) {
	s := racked("----", 0, 1, 2).stop(2)
	s.Node(2).Unlisted = true
	if got := expectOnly(t, s, "node_down", "was removed", "cluster drain 2"); strings.Contains(got, "cluster remove") {
		t.Error(got)
	}
}

func TestStalls(t *testing.T) {
	s := racked("---", 0, 1, 2).drain(2).stall(2, "drain", "too_few_nodes")
	expectOnly(t, s, "drain_stalled", "Add a node", "cluster undrain 2")
	s.Topics = nil
	expectOnly(t, s, "drain_stalled", "1 replica cannot move") // without the name of a hidden topic

	s = racked("----", 0, 1, 2).stall(2, "disk", "pinned")
	s.Node(2).DiskTotal, s.Node(2).DiskFree = 1e12, 8e10
	got := expectOnly(t, s, "disk_low", "partition release t", "cluster drain 2", "retention.bytes")
	if strings.Index(got, "retention.bytes") < strings.Index(got, "cluster drain") {
		t.Errorf("advice that loses records comes first: %s", got)
	}
}

func TestDrainedNodesDoNotCount(t *testing.T) {
	expectOnly(t, racked("--", 0).drain(1), "")
	expectOnly(t, racked("---", 0).drain(1), "one_replica", "-r 2")
}

func TestMoveExcusesOnlyNewReplicas(t *testing.T) {
	s := racked("----", 0, 1, 2, 3)
	p := s.Partition("t", 0)
	p.Moving, p.Adding, p.InSync = true, []int32{3}, []int32{0, 1, 2}
	expectOnly(t, s, "")
	p.InSync = []int32{0, 2}
	expectOnly(t, s, "out_of_sync", "Node 1")
}

func TestNodeDownOffersSurvivorsBeforeDiscarding(t *testing.T) {
	s := racked("abcd", 1, 2).stop(1, 2)
	s.Topics = nil
	for _, name := range []string{"f", "p"} {
		s.Topics = append(s.Topics, Topic{Name: name, Partitions: []Partition{{Leader: Unknown, Replicas: []int32{1, 2}, Eligible: []int32{1}}}})
	}
	last := text(s.nodeDown(s.Node(1)))
	elect, discard := strings.Index(last, "gregor partition elect --unclean f p"), strings.Index(last, "--discard-data")
	if elect < 0 || discard < elect || !strings.Contains(last, "on node 2") {
		t.Errorf("the last leader: %s", last)
	}
	if behind := text(s.nodeDown(s.Node(2))); strings.Contains(behind, "gives up") || strings.Contains(behind, "--discard-data") {
		t.Errorf("the replica that is behind: %s", behind)
	}
	s.Node(1).Unlisted = true
	check(t, s.nodeDown(s.Node(1)), []string{"gregor partition elect --unclean f p"})
}
