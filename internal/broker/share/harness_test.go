package share_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// queue is a cluster in which share group g reads partition 0 of topic t.
type queue struct {
	*nodetest.Cluster
	topic kafka.TopicID
}

// newQueue starts a cluster, and sets the group's configs. By default, the group starts at offset 0.
func newQueue(t *testing.T, nodes int, configs ...string) *queue {
	q := newCluster(t, nodes)
	q.ConfigureGroup(append([]string{"share.auto.offset.reset=earliest"}, configs...)...)
	return q
}

// newCluster starts a cluster in which the group has no configs.
func newCluster(t *testing.T, nodes int) *queue {
	c := nodetest.NewCluster(t, 1)
	c.Config["offsets.topic.num.partitions"] = "1"
	c.Config["transaction.state.log.num.partitions"] = "1"
	c.Config["share.coordinator.state.topic.num.partitions"] = "3"
	c.Config["errors.deadletterqueue.auto.create.topics.enable"] = "true"
	first := c.Create()
	for range nodes - 1 {
		c.Await("the new node is serving", c.Join(first).Serves)
	}
	c.AwaitAgreement()
	if code := c.CreateTopic(first, "t", int16(nodes)); code != kafka.None {
		t.Fatal(code)
	}
	q := &queue{c, first.Node().Image().Topic("t").ID}
	c.Request(first, kmsg.NewPtrFindCoordinatorRequest())
	c.AwaitAgreement()
	c.World.Run(time.Second)
	return q
}

// produce writes one batch, with a record for each letter. The letter is the record's key; "-" means no key.
func (q *queue) produce(keys string) {
	q.T.Helper()
	b := record.NewBuilder(record.DefaultBatchOptions())
	for _, key := range strings.Split(keys, "") {
		if key == "-" {
			b.Add(q.World.Now().UnixMilli(), nil, []byte("value"))
		} else {
			b.Add(q.World.Now().UnixMilli(), []byte(key), []byte("value"))
		}
	}
	req := &kmsg.ProduceRequest{Version: 12, Acks: -1, TimeoutMillis: 5000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: "t",
			Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b.Build()}}}}}
	q.Try("Produce", "t", 0, req, func(resp kmsg.Response) int16 {
		return resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode
	})
}

// ask sends a request to the group coordinator.
func (q *queue) ask(req kmsg.Request) kmsg.Response {
	q.T.Helper()
	return q.Request(q.Leader(kafka.GroupMetadataTopic, 0), req)
}

// progress returns the group's start offset and lag.
func (q *queue) progress() string {
	q.T.Helper()
	req := &kmsg.DescribeShareGroupOffsetsRequest{Version: 1,
		Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "g"}}}
	g := q.ask(req).(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0]
	if g.ErrorCode != 0 || len(g.Topics) == 0 {
		return kafka.ErrorCode(g.ErrorCode).Error()
	}
	return fmt.Sprintf("start %d lag %d", g.Topics[0].Partitions[0].StartOffset, g.Topics[0].Partitions[0].Lag)
}

// deadLetters describes each record in the dead-letter topic: its original offset, its delivery count, its key, and the
// start of its error message.
func (q *queue) deadLetters() string { return q.lettersIn("dlq.t") }

// ownLetters is like deadLetters, for the topic that the cluster creates.
func (q *queue) ownLetters() string { return q.lettersIn(kafka.OwnLetterTopic("g")) }

func (q *queue) lettersIn(topic string) string {
	q.T.Helper()
	leader := q.Leader(topic, 0)
	if leader == nil {
		return ""
	}
	req := &kmsg.FetchRequest{Version: 4, ReplicaID: -1, MaxBytes: 1 << 20, Topics: []kmsg.FetchRequestTopic{
		{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{{PartitionMaxBytes: 1 << 20}}}}}
	var letters []string
	_ = record.Split(q.Request(leader, req).(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches,
		func(b record.Batch) error {
			return b.Records(record.Decompression{}, func(r record.Record) error {
				h := r.Headers()
				letters = append(letters, fmt.Sprintf("%s×%s %s %.15s", h[2].Value, h[4].Value, r.Key, h[5].Value))
				return nil
			})
		})
	return strings.Join(letters, ", ")
}

func (q *queue) want(got, want any) {
	q.T.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		q.T.Fatalf("got %q, want %q", fmt.Sprint(got), fmt.Sprint(want))
	}
}

// worker is a member of the group, with a connection to the leader of the partition.
type worker struct {
	*queue
	id                        string
	memberEpoch, sessionEpoch int32
	conn                      *sim.Conn
	pending                   *nodetest.Exchange
	strict                    bool
	maxRecords, minBytes      int32
	sent                      int // batches in the last response
}

