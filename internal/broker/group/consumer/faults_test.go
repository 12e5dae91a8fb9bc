package consumer_test

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/broker/group"
	"github.com/gregorhq/gregor/internal/broker/group/grouptest"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// TestPartitionsHaveOneOwner runs clients of the classic and the consumer protocol in one group. Clients crash and
// restart, responses are lost, the coordinator moves, its log stalls, and partitions are added to topics. A client must
// never be assigned a partition that another client still owns. Once the faults stop, every partition must have an
// owner, and the partitions must be spread about evenly over the clients.
func TestPartitionsHaveOneOwner(t *testing.T) {
	t.Parallel()
	for seed := range uint64(60) {
		f := newFaultyGroup(t, seed)
		for range 150 {
			f.world.Run(time.Duration(f.rng.IntN(8_000)) * time.Millisecond)
			f.injectFault()
		}
		f.log.Held, f.lossPercent = false, 0
		f.log.Commit()
		f.world.Run(10 * time.Minute)
		f.checkBalance()
	}
}

// faultyGroup is a group with its clients and coordinator.
type faultyGroup struct {
	t           *testing.T
	seed        uint64
	world       *sim.World
	rng         *rand.Rand
	log         *grouptest.Log
	topics      *grouptest.Topics
	service     *group.Service
	lossPercent int
	clients     []*groupClient
	owners      map[assign.Partition]*groupClient
}

func newFaultyGroup(t *testing.T, seed uint64) *faultyGroup {
	f := &faultyGroup{t: t, seed: seed, world: sim.New(seed), rng: rand.New(rand.NewPCG(seed, 7)), lossPercent: 10, owners: map[assign.Partition]*groupClient{}}
	f.topics = grouptest.NewTopics(map[string]int32{"t": 6, "u": 5})
	f.log = &grouptest.Log{Epoch: 1, Later: func(done func()) { f.world.Schedule(time.Duration(f.rng.IntN(20))*time.Millisecond, done) }}
	f.service = group.NewService(f.world, defaultConfig(), f.topics, slog.New(slog.DiscardHandler))
	f.service.Elect(0, 1, f.log)
	for i := range 8 {
		c := &groupClient{group: f, name: fmt.Sprint("c", i)}
		if i < 2 {
			c.instance = kmsg.StringPtr(c.name)
		}
		f.clients = append(f.clients, c)
		c.start()
	}
	return f
}

// injectFault causes a random fault, or starts a client.
func (f *faultyGroup) injectFault() {
	c := f.clients[f.rng.IntN(len(f.clients))]
	switch f.rng.IntN(8) {
	case 0:
		f.log.Depose()
		f.service.Elect(0, f.log.Epoch, f.log)
	case 1:
		// The log stalls for less than the session timeout. Otherwise the coordinator could reassign a client's
		// partitions before that client notices.
		f.log.Held = true
		f.world.Schedule(time.Duration(f.rng.IntN(15_000))*time.Millisecond, func() {
			f.log.Held = false
			f.log.Commit()
		})
	case 2:
		c.crash()
	case 3:
		c.leave()
	case 4:
		f.topics.Partitions["t"] = min(f.topics.Partitions["t"]+1, 12)
		f.topics.Changes++
	default:
		if !c.running {
			c.start()
		}
	}
}

func (f *faultyGroup) checkBalance() {
	loads := map[string]int{}
	for _, c := range f.clients {
		if c.running {
			loads[c.name] = 0
		}
	}
	for topic, n := range f.topics.Partitions { // any order
		for number := int32(0); number < n && topic != kafka.GroupMetadataTopic && len(loads) > 0; number++ {
			c := f.owners[assign.Partition{Topic: f.topics.IDOf(topic), Number: number}]
			if c == nil {
				f.t.Fatalf("seed %d: %s/%d has no owner: %v", f.seed, topic, number, f.describe())
			}
			loads[c.name]++
		}
	}
	var all []int
	for _, n := range loads { // any order
		all = append(all, n)
	}
	if len(all) > 0 && slices.Max(all)-slices.Min(all) > 2 { // in a classic group, the range assignor balances each of the two topics on its own
		f.t.Fatalf("seed %d: the clients have %v partitions: %v", f.seed, loads, f.describe())
	}
}

func (f *faultyGroup) describe() (text string) {
	f.service.DescribeGroups(&kmsg.DescribeGroupsRequest{Groups: []string{"g"}},
		func(resp *kmsg.DescribeGroupsResponse) { text += fmt.Sprintf("%+v\n", resp.Groups) })
	f.service.ConsumerGroupDescribe(&kmsg.ConsumerGroupDescribeRequest{Groups: []string{"g"}},
		func(resp *kmsg.ConsumerGroupDescribeResponse) { text += fmt.Sprintf("%+v\n", resp.Groups) })
	f.world.Run(time.Second)
	return text
}

