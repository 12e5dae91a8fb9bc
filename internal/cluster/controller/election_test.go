package controller

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func ids(list ...kafka.NodeID) []kafka.NodeID { return list }

// The ELR contains the replicas outside the ISR that are certain to have all committed records, and no others
// (KIP-966).
func TestFencedReplicasStayEligibleBelowMinISR(t *testing.T) {
	down := map[kafka.NodeID]bool{}
	live := func(id kafka.NodeID) bool { return !down[id] }
	p := &metadata.Partition{Replicas: ids(1, 2, 3), ISR: ids(1, 2, 3), Leader: 1}
	apply := func(o outcome) string {
		p.ISR, p.ELR, p.Leader = o.isr, o.elr, o.leader
		return fmt.Sprintf("isr=%v elr=%v leader=%d", o.isr, o.elr, o.leader)
	}
	fence := func(id kafka.NodeID) string {
		got := apply(removeFromISR(p, id, 2, live))
		down[id] = true
		return got
	}
	revive := func(id kafka.NodeID) string {
		down[id] = false
		return apply(elect(p, unchanged(p), 2, live))
	}
	for _, x := range []struct{ got, want string }{
		{fence(1), "isr=[2 3] elr=[] leader=2"},
		{fence(3), "isr=[2] elr=[3] leader=2"},
		{revive(1), "isr=[2] elr=[3] leader=2"},
		{fence(2), "isr=[] elr=[3 2] leader=-1"},
		{revive(3), "isr=[3] elr=[2] leader=3"},
		{fence(3), "isr=[] elr=[2 3] leader=-1"},
		{revive(2), "isr=[2] elr=[3] leader=2"},
	} {
		if x.got != x.want {
			t.Errorf("got  %s\nwant %s", x.got, x.want)
		}
	}
}

// The ISR, the ELR and the leader must stay consistent, whichever brokers fail and return.
func TestElectionInvariants(t *testing.T) {
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 5))
		n := 1 + rng.IntN(4)
		min := min(1+rng.IntN(3), n)
		p := &metadata.Partition{Leader: 0}
		for id := range kafka.NodeID(n) {
			p.Replicas, p.ISR = append(p.Replicas, id), append(p.ISR, id)
		}
		down := map[kafka.NodeID]bool{}
		live := func(id kafka.NodeID) bool { return !down[id] }
		for range 30 {
			id := kafka.NodeID(rng.IntN(n))
			before := append(slices.Clone(p.ISR), p.ELR...)
			var o outcome
			if down[id] {
				down[id] = false
				o = elect(p, unchanged(p), min, live)
			} else {
				o = removeFromISR(p, id, min, live)
				down[id] = true
			}
			for _, id := range append(slices.Clone(o.isr), o.elr...) {
				if !slices.Contains(before, id) {
					t.Fatalf("seed %d: replica %d became eligible", seed, id)
				}
			}
			for _, id := range o.elr {
				if slices.Contains(o.isr, id) {
					t.Fatalf("seed %d: replica %d is in both ISR and ELR", seed, id)
				}
			}
			switch {
			case len(o.isr)+len(o.elr) == 0:
				t.Fatalf("seed %d: ISR and ELR are empty", seed)
			case len(o.isr) >= min && len(o.elr) > 0:
				t.Fatalf("seed %d: ISR %v is large enough, but ELR is %v", seed, o.isr, o.elr)
			case o.leader != kafka.NoNode && (!slices.Contains(o.isr, o.leader) || !live(o.leader)):
				t.Fatalf("seed %d: the leader %d is not running or not in the ISR", seed, o.leader)
			}
			p.ISR, p.ELR, p.Leader = o.isr, o.elr, o.leader
		}
	}
}

