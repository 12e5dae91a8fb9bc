// Package nodetest runs clusters of real nodes on a simulated network, clock and disks, for tests that script each
// request and each fault.
package nodetest

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/archive"
	"github.com/gregorhq/gregor/internal/broker/link"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// Cluster is a simulated cluster.
type Cluster struct {
	T        *testing.T
	World    *sim.World
	Network  *sim.Network
	Rand     *rand.Rand
	Hosts    []*Host
	Client   *sim.Process
	Slow     *Host          // messages to this host take longer; may be nil
	Config   config.Static  // shared by all nodes
	MoreDirs []string       // extra data directories, used by all nodes
	Memory   *memory.Budget // for the nodes that start from now on; nil for no limit
	Log      io.Writer      // receives what the nodes log from now on; may be nil
	Check    record.Check   // checks the records of topic t; may be nil
	// Bucket returns the bucket of a process; it may be nil.
	Bucket func(*Process) *archive.Bucket
	// DialSource connects the links of a process; it may be nil. Subnet tells clusters in one network apart.
	DialSource func(*Process) link.Dial
	Subnet     int
}

// Host has an address, a disk, and a process that runs a node.
type Host struct {
	Cluster *Cluster
	Number  int
	Disk    *vfs.Memory
	Faulty  *vfs.Faulty // the disk as the current process sees it, with injected faults
	Process *Process    // nil if no process is running
	Seeds   []peer.Address
	Refused error // why the node could not join the cluster
	// ExpectRefused is set if the cluster should reject the node.
	ExpectRefused bool
}

// Process is one run of a node.
type Process struct {
	*sim.Process
	Node    *node.Node // nil while joining
	Serving bool
	Frozen  bool
	Failure error
	stalled map[string][]func() // see Stall
}

// NewCluster returns a cluster without hosts. The test must not be parallel.
func NewCluster(t *testing.T, seed uint64) *Cluster {
	cryptotest.SetGlobalRandom(t, seed) // raft draws its election timeouts from crypto/rand
	c := &Cluster{T: t, World: sim.New(seed), Rand: rand.New(rand.NewPCG(seed, 6)), Config: config.Static{}}
	c.Network = sim.NewNetwork(c.World, t.Errorf)
	c.Network.Latency = func(_, to *sim.Process) time.Duration {
		latency := time.Duration(50+c.Rand.IntN(1500)) * time.Microsecond
		if c.Slow != nil && to.Address == c.Address(c.Slow.Number) {
			latency += 30 * time.Millisecond
		}
		return latency
	}
	c.Client = c.Network.Start(peer.Address{Host: "client", Port: 1})
	return c
}

// NewClusterOfThree returns a cluster of three voting nodes.
func NewClusterOfThree(t *testing.T, seed uint64) *Cluster {
	c := NewCluster(t, seed)
	first := c.Create()
	for range 2 {
		h := c.Join(first)
		c.Await("the new node is serving", h.Serves)
	}
	c.AwaitAgreement()
	c.AwaitVoters(0, 1, 2)
	return c
}

// Address returns the address of the host with the given number.
func (c *Cluster) Address(number int) peer.Address {
	return peer.Address{Host: fmt.Sprintf("10.0.%d.%d", c.Subnet, number), Port: 9092}
}

// AddHost adds a host with an empty disk.
func (c *Cluster) AddHost() *Host {
	h := &Host{Cluster: c, Number: len(c.Hosts) + 1, Disk: vfs.NewMemory()}
	c.Hosts = append(c.Hosts, h)
	return h
}

// Create starts a node that creates a new cluster.
func (c *Cluster) Create() *Host {
	h := c.AddHost()
	h.Open(nil, nil)
	c.Await("the first node is serving", h.Serves)
	return h
}

// Join adds a host whose node joins the seeds' cluster.
func (c *Cluster) Join(seeds ...*Host) *Host {
	h := c.AddHost()
	h.Join(nil, seeds...)
	return h
}