// groupClient is a client. Each time it starts, it chooses one of the two protocols, as if its application had been
// upgraded or downgraded.
type groupClient struct {
	group    *faultyGroup
	name     string
	instance *string
	running  bool
	process  int // incremented on each start and stop
	classic  bool
	id       string
	epoch    int32
	owned    []assign.Partition
	full     bool               // whether the next heartbeat contains all fields
	reported []assign.Partition // the owned partitions most recently sent in a heartbeat
}

func (c *groupClient) start() {
	c.running, c.process, c.full = true, c.process+1, true
	c.classic = c.group.rng.IntN(3) == 0
	c.id, c.epoch = fmt.Sprint(c.name, "-", c.process), 0
	if c.classic {
		c.id = ""
		c.join()
	} else {
		c.beat()
	}
}

// crash ends the process, so that the client no longer owns partitions. The coordinator is not notified.
func (c *groupClient) crash() {
	c.running, c.process = false, c.process+1
	c.drop(c.owned)
}

func (c *groupClient) leave() {
	if c.running && !c.classic {
		c.drop(c.owned)
		c.epoch = member.LeaveEpoch
		if c.instance != nil {
			c.epoch = member.LeaveStaticEpoch
		}
		c.beat()
	}
	c.crash()
}

func (c *groupClient) take(partitions []assign.Partition) {
	for _, p := range partitions {
		if other := c.group.owners[p]; other != nil && other != c {
			c.group.t.Fatalf("seed %d: %s is assigned %s, which %s still owns: %s", c.group.seed, c.name, grouptest.ShowPartitions([]assign.Partition{p}), other.name, c.group.describe())
		}
		c.group.owners[p] = c
	}
	c.owned = slices.Clone(partitions)
}

func (c *groupClient) drop(partitions []assign.Partition) {
	for _, p := range slices.Clone(partitions) {
		delete(c.group.owners, p)
		c.owned = slices.DeleteFunc(c.owned, func(q assign.Partition) bool { return p == q })
	}
}

// after runs f after a delay, unless the process has ended by then.
func (c *groupClient) after(d time.Duration, f func()) {
	process := c.process
	c.group.world.Schedule(d, func() {
		if c.process == process {
			f()
		}
	})
}

// received returns a callback that passes a response to f, unless the process that sent the request has ended. It drops
// some responses at random; in that case the client calls lost() a second later.
func received[T any](c *groupClient, lost func(), f func(T)) func(T) {
	process, drop := c.process, c.group.rng.IntN(100) < c.group.lossPercent
	return func(resp T) {
		switch {
		case c.process != process:
		case drop:
			c.after(time.Second, lost)
		default:
			f(resp)
		}
	}
}

func (c *groupClient) beat() {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.MemberEpoch, req.InstanceID = 1, "g", c.id, c.epoch, c.instance
	if c.full || c.epoch == 0 {
		req.RebalanceTimeoutMillis, req.SubscribedTopicNames = 60_000, []string{"t", "u"}
	}
	if c.full || c.epoch == 0 || !slices.Equal(c.owned, c.reported) {
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for _, p := range c.owned {
			req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: p.Topic, Partitions: []int32{p.Number}})
		}
		c.reported = slices.Clone(c.owned)
	}
	c.full = false
	retry := func() { c.full = true; c.beat() }
	c.group.service.ConsumerGroupHeartbeat(member.Client{ID: c.name}, req, received(c, retry, c.beaten))
}

func (c *groupClient) beaten(resp *kmsg.ConsumerGroupHeartbeatResponse) {
	switch code := kafka.ErrorCode(resp.ErrorCode); code {
	case kafka.None:
		c.epoch = resp.MemberEpoch
		if resp.Assignment != nil {
			var target []assign.Partition
			for _, t := range resp.Assignment.Topics {
				for _, n := range t.Partitions {
					target = append(target, assign.Partition{Topic: t.TopicID, Number: n})
				}
			}
			c.drop(slices.DeleteFunc(slices.Clone(c.owned), func(p assign.Partition) bool { return slices.Contains(target, p) }))
			c.take(target)
		}
		c.after(5*time.Second, c.beat)
	case kafka.FencedMemberEpoch, kafka.UnknownMemberID:
		c.drop(c.owned)
		c.epoch = 0
		c.after(0, c.beat)
	case kafka.UnreleasedInstanceID, kafka.NotCoordinator, kafka.CoordinatorLoadInProgress, kafka.CoordinatorNotAvailable:
		c.full = true
		c.after(time.Second, c.beat)
	default:
		c.group.t.Fatalf("seed %d: %s received %v: %s", c.group.seed, c.name, code, *resp.ErrorMessage)
	}
}

