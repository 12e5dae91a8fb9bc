package node_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

func TestThreeNodesFormACluster(t *testing.T) {
	c := newClusterOfThree(t, 1)
	for i, h := range c.hosts {
		if code := c.createTopic(h, fmt.Sprintf("topic-%d", i), 3); code != kafka.None {
			t.Errorf("creating a topic at %v: %v", h, code)
		}
		request := kmsg.NewPtrMetadataRequest()
		request.Version = 9
		metadata := c.request(h, request).(*kmsg.MetadataResponse)
		// The first round creates __consumer_offsets, so later rounds find one more topic.
		if len(metadata.Brokers) != 3 || len(metadata.Topics) != i+1+min(i, 1) {
			t.Errorf("%v has %d brokers and %d topics", h, len(metadata.Brokers), len(metadata.Topics))
		}
		for _, b := range metadata.Brokers {
			if want := c.address(int(b.NodeID) + 1); b.Host != want.Host || b.Port != int32(want.Port) {
				t.Errorf("%v reports broker %d at %s:%d", h, b.NodeID, b.Host, b.Port)
			}
		}
		if voters, observers, leader := c.quorum(h); len(voters) != 3 || len(observers) != 0 || leader != 0 {
			t.Errorf("%v reports voters %v, observers %v and leader %d", h, voters, observers, leader)
		}
		if c := c.request(h, kmsg.NewPtrFindCoordinatorRequest()).(*kmsg.FindCoordinatorResponse); c.ErrorCode != 0 || c.Port != 9092 {
			t.Errorf("%v returned coordinator %+v", h, c)
		}
		if p := c.request(h, kmsg.NewPtrInitProducerIDRequest()).(*kmsg.InitProducerIDResponse); p.ErrorCode != 0 || p.ProducerID != int64(i)*1000 {
			t.Errorf("%v returned producer id %+v", h, p)
		}
	}
	if got := c.hosts[0].node().Image().Topic(kafka.GroupMetadataTopic).Partitions[0].Replicas; len(got) != 3 {
		t.Errorf("__consumer_offsets is on %v", got)
	}
	if code := c.createTopic(c.hosts[1], "topic-0", 1); code != kafka.TopicAlreadyExists {
		t.Errorf("creating a topic twice: %v", code)
	}
}

func TestClusterSurvivesKillsOfAnyNode(t *testing.T) {
	c := newClusterOfThree(t, 2)
	c.join(c.hosts[1]) // an observer
	c.awaitAgreement()
	for i := range 8 {
		h := c.hosts[i%4]
		id := h.id()
		h.kill()
		killed := c.world.Now()
		c.await("the dead broker is fenced", func() bool {
			a := c.controller()
			return a != nil && a.node().Image().Broker(id).Fenced
		})
		if took := c.world.Now().Sub(killed); took > time.Second {
			t.Errorf("fencing broker %d took %v", id, took)
		}
		for j, other := range c.hosts {
			if other.process != nil {
				if code := c.createTopic(other, fmt.Sprintf("topic-%d-%d", i, j), 3); code != kafka.None {
					t.Errorf("creating a topic at %v: %v", other, code)
				}
			}
		}
		h.start()
		c.awaitAgreement()
	}
	c.awaitVoters(0, 1, 2)
}

func TestFrozenControllerIsReplaced(t *testing.T) {
	c := newClusterOfThree(t, 12)
	c.join(c.hosts[1])
	c.awaitAgreement()
	for range 3 {
		c.world.Run(time.Second)
		frozen := c.controller()
		id := frozen.id()
		frozen.freeze()
		frozenAt := c.world.Now()
		for _, h := range c.hosts {
			if h == frozen {
				continue
			}
			if code := c.createTopic(h, fmt.Sprintf("while-%d-%d-%d", id, h.number, frozenAt.Unix()), 1); code != kafka.None {
				t.Errorf("creating a topic at %v: %v", h, code)
			}
		}
		if took := c.world.Now().Sub(frozenAt); took > 3*time.Second {
			t.Errorf("creating topics took %v", took)
		}
		c.await("the frozen controller is fenced", func() bool { a := c.controller(); return a != nil && a.node().Image().Broker(id).Fenced })
		frozen.thaw()
		c.awaitAgreement()
	}
}

