package node_test

import (
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/test/sim"
)

// cluster is a simulated cluster.
type cluster struct {
	t        *testing.T
	world    *sim.World
	network  *sim.Network
	rand     *rand.Rand
	hosts    []*host
	client   *sim.Process
	slow     *host          // messages to this host take longer; may be nil
	config   config.Static  // shared by all nodes
	moreDirs []string       // extra data directories, used by all nodes
	memory   *memory.Budget // for the nodes that start from now on; nil for no limit
}

// host has an address, a disk, and a process that runs a node.
type host struct {
	cluster *cluster
	number  int
	disk    *vfs.Memory
	faulty  *vfs.Faulty // the disk as the current process sees it, with injected faults
	process *process    // nil if no process is running
	seeds   []peer.Address
	refused error // why the node could not join the cluster
	// expectRefused is set if the cluster should reject the node.
	expectRefused bool
}

type process struct {
	*sim.Process
	node    *node.Node // nil while joining
	serving bool
	frozen  bool
	failure error
}

func newCluster(t *testing.T, seed uint64) *cluster {
	cryptotest.SetGlobalRandom(t, seed) // raft draws its election timeouts from crypto/rand
	c := &cluster{t: t, world: sim.New(seed), rand: rand.New(rand.NewPCG(seed, 6)), config: config.Static{}}
	c.network = sim.NewNetwork(c.world, t.Errorf)
	c.network.Latency = func(_, to *sim.Process) time.Duration {
		latency := time.Duration(50+c.rand.IntN(1500)) * time.Microsecond
		if c.slow != nil && to.Address == c.address(c.slow.number) {
			latency += 30 * time.Millisecond
		}
		return latency
	}
	c.client = c.network.Start(peer.Address{Host: "client", Port: 1})
	return c
}

// newClusterOfThree returns a cluster of three voting nodes.
func newClusterOfThree(t *testing.T, seed uint64) *cluster {
	c := newCluster(t, seed)
	first := c.create()
	for range 2 {
		h := c.join(first)
		c.await("the new node is serving", h.serves)
	}
	c.awaitAgreement()
	c.awaitVoters(0, 1, 2)
	return c
}

func (c *cluster) address(number int) peer.Address {
	return peer.Address{Host: fmt.Sprintf("10.0.0.%d", number), Port: 9092}
}

// addHost adds a host with an empty disk.
func (c *cluster) addHost() *host {
	h := &host{cluster: c, number: len(c.hosts) + 1, disk: vfs.NewMemory()}
	c.hosts = append(c.hosts, h)
	return h
}

// create starts a node that creates a new cluster.
func (c *cluster) create() *host {
	h := c.addHost()
	h.open(nil, nil)
	c.await("the first node is serving", h.serves)
	return h
}

// join adds a host whose node joins the seeds' cluster.
func (c *cluster) join(seeds ...*host) *host {
	h := c.addHost()
	h.join(nil, seeds...)
	return h
}

func (h *host) String() string { return fmt.Sprintf("host %d", h.number) }

func (h *host) serves() bool { return h.process != nil && h.process.serving }

func (h *host) node() *node.Node { return h.process.node }

func (h *host) id() kafka.NodeID { return h.node().ID() }

// join starts a process that joins the cluster, and then runs a node.
func (h *host) join(static config.Static, seeds ...*host) {
	p := h.startProcess()
	var addresses []peer.Address
	for _, s := range seeds {
		addresses = append(addresses, h.cluster.address(s.number))
	}
	node.Join(node.JoinOptions{Runtime: p, FS: h.disk, Dir: "/gregor", Peers: p, Seeds: addresses, Config: static, Logger: h.logger()}, func(a node.Admission, err error) {
		if err != nil {
			h.refused = err
			h.kill()
			return
		}
		h.openNode(&a, static)
	})
}

func (h *host) startProcess() *process {
	h.process = &process{Process: h.cluster.network.Start(h.cluster.address(h.number))}
	h.refused = nil
	return h.process
}

func (h *host) open(admission *node.Admission, static config.Static) {
	h.startProcess()
	h.openNode(admission, static)
}

// start starts a process that runs the node whose data is on the host's disk.
func (h *host) start() { h.open(nil, nil) }