func (h *Host) String() string { return fmt.Sprintf("host %d", h.Number) }

// Serves reports whether the host's node serves clients.
func (h *Host) Serves() bool { return h.Process != nil && h.Process.Serving }

// Node returns the node of the running process.
func (h *Host) Node() *node.Node { return h.Process.Node }

// ID returns the id of the running node.
func (h *Host) ID() kafka.NodeID { return h.Node().ID() }

// Join starts a process that joins the cluster, and then runs a node.
func (h *Host) Join(static config.Static, seeds ...*Host) {
	p := h.StartProcess()
	var addresses []peer.Address
	for _, s := range seeds {
		addresses = append(addresses, h.Cluster.Address(s.Number))
	}
	node.Join(node.JoinOptions{Runtime: p, FS: h.Disk, Dir: "/gregor", Peers: p, Seeds: addresses, Config: static, Logger: h.logger()}, func(a node.Admission, err error) {
		if err != nil {
			h.Refused = err
			h.Kill()
			return
		}
		h.openNode(&a, static)
	})
}

// StartProcess starts a process without a node.
func (h *Host) StartProcess() *Process {
	h.Process = &Process{Process: h.Cluster.Network.Start(h.Cluster.Address(h.Number))}
	h.Refused = nil
	return h.Process
}

// Open starts a process that runs a node. Both arguments may be nil.
func (h *Host) Open(admission *node.Admission, static config.Static) {
	h.StartProcess()
	h.openNode(admission, static)
}

// Start starts a process that runs the node whose data is on the host's disk.
func (h *Host) Start() { h.Open(nil, nil) }

func (h *Host) openNode(admission *node.Admission, static config.Static) {
	c, p := h.Cluster, h.Process
	address := c.Address(h.Number)
	all := config.Static{"offsets.topic.num.partitions": "3", "broker.session.timeout.ms": "6000"}
	for _, some := range []config.Static{c.Config, static} {
		for key, value := range some { // any order
			all[key] = value
		}
	}
	h.Faulty = vfs.NewFaulty(h.Disk)
	var store *archive.Bucket
	if c.Bucket != nil {
		store = c.Bucket(p)
	}
	var dial link.Dial
	if c.DialSource != nil {
		dial = c.DialSource(p)
	}
	n, err := node.Open(node.Options{Bucket: store, DialSource: dial, Runtime: p, FS: h.Faulty, Dir: "/gregor", MoreDirs: c.MoreDirs, Config: all,
		Logger: h.logger(), Peers: p, Admission: admission, Seeds: h.Seeds, ChosenAddress: true, Memory: c.Memory,
		Endpoints:    []metadata.Endpoint{{Listener: "PLAINTEXT", Host: address.Host, Port: address.Port}},
		CheckRecords: c.checkRecords,
		Advertised:   func(server.Peer) (string, int32) { return address.Host, int32(address.Port) },
		Failed:       func(err error) { p.Failure = err }})
	if err != nil {
		c.T.Fatalf("%v: %v", h, err)
	}
	p.Node = n
	p.Listen(n.API)
	n.Start(func() { p.Serving = true })
}

func (c *Cluster) checkRecords(topic string, _ config.Layers) (_ record.Check, refused func()) {
	if topic != "t" {
		return nil, nil
	}
	return c.Check, nil
}

// Kill ends the process and cuts power to the disk, which may lose writes that were not synced.
func (h *Host) Kill() {
	h.Process.Kill()
	h.Process = nil
	h.Disk = h.Disk.Crash(h.Cluster.Rand)
}

// Freeze pauses the process until Thaw is called.
func (h *Host) Freeze() {
	h.Process.Frozen = true
	h.Process.Pause()
}

// Thaw resumes a frozen process.
func (h *Host) Thaw() {
	h.Process.Frozen = false
	h.Process.Resume()
}

