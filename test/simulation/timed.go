package simulation

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

const timedTopic = "timed"

// timedClient produces delayed and expiring records, and reads them like an ordinary consumer. It checks that each
// record arrives once, not before it is due and not after it has expired, and that only expiring records are missing.
type timedClient struct {
	*client
	reader    *client
	retention bool  // the topic has retention.bytes=0
	version   int16 // of Fetch
	id        kafka.Producer
	records   []*timedRecord // a record's value is its index
	next      int64          // the reader's position
	produced  bool           // the last batch has been acknowledged

	sawSlowClock bool
}

type timedRecord struct {
	record.Times
	delivered bool
	resent    bool
	deleted   bool // retention may have deleted it: it was already due when retention overtook the reader
}

// addTimed adds a topic with timed delivery to a run. It must be called before the nodes start.
func (s *simulation) addTimed() {
	s.maxJump = 2 * time.Second // a leader whose clock is minutes behind would not deliver before the run ends
	for _, h := range s.hosts {
		h.config["timed.delivery.memory.bytes"] = fmt.Sprint(s.rand.IntN(4000))
	}
	s.workloads = append(s.workloads, &timedClient{client: newClient(s, "timed-producer"),
		reader: newClient(s, "timed-consumer"), retention: s.rand.IntN(2) == 0, version: int16(10 + s.rand.IntN(3))})
}

func (c *timedClient) missing() int {
	return slices.IndexFunc(c.records, func(r *timedRecord) bool {
		return !r.delivered && !r.deleted && r.ExpiresAt == 0
	})
}

func (c *timedClient) idle() bool { return c.produced && c.missing() < 0 }

func (c *timedClient) String() string {
	if i := c.missing(); c.produced && i >= 0 {
		return fmt.Sprintf("%s (record %d with %v is lost)", c.name, i, c.records[i].Times)
	}
	return c.name
}

func (c *timedClient) start() {
	configs := map[string]string{config.TimedDelivery: "true"}
	if c.retention {
		configs["retention.bytes"] = "0"
	}
	c.createTopic(timedTopic, 1, configs, func(kafka.TopicID) {
		c.initProducer()
		c.fetch()
	})
}

func (c *timedClient) initProducer() {
	c.callAny(&kmsg.InitProducerIDRequest{ProducerID: -1, ProducerEpoch: -1}, 4, func(r kmsg.Response) {
		if response, ok := r.(*kmsg.InitProducerIDResponse); ok && response.ErrorCode == 0 {
			c.id = kafka.Producer{ID: response.ProducerID, Epoch: response.ProducerEpoch}
			c.produce()
		} else {
			c.retry(c.initProducer)
		}
	})
}

func (c *timedClient) now() int64    { return c.sim.world.Now().UnixMilli() }
func (c *timedClient) leader() *host { return c.sim.leader(kafka.TopicPartition{Topic: timedTopic}) }

// latest returns the current time plus the largest amount by which any clock has been ahead during the run.
func (c *timedClient) latest() int64 { return c.sim.world.Now().Add(c.sim.maxAhead).UnixMilli() }

// produce keeps sending new batches, one at a time, until the last fault has ended.
func (c *timedClient) produce() {
	if c.produced = c.sim.healing; c.produced {
		return
	}
	options, first, random := record.DefaultBatchOptions(), len(c.records), c.sim.rand
	options.Producer, options.Sequence = c.id, int32(first)
	builder := record.NewBuilder(options)
	for range 1 + random.IntN(5) {
		r, headers := new(timedRecord), []record.Header(nil)
		if random.IntN(5) > 0 {
			r.DeliverAt = c.now() - 200 + random.Int64N(5000)
			headers = append(headers, record.Header{Key: kafka.DeliverAt, Value: fmt.Append(nil, r.DeliverAt)})
		}
		if random.IntN(5) == 0 {
			r.ExpiresAt = max(r.DeliverAt, c.now()) + 1 + random.Int64N(100)
			headers = append(headers, record.Header{Key: kafka.ExpiresAt, Value: fmt.Append(nil, r.ExpiresAt)})
		}
		builder.Add(c.now(), nil, fmt.Append(nil, len(c.records)), headers...)
		c.records = append(c.records, r)
	}
	c.sendBatch(builder.Build(), c.records[first:])
}

