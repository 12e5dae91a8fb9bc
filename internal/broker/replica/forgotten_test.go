package replica_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestFollowerForgetsPartitionsThatItLeads makes a follower the leader of the only partition that it fetches, and then
// creates another partition for it to fetch. If that broker kept the first partition in its fetch session, the old
// leader would answer every request immediately, with an error for that partition.
func TestFollowerForgetsPartitionsThatItLeads(t *testing.T) {
	for seed := range uint64(6) {
		c := newCluster(t, seed+1, 2, nil)
		c.heal()
		c.world.Run(2 * time.Second)
		old := c.leader()
		other := c.brokers[2-old.id]
		move := kmsg.NewPtrAlterPartitionAssignmentsRequest()
		moved := kmsg.NewAlterPartitionAssignmentsRequestTopic()
		moved.Topic = "orders"
		partition := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
		partition.Replicas = []int32{int32(other.id), int32(old.id)}
		moved.Partitions = append(moved.Partitions, partition)
		move.Topics = append(move.Topics, moved)
		c.controller.AlterPartitionReassignments(move, func(*kmsg.AlterPartitionAssignmentsResponse) {})
		c.world.Run(time.Second)
		c.controller.ElectLeaders(kmsg.NewPtrElectLeadersRequest(), func(*kmsg.ElectLeadersResponse) {})
		c.await("the other broker leads", func() bool { return c.leader() == other })
		c.world.Run(2 * time.Second)
		create := kmsg.NewPtrCreateTopicsRequest()
		topic := kmsg.NewCreateTopicsRequestTopic()
		topic.Topic, topic.NumPartitions, topic.ReplicationFactor = "second", -1, -1
		assignment := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
		assignment.Replicas = []int32{int32(old.id), int32(other.id)}
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, assignment)
		create.Topics = append(create.Topics, topic)
		c.controller.CreateTopics(create, func(*kmsg.CreateTopicsResponse) {})
		c.world.Run(2 * time.Second)
		for _, b := range c.brokers {
			before := b.process.replicas.Stats.FetchRequests.Load()
			c.world.Run(time.Second)
			if n := b.process.replicas.Stats.FetchRequests.Load() - before; n > 20 {
				t.Errorf("seed %d: broker %d got %d fetch requests in a second without new records", seed+1, b.id, n)
			}
		}
	}
}