// Isolate cuts the host off from all other hosts and from the client, or reconnects it.
func (h *Host) Isolate(cut bool) {
	own := h.Cluster.Address(h.Number).Host
	for _, other := range append(slices.Clone(h.Cluster.Hosts), &Host{}) { // the empty host stands for the client
		name := h.Cluster.Address(other.Number).Host
		if other.Cluster == nil {
			name = h.Cluster.Client.Address.Host
		}
		if other != h {
			h.Cluster.Network.Cut(own, name, cut)
			h.Cluster.Network.Cut(name, own, cut)
		}
	}
}

// Isolated reports whether the host is cut off.
func (h *Host) Isolated() bool {
	return h.Cluster.Network.IsCut(h.Cluster.Client.Address.Host, h.Cluster.Address(h.Number).Host)
}

// Stop shuts the node down cleanly, and checks that this does not take long.
func (h *Host) Stop() {
	done := false
	h.Node().Stop(func(err error) {
		if done = true; err != nil {
			h.Cluster.T.Errorf("%v: %v", h, err)
		}
	})
	began := h.Cluster.World.Now()
	h.Cluster.Await(h.String()+" stops", func() bool { return done })
	if took := h.Cluster.World.Now().Sub(began); took > 500*time.Millisecond {
		h.Cluster.T.Errorf("%v took %v to stop", h, took)
	}
	h.Kill()
}

// logWriter writes to the cluster's current Log.
type logWriter struct{ cluster *Cluster }

func (w logWriter) Write(line []byte) (int, error) {
	if w.cluster.Log == nil {
		return len(line), nil
	}
	return w.cluster.Log.Write(line)
}

func (h *Host) logger() *slog.Logger {
	var out io.Writer = logWriter{h.Cluster}
	if os.Getenv("GREGOR_TEST_LOG") != "" {
		out = os.Stderr
	}
	return slog.New(slog.NewTextHandler(out, nil)).With("host", h.Number, "at", h.Cluster.World.Now().Sub(sim.Epoch))
}

// Await runs the cluster until done returns true. It fails the test after two simulated minutes.
func (c *Cluster) Await(what string, done func() bool) {
	c.T.Helper()
	if !c.World.RunUntil(2*time.Minute, done) {
		for _, h := range c.Hosts {
			if h.Process != nil && h.Process.Node != nil {
				c.T.Logf("%v: serves %v, active controller %v, metadata offset %d, failure %v", h, h.Process.Serving, h.Node().Controller.Active(), h.Node().Image().Offset(), h.Process.Failure)
			} else {
				c.T.Logf("%v: no node; refused: %v", h, h.Refused)
			}
		}
		c.T.Fatalf("timed out: %s", what)
	}
}

// Exchange waits for the response to one client request.
type Exchange struct {
	T           *testing.T
	correlation int32
	Response    kmsg.Response // nil if the connection broke
	Done        bool
}

// Received decodes the response.
func (e *Exchange) Received(_ *sim.Conn, frame []byte) {
	if err := wire.ReadResponse(frame[4:], e.correlation, e.Response); err != nil {
		e.T.Errorf("the response is malformed: %v", err)
	}
	e.Done = true
}

// Closed ends the exchange without a response, unless it has one.
func (e *Exchange) Closed(*sim.Conn) {
	if !e.Done {
		e.Response, e.Done = nil, true
	}
}

// Request sends a client's request to a host. It returns nil if the connection breaks before the response arrives.
func (c *Cluster) Request(h *Host, request kmsg.Request) kmsg.Response {
	c.T.Helper()
	e := &Exchange{T: c.T, correlation: c.Rand.Int32N(1000), Response: request.ResponseKind()}
	conn := c.Client.Dial(c.Address(h.Number), e)
	if conn == nil {
		return nil
	}
	conn.Send(wire.AppendRequest(nil, e.correlation, "client", request))
	c.Await(fmt.Sprintf("%v answers %T", h, request), func() bool { return e.Done })
	conn.Close()
	return e.Response
}

