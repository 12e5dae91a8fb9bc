package raft

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// seeds returns how many seeds a randomized test uses. This is count, multiplied by GREGOR_TEST_ROUNDS if that variable
// is set, as it is by "make test-long".
func seeds(count uint64) uint64 {
	if rounds, err := strconv.ParseUint(os.Getenv("GREGOR_TEST_ROUNDS"), 10, 32); err == nil && rounds > 0 {
		return count * rounds
	}
	return count
}

// maxNode is the highest node id in a simulated cluster.
const maxNode = 19

// cluster is a simulated cluster in which nodes join and leave and network connections break.
type cluster struct {
	t         *testing.T
	world     *sim.World
	network   *sim.Network
	rand      *rand.Rand
	nodes     map[kafka.NodeID]*testNode
	isolated  map[kafka.NodeID]bool // nodes that are cut off from the network
	slow      time.Duration         // the write latency of every disk
	batchSize int                   // the minimum size of a batch
	maxVoters int
	id        string
	acked     []string
	appended  int
}

// testNode is a node, running or not, and its disk.
type testNode struct {
	*member
	process      *sim.Process
	id           kafka.NodeID
	disk         *vfs.Memory
	faulty       *vfs.Faulty   // the disk as the running process sees it
	slow         time.Duration // this disk's write latency, if higher than cluster.slow
	unregistered bool          // an operator has removed the broker
	// inspect may change a raft request before the node gets it, or close the connection. It may be nil.
	inspect func(r *wire.RaftRequest, size int) error
}

func newCluster(t *testing.T, seed uint64) *cluster {
	cryptotest.SetGlobalRandom(t, seed)
	c := &cluster{t: t, world: sim.New(seed), rand: rand.New(rand.NewPCG(seed, 5)),
		nodes: map[kafka.NodeID]*testNode{}, isolated: map[kafka.NodeID]bool{}}
	c.network = sim.NewNetwork(c.world, t.Errorf)
	c.network.Latency = func(_, _ *sim.Process) time.Duration {
		return time.Duration(100+c.rand.IntN(4000)) * time.Microsecond
	}
	c.start(1)
	return c
}

// newTrio returns a cluster with three voters.
func newTrio(t *testing.T, seed uint64) *cluster {
	c := newCluster(t, seed)
	c.start(2)
	c.start(3)
	c.waitForVoters(1, 2, 3)
	c.waitFor("the end of the joint configuration", func() bool {
		return !slices.ContainsFunc(c.sorted(), func(n *testNode) bool { return len(n.core.state().members.outgoing) > 0 })
	})
	return c
}

func addressOf(id kafka.NodeID) peer.Address {
	return peer.Address{Host: fmt.Sprint("node", id), Port: 9092}
}

// start starts a node. Node 1 creates the cluster, and all others join it.
func (c *cluster) start(id kafka.NodeID) *testNode {
	n := c.nodes[id]
	if n == nil {
		n = &testNode{id: id, disk: vfs.NewMemory()}
		c.nodes[id] = n
	}
	n.process = c.network.Start(addressOf(id))
	n.faulty = vfs.NewFaulty(n.disk)
	m, err := tryOpen(c.world, n.faulty, func(o *Options) {
		o.Node, o.Address, o.SnapshotBytes, o.tail, o.MaxVoters = id, addressOf(id), 1500, 5, c.maxVoters
		o.Peers, o.PeerDirectory, o.Runtime = n.process, peerDirectory{c, id}, slowDisks{n.process, c, n}
		if id != 1 {
			o.ClusterID, o.RaftID = c.id, NewID(c.world.Rand())
		}
	})
	if err != nil {
		c.t.Fatal(err)
	}
	n.member, c.id = m, m.ClusterID()
	n.process.Listen(protocol{m, n})
	return n
}

// kill ends a node's process and cuts power to its disk.
func (c *cluster) kill(id kafka.NodeID) {
	n := c.nodes[id]
	n.process.Kill()
	n.member, n.disk = nil, n.disk.Crash(c.rand)
}

// isolate cuts a node off from all other nodes, or reconnects it.
func (c *cluster) isolate(id kafka.NodeID, isolated bool) {
	c.isolated[id] = isolated
	for other := kafka.NodeID(1); other <= maxNode; other++ {
		a, b, cut := addressOf(id).Host, addressOf(other).Host, isolated || c.isolated[other]
		c.network.Cut(a, b, cut)
		c.network.Cut(b, a, cut)
	}
}