// join sends JoinGroup. The client first gives up its partitions, as Kafka's client does with the range assignor.
func (c *groupClient) join() {
	c.drop(c.owned)
	req := kmsg.NewPtrJoinGroupRequest()
	req.Version, req.Group, req.MemberID, req.ProtocolType = 9, "g", c.id, "consumer"
	req.SessionTimeoutMillis, req.RebalanceTimeoutMillis, req.InstanceID = 45_000, 60_000, c.instance
	subscription := kmsg.NewConsumerMemberMetadata()
	subscription.Version, subscription.Topics = 1, []string{"t", "u"}
	req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}}
	c.group.service.JoinGroup(member.Client{ID: c.name}, req, received(c, c.join, func(resp *kmsg.JoinGroupResponse) {
		if resp.ErrorCode == kafka.None.Code() || resp.ErrorCode == kafka.MemberIDRequired.Code() {
			c.id, c.epoch = resp.MemberID, resp.Generation
		}
		if resp.ErrorCode == kafka.None.Code() {
			c.sync(resp.Members)
			return
		}
		c.failed(kafka.ErrorCode(resp.ErrorCode))
	}))
}

// sync sends SyncGroup. If the client leads a classic group, it assigns the partitions.
func (c *groupClient) sync(members []kmsg.JoinGroupResponseMember) {
	req := kmsg.NewPtrSyncGroupRequest()
	req.Version, req.Group, req.MemberID, req.Generation = 5, "g", c.id, c.epoch
	req.ProtocolType, req.Protocol, req.InstanceID = kmsg.StringPtr("consumer"), kmsg.StringPtr("range"), c.instance
	all := make([]assign.Member, len(members))
	for i, m := range members {
		all[i].ID = m.MemberID
		for _, name := range []string{"t", "u"} {
			all[i].Topics = append(all[i].Topics, assign.Topic{ID: c.group.topics.IDOf(name), Partitions: c.group.topics.Partitions[name]})
		}
	}
	for i, partitions := range assign.Range(all) {
		var a kmsg.ConsumerMemberAssignment
		for _, p := range partitions {
			a.Topics = append(a.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: grouptest.NameIn(p.Topic), Partitions: []int32{p.Number}})
		}
		req.GroupAssignment = append(req.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: members[i].MemberID, MemberAssignment: a.AppendTo(nil)})
	}
	c.group.service.SyncGroup(req, received(c, c.join, func(resp *kmsg.SyncGroupResponse) {
		if resp.ErrorCode != 0 {
			c.failed(kafka.ErrorCode(resp.ErrorCode))
			return
		}
		var a kmsg.ConsumerMemberAssignment
		if err := a.ReadFrom(resp.MemberAssignment); err != nil {
			c.group.t.Fatal(err)
		}
		var partitions []assign.Partition
		for _, t := range a.Topics {
			for _, n := range t.Partitions {
				partitions = append(partitions, assign.Partition{Topic: c.group.topics.IDOf(t.Topic), Number: n})
			}
		}
		c.take(partitions)
		c.after(3*time.Second, c.heartbeat)
	}))
}

func (c *groupClient) heartbeat() {
	req := kmsg.NewPtrHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.Generation, req.InstanceID = 4, "g", c.id, c.epoch, c.instance
	c.group.service.Heartbeat(req, received(c, c.heartbeat, func(resp *kmsg.HeartbeatResponse) {
		if resp.ErrorCode != 0 {
			c.failed(kafka.ErrorCode(resp.ErrorCode))
			return
		}
		c.after(3*time.Second, c.heartbeat)
	}))
}

func (c *groupClient) failed(code kafka.ErrorCode) {
	switch code {
	case kafka.UnknownMemberID:
		c.id = ""
		c.after(0, c.join)
	case kafka.MemberIDRequired, kafka.RebalanceInProgress, kafka.IllegalGeneration:
		c.after(0, c.join)
	case kafka.NotCoordinator, kafka.CoordinatorLoadInProgress, kafka.CoordinatorNotAvailable:
		c.after(time.Second, c.join)
	default:
		c.group.t.Fatalf("seed %d: %s received %v", c.group.seed, c.name, code)
	}
}
