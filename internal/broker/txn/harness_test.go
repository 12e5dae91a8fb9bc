package txn

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// cluster simulates a coordinator that leads the only partition of __transaction_state, and two other nodes that lead
// the four partitions of topic t.
type cluster struct {
	t       *testing.T
	world   *sim.World
	log     *sim.Log
	service *Service
	ids     *ProducerIDs
	topics  map[string]int32
	// markers contains the markers that partitions have received, such as "t-0 commit 1/2", in order.
	markers []string
	// refuse, if not nil, returns the error with which a partition responds to a marker.
	refuse func(kafka.TopicPartition) kafka.ErrorCode
	// unreachable contains the nodes to which all requests fail.
	unreachable map[kafka.NodeID]bool
	requests    int // sent between nodes
}

const coordinatorNode kafka.NodeID = 9

func newCluster(t *testing.T, seed uint64, change func(*Config)) *cluster {
	c := &cluster{t: t, world: sim.New(seed), topics: map[string]int32{"t": 4, kafka.TransactionStateTopic: 1}, unreachable: map[kafka.NodeID]bool{}}
	next := int64(0)
	c.ids = NewProducerIDs(func(reply func(int64, int32, error)) {
		next += 1000
		c.world.Schedule(time.Millisecond, func() { reply(next, 1000, nil) })
	})
	c.log = sim.NewLog(c.world)
	config := ConfigFrom(config.Layers{})
	if change != nil {
		change(&config)
	}
	c.service = NewService(c.world, config, c, c.ids, slog.New(slog.DiscardHandler))
	c.elect()
	return c
}

func (c *cluster) elect() {
	c.service.Elect(0, c.log.Epoch(), c.log)
	c.world.Run(10 * time.Millisecond)
}

// restore writes a transactional id with the given producer to the log, and makes the coordinator load it.
func (c *cluster) restore(id string, producer kafka.Producer) {
	state := newTransaction(producer.ID).to(empty, c.world.Now().UnixMilli())
	state.producer, state.timeout = producer, 60_000
	batch, err := codec{}.Encode([]Record{{id, state}}, 1)
	if err != nil {
		c.t.Fatal(err)
	}
	if _, err := c.log.Append(c.log.Epoch(), batch); err != nil {
		c.t.Fatal(err)
	}
	c.log.Depose()
	c.elect()
}

func (c *cluster) PartitionCount(topic string) int32 { return c.topics[topic] }

func (c *cluster) Leader(tp kafka.TopicPartition) kafka.NodeID {
	if tp.Topic == kafka.TransactionStateTopic {
		return coordinatorNode
	}
	return kafka.NodeID(tp.Partition % 2)
}

func (c *cluster) Send(to kafka.NodeID, request kmsg.Request, answered func(kmsg.Response, error)) {
	c.requests++
	c.world.Schedule(time.Millisecond, func() {
		if c.unreachable[to] {
			answered(nil, kafka.NetworkException)
			return
		}
		switch req := request.(type) {
		case *kmsg.WriteTxnMarkersRequest:
			answered(c.writeMarkers(req), nil)
		case *kmsg.AddPartitionsToTxnRequest:
			c.service.AddPartitionsToTxn(req, func(resp *kmsg.AddPartitionsToTxnResponse) { answered(resp, nil) })
		}
	})
}

func (c *cluster) writeMarkers(req *kmsg.WriteTxnMarkersRequest) *kmsg.WriteTxnMarkersResponse {
	resp := kmsg.NewPtrWriteTxnMarkersResponse()
	for _, m := range req.Markers {
		marker := kmsg.WriteTxnMarkersResponseMarker{ProducerID: m.ProducerID}
		for _, rt := range m.Topics {
			topic := kmsg.WriteTxnMarkersResponseMarkerTopic{Topic: rt.Topic}
			for _, number := range rt.Partitions {
				p := kmsg.WriteTxnMarkersResponseMarkerTopicPartition{Partition: number}
				tp := kafka.TopicPartition{Topic: rt.Topic, Partition: number}
				if c.refuse != nil {
					p.ErrorCode = c.refuse(tp).Code()
				}
				if p.ErrorCode == 0 {
					c.markers = append(c.markers, describeMarker(tp, m.Committed, m.ProducerID, m.ProducerEpoch))
				}
				topic.Partitions = append(topic.Partitions, p)
			}
			marker.Topics = append(marker.Topics, topic)
		}
		resp.Markers = append(resp.Markers, marker)
	}
	return resp
}

