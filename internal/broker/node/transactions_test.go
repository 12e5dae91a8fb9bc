package node_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// TestCommittedTransactionSurvivesItsCoordinator kills the coordinator after it has told the client that the
// transaction is committed. At that point, some markers may not have been written yet. The next coordinator has to
// write them, and read_committed consumers must see all records.
func TestCommittedTransactionSurvivesItsCoordinator(t *testing.T) {
	for seed := range uint64(8) {
		c := newCluster(t, seed)
		c.config["transaction.state.log.num.partitions"] = "1"
		first := c.create()
		c.join(first)
		c.join(first)
		c.await("all nodes are serving", func() bool { return c.hosts[1].serves() && c.hosts[2].serves() })
		c.awaitAgreement()
		c.awaitVoters(0, 1, 2)
		if code := c.createTopic(first, "t", 3); code != kafka.None {
			t.Fatal(code)
		}
		p := &transactionalProducer{cluster: c}
		p.init()
		for partition := range int32(3) {
			p.produce(partition)
		}
		coordinator := p.commit()
		c.world.Run(time.Duration(seed) * 500 * time.Microsecond)
		coordinator.kill()
		for partition := range int32(3) {
			// The partition has one record and its marker. The marker may be written twice.
			c.await("the record is visible", func() bool { return c.committedEnd(partition) >= 2 })
		}
	}
}

// A WriteTxnMarkers response carries the results of many transactions. If one partition delayed the response for too
// long, the coordinator would time out and resend all markers.
func TestWriteTxnMarkersRespondsBeforeCoordinatorTimesOut(t *testing.T) {
	c := newCluster(t, 1)
	first := c.create()
	c.join(first)
	c.join(first)
	c.await("all nodes are serving", func() bool { return c.hosts[1].serves() && c.hosts[2].serves() })
	c.awaitAgreement()
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.Version, find.CoordinatorKey = 1, "g"
	c.request(first, find)
	c.await("__consumer_offsets has a leader", func() bool { return c.leader(kafka.GroupMetadataTopic, 0) != nil })
	c.world.Run(5 * time.Second)
	leader := c.leader(kafka.GroupMetadataTopic, 0)
	leader.isolate(true) // the marker cannot be committed

	req := kmsg.NewPtrWriteTxnMarkersRequest()
	marker := kmsg.NewWriteTxnMarkersRequestMarker()
	marker.ProducerID, marker.CoordinatorEpoch = 1, 1
	marker.Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: kafka.GroupMetadataTopic, Partitions: []int32{0}}}
	req.Markers = append(req.Markers, marker)
	var response kmsg.Response
	leader.node().API.Call(req, func(resp kmsg.Response, _ error) { response = resp })
	c.world.Run(peer.Timeout(peer.Markers, req) - time.Second)
	if response == nil {
		t.Fatal("no response within the coordinator's timeout")
	}
	if code := response.(*kmsg.WriteTxnMarkersResponse).Markers[0].Topics[0].Partitions[0].ErrorCode; code != kafka.RequestTimedOut.Code() {
		t.Errorf("got %v, want REQUEST_TIMED_OUT", kafka.ErrorCode(code))
	}
}

// transactionalProducer is a client with the transactional id "x". It retries requests until they succeed.
type transactionalProducer struct {
	*cluster
	producer kafka.Producer
}

// leader returns the running host that leads a partition, or nil.
func (c *cluster) leader(topic string, partition int32) *host {
	controller := c.controller()
	if controller == nil {
		return nil
	}
	p := controller.node().Image().Partition(topic, partition)
	for _, h := range c.hosts {
		if p != nil && h.process != nil && h.process.node != nil && h.id() == p.Leader {
			return h
		}
	}
	return nil
}

// try sends a request to the leader of a partition until it succeeds, and returns that leader.
func (c *cluster) try(what, topic string, partition int32, request kmsg.Request, code func(kmsg.Response) int16) (leader *host) {
	c.t.Helper()
	for range 100 {
		if leader = c.leader(topic, partition); leader != nil {
			if resp := c.request(leader, request); resp != nil && code(resp) == 0 {
				return leader
			}
		}
		c.world.Run(100 * time.Millisecond)
	}
	c.t.Fatalf("%s did not succeed within 10 seconds", what)
	return nil
}

func (p *transactionalProducer) init() {
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.Version, find.CoordinatorType, find.CoordinatorKey = 1, 1, "x"
	p.request(p.hosts[0], find)
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version, req.TransactionalID, req.TransactionTimeoutMillis = 5, kmsg.StringPtr("x"), 60_000
	p.try("InitProducerId", kafka.TransactionStateTopic, 0, req, func(resp kmsg.Response) int16 {
		r := resp.(*kmsg.InitProducerIDResponse)
		p.producer = kafka.Producer{ID: r.ProducerID, Epoch: r.ProducerEpoch}
		return r.ErrorCode
	})
}

func (p *transactionalProducer) produce(partition int32) {
	options := record.DefaultBatchOptions()
	options.Producer, options.Sequence, options.Transactional = p.producer, 0, true
	b := record.NewBuilder(options)
	b.Add(p.world.Now().UnixMilli(), nil, []byte("value"))
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.TransactionID, req.Acks, req.TimeoutMillis = 12, kmsg.StringPtr("x"), -1, 5000
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: b.Build()}}}}
	p.try("Produce", "t", partition, req, func(resp kmsg.Response) int16 {
		return resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode
	})
}

// commit commits the transaction, and returns its coordinator.
func (p *transactionalProducer) commit() *host {
	req := kmsg.NewPtrEndTxnRequest()
	req.Version, req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = 5, "x", p.producer.ID, p.producer.Epoch, true
	return p.try("EndTxn", kafka.TransactionStateTopic, 0, req, func(resp kmsg.Response) int16 { return resp.(*kmsg.EndTxnResponse).ErrorCode })
}

// committedEnd returns the offset up to which read_committed consumers can read a partition of topic t. It returns -1
// if the partition has no leader.
func (c *cluster) committedEnd(partition int32) int64 {
	leader := c.leader("t", partition)
	if leader == nil {
		return -1
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version, req.ReplicaID, req.IsolationLevel = 4, -1, 1
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Partition, p.Timestamp = partition, -1
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	resp, ok := c.request(leader, req).(*kmsg.ListOffsetsResponse)
	if !ok {
		return -1
	}
	return resp.Topics[0].Partitions[0].Offset
}