func TestClusterRestartsAfterPowerFailure(t *testing.T) {
	c := newClusterOfThree(t, 3)
	c.join(c.hosts[2])
	c.awaitAgreement()
	if code := c.createTopic(c.hosts[3], "kept", 3); code != kafka.None {
		t.Fatal(code)
	}
	for range 3 {
		for _, h := range c.hosts {
			h.kill()
		}
		for _, h := range c.hosts {
			h.start() // they find each other without --join
		}
		c.awaitAgreement()
		for _, h := range c.hosts {
			if h.node().Image().Topic("kept") == nil {
				t.Errorf("%v does not have the topic", h)
			}
		}
	}
}

func TestStoppingNodeTransfersLeadership(t *testing.T) {
	c := newClusterOfThree(t, 4)
	for _, h := range slices.Clone(c.hosts) {
		if code := c.createTopic(h, "at-"+fmt.Sprint(h.number), 1); code != kafka.None {
			t.Fatal(code)
		}
		h.stop()
		c.await("another controller", func() bool { return c.controller() != nil })
		h.start()
		c.awaitAgreement()
	}
}

func TestNodeWithEmptyDiskCanRejoin(t *testing.T) {
	c := newClusterOfThree(t, 5)
	c.awaitAgreement()
	lost := c.hosts[2]
	if code := c.createTopic(c.hosts[0], "copied", 3); code != kafka.None {
		t.Fatal(code)
	}
	// A new node cannot take the id of a live one.
	duplicate := c.addHost()
	duplicate.expectRefused = true
	duplicate.join(config.Static{"node.id": "2"}, c.hosts[0])
	c.await("the duplicate id is refused", func() bool { return duplicate.refused != nil })
	// A node with an empty disk keeps its id if it asks for that id, but it joins the quorum as a new member.
	lost.kill()
	lost.disk = vfs.NewMemory()
	lost.join(config.Static{"node.id": "2"}, c.hosts[0], c.hosts[1])
	c.awaitAgreement()
	c.awaitVoters(0, 1, 2)
	// If it does not ask for its old id, it gets a new one.
	lost.kill()
	lost.disk = vfs.NewMemory()
	lost.join(nil, c.hosts[1])
	c.awaitAgreement()
	if id := lost.id(); id != 3 {
		t.Errorf("the node has id %d, want 3", id)
	}
	remove := kmsg.NewPtrUnregisterBrokerRequest()
	remove.BrokerID = 2
	if r := c.request(c.hosts[1], remove).(*kmsg.UnregisterBrokerResponse); r.ErrorCode != 0 {
		t.Error(kafka.ErrorCode(r.ErrorCode))
	}
	c.awaitVoters(0, 1, 3)
}

func TestNodeKeepsItsIdentityWithoutMetadata(t *testing.T) {
	c := newClusterOfThree(t, 13)
	h := c.hosts[2]
	if code := c.createTopic(h, "alone", 1); code != kafka.None {
		t.Fatal(code)
	}
	h.kill()
	names, err := h.disk.List("/gregor/metadata")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if err := h.disk.Remove("/gregor/metadata/" + name); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := node.Open(node.Options{Runtime: c.world, FS: h.disk, Dir: "/gregor", Peers: h.startProcess()}); err == nil || !strings.Contains(err.Error(), "--join") {
		t.Fatalf("the node created a cluster, or the error does not mention --join: %v", err)
	}
	h.join(nil, c.hosts[0])
	c.awaitAgreement()
	if h.id() != 2 {
		t.Errorf("the node has id %d, want 2", h.id())
	}
	for _, p := range h.node().Image().Topic("alone").Partitions {
		if p.Leader == kafka.NoNode {
			t.Errorf("partition %d has lost its leader", p.Number)
		}
	}
	c.awaitVoters(0, 1, 2)
}