func (q *queue) worker(id string) *worker {
	q.T.Helper()
	w := &worker{queue: q, id: id, maxRecords: 500}
	if resp := w.heartbeat(0); resp.ErrorCode != 0 || len(resp.Assignment.TopicPartitions) == 0 {
		q.T.Fatalf("the first heartbeat returned no partitions: %+v", resp)
	}
	return w
}

func (w *worker) heartbeat(epoch int32) *kmsg.ShareGroupHeartbeatResponse {
	req := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: "g", MemberID: w.id, MemberEpoch: epoch}
	if epoch == 0 {
		req.SubscribedTopicNames = []string{"t"}
	}
	resp := w.ask(req).(*kmsg.ShareGroupHeartbeatResponse)
	if resp.ErrorCode == 0 {
		w.memberEpoch = resp.MemberEpoch
	}
	return resp
}

func (w *worker) Received(c *sim.Conn, frame []byte) { w.pending.Received(c, frame) }
func (w *worker) Closed(c *sim.Conn) {
	if c == w.conn {
		w.pending.Closed(c)
	}
}

// disconnect closes the connection. The next fetch opens a new session with the partition's leader.
func (w *worker) disconnect() {
	old := w.conn
	w.conn, w.sessionEpoch = nil, 0
	old.Close()
	w.World.Run(100 * time.Millisecond)
}

func (w *worker) send(req kmsg.Request) {
	if w.conn == nil {
		w.conn = w.Client.Dial(w.Address(w.Leader("t", 0).Number), w)
	}
	w.pending = &nodetest.Exchange{T: w.T, Response: req.ResponseKind()}
	w.conn.Send(wire.AppendRequest(nil, 0, w.id, req))
	w.sessionEpoch++
}

func (w *worker) receive() kmsg.Response {
	w.T.Helper()
	w.Await(w.id+" gets a response", func() bool { return w.pending.Done })
	return w.pending.Response
}

func (w *worker) startFetch(wait time.Duration) {
	req := &kmsg.ShareFetchRequest{Version: 2, GroupID: kmsg.StringPtr("g"), MemberID: &w.id,
		ShareSessionEpoch: w.sessionEpoch,
		MaxWaitMillis:     int32(wait.Milliseconds()), MinBytes: w.minBytes, MaxBytes: 1 << 20,
		MaxRecords: w.maxRecords,
		BatchSize:  500,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: w.topic,
			Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}}}}
	if w.strict {
		req.ShareAcquireMode = 1
	}
	w.send(req)
}

// fetch returns the acquired records as ranges with their delivery counts, such as "0-2×1", or an error.
func (w *worker) fetch() string {
	w.T.Helper()
	w.startFetch(500 * time.Millisecond)
	return w.fetched()
}

func (w *worker) fetched() string {
	w.T.Helper()
	resp := w.receive().(*kmsg.ShareFetchResponse)
	if resp.ErrorCode != 0 {
		return kafka.ErrorCode(resp.ErrorCode).Error()
	}
	p, sent := resp.Topics[0].Partitions[0], map[int64]bool{}
	if p.ErrorCode != 0 {
		return kafka.ErrorCode(p.ErrorCode).Error()
	}
	w.sent = 0
	_ = record.Split(p.Records, func(b record.Batch) error {
		for offset := b.BaseOffset(); offset <= b.LastOffset(); offset++ {
			sent[offset] = true
		}
		w.sent++
		return nil
	})
	var ranges []string
	for _, a := range p.AcquiredRecords {
		if !sent[a.FirstOffset] || !sent[a.LastOffset] {
			w.T.Fatalf("the response lacks the records of %+v", a)
		}
		ranges = append(ranges, fmt.Sprintf("%d-%d×%d", a.FirstOffset, a.LastOffset, a.DeliveryCount))
	}
	return strings.Join(ranges, " ")
}

const accept, release, reject, renew int8 = 1, 2, 3, 4

func (w *worker) ack(first, last int64, types ...int8) kafka.ErrorCode {
	w.T.Helper()
	w.startAck(first, last, types...)
	return w.acked()
}

func (w *worker) startAck(first, last int64, types ...int8) {
	w.send(&kmsg.ShareAcknowledgeRequest{Version: 2, GroupID: kmsg.StringPtr("g"), MemberID: &w.id,
		ShareSessionEpoch: w.sessionEpoch,
		IsRenewAck:        len(types) > 0 && types[0] == renew,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: w.topic,
			Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{
				AcknowledgementBatches: []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{
					{FirstOffset: first, LastOffset: last, AcknowledgeTypes: types}}}}}}})
}

func (w *worker) acked() kafka.ErrorCode {
	w.T.Helper()
	resp := w.receive().(*kmsg.ShareAcknowledgeResponse)
	if resp.ErrorCode != 0 {
		return kafka.ErrorCode(resp.ErrorCode)
	}
	return kafka.ErrorCode(resp.Topics[0].Partitions[0].ErrorCode)
}