// sendBatch sends a batch until it is acknowledged.
func (c *timedClient) sendBatch(batch []byte, records []*timedRecord) {
	request := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 5000, Topics: []kmsg.ProduceRequestTopic{{
		Topic: timedTopic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}}
	c.call(c.leader(), request, 9, func(r kmsg.Response) {
		if response, ok := r.(*kmsg.ProduceResponse); ok {
			code := response.Topics[0].Partitions[0].ErrorCode
			if code == 0 {
				c.sim.after(c.sim.between(ms, 100*ms), c.produce)
				return
			}
			c.expectError(code, "Produce to %s", timedTopic)
		}
		for _, r := range records {
			r.resent = true
		}
		c.retry(func() { c.sendBatch(batch, records) })
	})
}

// noteSlowClock sets sawSlowClock once a clock is far behind. While another node is silent, too, the right clocks may be no
// majority. Every node then keeps records longer, and so delivers some that have expired.
func (c *timedClient) noteSlowClock() {
	if e := c.sim.expiry; e != nil && e.wrong != nil && e.wrong.clockSkew < -wrongBy/2 {
		c.sawSlowClock = true
	}
}

func (c *timedClient) fetch() {
	c.noteSlowClock()
	want, request, sent := kmsg.NewFetchRequestTopicPartition(), kmsg.NewPtrFetchRequest(), c.sim.world.Now()
	want.FetchOffset, want.PartitionMaxBytes = c.next, int32(1+c.sim.rand.IntN(3000))
	request.MaxWaitMillis, request.MinBytes, request.SessionEpoch = 300, 1, -1
	request.Topics = []kmsg.FetchRequestTopic{{Topic: timedTopic, Partitions: []kmsg.FetchRequestTopicPartition{want}}}
	c.reader.call(c.leader(), request, c.version, func(r kmsg.Response) {
		response, ok := r.(*kmsg.FetchResponse)
		if !ok {
			c.retry(c.fetch)
			return
		}
		switch p := response.Topics[0].Partitions[0]; kafka.ErrorCode(p.ErrorCode) {
		case kafka.None:
			c.read(p.RecordBatches, sent.Add(-c.sim.maxBehind).UnixMilli())
			c.sim.after(c.sim.between(0, 20*ms), c.fetch)
		case kafka.OffsetOutOfRange:
			c.sim.expect(c.retention, "%s: offset %d is out of range", c.reader.name, c.next)
			c.skipDeleted()
		default:
			c.expectError(p.ErrorCode, "Fetch from %s", timedTopic)
			c.retry(c.fetch)
		}
	})
}

// skipDeleted moves the reader to the start of the log. Retention is allowed to delete only records that are already
// due.
func (c *timedClient) skipDeleted() {
	want := kmsg.NewListOffsetsRequestTopicPartition()
	want.Timestamp = earliest
	request := &kmsg.ListOffsetsRequest{ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: timedTopic,
		Partitions: []kmsg.ListOffsetsRequestTopicPartition{want}}}}
	c.reader.call(c.leader(), request, 7, func(r kmsg.Response) {
		if response, ok := r.(*kmsg.ListOffsetsResponse); ok && response.Topics[0].Partitions[0].Offset > c.next {
			c.next = response.Topics[0].Partitions[0].Offset
			for _, r := range c.records {
				r.deleted = r.DeliverAt <= c.latest()
			}
		}
		c.retry(c.fetch)
	})
}

// read checks the records in the response to a request that was sent at the given time on the slowest clock.
func (c *timedClient) read(batches []byte, sent int64) {
	c.noteSlowClock()
	err := record.Split(batches, func(b record.Batch) error {
		if b.CRC() != b.ComputeCRC() {
			return record.ErrCorrupt
		}
		c.sim.expect(b.Count() > 0 && (!b.Control() || c.version >= 11), "%s: a batch without records", c.reader.name)
		from := c.next
		if c.next = b.LastOffset() + 1; b.Control() {
			return nil
		}
		return b.Records(record.Decompression{}, func(got record.Record) error {
			i, err := strconv.Atoi(string(got.Value))
			c.sim.expect(err == nil, "%s: the record at offset %d was not produced", c.reader.name, got.Offset)
			if r := c.records[i]; got.Offset >= from {
				c.sim.expect(r.DeliverAt <= c.latest(), "timed record %d is %d ms early", i, r.DeliverAt-c.now())
				c.sim.expect(!r.Expired(sent) || c.sawSlowClock, "timed record %d is delivered after it has expired", i)
				// A log cannot recognize a resent batch once retention has deleted the first copy.
				c.sim.expect(!r.delivered || r.resent && c.retention, "timed record %d is delivered twice", i)
				r.delivered = true
				c.sim.count("timed records delivered", 1)
			}
			return nil
		})
	})
	// As with any topic, the leader may send a batch that the disk has damaged.
	c.sim.expect(err == nil || c.sim.corrupted != nil, "%s: read offset %d: %v", c.reader.name, c.next, err)
}
