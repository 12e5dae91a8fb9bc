package controller

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func (c *cluster) reassign(name string, partition int32, replicas []int32) string {
	return kafka.ErrorCode(c.tryReassign(name, partition, replicas, true).ErrorCode).Error()
}

func (c *cluster) tryReassign(name string, partition int32, replicas []int32, anyNumber bool) (result kmsg.AlterPartitionAssignmentsResponseTopicPartition) {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.Version, req.AllowReplicationFactorChange = 1, anyNumber
	r := kmsg.NewAlterPartitionAssignmentsRequestTopic()
	p := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
	p.Partition, p.Replicas = partition, replicas
	r.Topic, r.Partitions = name, append(r.Partitions, p)
	req.Topics = append(req.Topics, r)
	result.ErrorCode = -1
	c.AlterPartitionReassignments(req, func(r *kmsg.AlterPartitionAssignmentsResponse) { result = r.Topics[0].Partitions[0] })
	c.settle()
	return result
}

func (c *cluster) reassignments() (got []string) {
	c.ListPartitionReassignments(kmsg.NewPtrListPartitionReassignmentsRequest(), func(r *kmsg.ListPartitionReassignmentsResponse) {
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				got = append(got, fmt.Sprintf("%s-%d %v+%v-%v", t.Topic, p.Partition, p.Replicas, p.AddingReplicas, p.RemovingReplicas))
			}
		}
	})
	c.settle()
	return got
}

func TestAlterPartitionReassignments(t *testing.T) {
	c := newCluster(t, 3)
	c.mustCreate(assigned("t", []int32{1, 2}))
	for _, x := range []struct{ got, want string }{
		{c.reassign("t", 0, nil), "NO_REASSIGNMENT_IN_PROGRESS"},
		{c.reassign("t", 7, []int32{1}), "UNKNOWN_TOPIC_OR_PARTITION"},
		{c.reassign("t", 0, []int32{}), "INVALID_REPLICA_ASSIGNMENT"},
		{c.reassign("t", 0, []int32{9}), "INVALID_REPLICA_ASSIGNMENT"},
		{c.reassign("t", 0, []int32{1, 2}), "NONE"},
	} {
		if x.got != x.want {
			t.Errorf("got %s, want %s", x.got, x.want)
		}
	}
	c.expectPartition("t", 0, "replicas=[1 2] isr=[1 2] elr=[] leader=1/0 epoch=0")
	c.expect(t, c.reassignments())
	// A reassignment to replicas that are in sync completes immediately, in a new leader epoch.
	if got := c.reassign("t", 0, []int32{2}); got != "NONE" {
		t.Errorf("got %s", got)
	}
	c.expectPartition("t", 0, "replicas=[2] isr=[2] elr=[] leader=2/1 epoch=1")
	// Start a reassignment to other replicas, then cancel it.
	if got := c.reassign("t", 0, []int32{3, 1}); got != "NONE" {
		t.Errorf("got %s", got)
	}
	c.expectPartition("t", 0, "replicas=[3 1 2] isr=[2] elr=[] leader=2/1 epoch=2")
	c.expect(t, c.reassignments(), "t-0 [3 1 2]+[3 1]-[2]")
	if got := c.reassign("t", 0, nil); got != "NONE" {
		t.Errorf("got %s", got)
	}
	c.expectPartition("t", 0, "replicas=[2] isr=[2] elr=[] leader=2/2 epoch=3")
	c.expect(t, c.reassignments())
}

func TestNewReassignmentKeepsTheOnlyCompleteReplica(t *testing.T) {
	c := newCluster(t, 4)
	c.mustCreate(assigned("t", []int32{1}))
	if got := c.reassign("t", 0, []int32{2, 3}); got != "NONE" {
		t.Fatal(got)
	}
	c.expectAlter("broker 2 has caught up", c.proposal("t", 0, 1, 2), kafka.None)
	c.heartbeats(30, 2, 3, 4) // broker 1 fails
	before := c.partition("t", 0)
	if got := c.reassign("t", 0, []int32{3, 4}); got != "INVALID_REPLICA_ASSIGNMENT" {
		t.Errorf("got %s, and %s", got, c.partition("t", 0))
	}
	c.expectPartition("t", 0, before)
	if got := c.reassign("t", 0, []int32{2, 4}); got != "NONE" {
		t.Errorf("got %s", got)
	}
	c.expect(t, c.reassignments(), "t-0 [2 4 1]+[2 4]-[1]")
}

func TestPartitionsAddedDuringReassignmentGetTargetReplicationFactor(t *testing.T) {
	c := newCluster(t, 3)
	c.mustCreate(assigned("t", []int32{1, 2}))
	if got := c.reassign("t", 0, []int32{3, 1}); got != "NONE" {
		t.Fatalf("got %s", got)
	}
	if result := c.addPartitions("t", 2, []int32{2, 3}); result.ErrorCode != 0 {
		t.Errorf("adding a partition with two replicas: error %d", result.ErrorCode)
	}
}
