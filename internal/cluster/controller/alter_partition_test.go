package controller

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// proposal returns the request that a partition's leader would send to propose an ISR.
func (c *cluster) proposal(topic string, number int32, isr ...kafka.NodeID) *kmsg.AlterPartitionRequest {
	t := c.image().Topic(topic)
	p := t.Partition(number)
	r := kmsg.NewPtrAlterPartitionRequest()
	r.Version, r.BrokerID, r.BrokerEpoch = 3, int32(p.Leader), c.epoch[p.Leader]
	one := kmsg.NewAlterPartitionRequestTopicPartition()
	one.Partition, one.LeaderEpoch, one.PartitionEpoch = number, p.LeaderEpoch, p.PartitionEpoch
	for _, id := range isr {
		member := kmsg.NewAlterPartitionRequestTopicPartitionNewEpochISR()
		member.BrokerID, member.BrokerEpoch = int32(id), c.epoch[id]
		one.NewEpochISR = append(one.NewEpochISR, member)
	}
	of := kmsg.NewAlterPartitionRequestTopic()
	of.TopicID, of.Partitions = t.ID, append(of.Partitions, one)
	r.Topics = append(r.Topics, of)
	return r
}

// propose sends a proposal and returns the error code.
func (c *cluster) propose(r *kmsg.AlterPartitionRequest) kafka.ErrorCode {
	code := kafka.UnknownServerError
	c.AlterPartition(r, func(resp *kmsg.AlterPartitionResponse) {
		if code = kafka.ErrorCode(resp.ErrorCode); code == kafka.None {
			code = kafka.ErrorCode(resp.Topics[0].Partitions[0].ErrorCode)
		}
	})
	c.settle()
	return code
}