func TestNodesOfAnotherClusterAreIgnored(t *testing.T) {
	c := newClusterOfThree(t, 6)
	other := c.create() // another cluster
	if other.node().ClusterID() == c.hosts[0].node().ClusterID() {
		t.Fatal("two clusters have the same id")
	}
	if err := errors.Join(c.hosts[0].process.failure, other.process.failure); err != nil {
		t.Fatal(err)
	}
	// A node of the first cluster is misconfigured with only the other cluster's address.
	a := node.Admission{Cluster: c.hosts[0].node().ClusterID(), Node: 9, RaftID: 12345, Peers: []peer.Address{c.address(other.number)}}
	lost := c.addHost()
	lost.open(&a, nil)
	c.world.Run(time.Minute)
	if lost.serves() || lost.node().Image().Offset() >= 0 {
		t.Error("the node follows the metadata of another cluster")
	}
}

func TestNodeStopsIfSeedsBelongToAnotherCluster(t *testing.T) {
	c := newClusterOfThree(t, 8)
	other := c.create()
	other.kill()
	other.seeds = []peer.Address{c.address(1)}
	other.start()
	l := other.process
	c.await("the node fails", func() bool { return l.failure != nil })
	if !strings.Contains(l.failure.Error(), "--data-dir") {
		t.Error(l.failure)
	}
}

// A copy of a data directory has the same identity as the original. If a node running on the copy joined the cluster,
// both nodes would vote, and each would replace the other's broker registration.
func TestCopyOfDataDirectoryIsRefused(t *testing.T) {
	c := newClusterOfThree(t, 14)
	original := c.hosts[1]
	epoch := c.controller().node().Image().Broker(1).Epoch
	duplicate := c.addHost()
	duplicate.disk = original.disk.Clone()
	duplicate.start()
	l := duplicate.process
	c.await("the copy waits for the original to stop", func() bool { return strings.Contains(l.node.StartingStep(), c.address(2).String()) })
	if l.failure != nil {
		t.Error("the copy was refused at once; it should first wait in case the original is shutting down")
	}
	c.await("the copy is refused", func() bool { return l.failure != nil })
	if !strings.Contains(l.failure.Error(), "is a copy") || !strings.Contains(l.failure.Error(), c.address(2).String()) {
		t.Error(l.failure)
	}
	duplicate.kill()
	if b := c.controller().node().Image().Broker(1); b.Epoch != epoch || b.Fenced || !original.serves() {
		t.Errorf("the original has lost its registration: %+v", b)
	}
	// A node that has really moved to a different address can start there.
	original.kill()
	duplicate.disk = original.disk
	duplicate.start()
	c.await("the moved node is serving", duplicate.serves)
}

func TestCopyOfSingleNodeIsRefused(t *testing.T) {
	c := newCluster(t, 15)
	original := c.create()
	duplicate := c.addHost()
	duplicate.disk = original.disk.Clone()
	duplicate.start()
	l := duplicate.process
	c.await("the copy is refused", func() bool { return l.failure != nil })
	if !strings.Contains(l.failure.Error(), "is a copy") || l.serving {
		t.Error(l.failure)
	}
}

func TestRemovedNodeMayReturn(t *testing.T) {
	c := newClusterOfThree(t, 9)
	c.join(c.hosts[0])
	c.awaitAgreement()
	gone := c.hosts[1]
	gone.kill()
	c.world.Run(time.Second)
	remove := kmsg.NewPtrUnregisterBrokerRequest()
	remove.BrokerID = 1
	if r := c.request(c.hosts[2], remove).(*kmsg.UnregisterBrokerResponse); r.ErrorCode != 0 {
		t.Error(kafka.ErrorCode(r.ErrorCode))
	}
	c.awaitVoters(0, 2, 3)
	gone.start()
	c.awaitAgreement()
	if _, observers, _ := c.quorum(c.hosts[0]); !slices.Equal(observers, []int32{1}) {
		t.Errorf("the observers are %v", observers)
	}
}