// reconnect reconnects all isolated nodes.
func (c *cluster) reconnect() {
	clear(c.isolated)
	c.network.RestoreAll()
}

func (c *cluster) sorted() []*testNode {
	var all []*testNode
	for id := kafka.NodeID(1); id <= maxNode; id++ {
		if n := c.nodes[id]; n != nil {
			all = append(all, n)
		}
	}
	return all
}

func (c *cluster) leader() *testNode {
	for _, n := range c.sorted() {
		if n.member != nil && n.epoch != 0 && !c.isolated[n.id] {
			return n
		}
	}
	return nil
}

// peerDirectory knows all nodes that have ever started. Its Brokers method omits those that an operator has removed.
type peerDirectory struct {
	c    *cluster
	self kafka.NodeID
}

func (d peerDirectory) Brokers() (all []Broker) {
	for _, n := range d.c.sorted() {
		if i, err := readIdentity(n.disk, "metadata"); err == nil && !n.unregistered {
			all = append(all, Broker{ID: i.raft, Node: n.id, Address: addressOf(n.id), Alive: n.member != nil && !d.c.isolated[n.id]})
		}
	}
	return all
}

func (d peerDirectory) Addresses() (all []peer.Address) {
	for _, n := range d.c.sorted() {
		if n.id != d.self {
			all = append(all, addressOf(n.id))
		}
	}
	return all
}

// protocol serves requests from other nodes, as package api does.
type protocol struct {
	m *member
	n *testNode
}

func (p protocol) Open(server.Peer) server.Session { return &session{protocol: p} }

type session struct {
	protocol
	from uint64 // the member at the other end; 0 for none
}

func (s *session) Request(frame []byte, slot server.Slot) error {
	h, err := wire.ParseHeader(frame)
	if err != nil {
		return err
	}
	request, err := wire.Decode(h.Key, h.Version, bytes.Clone(h.Body))
	if err != nil {
		return err
	}
	reply := func(r kmsg.Response) { slot.Send(wire.AppendResponse(nil, h.Correlation, r), nil) }
	switch r := request.(type) {
	case *wire.RaftRequest:
		if s.n.inspect != nil {
			if err := s.n.inspect(r, len(frame)); err != nil {
				slot.Abort()
				return nil
			}
		}
		response := s.m.Receive(r)
		if response.ErrorCode == 0 {
			s.from = r.From
		}
		reply(response)
	case *wire.FetchMetadataRequest:
		s.m.FetchMetadata(r, func(response *wire.FetchMetadataResponse) { reply(response) })
	default:
		return fmt.Errorf("unexpected request %T", r)
	}
	return nil
}

func (s *session) Drained() {}

func (s *session) Closed() {
	if s.from != 0 {
		s.m.Disconnected(s.from)
	}
}

// slowDisks is a simulated process with a slow disk.
type slowDisks struct {
	*sim.Process
	c *cluster
	n *testNode
}

func (s slowDisks) Loop(name string) loop.Loop {
	if name == "raft disk" {
		return slowDisk{s.Process.Loop(name), s.c, s.n}
	}
	return s.Process.Loop(name)
}

type slowDisk struct {
	loop.Loop
	c *cluster
	n *testNode
}

// Do delays f if there is something to sync. It can safely read core.writes, because core holds its mutex when it calls
// Do.
func (d slowDisk) Do(f func()) {
	if slow := max(d.c.slow, d.n.slow); slow > 0 && d.n.member != nil {
		for _, m := range d.n.core.writes {
			if m.Term != nil || len(m.GetEntries()) > 0 {
				d.After(slow, f)
				return
			}
		}
	}
	d.Loop.Do(f)
}

// write appends a batch to the leader, if there is one, and adds it to acked when it is committed.
func (c *cluster) write() {
	n := c.leader()
	if n == nil {
		return
	}
	batch := fmt.Sprintf("batch-%-*d", c.batchSize, c.appended)
	c.appended++
	m := n.member
	if next, err := m.Append(m.epoch, []byte(batch)); err == nil {
		c.world.RunUntil(50*time.Millisecond, func() bool { return m.committed >= next })
		if m.committed >= next && slices.Contains(m.machine.lines, batch) {
			c.acked = append(c.acked, batch)
		}
	}
}

func (c *cluster) waitFor(what string, done func() bool) {
	c.t.Helper()
	if !c.world.RunUntil(time.Minute, done) {
		c.t.Fatalf("timed out waiting for %s: %s", what, c)
	}
}