func (c *cluster) expectAlter(what string, r *kmsg.AlterPartitionRequest, want kafka.ErrorCode) {
	c.t.Helper()
	if got := c.propose(r); got != want {
		c.t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// heartbeats runs the simulation for a number of seconds. The given brokers send a heartbeat each second, and the other
// brokers send none.
func (c *cluster) heartbeats(seconds int, brokers ...kafka.NodeID) {
	c.t.Helper()
	for range seconds {
		c.world.Run(time.Second)
		for _, id := range brokers {
			if _, err := c.heartbeat(Heartbeat{Broker: id}); err != nil {
				c.t.Fatal(err)
			}
		}
	}
}

func TestAcceptedISRIncrementsPartitionEpoch(t *testing.T) {
	c := newCluster(t, 4)
	c.mustCreate(assigned("t", []int32{1, 2, 3}))
	c.expectAlter("a smaller ISR", c.proposal("t", 0, 1, 2), kafka.None)
	c.expectPartition("t", 0, "replicas=[1 2 3] isr=[1 2] elr=[] leader=1/0 epoch=1")
	c.expectAlter("the current ISR", c.proposal("t", 0, 1, 2), kafka.None)
	c.expectPartition("t", 0, "replicas=[1 2 3] isr=[1 2] elr=[] leader=1/0 epoch=2")
	c.expectAlter("a larger ISR", c.proposal("t", 0, 1, 2, 3), kafka.None)
	c.expectPartition("t", 0, "replicas=[1 2 3] isr=[1 2 3] elr=[] leader=1/0 epoch=3")
}

func TestAlterPartitionErrors(t *testing.T) {
	c := newCluster(t, 4)
	c.mustCreate(assigned("t", []int32{1, 2, 3}))
	old := c.proposal("t", 0, 1, 2)
	c.expectAlter("a proposal", c.proposal("t", 0, 1, 2), kafka.None)
	c.expectAlter("a proposal made before the last change", old, kafka.InvalidUpdateVersion)
	c.expectAlter("an ISR without its leader", c.proposal("t", 0, 2), kafka.InvalidRequest)
	c.expectAlter("an ISR with a broker that is not a replica", c.proposal("t", 0, 1, 4), kafka.InvalidRequest)
	c.expectAlter("an ISR with a duplicate broker", c.proposal("t", 0, 1, 2, 2), kafka.InvalidRequest)
	earlier := c.proposal("t", 0, 1, 2, 3)
	earlier.Topics[0].Partitions[0].NewEpochISR[2].BrokerEpoch--
	c.expectAlter("an ISR with an old broker epoch", earlier, kafka.IneligibleReplica)
	stale := c.proposal("t", 0, 1, 2)
	stale.BrokerEpoch--
	c.expectAlter("a proposal with a stale broker epoch for the leader", stale, kafka.StaleBrokerEpoch)
	ahead := c.proposal("t", 0, 1, 2)
	ahead.Topics[0].Partitions[0].PartitionEpoch++
	c.expectAlter("a proposal with a partition epoch that the controller does not know", ahead, kafka.NotController)
	other := c.proposal("t", 0, 1, 2)
	other.BrokerID, other.BrokerEpoch = 2, c.epoch[2]
	c.expectAlter("a proposal from a follower", other, kafka.InvalidRequest)
	gone := c.proposal("t", 0, 1, 2)
	gone.Topics[0].TopicID = [16]byte{42}
	c.expectAlter("a proposal for an unknown topic", gone, kafka.UnknownTopicID)
	outdated := c.proposal("t", 0, 1, 2)
	c.start(1)
	outdated.BrokerEpoch = c.epoch[1]
	c.expectAlter("a proposal with an old leader epoch", outdated, kafka.FencedLeaderEpoch)
}

func TestReplicaRemovedFromMinimalISRStaysEligible(t *testing.T) {
	c := newCluster(t, 3)
	min2 := assigned("t", []int32{1, 2, 3})
	min2.Configs = topic("", 0, 0, "min.insync.replicas", "2").Configs
	c.mustCreate(min2)
	c.expectAlter("a smaller ISR", c.proposal("t", 0, 1, 2), kafka.None)
	c.expectPartition("t", 0, "replicas=[1 2 3] isr=[1 2] elr=[] leader=1/0 epoch=1")
	c.expectAlter("an ISR below the minimum", c.proposal("t", 0, 1), kafka.None)
	c.expectPartition("t", 0, "replicas=[1 2 3] isr=[1] elr=[2] leader=1/0 epoch=2")
	c.expectAlter("a larger ISR", c.proposal("t", 0, 1, 3), kafka.None)
	c.expectPartition("t", 0, "replicas=[1 2 3] isr=[1 3] elr=[] leader=1/0 epoch=3")
}

func TestReassignmentCompletesWhenNewReplicasAreInSync(t *testing.T) {
	c := newCluster(t, 4)
	c.mustCreate(assigned("t", []int32{1, 2}))
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	one := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
	one.Replicas = []int32{3, 4}
	of := kmsg.NewAlterPartitionAssignmentsRequestTopic()
	of.Topic, of.Partitions = "t", append(of.Partitions, one)
	req.Topics = append(req.Topics, of)
	c.AlterPartitionReassignments(req, func(r *kmsg.AlterPartitionAssignmentsResponse) {
		if code := r.Topics[0].Partitions[0].ErrorCode; code != 0 {
			t.Error(kafka.ErrorCode(code))
		}
	})
	c.settle()
	c.expectPartition("t", 0, "replicas=[3 4 1 2] isr=[1 2] elr=[] leader=1/0 epoch=1")
	c.expectAlter("one of two new replicas is in sync", c.proposal("t", 0, 1, 2, 3), kafka.None)
	c.expectPartition("t", 0, "replicas=[3 4 1 2] isr=[1 2 3] elr=[] leader=1/0 epoch=2")
	c.expectAlter("both new replicas are in sync", c.proposal("t", 0, 1, 2, 3, 4), kafka.None)
	c.expectPartition("t", 0, "replicas=[3 4] isr=[3 4] elr=[] leader=3/1 epoch=3")
	if p := c.image().Partition("t", 0); p.Reassigning() {
		t.Errorf("adding %v, removing %v", p.Adding, p.Removing)
	}
}

func TestUncleanLeaderElectionEnable(t *testing.T) {
	c := newCluster(t, 2)
	risky := assigned("risky", []int32{1, 2})
	risky.Configs = topic("", 0, 0, "unclean.leader.election.enable", "true").Configs
	c.mustCreate(risky, assigned("safe", []int32{1, 2}))
	for _, name := range []string{"risky", "safe"} {
		c.expectAlter("a smaller ISR", c.proposal(name, 0, 1), kafka.None)
	}
	c.heartbeats(8, 2)
	c.expectPartition("risky", 0, "replicas=[1 2] isr=[2] elr=[] leader=2/1 epoch=2")
	c.expectPartition("safe", 0, "replicas=[1 2] isr=[] elr=[1] leader=-1/1 epoch=2")
	c.expectAlter("the leader has recovered", c.proposal("risky", 0, 2), kafka.None)
}

func TestPreferredLeadersReturn(t *testing.T) {
	c := newCluster(t, 2)
	c.options.LeaderRebalanceInterval = 10 * time.Second
	c.Lead(2, c.log)
	c.settle()
	c.mustCreate(assigned("t", []int32{1, 2}))
	c.start(1)
	c.expectPartition("t", 0, "replicas=[1 2] isr=[2] elr=[] leader=2/1 epoch=1")
	c.expectAlter("the restarted replica is in sync", c.proposal("t", 0, 2, 1), kafka.None)
	c.heartbeats(11, 1, 2)
	c.expectPartition("t", 0, "replicas=[1 2] isr=[2 1] elr=[] leader=1/2 epoch=3")
}