func TestAdminRequestsTimeOutWithoutMajority(t *testing.T) {
	c := newClusterOfThree(t, 10)
	c.hosts[0].kill()
	c.hosts[1].kill()
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Version, request.TimeoutMillis = 7, 3000
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = "t", 1, 1
	request.Topics = append(request.Topics, topic)
	began := c.world.Now()
	r := c.request(c.hosts[2], request).(*kmsg.CreateTopicsResponse)
	if code := kafka.ErrorCode(r.Topics[0].ErrorCode); code != kafka.RequestTimedOut {
		t.Errorf("the response is %v", code)
	}
	if took := c.world.Now().Sub(began); took > 4*time.Second {
		t.Errorf("the response took %v", took)
	}
}

func TestDefaultReplicationFactorGrowsWithCluster(t *testing.T) {
	c := newCluster(t, 11)
	first := c.create()
	for want := 1; want <= 4; want++ {
		name := fmt.Sprintf("topic-%d", want)
		if code := c.createTopic(first, name, -1); code != kafka.None {
			t.Fatal(code)
		}
		if got := len(first.node().Image().Topic(name).Partitions[0].Replicas); got != min(want, 3) {
			t.Errorf("with %d nodes a topic has %d replicas", want, got)
		}
		c.await("another node", c.join(first).serves)
		c.awaitAgreement()
	}
}

func TestRemovedVoterCanBeAddedImmediately(t *testing.T) {
	c := newClusterOfThree(t, 17)
	remove, add := kmsg.NewPtrRemoveRaftVoterRequest(), kmsg.NewPtrAddRaftVoterRequest()
	remove.VoterID, add.VoterID = 2, 2
	if r := c.request(c.hosts[0], remove).(*kmsg.RemoveRaftVoterResponse); r.ErrorCode != 0 {
		t.Fatal(kafka.ErrorCode(r.ErrorCode))
	}
	if r := c.request(c.hosts[0], add).(*kmsg.AddRaftVoterResponse); r.ErrorCode != 0 {
		t.Fatal(kafka.ErrorCode(r.ErrorCode))
	}
	if r := c.request(c.hosts[0], add).(*kmsg.AddRaftVoterResponse); kafka.ErrorCode(r.ErrorCode) != kafka.DuplicateVoter {
		t.Errorf("adding a voter twice: %v", kafka.ErrorCode(r.ErrorCode))
	}
	c.world.Run(3 * time.Second)
	c.awaitVoters(0, 1, 2)
}

func TestRemovedObserverIsNotDescribed(t *testing.T) {
	c := newClusterOfThree(t, 19)
	fourth := c.join(c.hosts[0])
	c.awaitAgreement()
	if _, observers, _ := c.quorum(c.hosts[0]); len(observers) != 1 {
		t.Fatalf("observers %v", observers)
	}
	fourth.kill()
	remove := kmsg.NewPtrUnregisterBrokerRequest()
	remove.BrokerID = 3
	if r := c.request(c.hosts[1], remove).(*kmsg.UnregisterBrokerResponse); r.ErrorCode != 0 {
		t.Fatal(kafka.ErrorCode(r.ErrorCode))
	}
	if voters, observers, _ := c.quorum(c.hosts[0]); len(observers) != 0 || len(voters) != 3 {
		t.Errorf("voters %v, observers %v", voters, observers)
	}
}

func TestRemoveAndAddVoters(t *testing.T) {
	c := newClusterOfThree(t, 7)
	c.join(c.hosts[0])
	c.awaitAgreement()
	remove := kmsg.NewPtrRemoveRaftVoterRequest()
	for _, id := range []int32{0, 1} { // 0 is the leader
		remove.VoterID = id
		if r := c.request(c.hosts[2], remove).(*kmsg.RemoveRaftVoterResponse); r.ErrorCode != 0 {
			t.Errorf("removing voter %d: %v", id, kafka.ErrorCode(r.ErrorCode))
		}
		if id == 0 {
			c.awaitVoters(1, 2, 3)
		}
	}
	// Brokers 2 and 3 remain. Only one of them votes: with two voters, losing either would stop the quorum.
	c.await("one voter", func() bool { voters, _, _ := c.quorum(c.hosts[3]); return len(voters) == 1 })
	add := kmsg.NewPtrAddRaftVoterRequest()
	add.VoterID = 1
	if r := c.request(c.hosts[0], add).(*kmsg.AddRaftVoterResponse); r.ErrorCode != 0 {
		t.Errorf("adding a voter: %v", kafka.ErrorCode(r.ErrorCode))
	}
	c.awaitVoters(1, 2, 3)
	c.awaitAgreement()
}

