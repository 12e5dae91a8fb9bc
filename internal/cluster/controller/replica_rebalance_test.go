package controller

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/balance"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// completeReassignments adds the new replicas of every reassignment to the ISR, as if they had caught up. It returns
// the number of reassignments that this completes.
func (c *cluster) completeReassignments() (moved int) {
	c.t.Helper()
	var all []metadata.PartitionID
	names := map[kafka.TopicID]string{}
	c.image().Topics(func(t *metadata.Topic) bool {
		names[t.ID] = t.Name
		for _, p := range t.Partitions {
			if p.Reassigning() {
				all = append(all, metadata.PartitionID{Topic: t.ID, Partition: p.Number})
			}
		}
		return true
	})
	for _, id := range all {
		name := names[id.Topic]
		c.expectAlter("all replicas are in sync", c.proposal(name, id.Partition, c.image().Partition(name, id.Partition).Replicas...), kafka.None)
	}
	return len(all)
}

// distribution returns how many replicas each broker holds and how many partitions it leads.
func (c *cluster) distribution() string {
	replicas, leads := map[kafka.NodeID]int{}, map[kafka.NodeID]int{}
	c.image().Topics(func(t *metadata.Topic) bool {
		for _, p := range t.Partitions {
			leads[p.Leader]++
			for _, id := range p.Replicas {
				replicas[id]++
			}
		}
		return true
	})
	return fmt.Sprint(replicas, leads)
}

func (c *cluster) awaitingReplicas(id kafka.NodeID) bool {
	return c.image().Broker(id).AwaitingReplicas
}

func TestNewBrokerReceivesReplicasAndLeaders(t *testing.T) {
	c := newRebalancingCluster(t, 2)
	placed := make([][]int32, 60)
	for n := range placed {
		placed[n] = [][]int32{{1, 2}, {2, 1}}[n%2]
	}
	c.createPlanned(assigned("t", placed...))
	c.start(3)
	if !c.awaitingReplicas(3) || c.awaitingReplicas(1) {
		t.Fatal("only broker 3 should await replicas")
	}
	c.heartbeats(9, 1, 2, 3)
	c.expect(t, c.reassignments())
	c.heartbeats(3, 1, 2, 3)
	if n := len(c.reassignments()); n != balance.MovesAtOnce {
		t.Errorf("%d partitions are moving at once, want %d", n, balance.MovesAtOnce)
	}
	c.Lead(3, c.log) // the next controller resumes the rebalance
	c.settle()
	for range 10 {
		c.heartbeats(3, 1, 2, 3)
		c.completeReassignments()
		c.heartbeats(12, 1, 2, 3)
	}
	if got, want := c.distribution(), "map[1:40 2:40 3:40] map[1:20 2:20 3:20]"; got != want {
		t.Errorf("replicas and leaders: got %s, want %s", got, want)
	}
	if c.awaitingReplicas(3) {
		t.Error("the broker is still awaiting replicas")
	}
	// The controller does not undo a later reassignment.
	if got := c.reassign("t", 0, []int32{1, 2}); got != "NONE" {
		t.Error(got)
	}
	before := c.distribution()
	c.start(3)
	c.heartbeats(30, 1, 2, 3)
	if n := c.completeReassignments(); n > 1 || c.awaitingReplicas(3) {
		t.Errorf("a restarted broker counts as new; before %s, now %s", before, c.distribution())
	}
}

func TestRebalanceWaitsForInactiveBrokers(t *testing.T) {
	c := newRebalancingCluster(t, 2)
	c.createPlanned(assigned("t", []int32{1}, []int32{1}, []int32{1}))
	c.start(3)
	c.heartbeats(8, 1, 3) // broker 2 is fenced
	c.heartbeats(20, 1, 3)
	c.expect(t, c.reassignments())
	c.start(2)
	c.heartbeats(8, 1, 2, 3)
	c.expect(t, c.reassignments())
	c.heartbeats(4, 1, 2, 3)
	c.expect(t, c.reassignments(), "t-0 [3 1]+[3]-[1]")
}

func TestNewBrokerWithFullDiskGetsItsShareLater(t *testing.T) {
	c := newRebalancingCluster(t, 2)
	c.createPlanned(assigned("t", []int32{1}, []int32{1}, []int32{2}))
	c.start(3)
	for range 30 {
		if _, err := c.heartbeat(Heartbeat{Broker: 3, DiskFull: true, Epoch: c.epoch[3], Applied: 1 << 40}); err != nil {
			t.Fatal(err)
		}
		c.heartbeats(1, 1, 2)
	}
	c.expect(t, c.reassignments())
	c.heartbeats(12, 1, 2, 3)
	c.expect(t, c.reassignments(), "t-0 [3 1]+[3]-[1]")
}