func (c *cluster) String() (text string) {
	for _, n := range c.sorted() {
		if n.member != nil {
			s := n.Status()
			text += fmt.Sprintf("\nnode %d: leads in epoch %d, knows leader %d in epoch %d, committed %d, members %+v",
				n.id, n.epoch, s.LeaderNode, s.Epoch, s.Committed, s.Members)
		}
	}
	return text
}

// waitForVoters waits until the given nodes are the voters, and all nodes agree.
func (c *cluster) waitForVoters(ids ...kafka.NodeID) {
	c.t.Helper()
	c.waitFor(fmt.Sprintf("the voters %v", ids), func() bool {
		n := c.leader()
		if n == nil {
			return false
		}
		var voters []kafka.NodeID
		for _, m := range n.Status().Members {
			if m.Voter {
				voters = append(voters, m.Node)
			}
		}
		slices.Sort(voters)
		return slices.Equal(voters, ids)
	})
	c.checkAgreement()
}

// checkAgreement waits until all running nodes have applied the same batches, and checks that these include every
// acknowledged batch exactly once.
func (c *cluster) checkAgreement() {
	c.t.Helper()
	c.waitFor("agreement", func() bool {
		leader := c.leader()
		return leader != nil && !slices.ContainsFunc(c.sorted(), func(n *testNode) bool {
			return n.member != nil && !slices.Equal(n.machine.lines, leader.machine.lines)
		})
	})
	checkLines(c.t, c.leader().machine.lines, c.acked)
	for _, n := range c.sorted() {
		if n.member != nil && len(n.failed) > 0 {
			c.t.Fatalf("node %d failed: %v", n.id, n.failed)
		}
	}
}

func checkLines(t *testing.T, lines, acked []string) {
	t.Helper()
	applied := map[string]int{}
	for _, line := range lines {
		if applied[line]++; applied[line] > 1 {
			t.Fatalf("%s was applied twice", line)
		}
	}
	for _, batch := range acked {
		if applied[batch] == 0 {
			t.Fatalf("%s was acknowledged, but is lost", batch)
		}
	}
}

func TestClusterGrowsToThreeVotersAndAnObserver(t *testing.T) {
	c := newCluster(t, 1)
	c.waitForVoters(1)
	for range 50 {
		c.write()
	}
	c.start(2)
	c.world.Run(3 * time.Second)
	c.waitForVoters(1) // with two voters, losing either would stop the quorum
	if members := c.nodes[1].Status().Members; len(members) != 2 {
		t.Fatalf("members are %+v, want a voter and a learner", members)
	}
	c.start(3)
	c.waitForVoters(1, 2, 3)
	four := c.start(4)
	for range 20 {
		c.write()
	}
	c.waitForVoters(1, 2, 3)
	if s := c.leader().Status(); len(s.Observers) != 1 || s.Observers[0].Node != 4 {
		t.Fatalf("observers are %+v, want node 4", s.Observers)
	}
	if node, address := four.Leader(); node != c.leader().id || address != addressOf(node) {
		t.Fatalf("the observer has leader %d at %v, want %d", node, address, c.leader().id)
	}
	if len(c.acked) != 70 {
		t.Errorf("%d of 70 batches were acknowledged", len(c.acked))
	}
}

func TestNewLeaderWithinASecondAfterCrash(t *testing.T) {
	c := newCluster(t, 2)
	c.start(2)
	c.start(3)
	observer := c.start(4)
	c.waitForVoters(1, 2, 3)
	for range 6 {
		crashed := c.leader().id
		c.write()
		c.kill(crashed)
		start := c.world.Now()
		c.waitFor("a new leader", func() bool { return c.leader() != nil && c.leader().id != crashed })
		if elapsed := c.world.Now().Sub(start); elapsed > time.Second {
			t.Errorf("the election took %v", elapsed)
		}
		c.write()
		c.waitFor("the observer to know the leader", func() bool {
			node, _ := observer.Leader()
			return node == c.leader().id
		})
		c.checkAgreement()
		c.start(crashed)
		c.checkAgreement()
	}
}

// TestElectionSucceedsWhenAllDisksAreSlow uses disks so slow that storing a vote takes longer than the election
// timeout.
func TestElectionSucceedsWhenAllDisksAreSlow(t *testing.T) {
	for seed := range seeds(3) {
		c := newTrio(t, seed)
		c.slow = 1500 * time.Millisecond
		crashed := c.leader().id
		c.kill(crashed)
		c.waitFor("a new leader", func() bool { return c.leader() != nil && c.leader().id != crashed })
		c.slow = 0
		c.write()
		c.start(crashed)
		c.checkAgreement()
	}
}