// Controller returns the host that runs the active controller and is reachable by clients, or nil.
func (c *Cluster) Controller() *Host {
	for _, h := range c.Hosts {
		if h.Process != nil && h.Process.Node != nil && !h.Process.Frozen && h.Node().Controller.Active() && !h.Isolated() {
			return h
		}
	}
	return nil
}

// CreateTopic creates a topic with three partitions. Each config is given as KEY=VALUE.
func (c *Cluster) CreateTopic(h *Host, name string, replicas int16, configs ...string) kafka.ErrorCode {
	c.T.Helper()
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Version, request.TimeoutMillis = 7, 20_000
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, 3, replicas
	for _, pair := range configs {
		key, value, _ := strings.Cut(pair, "=")
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	request.Topics = append(request.Topics, topic)
	response, ok := c.Request(h, request).(*kmsg.CreateTopicsResponse)
	if !ok {
		return kafka.NetworkException
	}
	code := kafka.ErrorCode(response.Topics[0].ErrorCode)
	if code == kafka.None && h.Process != nil && h.Node().Image().Topic(name) == nil {
		c.T.Errorf("%v reports that %s was created, but does not have it", h, name)
	}
	if code == kafka.NotController {
		c.T.Errorf("%v returns NOT_CONTROLLER", h)
	}
	return code
}

// Quorum returns the voters, the observers and the leader that DescribeQuorum reports.
func (c *Cluster) Quorum(h *Host) (voters, observers []int32, leader int32) {
	request := kmsg.NewPtrDescribeQuorumRequest()
	request.Version = 2
	topic, partition := kmsg.NewDescribeQuorumRequestTopic(), kmsg.NewDescribeQuorumRequestTopicPartition()
	topic.Topic = "__cluster_metadata"
	topic.Partitions = append(topic.Partitions, partition)
	request.Topics = append(request.Topics, topic)
	response, ok := c.Request(h, request).(*kmsg.DescribeQuorumResponse)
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

// AwaitVoters waits until the metadata quorum has these voters.
func (c *Cluster) AwaitVoters(want ...int32) {
	c.T.Helper()
	var got []int32
	for range 100 {
		h := c.Controller()
		if h != nil && h.Serves() {
			if got, _, _ = c.Quorum(h); slices.Equal(got, want) {
				return
			}
		}
		c.World.Run(200 * time.Millisecond)
	}
	c.T.Fatalf("the voters are %v, want %v", got, want)
}

// AwaitAgreement waits until all running nodes are serving and have the same metadata.
func (c *Cluster) AwaitAgreement() {
	c.T.Helper()
	c.Await("all nodes are serving and have the same metadata", func() bool {
		controller := c.Controller()
		if controller == nil {
			return false
		}
		for _, h := range c.Hosts {
			if h.Process != nil && (!h.Serves() || h.Node().Image().Offset() != controller.Node().Image().Offset()) {
				return false
			}
		}
		return true
	})
	want := snapshot(c.Controller().Node().Image())
	for _, h := range c.Hosts {
		if h.Refused != nil && !h.ExpectRefused {
			c.T.Fatalf("%v was refused: %v", h, h.Refused)
		}
		if h.Process != nil && snapshot(h.Node().Image()) != want {
			c.T.Fatalf("the metadata of %v differs from the controller's", h)
		}
	}
}

func snapshot(i *metadata.Image) (all string) {
	_ = i.Snapshot(0, func(b []byte) error { all += string(b); return nil })
	return all
}

// Leader returns the running host that leads a partition, or nil.
func (c *Cluster) Leader(topic string, partition int32) *Host {
	controller := c.Controller()
	if controller == nil {
		return nil
	}
	p := controller.Node().Image().Partition(topic, partition)
	for _, h := range c.Hosts {
		if p != nil && h.Process != nil && h.Process.Node != nil && h.ID() == p.Leader {
			return h
		}
	}
	return nil
}

// Try sends a request to the leader of a partition until it succeeds, and returns that leader.
func (c *Cluster) Try(what, topic string, partition int32, request kmsg.Request, code func(kmsg.Response) int16) (leader *Host) {
	c.T.Helper()
	for range 100 {
		if leader = c.Leader(topic, partition); leader != nil {
			if resp := c.Request(leader, request); resp != nil && code(resp) == 0 {
				return leader
			}
		}
		c.World.Run(100 * time.Millisecond)
	}
	c.T.Fatalf("%s did not succeed within 10 seconds", what)
	return nil
}

// TransactionalProducer is a client with a transactional id. It retries requests until they succeed.
type TransactionalProducer struct {
	*Cluster
	ID       string // "x" if it is empty
	producer kafka.Producer
}

// Init gets the producer's id and epoch.
func (p *TransactionalProducer) Init() {
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.Version, find.CoordinatorType, find.CoordinatorKey = 1, 1, cmp.Or(p.ID, "x")
	p.Request(p.Hosts[0], find)
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version, req.TransactionalID, req.TransactionTimeoutMillis = 5, kmsg.StringPtr(cmp.Or(p.ID, "x")), 60_000
	p.Try("InitProducerId", kafka.TransactionStateTopic, 0, req, func(resp kmsg.Response) int16 {
		r := resp.(*kmsg.InitProducerIDResponse)
		p.producer = kafka.Producer{ID: r.ProducerID, Epoch: r.ProducerEpoch}
		return r.ErrorCode
	})
}

// Produce writes a record to a partition of topic t.
func (p *TransactionalProducer) Produce(partition int32) {
	b := record.NewBuilder(p.Options())
	b.Add(p.World.Now().UnixMilli(), nil, []byte("value"))
	p.Send(partition, b.Build())
}

// Options returns the options of the transaction's first batch in a partition.
func (p *TransactionalProducer) Options() record.BatchOptions {
	options := record.DefaultBatchOptions()
	options.Producer, options.Sequence, options.Transactional = p.producer, 0, true
	return options
}

// Send writes such a batch to a partition of topic t.
func (p *TransactionalProducer) Send(partition int32, b record.Batch) {
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.TransactionID, req.Acks, req.TimeoutMillis = 12, kmsg.StringPtr(cmp.Or(p.ID, "x")), -1, 5000
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: b}}}}
	p.Try("Produce", "t", partition, req, func(resp kmsg.Response) int16 {
		return resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode
	})
}