func TestUnregisteringNewBrokerCancelsItsReassignments(t *testing.T) {
	c := newRebalancingCluster(t, 1)
	placed := make([][]int32, 40)
	for n := range placed {
		placed[n] = []int32{1}
	}
	c.createPlanned(assigned("t", placed...))
	c.start(2)
	c.heartbeats(12, 1, 2)
	if n := len(c.reassignments()); n != balance.MovesAtOnce {
		t.Fatalf("%d partitions are moving at once, want %d", n, balance.MovesAtOnce)
	}
	c.heartbeats(10, 1) // broker 2 fails before it has copied anything
	c.start(3)
	c.heartbeats(15, 1, 3)
	if n := len(c.reassignments()); n != balance.MovesAtOnce {
		t.Errorf("%d reassignments are in progress while a broker is down, want the %d from before", n, balance.MovesAtOnce)
	}
	req := kmsg.NewPtrUnregisterBrokerRequest()
	req.BrokerID = 2
	c.UnregisterBroker(req, func(r *kmsg.UnregisterBrokerResponse) {
		if r.ErrorCode != 0 {
			t.Error(kafka.ErrorCode(r.ErrorCode))
		}
	})
	c.settle()
	c.expect(t, c.reassignments())
	for range 4 {
		c.heartbeats(12, 1, 3)
		c.completeReassignments()
	}
	c.heartbeats(3, 1, 3)
	if got, want := c.distribution(), "map[1:20 3:20] map[1:20 3:20]"; got != want || c.awaitingReplicas(3) {
		t.Errorf("replicas and leaders: got %s, want %s", got, want)
	}
}

func TestRebalanceMovesReplicasOnlyToNewBrokers(t *testing.T) {
	c := newRebalancingCluster(t, 2)
	c.createPlanned(assigned("t", []int32{1}, []int32{1}, []int32{2}, []int32{2}))
	c.expectAlter("the current ISR", c.proposal("t", 0, 1), kafka.None)
	c.start(3)
	c.start(1)
	lost := c.image().Partition("t", 0)
	if lost.Leader != 1 {
		t.Fatalf("the partition is %+v", lost)
	}
	c.heartbeats(12, 1, 2, 3)
	for _, id := range c.reassignments() {
		if !strings.Contains(id, "+[3]") {
			t.Errorf("%s does not move a replica to the new broker", id)
		}
	}
	c.completeReassignments()
	c.heartbeats(3, 1, 2, 3)
	if got, want := c.distribution(), "map[1:1 2:2 3:1] map[1:1 2:2 3:1]"; got != want || c.awaitingReplicas(3) {
		t.Errorf("replicas and leaders: got %s, want %s", got, want)
	}
}

func TestManualReassignmentStopsRebalance(t *testing.T) {
	c := newRebalancingCluster(t, 1)
	c.createPlanned(assigned("t", []int32{1}, []int32{1}, []int32{1}, []int32{1}))
	c.start(2)
	c.heartbeats(12, 1, 2)
	c.expect(t, c.reassignments(), "t-0 [2 1]+[2]-[1]", "t-1 [2 1]+[2]-[1]")
	if got := c.reassign("t", 0, nil); got != "NONE" {
		t.Error(got)
	}
	if c.awaitingReplicas(2) {
		t.Error("the broker is still awaiting replicas")
	}
	c.completeReassignments()
	c.heartbeats(30, 1, 2)
	c.expect(t, c.reassignments())
	c.expectPartition("t", 0, "replicas=[1] isr=[1] elr=[] leader=1/1 epoch=2")
}

func TestBrokerRegisteredBeforeTopicsIsNotRebalanced(t *testing.T) {
	c := newRebalancingCluster(t, 2)
	c.createPlanned(assigned("t", []int32{1}, []int32{1}))
	if c.awaitingReplicas(2) {
		t.Error("the broker is awaiting replicas")
	}
	c.heartbeats(20, 1, 2)
	c.expect(t, c.reassignments())
}

func TestInternalTopicsGainMissingReplicas(t *testing.T) {
	c := newRebalancingCluster(t, 1)
	c.mustCreate(topic("t", 1, 1))
	c.EnsureTopic(TopicSpec{Name: kafka.GroupMetadataTopic, Partitions: 2, ReplicationFactor: 3}, func(err error) {
		if err != nil {
			t.Error(err)
		}
	})
	c.settle()
	c.start(2)
	c.start(3)
	c.heartbeats(12, 1, 2, 3)
	c.completeReassignments()
	c.heartbeats(3, 1, 2, 3)
	for n := range int32(2) {
		p := c.image().Partition(kafka.GroupMetadataTopic, n)
		if replicas := slices.Sorted(slices.Values(p.Replicas)); !slices.Equal(replicas, []kafka.NodeID{1, 2, 3}) {
			t.Errorf("partition %d has replicas %v", n, p.Replicas)
		}
	}
	if got := c.image().Partition("t", 0).Replicas; len(got) != 1 {
		t.Errorf("a topic that was created with one replica has replicas %v", got)
	}
}