// TestLeaderWithSlowDiskTransfersLeadership makes the leader's disk hang while its heartbeats continue.
func TestLeaderWithSlowDiskTransfersLeadership(t *testing.T) {
	for seed := range seeds(2) {
		c := newTrio(t, seed)
		slow := c.leader()
		slow.slow = time.Minute
		c.write()
		start := c.world.Now()
		c.waitFor("a new leader", func() bool { return c.leader() != nil && c.leader() != slow })
		if elapsed := c.world.Now().Sub(start); elapsed > 5*time.Second {
			t.Errorf("seed %d: the transfer took %v", seed, elapsed)
		}
		c.write()
		c.world.Run(2 * time.Minute)
		slow.slow = 0
		c.write()
		c.checkAgreement()
	}
}

// newTrioWithSlowNetwork returns a cluster whose metadata takes ten seconds to copy.
func newTrioWithSlowNetwork(t *testing.T) *cluster {
	c := newTrio(t, 1)
	c.batchSize = 10_000
	for range 100 {
		c.write()
	}
	c.batchSize, c.network.Bandwidth = 0, 100_000
	return c
}

func TestObserverLoadsMetadataOverSlowNetwork(t *testing.T) {
	c := newTrioWithSlowNetwork(t)
	c.start(4)
	c.checkAgreement()
}

func TestNewVoterLoadsMetadataOverSlowNetwork(t *testing.T) {
	c := newTrioWithSlowNetwork(t)
	c.nodes[2].unregistered = true
	c.start(4)
	c.waitForVoters(1, 3, 4)
}

func TestUnregisteredVotersAreReplaced(t *testing.T) {
	c := newCluster(t, 3)
	for id := kafka.NodeID(2); id <= 4; id++ {
		c.start(id)
		c.world.Run(2 * time.Second)
	}
	c.waitForVoters(1, 2, 3)
	c.kill(2)
	c.world.Run(5 * time.Second)
	c.waitForVoters(1, 2, 3) // node 2 may come back
	c.nodes[2].unregistered = true
	c.waitForVoters(1, 3, 4)
	c.kill(3)
	c.nodes[3].unregistered = true
	c.waitFor("a leader", func() bool { return c.leader() != nil })
	c.waitFor("one voter and one learner", func() bool {
		members := c.leader().Status().Members
		return len(members) == 2 && members[0].Voter != members[1].Voter
	})
	// With a new disk, node 3 is a new member.
	c.nodes[3].disk, c.nodes[3].unregistered = vfs.NewMemory(), false
	c.start(3)
	c.waitForVoters(1, 3, 4)
}

func TestVoterIsReplacedAfterLongDowntime(t *testing.T) {
	c := newTrio(t, 7)
	c.kill(3)
	c.world.Run(deadVoterTimeout + deadVoterTimeout/10)
	c.waitForVoters(1, 2, 3) // no other node could replace node 3
	c.start(4)
	c.waitForVoters(1, 2, 4)
	c.start(3)
	c.world.Run(time.Minute)
	c.waitForVoters(1, 2, 4)
}

func TestFiveVotersTolerateTwoFailures(t *testing.T) {
	c := newCluster(t, 4)
	c.kill(1)
	c.maxVoters = 5
	c.start(1)
	for id := kafka.NodeID(2); id <= 6; id++ {
		c.start(id)
	}
	c.waitForVoters(1, 2, 3, 4, 5)
	c.kill(2)
	c.kill(4)
	c.write()
	c.checkAgreement()
}

func TestJoiningNodeWithoutNetworkCreatesNoCluster(t *testing.T) {
	c := newCluster(t, 5)
	c.isolate(2, true)
	two := c.start(2)
	c.world.Run(10 * time.Minute)
	if s := two.Status(); s.Leads || s.LeaderNode != kafka.NoNode || len(two.machine.lines) > 0 {
		t.Fatalf("status of the isolated node is %+v", s)
	}
	c.isolate(2, false)
	c.checkAgreement()
}

