package trash_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// A leader that is cut off from the other nodes, but not from its clients, hears of neither the deletion nor the commit.
func TestRecordsThatAFencedLeaderAddsToAnEndedTransactionStayHidden(t *testing.T) {
	c := newCluster(t)
	partition, restore := c.abortOnAFencedLeader()
	c.expect(c.read("copy", partition), "[0:committed 2:plain]")
	c.expect(restore.Notes[len(restore.Notes)-1], "The outcome of 1 open transaction is not known. "+
		"Only consumers that read uncommitted records get those.")
}

// No other replica can tell where the committed transaction has ended.
func TestRestoreWarnsIfOnlyAFencedLeaderHasATransaction(t *testing.T) {
	c := newCluster(t)
	c.delete("t", true)
	c.CreateTopic(c.Controller(), "t", 1)
	partition, restore := c.abortOnAFencedLeader()
	c.expectIn(fmt.Sprint(c.read("copy", partition)), "0:committed")
	c.expectIn(fmt.Sprint(restore.Notes), fmt.Sprintf("aborted records can appear as committed at the end of partition %d", partition))
}

// abortOnAFencedLeader deletes t during a transaction, which commits. The producer's next transaction, in the successor, goes to
// the old leader, and aborts. A record with acks=1 follows. The deleted topic is then restored as copy.
func (c cluster) abortOnAFencedLeader() (partition int32, restore *wire.TrashRestore) {
	p := &nodetest.TransactionalProducer{Cluster: c.Cluster}
	p.Init()
	needed := []*nodetest.Host{c.Controller(), c.Leader(kafka.TransactionStateTopic, 0)}
	for slices.Contains(needed, c.Leader("t", partition)) {
		partition++
	}
	leader, options := c.Leader("t", partition), p.Options()
	p.Send(partition, c.batch(options, "committed"))

	c.cutFromNodes(leader, true)
	c.ask(&kmsg.DeleteTopicsRequest{Version: 4, TimeoutMillis: 5000, TopicNames: []string{"t"}})
	c.endTransaction(options.Producer, true)
	c.World.Run(30 * time.Second)
	c.expect(c.CreateTopic(c.Controller(), "t", 1), fmt.Sprint(kafka.None))
	c.addToTransaction(options.Producer, partition)
	options.Sequence++
	c.sendTo(leader, partition, -1, c.batch(options, "aborted"))
	c.endTransaction(options.Producer, false)
	c.sendTo(leader, partition, 1, c.batch(record.DefaultBatchOptions(), "plain"))

	c.cutFromNodes(leader, false)
	c.World.Run(30 * time.Second)
	o := c.command(wire.TrashCommand{Action: wire.RestoreTrash, ID: c.newest().ID, As: "copy"})
	c.expect(o.Error, "")
	return partition, o.Restore
}

func (c cluster) cutFromNodes(h *nodetest.Host, cut bool) {
	for _, other := range c.Hosts {
		if a, b := c.Address(h.Number).Host, c.Address(other.Number).Host; other != h {
			c.Network.Cut(a, b, cut)
			c.Network.Cut(b, a, cut)
		}
	}
}

// endTransaction keeps the producer's epoch, as all clients did before transaction version 2.
func (c cluster) endTransaction(producer kafka.Producer, commit bool) {
	req := &kmsg.EndTxnRequest{Version: 3, TransactionalID: "x", ProducerID: producer.ID, ProducerEpoch: producer.Epoch, Commit: commit}
	c.Try("EndTxn", kafka.TransactionStateTopic, 0, req, func(resp kmsg.Response) int16 { return resp.(*kmsg.EndTxnResponse).ErrorCode })
}

func (c cluster) addToTransaction(producer kafka.Producer, partition int32) {
	req := &kmsg.AddPartitionsToTxnRequest{Version: 3, TransactionalID: "x", ProducerID: producer.ID, ProducerEpoch: producer.Epoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{partition}}}}
	c.Try("AddPartitionsToTxn", kafka.TransactionStateTopic, 0, req, func(resp kmsg.Response) int16 {
		return resp.(*kmsg.AddPartitionsToTxnResponse).Topics[0].Partitions[0].ErrorCode
	})
}

// sendTo sends a batch for t to a node, whatever that answers.
func (c cluster) sendTo(h *nodetest.Host, partition int32, acks int16, b record.Batch) {
	req := &kmsg.ProduceRequest{Version: 9, Acks: acks, TimeoutMillis: 1000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: b}}}}}
	if b.Transactional() {
		req.TransactionID = new("x")
	}
	c.Request(h, req)
}
