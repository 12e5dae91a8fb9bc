package trash_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestRestoreWaitsForTheNodeWithTheEndOfATransaction(t *testing.T) {
	for name, destroy := range map[string]func(c cluster){
		"deleted": func(c cluster) { c.delete("t", false) },
		"trimmed": func(c cluster) {
			c.restore(c.newest().ID) // so that the next trim gets its own entry
			c.trim("t", 0, -1)
			c.delete("t", true)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, "min.insync.replicas=1")
			p := &nodetest.TransactionalProducer{Cluster: c.Cluster}
			p.Init()
			p.Send(0, c.batch(p.Options(), "a"))
			c.trim("t", 0, -1)
			command := wire.TrashCommand{Action: wire.RestoreTrash, ID: c.newest().ID, Ticket: 1 << 40, As: "copy"}
			only := c.Hosts[2]
			c.ask(&kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: 5000, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: "t",
				Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{int32(only.ID())}}}}}})
			c.World.Run(2 * time.Second)
			p.Commit()
			c.World.Run(time.Second)
			destroy(c)
			only.Kill()
			c.World.Run(2 * time.Second)
			c.send(command)
			c.World.Run(2 * time.Second)
			c.expectIn(c.send(command).Restore.Problem, "node 2 may have the end of a transaction")
			only.Start()
			r := c.command(command).Restore
			c.expect([]any{r.Stage, c.read("copy", 0)}, "[done [0:a]]")
		})
	}
}

// A leader that has not heard of the deletion would add the next transaction's records to the open one.
func TestNextTransactionWaitsUntilTheLeaderKnowsOfTheDeletion(t *testing.T) {
	c := newCluster(t)
	p := &nodetest.TransactionalProducer{Cluster: c.Cluster}
	p.Init()
	partition := int32(0)
	for c.Leader("t", partition) == c.Controller() || c.Leader("t", partition) == c.Leader(kafka.TransactionStateTopic, 0) {
		partition++
	}
	p.Produce(partition)
	leader := c.Leader("t", partition)
	leader.Process.Stall("publisher", 5*time.Second)
	c.Request(c.Controller(), &kmsg.DeleteTopicsRequest{Version: 4, TimeoutMillis: 5000, TopicNames: []string{"t"}})
	c.World.Run(100 * time.Millisecond)
	p.Commit()
	p.Init()
	if leader.Node().Replicas.TopicNamed("t") != nil {
		t.Fatal("the producer can go on while the leader still appends to the deleted topic")
	}
	c.expect(c.read(c.restore(c.newest().ID).Topic, partition), "[0:value]")
}