func describeMarker(tp kafka.TopicPartition, commit bool, id int64, epoch int16) string {
	return fmt.Sprintf("%v %v %d/%d", tp, map[bool]string{true: "commit", false: "abort"}[commit], id, epoch)
}

// result returns the producer in a response, such as "1000/0", or the error, such as "PRODUCER_FENCED".
func result(id int64, epoch, code int16) string {
	if code != 0 {
		return kafka.ErrorCode(code).Error()
	}
	return fmt.Sprintf("%d/%d", id, epoch)
}

// await runs the simulation until a request is answered.
func await[T any](c *cluster, ask func(func(T))) (response T) {
	c.t.Helper()
	answers := 0
	ask(func(resp T) { response, answers = resp, answers+1 })
	if !c.world.RunUntil(time.Minute, func() bool { return answers > 0 }) {
		c.t.Fatal("a request was not answered")
	}
	return response
}

// initProducer sends an InitProducerId request with a timeout of 60 s.
func (c *cluster) initProducer(id string, has kafka.Producer) string {
	c.t.Helper()
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version, req.TransactionalID, req.TransactionTimeoutMillis = 5, &id, 60_000
	req.ProducerID, req.ProducerEpoch = has.ID, has.Epoch
	resp := await(c, func(reply func(*kmsg.InitProducerIDResponse)) {
		c.service.InitProducerID(req, func(resp *kmsg.InitProducerIDResponse, _ bool) { reply(resp) })
	})
	return result(resp.ProducerID, resp.ProducerEpoch, resp.ErrorCode)
}

// add adds partitions of topic t to a transaction.
func (c *cluster) add(id string, producer kafka.Producer, partitions ...int32) kafka.ErrorCode {
	c.t.Helper()
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.Version, req.TransactionalID, req.ProducerID, req.ProducerEpoch = 3, id, producer.ID, producer.Epoch
	req.Topics = append(req.Topics, kmsg.AddPartitionsToTxnRequestTopic{Topic: "t", Partitions: partitions})
	resp := await(c, func(reply func(*kmsg.AddPartitionsToTxnResponse)) { c.service.AddPartitionsToTxn(req, reply) })
	return kafka.ErrorCode(resp.Topics[0].Partitions[0].ErrorCode)
}

func (c *cluster) end(version int16, id string, producer kafka.Producer, commit bool) string {
	c.t.Helper()
	req := kmsg.NewPtrEndTxnRequest()
	req.Version, req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = version, id, producer.ID, producer.Epoch, commit
	resp := await(c, func(reply func(*kmsg.EndTxnResponse)) { c.service.EndTxn(req, reply) })
	return result(resp.ProducerID, resp.ProducerEpoch, resp.ErrorCode)
}

// describe returns the state of a transactional id, such as "Ongoing 1000/0 [t-0 t-1]".
func (c *cluster) describe(id string) string {
	c.t.Helper()
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = []string{id}
	resp := await(c, func(reply func(*kmsg.DescribeTransactionsResponse)) { c.service.DescribeTransactions(req, reply) })
	t := resp.TransactionStates[0]
	if t.ErrorCode != 0 {
		return kafka.ErrorCode(t.ErrorCode).Error()
	}
	partitions := []string{}
	for _, topic := range t.Topics {
		for _, number := range topic.Partitions {
			partitions = append(partitions, kafka.TopicPartition{Topic: topic.Topic, Partition: number}.String())
		}
	}
	return fmt.Sprintf("%s %d/%d %v", t.State, t.ProducerID, t.ProducerEpoch, partitions)
}

func expect[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}