func (c *cluster) elect(kind int8, topics map[string][]int32) (got []string) {
	req := kmsg.NewPtrElectLeadersRequest()
	req.Version, req.ElectionType = 2, kind
	for name, partitions := range topics { // any order
		r := kmsg.NewElectLeadersRequestTopic()
		r.Topic, r.Partitions = name, partitions
		req.Topics = append(req.Topics, r)
	}
	c.ElectLeaders(req, func(r *kmsg.ElectLeadersResponse) {
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				got = append(got, fmt.Sprintf("%s-%d=%v", t.Topic, p.Partition, kafka.ErrorCode(p.ErrorCode)))
			}
		}
	})
	c.settle()
	return got
}

func TestElectLeaders(t *testing.T) {
	c := newCluster(t, 2)
	c.mustCreate(assigned("t", []int32{1, 2}, []int32{2, 1}), assigned("alone", []int32{2}))
	c.expect(t, c.elect(preferredElection, map[string][]int32{"t": {0, 1, 9}}),
		"t-0=ELECTION_NOT_NEEDED", "t-1=ELECTION_NOT_NEEDED", "t-9=UNKNOWN_TOPIC_OR_PARTITION")
	if _, err := c.heartbeat(Heartbeat{Broker: 2, Epoch: c.epoch[2], WantFence: true}); err != nil {
		t.Fatal(err)
	}
	c.expectPartition("t", 1, "replicas=[2 1] isr=[1] elr=[] leader=1/1 epoch=1")
	c.expect(t, c.elect(preferredElection, map[string][]int32{"t": {1}}), "t-1=PREFERRED_LEADER_NOT_AVAILABLE")
	c.expect(t, c.elect(uncleanElection, map[string][]int32{"alone": {0}}), "alone-0=ELIGIBLE_LEADERS_NOT_AVAILABLE")
	c.expect(t, c.elect(preferredElection, nil), "alone-0=PREFERRED_LEADER_NOT_AVAILABLE", "t-1=PREFERRED_LEADER_NOT_AVAILABLE")
	if _, err := c.heartbeat(Heartbeat{Broker: 1, Epoch: c.epoch[1], WantFence: true}); err != nil {
		t.Fatal(err)
	}
	if _, err := c.heartbeat(Heartbeat{Broker: 2}); err != nil {
		t.Fatal(err)
	}
	// Only broker 1 has all records of partition 1, but an operator forces the election of broker 2.
	c.expectPartition("t", 1, "replicas=[2 1] isr=[] elr=[1] leader=-1/2 epoch=2")
	c.expect(t, c.elect(uncleanElection, map[string][]int32{"t": {1}}), "t-1=NONE")
	c.expectPartition("t", 1, "replicas=[2 1] isr=[2] elr=[] leader=2/3 epoch=3")
	if c.image().Partition("t", 1).Recovery != metadata.Recovering {
		t.Error("the recovery state is not Recovering")
	}
}

// A request for no partitions succeeds, as in Kafka, regardless of the election type.
func TestElectLeadersWithNoPartitions(t *testing.T) {
	c := newCluster(t, 1)
	req := kmsg.NewPtrElectLeadersRequest()
	req.ElectionType, req.Topics = 2, []kmsg.ElectLeadersRequestTopic{}
	code := int16(-1)
	c.ElectLeaders(req, func(r *kmsg.ElectLeadersResponse) { code = r.ErrorCode })
	c.settle()
	if code != 0 {
		t.Errorf("got error %d", code)
	}
}