func TestClusterRecoversFromRandomFaults(t *testing.T) {
	created := 0
	for seed := range uint64(20) {
		c := newClusterOfThree(t, 100+seed)
		c.join(c.hosts[0])
		c.awaitAgreement()
		var acknowledged []string
		for step := range 60 {
			h := c.hosts[c.rand.IntN(4)]
			switch c.rand.IntN(10) {
			case 0, 1:
				if h.process != nil {
					h.kill()
				}
			case 2, 3, 4:
				if h.process == nil {
					h.start()
				}
			case 5:
				c.network.Loss = c.rand.IntN(3) * 10
			case 6:
				h.isolate(!h.isolated())
			case 7:
				if h.process != nil && h.process.frozen {
					h.thaw()
				} else if h.process != nil {
					h.freeze()
				}
			default:
				if name := fmt.Sprintf("topic-%d", step); h.serves() && !h.process.frozen && !h.isolated() && c.createTopic(h, name, 1) == kafka.None {
					acknowledged = append(acknowledged, name)
				}
			}
			c.world.Run(time.Duration(c.rand.IntN(2000)) * time.Millisecond)
		}
		c.network.Loss = 0
		for _, h := range c.hosts {
			h.isolate(false)
			if h.process == nil {
				h.start()
			} else if h.process.frozen {
				h.thaw()
			}
		}
		c.awaitAgreement()
		for _, name := range acknowledged {
			if c.hosts[0].node().Image().Topic(name) == nil {
				t.Errorf("seed %d: topic %s was acknowledged but is lost", seed, name)
			}
		}
		for _, h := range c.hosts {
			if h.process.failure != nil {
				t.Errorf("seed %d: %v failed: %v", seed, h, h.process.failure)
			}
		}
		created += len(acknowledged)
	}
	if created < 20 {
		t.Errorf("only %d topics were created", created)
	}
}

func TestEveryNodeKnowsNewTopic(t *testing.T) {
	c := newClusterOfThree(t, 21)
	c.join(c.hosts[0]) // an observer
	c.awaitAgreement()
	for i := range 40 {
		name := fmt.Sprintf("topic-%d", i)
		c.slow = c.hosts[(i+1)%4]
		if code := c.createTopic(c.hosts[i%4], name, 1); code != kafka.None {
			t.Fatal(code)
		}
		for _, h := range c.hosts {
			if code := c.topicError(h, name); code != kafka.None {
				t.Fatalf("%v returns %v for a topic that was created through %v", h, code, c.hosts[i%4])
			}
		}
	}
	if code := c.topicError(c.hosts[1], "no-such-topic"); code != kafka.UnknownTopicOrPartition {
		t.Errorf("a topic that does not exist: %v", code)
	}
	// If the controller is unreachable, a node waits only briefly and then answers from its own metadata.
	var alone *host
	for _, h := range c.hosts {
		if h == c.controller() {
			continue
		}
		if alone == nil {
			alone = h
		}
	}
	c.controller().isolate(true)
	began := c.world.Now()
	if code := c.topicError(alone, "no-such-topic"); code != kafka.UnknownTopicOrPartition {
		t.Errorf("without a controller: %v", code)
	}
	if took := c.world.Now().Sub(began); took > time.Second {
		t.Errorf("without a controller, the response took %v", took)
	}
}