// Commit commits the transaction, and returns its coordinator.
func (p *TransactionalProducer) Commit() *Host {
	req := kmsg.NewPtrEndTxnRequest()
	req.Version, req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = 5, cmp.Or(p.ID, "x"), p.producer.ID, p.producer.Epoch, true
	return p.Try("EndTxn", kafka.TransactionStateTopic, 0, req, func(resp kmsg.Response) int16 { return resp.(*kmsg.EndTxnResponse).ErrorCode })
}

// ConfigureGroup sets configs of group g, each given as KEY=VALUE.
func (c *Cluster) ConfigureGroup(configs ...string) {
	c.T.Helper()
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig,
		ResourceName: "g"}
	for _, pair := range configs {
		name, value, _ := strings.Cut(pair, "=")
		resource.Configs = append(resource.Configs,
			kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value})
	}
	resource.Configs = lastOfEach(resource.Configs)
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
	if r := c.Request(c.Controller(), req).(*kmsg.IncrementalAlterConfigsResponse).Resources[0]; r.ErrorCode != 0 {
		c.T.Fatal(*r.ErrorMessage)
	}
	c.World.Run(time.Second)
}

func lastOfEach(
	all []kmsg.IncrementalAlterConfigsRequestResourceConfig,
) (kept []kmsg.IncrementalAlterConfigsRequestResourceConfig) {
	seen := map[string]bool{}
	for i := len(all) - 1; i >= 0; i-- {
		if !seen[all[i].Name] {
			seen[all[i].Name], kept = true, append(kept, all[i])
		}
	}
	return kept
}
