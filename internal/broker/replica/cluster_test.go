package replica_test

import (
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/api"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/liveness"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/raft"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// cluster simulates several brokers that replicate one topic. It kills processes, discards unsynced data and drops
// messages. The controller is the real implementation, and never fails.
type cluster struct {
	t          *testing.T
	world      *sim.World
	network    *sim.Network
	client     *sim.Process
	rand       *rand.Rand
	controller *controller.Controller
	follower   *metadata.Follower
	settings   replica.Settings
	fetching   replica.Fetching
	brokers    []*broker
	faults     bool // some requests to the controller, and some of its responses, are lost
	logger     *slog.Logger

	produced, answered int
	acked              map[int64]string        // acknowledged records, by offset
	read               map[int64]string        // records that a consumer has read, by offset
	failures           map[kafka.ErrorCode]int // the number of batches with each result, including kafka.None
}

type broker struct {
	cluster *cluster
	id      int
	disk    *vfs.Memory
	process *process // nil while it is down

	diskDelay time.Duration // before each piece of the log directory's background work, such as a sync
}

// diskRuntime applies a broker's diskDelay.
type diskRuntime struct {
	loop.Runtime
	broker *broker
}

func (r diskRuntime) Loop(name string) loop.Loop { return diskLoop{r.Runtime.Loop(name), r.broker} }

type diskLoop struct {
	loop.Loop
	broker *broker
}

func (l diskLoop) Do(f func()) {
	if delay := l.broker.diskDelay; delay > 0 {
		l.After(delay, f)
	} else {
		l.Loop.Do(f)
	}
}

type process struct {
	*sim.Process
	broker    *broker
	directory *storage.Directory
	replicas  *replica.Manager
	queue     []*metadata.Delta // waiting to be applied
	applying  bool
	image     *metadata.Image // the most recently applied image
	epoch     int64           // the broker epoch
}

var errLost = fmt.Errorf("%w: the message was lost", peer.ErrUnreachable)

type testConfigs struct{ cluster *cluster }

func (testConfigs) Check(metadata.ResourceType, string, string, string) error { return nil }
func (testConfigs) IsList(metadata.ResourceType, string) bool                 { return false }
func (testConfigs) Default(*metadata.Image, metadata.ResourceType, string, string) string {
	return ""
}

func (testConfigs) TopicConfigs(*metadata.Image, *metadata.Configs, int) []kmsg.CreateTopicsResponseTopicConfig {
	return nil
}
func (testConfigs) NumPartitions(*metadata.Image) int32          { return 1 }
func (testConfigs) ReplicationFactor(*metadata.Image, int) int16 { return 3 }
func (c testConfigs) MinISR(*metadata.Image, *metadata.Configs) metadata.MinISR {
	return c.cluster.settings.MinInsync
}
func (testConfigs) InternalReplicas(*metadata.Image, string) int { return 0 }

func newCluster(t *testing.T, seed uint64, brokers int, adjust func(*replica.Settings)) *cluster {
	t.Helper()
	cryptotest.SetGlobalRandom(t, seed)
	c := &cluster{t: t, world: sim.New(seed), rand: rand.New(rand.NewPCG(seed, 99)), logger: slog.New(slog.NewTextHandler(io.Discard, nil)),
		acked: map[int64]string{}, read: map[int64]string{}, failures: map[kafka.ErrorCode]int{}}
	c.network = sim.NewNetwork(c.world, t.Errorf)
	c.client = c.network.Start(peer.Address{Host: "client", Port: 1})
	c.fetching = replica.Fetching{Wait: 500 * time.Millisecond, MaxBytes: 1 << 20, MaxPartitionBytes: 10_000}
	o := storage.DefaultOptions()
	o.SegmentBytes = 20_000
	c.settings = replica.Settings{Storage: o, MinInsync: 2, Limits: record.Limits{MaxBytes: 1 << 20, SegmentBytes: 1 << 20,
		BeforeMaxMs: 1 << 60, AfterMaxMs: 1 << 60, Compression: record.KeepCodec}}
	if adjust != nil {
		adjust(&c.settings)
	}
	c.startController()
	for n := range brokers {
		disk := vfs.NewMemory()
		if err := vfs.MkdirAllSync(disk, "data"); err != nil {
			t.Fatal(err)
		}
		c.brokers = append(c.brokers, &broker{cluster: c, id: n + 1, disk: disk})
		c.brokers[n].start()
	}
	c.await("every broker is live", func() bool {
		live := 0
		c.follower.Image().Brokers(func(b *metadata.Broker) bool {
			if b.Active() {
				live++
			}
			return true
		})
		return live == brokers
	})
	create := kmsg.NewPtrCreateTopicsRequest()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = "orders", 1, int16(min(brokers, 3))
	create.Topics = append(create.Topics, topic)
	c.controller.CreateTopics(create, func(r *kmsg.CreateTopicsResponse) {
		if code := r.Topics[0].ErrorCode; code != 0 {
			t.Fatal(kafka.ErrorCode(code))
		}
	})
	c.await("the topic has a leader", func() bool { return c.leader() != nil })
	return c
}

func (c *cluster) startController() {
	fs := vfs.NewMemory()
	_ = fs.MkdirAll("quorum")
	c.follower = metadata.NewFollower()
	c.controller = controller.New(controller.Options{Runtime: c.world, Configs: testConfigs{c}, SessionTimeout: 2 * time.Second, Log: c.logger})
	var quorum *raft.Node
	quorum, err := raft.Open(raft.Options{Runtime: c.world, FS: fs, Dir: "quorum", Node: 1000, ClusterID: "c", Machine: c.follower, Log: c.logger,
		Bootstrap: func(id string) (batches [][]byte) {
			d := metadata.Empty().Delta()
			d.Replay(1, &metadata.ClusterID{ID: id})
			_ = d.Image().Snapshot(0, func(b []byte) error { batches = append(batches, slices.Clone(b)); return nil })
			return batches
		},
		OnLeader: func(epoch int32, leads bool) {
			if leads {
				c.controller.Lead(epoch, quorum)
			}
		},
		Failed: func(err error) { c.t.Error(err) },
	})
	if err != nil {
		c.t.Fatal(err)
	}
	quorum.Start()
	c.await("the controller is active", c.controller.Active)
}

// await advances time until a condition holds. The what argument describes the condition in the failure message.
func (c *cluster) await(what string, holds func() bool) {
	c.t.Helper()
	if !c.world.RunUntil(30*time.Second, holds) {
		c.t.Fatalf("timed out after 30 s: %s", what)
	}
}

func (c *cluster) between(a, b time.Duration) time.Duration {
	return a + time.Duration(c.rand.Int64N(int64(b-a)))
}

func (b *broker) address() peer.Address {
	return peer.Address{Host: fmt.Sprint("broker-", b.id), Port: 9092}
}

// start starts a process with the broker's disk.
func (b *broker) start() {
	c := b.cluster
	p := &process{Process: c.network.Start(b.address()), broker: b, epoch: -1, image: metadata.Empty()}
	directories, err := storage.OpenDirectories(diskRuntime{c.world, b}, b.disk, []string{"data/logs"},
		storage.DirectoryConfig{ClusterID: "c", NodeID: kafka.NodeID(b.id), Logger: c.logger,
			OnFailed: func(err error) {
				if !p.Dead() {
					c.t.Errorf("broker %d: %v", b.id, err)
				}
			}})
	if err != nil {
		c.t.Fatal(err)
	}
	p.directory = directories.First()
	p.replicas = replica.New(replica.Options{Runtime: p, Node: kafka.NodeID(b.id), Directories: directories,
		Logger:  c.logger,
		Network: p, MaxLag: 3 * time.Second, MaxHold: time.Second,
		Address: func(m *metadata.Broker) (peer.Address, bool) {
			return c.brokers[m.ID-1].address(), true
		},
		AlterPartition: func(r *kmsg.AlterPartitionRequest, answered func(*kmsg.AlterPartitionResponse, error)) {
			p.control(func(back func(func())) {
				c.controller.AlterPartition(r, func(resp *kmsg.AlterPartitionResponse) { back(func() { answered(resp, nil) }) })
			}, func() { answered(nil, errLost) })
		},
		AssignDirectories: func(r *kmsg.AssignReplicasToDirsRequest, answered func(*kmsg.AssignReplicasToDirsResponse, error)) {
			p.control(func(back func(func())) {
				c.controller.AssignReplicasToDirs(r, func(resp *kmsg.AssignReplicasToDirsResponse) { back(func() { answered(resp, nil) }) })
			}, func() { answered(nil, errLost) })
		},
		Fetching: c.fetching})
	image := func() *metadata.Image { return p.image }
	p.Listen(api.New(api.Options{Runtime: c.world, Node: kafka.NodeID(b.id), Image: image, Replicas: p.replicas, Liveness: liveness.New(c.world, image),
		Controller: c.controller, ActiveController: controller.NewClient(controller.ClientOptions{Runtime: c.world, Controller: c.controller}), Layers: func(*metadata.Image, string) config.Layers { return config.Layers{} },
		Advertised: func(server.Peer) (string, int32) { return b.address().Host, 9092 }}))
	b.process = p
	c.follower.Subscribe(func(d *metadata.Delta) {
		if !p.Dead() {
			p.queue = append(p.queue, d)
			p.later(c.between(0, 30*time.Millisecond), p.apply)
		}
	})
	p.register()
}

// later runs f in the process after d.
func (p *process) later(d time.Duration, f func()) {
	p.broker.cluster.world.Schedule(d, func() {
		if !p.Dead() {
			f()
		}
	})
}

// apply applies the metadata to the replicas, one delta after another.
func (p *process) apply() {
	if p.applying || len(p.queue) == 0 {
		return
	}
	p.applying = true
	d := p.queue[0]
	p.queue = p.queue[1:]
	p.replicas.Apply(d, p.broker.cluster, func() {
		p.image, p.applying = d.Image(), false
		p.apply()
	})
}

// TopicSettings returns the same settings for all topics.
func (c *cluster) TopicSettings(string) replica.Settings { return c.settings }

// control simulates a round trip from the broker to the controller, with a network delay in each direction. The request
// callback calls the controller and then passes a response handler to answer. The handler runs in the broker's process.
// If c.faults is set, the request or the response may be dropped, in which case the process calls lost() instead.
func (p *process) control(request func(answer func(func())), lost func()) {
	c := p.broker.cluster
	if c.faults && c.rand.IntN(20) == 0 {
		p.later(c.between(0, time.Second), lost)
		return
	}
	p.later(c.between(100*time.Microsecond, 5*time.Millisecond), func() {
		request(func(answer func()) {
			if c.faults && c.rand.IntN(20) == 0 {
				answer = lost // the response is lost, although the controller has handled the request
			}
			p.later(c.between(100*time.Microsecond, 5*time.Millisecond), answer)
		})
	})
}

func (p *process) register() {
	meta := p.directory.Meta()
	b := metadata.Broker{ID: kafka.NodeID(p.broker.id), BootSequence: uint64(meta.BootSeq), Incarnation: [16]byte{byte(meta.BootSeq)},
		Rack: fmt.Sprint("rack ", p.broker.id), Directories: []metadata.DirectoryID{metadata.DirectoryID(meta.DirectoryID)},
		Features: []metadata.FeatureRange{{Name: wire.ConnectorFeature, Max: wire.ConnectorLevel}}}
	p.control(func(back func(func())) {
		p.broker.cluster.controller.RegisterBroker(controller.Registration{Broker: b, Cluster: "c"}, func(epoch int64, err error) {
			back(func() {
				if err != nil {
					p.register()
					return
				}
				p.epoch = epoch
				p.heartbeat()
			})
		})
	}, p.register)
}

func (p *process) heartbeat() {
	again := func() { p.later(200*time.Millisecond, p.heartbeat) }
	h := controller.Heartbeat{Broker: kafka.NodeID(p.broker.id), Epoch: p.epoch, Applied: p.image.Offset()}
	p.control(func(back func(func())) {
		p.broker.cluster.controller.Heartbeat(h, func(_ controller.HeartbeatReply, err error) {
			back(func() {
				if err == kafka.StaleBrokerEpoch {
					p.register()
					return
				}
				again()
			})
		})
	}, again)
}

// stop kills a broker's process. If power is true, it also cuts power to the disk.
func (b *broker) stop(power bool) {
	if b.process == nil {
		return
	}
	b.process.Kill()
	b.process = nil
	if power {
		b.disk = b.disk.Crash(b.cluster.rand)
	}
	b.disk = b.disk.Clone() // drops the dead process's lock
}

// leader returns the broker that leads the partition according to the metadata, or nil. That broker may be down.
func (c *cluster) leader() *broker {
	p := c.follower.Image().Partition("orders", 0)
	if p == nil || p.Leader == kafka.NoNode {
		return nil
	}
	return c.brokers[p.Leader-1]
}

func (p *process) partition() *replica.Partition {
	return p.replicas.TopicNamed("orders").Partition(0)
}

// produce sends a batch to the leader, and remembers the result.
func (c *cluster) produce(acks int16) {
	b := c.leader()
	if b == nil || b.process == nil {
		return
	}
	process, value := b.process, fmt.Sprintf("record-%d", c.produced)
	p := process.partition()
	if p == nil {
		return
	}
	c.produced++
	builder := record.NewBuilder(record.DefaultBatchOptions())
	for n := range 1 + c.rand.IntN(4) {
		builder.Add(c.world.Now().UnixMilli(), nil, fmt.Appendf(nil, "%s.%d", value, n))
	}
	batch := builder.Build()
	count := int64(batch.Count())
	r := &replica.Produce{}
	r.Done = func() {
		c.answered++
		if c.failures[r.Batches[0].Err]++; r.Batches[0].Err != kafka.None || acks != -1 || process.Dead() {
			return
		}
		for n := range count {
			offset := r.Batches[0].BaseOffset + n
			if old := c.acked[offset]; old != "" {
				c.t.Errorf("offset %d is acknowledged for %s.%d and for %s", offset, value, n, old)
			}
			c.acked[offset] = fmt.Sprintf("%s.%d", value, n)
		}
	}
	r.Begin(acks, 2000, 1)
	r.Stage(0, p, batch, c.world.Now().UnixMilli())
	conn := process.replicas.NewConnection()
	conn.Produce(r)
	conn.Flush()
}

// fetch reads from one partition for a consumer, without waiting.
func (b *broker) fetch(want replica.FetchPartition, rack string) (r wire.FetchResult) {
	b.process.replicas.Fetch(&replica.FetchRequest{SessionEpoch: replica.FinalEpoch, ByTopicID: true, AnyReplica: true, Rack: rack, MaxBytes: 1 << 20,
		Partitions: []replica.FetchPartition{want}}, func(resp *replica.FetchResponse) { r = resp.Results[0] })
	return r
}

// consume reads everything that a broker returns to consumers, and compares it with what was read before.
func (c *cluster) consume(b *broker) {
	if b.process == nil || b.process.partition() == nil {
		return
	}
	for from := int64(0); ; {
		want := replica.FetchPartition{Number: 0, Epoch: -1, LastEpoch: -1, Offset: from, MaxBytes: 1 << 20}
		want.ID = b.process.partition().TopicID
		r := b.fetch(want, "")
		if r.Error != kafka.None || r.Records.Size == 0 {
			r.Records.Release()
			return
		}
		data := make([]byte, r.Records.Size)
		if _, err := r.Records.File.ReadAt(data, r.Records.Position); err != nil {
			c.t.Fatal(err)
		}
		r.Records.Release()
		eachRecord(c.t, data, func(offset int64, value string) {
			if old, ok := c.read[offset]; ok && old != value {
				c.t.Fatalf("broker %d returns %s at offset %d, but %s was read there before", b.id, value, offset, old)
			}
			c.read[offset] = value
			from = offset + 1
		})
	}
}

func eachRecord(t *testing.T, data []byte, visit func(offset int64, value string)) {
	t.Helper()
	if err := record.Split(data, func(b record.Batch) error {
		return b.Records(record.Decompression{MaxBytes: 1 << 20}, func(r record.Record) error {
			visit(r.Offset, string(r.Value))
			return nil
		})
	}); err != nil {
		t.Fatal(err)
	}
}

// fault injects a random fault, or ends one.
func (c *cluster) fault() {
	b := c.brokers[c.rand.IntN(len(c.brokers))]
	other := c.brokers[c.rand.IntN(len(c.brokers))]
	switch c.rand.IntN(10) {
	case 0:
		b.stop(false)
	case 1:
		b.stop(true)
	case 2:
		if c.rand.IntN(4) == 0 {
			for _, b := range c.brokers {
				b.stop(true)
			}
		}
	case 3:
		c.network.Cut(b.address().Host, other.address().Host, true)
	case 4, 5:
		c.connectAll()
	default:
		if b.process == nil {
			b.start()
		}
	}
}

func (c *cluster) connectAll() {
	for _, from := range c.brokers {
		for _, to := range c.brokers {
			c.network.Cut(from.address().Host, to.address().Host, false)
		}
	}
}

// heal ends all faults, and waits until all replicas are in sync.
func (c *cluster) heal() {
	c.faults, c.network.Loss = false, 0
	c.connectAll()
	for _, b := range c.brokers {
		if b.process == nil {
			b.start()
		}
	}
	c.await("all replicas are in sync and agree", func() bool {
		p := c.follower.Image().Partition("orders", 0)
		if p.Leader == kafka.NoNode || len(p.ISR) != len(p.Replicas) {
			return false
		}
		end := int64(-1)
		for _, id := range p.Replicas {
			q := c.brokers[id-1].process.partition()
			if q == nil || q.Log() == nil {
				return false
			}
			if end < 0 {
				end = q.Log().End()
			}
			if q.Log().End() != end || q.HighWatermark() != end {
				return false
			}
		}
		return true
	})
}

// verify checks that every replica has all acknowledged records, and all records that a consumer has read.
func (c *cluster) verify() {
	c.t.Helper()
	for _, id := range c.follower.Image().Partition("orders", 0).Replicas {
		log, has := c.brokers[id-1].process.partition().Log(), map[int64]string{}
		for from := log.LogStart(); from < log.End(); {
			r, err := log.Read(from, 1<<20, log.End(), true)
			if err != nil {
				c.t.Fatal(err)
			}
			data := make([]byte, r.Size)
			if _, err := r.ReadAt(data, 0); err != nil {
				c.t.Fatal(err)
			}
			eachRecord(c.t, data, func(offset int64, value string) { has[offset] = value })
			from = r.NextOffset
			r.Release()
		}
		for offset, value := range c.acked { // any order
			if has[offset] != value {
				c.t.Errorf("broker %d has %q at offset %d, where %q was acknowledged", id, has[offset], offset, value)
			}
		}
		for offset, value := range c.read { // any order
			if has[offset] != value {
				c.t.Errorf("broker %d has %q at offset %d, where %q was read", id, has[offset], offset, value)
			}
		}
	}
}

func (c *cluster) run(rounds int) {
	for range rounds {
		for range c.rand.IntN(8) {
			c.produce([]int16{-1, -1, 1}[c.rand.IntN(3)])
		}
		if c.faults && c.rand.IntN(3) == 0 {
			c.fault()
		}
		c.world.Run(time.Duration(c.rand.IntN(300)) * time.Millisecond)
		for _, b := range c.brokers {
			if b.process != nil && c.rand.IntN(5) == 0 {
				b.process.replicas.CheckReplicas()
			}
		}
		for _, b := range c.brokers {
			c.consume(b)
		}
	}
}

func TestAcknowledgedRecordsReachAllReplicas(t *testing.T) {
	c := newCluster(t, 1, 3, nil)
	c.run(50)
	c.heal()
	c.verify()
	if len(c.acked) < 50 || c.failures[kafka.None] != c.answered {
		t.Errorf("%d records were acknowledged; answers: %v", len(c.acked), c.failures)
	}
}

func TestConsumersFetchFromTheirRack(t *testing.T) {
	c := newCluster(t, 1, 3, func(s *replica.Settings) { s.FetchFromFollower = true })
	c.run(20)
	c.heal()
	leader, p := c.leader(), c.follower.Image().Partition("orders", 0)
	fetch := func(b *broker, rack string, offset int64) wire.FetchResult {
		want := replica.FetchPartition{ID: b.process.partition().TopicID, Epoch: -1, LastEpoch: -1, Offset: offset, MaxBytes: 1 << 20}
		r := b.fetch(want, rack)
		r.Records.Release()
		return r
	}
	near := p.Replicas[1]
	if near == p.Leader {
		near = p.Replicas[0]
	}
	if r := fetch(leader, fmt.Sprint("rack ", near), 0); r.PreferredReplica != near || r.Records.Size > 0 {
		t.Errorf("a client in broker %d's rack is sent to broker %d, with %d bytes", near, r.PreferredReplica, r.Records.Size)
	}
	if r := fetch(c.brokers[near-1], fmt.Sprint("rack ", near), 0); r.Error != kafka.None || r.Records.Size == 0 || r.PreferredReplica != kafka.NoNode {
		t.Errorf("the replica in the rack returns %+v", r)
	}
	for _, rack := range []string{"", "rack 77", fmt.Sprint("rack ", leader.id)} {
		if r := fetch(leader, rack, 0); r.PreferredReplica != kafka.NoNode || r.Records.Size == 0 {
			t.Errorf("a client in rack %q is sent to broker %d, with %d bytes", rack, r.PreferredReplica, r.Records.Size)
		}
	}
}

func TestAcknowledgedRecordsSurviveFaults(t *testing.T) {
	seeds := uint64(60)
	if testing.Short() {
		seeds = 10
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			c := newCluster(t, seed, 3+int(seed%3), func(s *replica.Settings) { s.MinInsync = 1 + metadata.MinISR(seed%2) })
			c.faults, c.network.Loss = true, 3
			c.run(120)
			c.heal()
			c.verify()
			if len(c.acked) < 10 {
				t.Errorf("only %d records were acknowledged", len(c.acked))
			}
		})
	}
}