func (h *host) openNode(admission *node.Admission, static config.Static) {
	c, p := h.cluster, h.process
	address := c.address(h.number)
	all := config.Static{"offsets.topic.num.partitions": "3", "broker.session.timeout.ms": "6000"}
	for _, some := range []config.Static{c.config, static} {
		for key, value := range some { // any order
			all[key] = value
		}
	}
	h.faulty = vfs.NewFaulty(h.disk)
	n, err := node.Open(node.Options{Runtime: p, FS: h.faulty, Dir: "/gregor", MoreDirs: c.moreDirs, Config: all,
		Logger: h.logger(), Peers: p, Admission: admission, Seeds: h.seeds, ChosenAddress: true, Memory: c.memory,
		Endpoints:  []metadata.Endpoint{{Listener: "PLAINTEXT", Host: address.Host, Port: address.Port}},
		Advertised: func(server.Peer) (string, int32) { return address.Host, int32(address.Port) },
		Failed:     func(err error) { p.failure = err }})
	if err != nil {
		c.t.Fatalf("%v: %v", h, err)
	}
	p.node = n
	p.Listen(n.API)
	n.Start(func() { p.serving = true })
}

// kill ends the process and cuts power to the disk, which may lose writes that were not synced.
func (h *host) kill() {
	h.process.Kill()
	h.process = nil
	h.disk = h.disk.Crash(h.cluster.rand)
}

func (h *host) freeze() {
	h.process.frozen = true
	h.process.Pause()
}

func (h *host) thaw() {
	h.process.frozen = false
	h.process.Resume()
}

// isolate cuts the host off from all other hosts and from the client, or reconnects it.
func (h *host) isolate(cut bool) {
	own := h.cluster.address(h.number).Host
	for _, other := range append(slices.Clone(h.cluster.hosts), &host{}) { // the empty host stands for the client
		name := h.cluster.address(other.number).Host
		if other.cluster == nil {
			name = h.cluster.client.Address.Host
		}
		if other != h {
			h.cluster.network.Cut(own, name, cut)
			h.cluster.network.Cut(name, own, cut)
		}
	}
}

func (h *host) isolated() bool {
	return h.cluster.network.IsCut(h.cluster.client.Address.Host, h.cluster.address(h.number).Host)
}

// stop shuts the node down cleanly, and checks that this does not take long.
func (h *host) stop() {
	done := false
	h.node().Stop(func(err error) {
		if done = true; err != nil {
			h.cluster.t.Errorf("%v: %v", h, err)
		}
	})
	began := h.cluster.world.Now()
	h.cluster.await(h.String()+" stops", func() bool { return done })
	if took := h.cluster.world.Now().Sub(began); took > 500*time.Millisecond {
		h.cluster.t.Errorf("%v took %v to stop", h, took)
	}
	h.kill()
}

func (h *host) logger() *slog.Logger {
	out := io.Discard
	if os.Getenv("GREGOR_TEST_LOG") != "" {
		out = os.Stderr
	}
	return slog.New(slog.NewTextHandler(out, nil)).With("host", h.number, "at", h.cluster.world.Now().Sub(sim.Epoch))
}

func (c *cluster) await(what string, done func() bool) {
	c.t.Helper()
	if !c.world.RunUntil(2*time.Minute, done) {
		for _, h := range c.hosts {
			if h.process != nil && h.process.node != nil {
				c.t.Logf("%v: serves %v, active controller %v, metadata offset %d, failure %v", h, h.process.serving, h.node().Controller.Active(), h.node().Image().Offset(), h.process.failure)
			} else {
				c.t.Logf("%v: no node; refused: %v", h, h.refused)
			}
		}
		c.t.Fatalf("timed out: %s", what)
	}
}

// exchange waits for the response to one client request.
type exchange struct {
	t           *testing.T
	correlation int32
	response    kmsg.Response // nil if the connection broke
	done        bool
}

func (e *exchange) Received(_ *sim.Conn, frame []byte) {
	if err := wire.ReadResponse(frame[4:], e.correlation, e.response); err != nil {
		e.t.Errorf("the response is malformed: %v", err)
	}
	e.done = true
}