func TestTransferLeadership(t *testing.T) {
	c := newTrio(t, 6)
	old, done := c.leader(), false
	old.TransferLeadership(func() { done = true })
	c.waitFor("the transfer", func() bool { return done })
	if old.epoch != 0 {
		t.Error("the old leader still leads")
	}
	c.waitFor("a new leader", func() bool { return c.leader() != nil && c.leader() != old })
	done = false
	old.TransferLeadership(func() { done = true })
	c.waitFor("a transfer by a follower", func() bool { return done })
}

// TestConfirmLeader checks that only the real leader is confirmed, and only after it has applied everything committed
// earlier. An isolated leader still believes for a while that it leads.
func TestConfirmLeader(t *testing.T) {
	for seed := range seeds(5) {
		c := newTrio(t, 100+seed)
		leader := c.leader()
		for _, n := range c.sorted() {
			c.write()
			before, answered := len(leader.machine.lines), false
			n.ConfirmLeader(func(leads bool) {
				if leads != (n == leader) {
					t.Fatalf("seed %d: ConfirmLeader answered %t on node %d", seed, leads, n.id)
				}
				if leads && len(leader.machine.lines) < before {
					t.Fatalf("seed %d: confirmed before everything was applied", seed)
				}
				answered = true
			})
			c.waitFor("an answer", func() bool { return answered })
		}
		c.isolate(leader.id, true)
		stillLeading, refused := 0, 0
		for refused == 0 || leader.epoch != 0 {
			if leader.epoch != 0 {
				stillLeading++
			}
			leader.ConfirmLeader(func(leads bool) {
				if leads {
					t.Fatalf("seed %d: isolated node %d was confirmed", seed, leader.id)
				}
				refused++
			})
			c.world.Run(20 * time.Millisecond)
		}
		if stillLeading == 0 {
			t.Errorf("seed %d: the isolated leader stepped down immediately", seed)
		}
		c.waitFor("all answers", func() bool { return len(leader.confirmations.pending) == 0 })
		c.waitFor("a new leader", func() bool { return c.leader() != nil })
		confirmed := false
		c.leader().ConfirmLeader(func(leads bool) { confirmed = leads })
		c.waitFor("the new leader to be confirmed", func() bool { return confirmed })
	}
}

// TestNodeWithOldLogStops starts a node from an old copy of its disk. The copy lacks entries that the node has since
// acknowledged.
func TestNodeWithOldLogStops(t *testing.T) {
	c := newTrio(t, 9)
	restored := c.nodes[2]
	if c.leader() == restored {
		restored = c.nodes[3]
	}
	backup := restored.disk.Clone()
	for range 20 {
		c.write()
	}
	c.kill(restored.id)
	restored.disk = backup
	c.start(restored.id)
	c.waitFor("the node to stop", func() bool { return len(restored.failed) > 0 })
	if err := restored.failed[0].Error(); !strings.Contains(err, "old backup") || !strings.Contains(err, "--join") {
		t.Errorf("the node failed with %q", err)
	}
	c.kill(restored.id)
	c.write()
	c.checkAgreement()
	// The error tells the operator to start the node with an empty directory. Check that this advice works.
	restored.disk = vfs.NewMemory()
	c.start(restored.id)
	c.waitForVoters(1, 2, 3)
}

// TestNodesAgreeDespiteFaults lets clusters grow while nodes crash and the network fails.
func TestNodesAgreeDespiteFaults(t *testing.T) {
	acked, clusters := 0, seeds(2)
	for seed := range clusters {
		c := newCluster(t, 100+seed)
		c.maxVoters = []int{3, 5}[seed%2]
		for range 150 {
			id := kafka.NodeID(1 + c.rand.IntN(6))
			n := c.nodes[id]
			switch c.rand.IntN(14) {
			case 0:
				if n != nil && n.member != nil {
					c.kill(id)
				}
			case 1, 2, 3:
				if n == nil || n.member == nil {
					c.start(id)
				}
			case 4:
				c.network.Loss = c.rand.IntN(3) * 100
			case 5:
				c.isolate(id, !c.isolated[id])
			case 6:
				c.reconnect()
			default:
				for range c.rand.IntN(10) {
					c.write()
				}
			}
			c.world.Run(time.Duration(c.rand.IntN(1500)) * time.Millisecond)
		}
		c.network.Loss = 0
		c.reconnect()
		for _, n := range c.sorted() {
			if n.member == nil {
				c.start(n.id)
			}
		}
		c.checkAgreement()
		acked += len(c.acked)
	}
	if acked < 150*int(clusters) {
		t.Errorf("only %d batches were acknowledged in %d clusters", acked, clusters)
	}
}