// topicError returns the error for a topic in a metadata response. The request does not create the topic.
func (c *cluster) topicError(h *host, name string) kafka.ErrorCode {
	c.t.Helper()
	request := kmsg.NewPtrMetadataRequest()
	request.Version = 9
	topic := kmsg.NewMetadataRequestTopic()
	topic.Topic = &name
	request.Topics = append(request.Topics, topic)
	return kafka.ErrorCode(c.request(h, request).(*kmsg.MetadataResponse).Topics[0].ErrorCode)
}

func TestPreferredLeadersReturn(t *testing.T) {
	for _, enabled := range []string{"true", "false"} {
		c := newCluster(t, 22)
		c.config = config.Static{"leader.imbalance.check.interval.seconds": "20", "auto.leader.rebalance.enable": enabled}
		first := c.create()
		for range 2 {
			c.await("the joining node is serving", c.join(first).serves)
		}
		c.awaitAgreement()
		if code := c.createTopic(first, "orders", 3); code != kafka.None {
			t.Fatal(code)
		}
		notPreferred := func() (n int) {
			for _, p := range first.node().Image().Topic("orders").Partitions {
				if p.Leader != p.Replicas[0] {
					n++
				}
			}
			return n
		}
		c.hosts[2].kill()
		c.await("other nodes take over as leaders", func() bool { return notPreferred() > 0 })
		c.hosts[2].start()
		c.awaitAgreement()
		c.world.Run(time.Minute)
		if n := notPreferred(); (n == 0) != (enabled == "true") {
			t.Errorf("auto.leader.rebalance.enable=%s: %d partitions do not have their preferred leader", enabled, n)
		}
	}
}