func (e *exchange) Closed(*sim.Conn) {
	if !e.done {
		e.response, e.done = nil, true
	}
}

// request sends a client's request to a host. It returns nil if the connection breaks before the response arrives.
func (c *cluster) request(h *host, request kmsg.Request) kmsg.Response {
	c.t.Helper()
	e := &exchange{t: c.t, correlation: c.rand.Int32N(1000), response: request.ResponseKind()}
	conn := c.client.Dial(c.address(h.number), e)
	if conn == nil {
		return nil
	}
	conn.Send(wire.AppendRequest(nil, e.correlation, "client", request))
	c.await(fmt.Sprintf("%v answers %T", h, request), func() bool { return e.done })
	conn.Close()
	return e.response
}

// controller returns the host that runs the active controller and is reachable by clients, or nil.
func (c *cluster) controller() *host {
	for _, h := range c.hosts {
		if h.process != nil && h.process.node != nil && !h.process.frozen && h.node().Controller.Active() && !h.isolated() {
			return h
		}
	}
	return nil
}

func (c *cluster) createTopic(h *host, name string, replicas int16) kafka.ErrorCode {
	c.t.Helper()
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Version, request.TimeoutMillis = 7, 20_000
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, 3, replicas
	request.Topics = append(request.Topics, topic)
	response, ok := c.request(h, request).(*kmsg.CreateTopicsResponse)
	if !ok {
		return kafka.NetworkException
	}
	code := kafka.ErrorCode(response.Topics[0].ErrorCode)
	if code == kafka.None && h.process != nil && h.node().Image().Topic(name) == nil {
		c.t.Errorf("%v reports that %s was created, but does not have it", h, name)
	}
	if code == kafka.NotController {
		c.t.Errorf("%v returns NOT_CONTROLLER", h)
	}
	return code
}

// quorum returns the voters, the observers and the leader that DescribeQuorum reports.
func (c *cluster) quorum(h *host) (voters, observers []int32, leader int32) {
	request := kmsg.NewPtrDescribeQuorumRequest()
	request.Version = 2
	topic, partition := kmsg.NewDescribeQuorumRequestTopic(), kmsg.NewDescribeQuorumRequestTopicPartition()
	topic.Topic = "__cluster_metadata"
	topic.Partitions = append(topic.Partitions, partition)
	request.Topics = append(request.Topics, topic)
	response, ok := c.request(h, request).(*kmsg.DescribeQuorumResponse)
	if !ok {
		return nil, nil, -1
	}
	p := response.Topics[0].Partitions[0]
	for _, v := range p.CurrentVoters {
		voters = append(voters, v.ReplicaID)
	}
	for _, o := range p.Observers {
		observers = append(observers, o.ReplicaID)
	}
	slices.Sort(voters)
	slices.Sort(observers)
	return voters, observers, p.LeaderID
}

func (c *cluster) awaitVoters(want ...int32) {
	c.t.Helper()
	var got []int32
	for range 100 {
		h := c.controller()
		if h != nil && h.serves() {
			if got, _, _ = c.quorum(h); slices.Equal(got, want) {
				return
			}
		}
		c.world.Run(200 * time.Millisecond)
	}
	c.t.Fatalf("the voters are %v, want %v", got, want)
}

// awaitAgreement waits until all running nodes are serving and have the same metadata.
func (c *cluster) awaitAgreement() {
	c.t.Helper()
	c.await("all nodes are serving and have the same metadata", func() bool {
		controller := c.controller()
		if controller == nil {
			return false
		}
		for _, h := range c.hosts {
			if h.process != nil && (!h.serves() || h.node().Image().Offset() != controller.node().Image().Offset()) {
				return false
			}
		}
		return true
	})
	want := snapshot(c.controller().node().Image())
	for _, h := range c.hosts {
		if h.refused != nil && !h.expectRefused {
			c.t.Fatalf("%v was refused: %v", h, h.refused)
		}
		if h.process != nil && snapshot(h.node().Image()) != want {
			c.t.Fatalf("the metadata of %v differs from the controller's", h)
		}
	}
}

func snapshot(i *metadata.Image) (all string) {
	_ = i.Snapshot(0, func(b []byte) error { all += string(b); return nil })
	return all
}