func TestFailoverSparesRecentlyStartedBrokers(t *testing.T) {
	c := newCluster(t, 4)
	c.Lead(2, c.log) // a new controller does not know that the brokers have just started
	c.settle()
	all := make([][]int32, 6)
	for n := range all {
		all[n] = [][]int32{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}}[n%3]
	}
	c.mustCreate(assigned("t", all...), assigned("single", []int32{1, 2}), assigned("alone", []int32{1, 4}, []int32{1, 4}))
	leaders := func() string {
		var list []kafka.NodeID
		for _, p := range c.image().Topic("t").Partitions {
			list = append(list, p.Leader)
		}
		return fmt.Sprint(list)
	}
	restart := func(id kafka.NodeID, want string) {
		t.Helper()
		if _, err := c.heartbeat(Heartbeat{Broker: id, WantShutdown: true, Epoch: c.epoch[id], Applied: 1 << 40}); err != nil {
			t.Fatal(err)
		}
		if got := leaders(); got != want {
			t.Errorf("without broker %d: leaders are %s, want %s", id, got, want)
		}
		c.start(id)
		c.heartbeats(2, 1, 2, 3, 4)
		for n := range int32(6) {
			c.expectAlter("the restarted replica is in sync", c.proposal("t", n, c.image().Partition("t", n).Replicas...), kafka.None)
		}
	}
	restart(1, "[2 2 3 2 2 3]") // in assignment order
	c.expectPartition("single", 0, "replicas=[1 2] isr=[2] elr=[] leader=2/1 epoch=1")
	for n := range int32(2) {
		c.expectPartition("alone", n, "replicas=[1 4] isr=[4] elr=[] leader=4/1 epoch=1") // the only candidate
	}
	restart(2, "[1 3 3 3 3 3]")
	restart(3, "[1 2 1 1 1 1]")
	c.heartbeats(31, 1, 2, 3, 4)
	restart(1, "[2 2 3 2 2 3]") // broker 3 no longer counts as recently started
}

func TestBrokerWithFullDiskLosesLeadership(t *testing.T) {
	c := newCluster(t, 4)
	c.options.LeaderRebalanceInterval = 10 * time.Second
	c.Lead(2, c.log)
	c.settle()
	c.mustCreate(assigned("t", []int32{1, 2, 3}, []int32{1, 3, 2}, []int32{2, 1, 3}), assigned("alone", []int32{1}))
	c.expectAlter("an ISR without broker 3", c.proposal("t", 1, 1, 2), kafka.None)
	live := func(seconds int, full ...kafka.NodeID) {
		t.Helper()
		for range seconds {
			c.world.Run(time.Second)
			for id := kafka.NodeID(1); id <= 4; id++ {
				if _, err := c.heartbeat(Heartbeat{Broker: id, DiskFull: slices.Contains(full, id), Epoch: c.epoch[id], Applied: 1 << 40}); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	leaders := func(what, want string) {
		t.Helper()
		var list []kafka.NodeID
		for _, p := range c.image().Topic("t").Partitions {
			list = append(list, p.Leader)
		}
		list = append(list, c.image().Partition("alone", 0).Leader)
		if got := fmt.Sprint(list); got != want {
			t.Errorf("%s: leaders are %s, want %s", what, got, want)
		}
	}
	live(1)
	leaders("no full disk", "[1 1 2 1]")
	live(1, 1)
	leaders("broker 1 full", "[2 2 2 1]")
	c.expectPartition("t", 0, "replicas=[1 2 3] isr=[1 2 3] elr=[] leader=2/1 epoch=1")
	live(15, 1)
	leaders("broker 1 full for 15 s", "[2 2 2 1]") // the preferred leader does not return while its disk is full
	live(1, 1, 2)
	leaders("brokers 1 and 2 full", "[3 2 3 1]") // partition 1 has no in-sync replica with space
	live(1, 1, 2, 3)
	leaders("brokers 1, 2 and 3 full", "[3 2 3 1]")
	live(15)
	leaders("all disks have space again", "[1 1 2 1]")
}

func TestElectLeadersRefusesUnknownElectionType(t *testing.T) {
	c := newCluster(t, 1)
	req := kmsg.NewPtrElectLeadersRequest()
	req.ElectionType = 3
	req.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: "unknown", Partitions: []int32{0}}}
	c.ElectLeaders(req, func(r *kmsg.ElectLeadersResponse) {
		if code := kafka.InvalidRequest.Code(); r.ErrorCode != code || r.Topics[0].Partitions[0].ErrorCode != code {
			t.Errorf("got %+v", r)
		}
	})
}