func TestNodeWithFullDiskLosesLeadership(t *testing.T) {
	c := newCluster(t, 23)
	c.config = config.Static{"leader.imbalance.check.interval.seconds": "20", "min.insync.replicas": "2"}
	first := c.create()
	for range 2 {
		c.await("the joining node is serving", c.join(first).serves)
	}
	c.awaitAgreement()
	if code := c.createTopic(first, "orders", 3); code != kafka.None {
		t.Fatal(code)
	}
	leads := func(h *host) (n int) {
		for _, p := range c.controller().node().Image().Topic("orders").Partitions {
			if int(p.Leader) == h.number-1 {
				n++
			}
		}
		return n
	}
	produce := func() (code kafka.ErrorCode) {
		request := kmsg.NewPtrProduceRequest()
		request.Version, request.Acks, request.TimeoutMillis = 9, -1, 5000
		topic := kmsg.NewProduceRequestTopic()
		topic.Topic = "orders"
		part := kmsg.NewProduceRequestTopicPartition()
		leader := c.controller().node().Image().Partition("orders", 0).Leader
		batch := record.NewBuilder(record.DefaultBatchOptions())
		batch.Add(1000, nil, []byte("an order"))
		part.Records = batch.Build()
		topic.Partitions = append(topic.Partitions, part)
		request.Topics = append(request.Topics, topic)
		return kafka.ErrorCode(c.request(c.hosts[leader], request).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
	}
	c.await("a produced record", func() bool { return produce() == kafka.None })
	full := c.hosts[c.controller().node().Image().Partition("orders", 0).Leader]
	before := leads(full)
	full.faulty.Add(vfs.Rule{Op: "write", Name: "/gregor/logs/*/*.log", Err: vfs.ErrNoSpace})
	if code := produce(); code != kafka.KafkaStorageError {
		t.Errorf("producing to a full disk: %v", code)
	}
	began := c.world.Now()
	c.await("other nodes take over as leaders", func() bool { return leads(full) == 0 })
	c.await("a record is acknowledged", func() bool { return produce() == kafka.None })
	if took := c.world.Now().Sub(began); took > 3*time.Second {
		t.Errorf("produce requests failed for %v", took)
	}
	c.world.Run(time.Minute)
	if n := leads(full); n > 0 {
		t.Errorf("leadership of %d partitions returned to the node with the full disk", n)
	}
	full.faulty.Clear()
	c.await("the node leads its partitions again", func() bool { return leads(full) == before })
}

func TestCreateTopicSurvivesKillOfController(t *testing.T) {
	c := newClusterOfThree(t, 23)
	for i := range 30 {
		// The controller is killed while it handles the request, or while its response is in flight.
		asked := c.hosts[0]
		if asked == c.controller() {
			asked = c.hosts[1]
		}
		controller := c.controller()
		c.world.Schedule(time.Duration(i)*200*time.Microsecond, controller.kill)
		if code := c.createTopic(asked, fmt.Sprintf("topic-%d", i), 3); code != kafka.None {
			t.Errorf("creating topic-%d at %v, while %v is killed: %v", i, asked, controller, code)
		}
		c.await("the controller is dead", func() bool { return controller.process == nil })
		controller.start()
		c.awaitAgreement()
	}
}

func TestMetadataDoesNotNameDeadLeader(t *testing.T) {
	for dead := range 3 { // the active controller is one of them
		c := newClusterOfThree(t, 41+uint64(dead))
		if code := c.createTopic(c.hosts[0], "orders", 3); code != kafka.None {
			t.Fatal(code)
		}
		c.awaitAgreement()
		c.world.Run(2 * time.Second)
		h, others := c.hosts[dead], slices.Delete(slices.Clone(c.hosts), dead, dead+1)
		id := h.id()
		h.kill()
		c.world.Run(20 * time.Millisecond) // the other nodes lose their connections to the dead one
		for _, other := range others {
			began := c.world.Now()
			request := kmsg.NewPtrMetadataRequest()
			request.Version = 9
			for _, topic := range c.request(other, request).(*kmsg.MetadataResponse).Topics {
				for _, p := range topic.Partitions {
					if kafka.NodeID(p.Leader) == id {
						t.Errorf("%v names node %[4]d as the leader of %[2]s-%[3]d, but it is dead", other, *topic.Topic, p.Partition, id)
					}
				}
			}
			if took := c.world.Now().Sub(began); took > 1200*time.Millisecond {
				t.Errorf("the response took %v", took)
			}
		}
	}
}

// Consumers send FindCoordinator as soon as they lose the connection to their coordinator. The response must not name
// the dead node.
func TestFindCoordinatorDoesNotNameDeadNode(t *testing.T) {
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.Version = 4
	for i := range 20 {
		find.CoordinatorKeys = append(find.CoordinatorKeys, fmt.Sprint("group-", i))
	}
	for dead := range 3 { // the active controller is one of them
		c := newClusterOfThree(t, 51+uint64(dead))
		c.request(c.hosts[0], find) // creates __consumer_offsets
		c.awaitAgreement()
		c.world.Run(2 * time.Second)
		h, others := c.hosts[dead], slices.Delete(slices.Clone(c.hosts), dead, dead+1)
		id := h.id()
		h.kill()
		c.world.Run(20 * time.Millisecond) // the other nodes lose their connections to the dead one
		for _, other := range others {
			for _, coordinator := range c.request(other, find).(*kmsg.FindCoordinatorResponse).Coordinators {
				if coordinator.ErrorCode != 0 || kafka.NodeID(coordinator.NodeID) == id {
					t.Errorf("%v names node %d as the coordinator of %s, error %d, but node %d is dead", other, coordinator.NodeID, coordinator.Key, coordinator.ErrorCode, id)
				}
			}
		}
	}
}

// A node can be the only voter even if the cluster has other brokers.
func TestOnlyVoterIsPartOfCluster(t *testing.T) {
	c := newCluster(t, 21)
	c.config["controller.quorum.voters.max"] = "1"
	first := c.create()
	if first.node().Clustered() {
		t.Error("the first node is in a cluster before the second one joins")
	}
	second := c.join(first)
	c.awaitAgreement()
	c.awaitVoters(0)
	if code := c.createTopic(first, "t", 2); code != kafka.None {
		t.Fatal(code)
	}
	c.world.Run(3 * time.Second) // a lone node sends a heartbeat only every 2 s
	if !first.node().Clustered() {
		t.Error("the only voter does not notice the other broker")
	}
	second.stop() // takes too long if the first node still sends a heartbeat only every 2 s
	first.kill()
	first.start()
	c.await("the only voter serves without the other node", first.serves)
}
