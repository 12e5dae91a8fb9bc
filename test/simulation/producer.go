package simulation

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// producer writes records, each of which has a unique value. An idempotent producer resends a batch until it is
// acknowledged. A non-idempotent producer sends each batch once.
type producer struct {
	*client
	writer     *writer
	idempotent bool
	acks       int16
	version    int16
	codec      record.Codec
	id         kafka.Producer
	queues     []*batchQueue
}

// batchQueue holds a producer's batches for one partition.
type batchQueue struct {
	kafka.TopicPartition
	created      int // number of batches so far
	nextSequence int32
	unacked      []*batch // in order, at most five
	failed       bool     // a batch failed: once none is in flight, all unacknowledged batches are resent
	resending    bool     // a resend is scheduled
	leader       *host    // where the in-flight batches were sent; further batches must go there too
	abandoned    bool     // see handleError
}

type batch struct {
	number   int // zero-based position in its queue
	queue    *batchQueue
	values   []string
	sequence int32
	inFlight bool
}

func newProducer(s *simulation, name string, idempotent bool, acks int16, to ...kafka.TopicPartition) *producer {
	versions := []int16{3, 5, 7, 8, 9, 10, 11, 12, 13}
	p := &producer{
		client:     newClient(s, name),
		writer:     &writer{idempotent: idempotent, sent: map[kafka.TopicPartition]int{}},
		idempotent: idempotent,
		acks:       acks,
		version:    versions[s.rand.IntN(len(versions))],
		id:         kafka.NoProducer,
	}
	s.model.writers[name] = p.writer
	if s.rand.IntN(4) == 0 {
		p.codec = []record.Codec{record.LZ4, record.Snappy}[s.rand.IntN(2)]
	}
	for _, tp := range to {
		p.queues = append(p.queues, &batchQueue{TopicPartition: tp})
	}
	return p
}

func (p *producer) start() {
	for _, q := range p.queues {
		if !p.sim.model.topicExists(q.Topic) {
			p.retry(p.start)
			return
		}
	}
	if !p.idempotent {
		p.produce()
		return
	}
	request := kmsg.NewPtrInitProducerIDRequest()
	request.TransactionTimeoutMillis, request.ProducerID, request.ProducerEpoch = 60000, -1, -1
	p.callAny(request, int16(p.sim.rand.IntN(6)), func(r kmsg.Response) {
		if response, ok := r.(*kmsg.InitProducerIDResponse); ok && response.ErrorCode == 0 {
			p.id = kafka.Producer{ID: response.ProducerID, Epoch: response.ProducerEpoch}
			p.sim.model.assignProducerID(p.id.ID, p.name)
			p.produce()
			return
		} else if ok {
			p.expectError(response.ErrorCode, "InitProducerId")
		}
		p.retry(p.start)
	})
}

func (p *producer) idle() bool {
	for _, q := range p.queues {
		if len(q.unacked) > 0 {
			return false
		}
	}
	return true
}

// produce creates new batches for some partitions, sends them together or one by one, and schedules the next call.
func (p *producer) produce() {
	if p.sim.healing {
		return
	}
	var batches []*batch
	for _, q := range p.queues {
		if q.canCreate() && !q.failed && !q.abandoned && p.sim.rand.IntN(3) > 0 {
			batches = append(batches, p.newBatch(q))
		}
	}
	if p.sim.rand.IntN(2) == 0 {
		p.sendBatches(batches)
	} else {
		for _, b := range batches {
			p.sendBatches([]*batch{b})
		}
	}
	p.sim.after(p.sim.between(time.Millisecond, 150*time.Millisecond), p.produce)
}

// canCreate reports whether the producer may create another batch. A log remembers each producer's last five batches
// and rejects a resent batch that is older than those. So the producer may create at most four batches after its oldest
// unacknowledged batch, even if those four are acknowledged.
func (q *batchQueue) canCreate() bool {
	return len(q.unacked) == 0 || q.created-q.unacked[0].number < 5
}

func (q *batchQueue) hasBatchInFlight() bool {
	return slices.ContainsFunc(q.unacked, func(b *batch) bool { return b.inFlight })
}

func (p *producer) newBatch(q *batchQueue) *batch {
	b := &batch{queue: q, sequence: q.nextSequence, number: q.created}
	q.created++
	for range 1 + p.sim.rand.IntN(4) {
		n := p.writer.sent[q.TopicPartition]
		p.writer.sent[q.TopicPartition] = n + 1
		b.values = append(b.values, recordValue(p.name, q.TopicPartition, n))
	}
	q.nextSequence += int32(len(b.values))
	q.unacked = append(q.unacked, b)
	return b
}

func (p *producer) encode(b *batch) []byte {
	options := record.DefaultBatchOptions()
	options.Codec = p.codec
	if p.idempotent {
		options.Producer, options.Sequence = p.id, b.sequence
	}
	builder := record.NewBuilder(options)
	for _, v := range b.values {
		builder.Add(p.sim.world.Now().UnixMilli(), []byte(recordKey(v)), []byte(v))
	}
	return builder.Build()
}

// sendBatches sends one request to each leader.
func (p *producer) sendBatches(batches []*batch) {
	byLeader := map[*host][]*batch{}
	for _, b := range batches {
		q := b.queue
		if !q.hasBatchInFlight() {
			q.leader = p.sim.leader(q.TopicPartition)
		}
		b.inFlight = true
		byLeader[q.leader] = append(byLeader[q.leader], b)
	}
	for _, h := range p.sim.hosts {
		if len(byLeader[h]) > 0 {
			p.sendTo(h, byLeader[h])
		}
	}
}

func (p *producer) sendTo(to *host, batches []*batch) {
	conn := p.connect(to)
	if conn == nil {
		for _, b := range batches {
			p.batchFailed(b)
		}
		return
	}
	request := kmsg.NewPtrProduceRequest()
	request.Acks, request.TimeoutMillis = p.acks, 5000
	for _, b := range batches {
		part := kmsg.NewProduceRequestTopicPartition()
		part.Partition, part.Records = b.queue.Partition, p.encode(b)
		n := len(request.Topics)
		if n == 0 || request.Topics[n-1].Topic != b.queue.Topic {
			topic := kmsg.NewProduceRequestTopic()
			topic.Topic, topic.TopicID = b.queue.Topic, p.sim.model.topics[b.queue.Topic].id
			request.Topics = append(request.Topics, topic)
			n++
		}
		request.Topics[n-1].Partitions = append(request.Topics[n-1].Partitions, part)
	}
	if p.acks == 0 {
		p.sim.count("batches sent with acks=0", len(batches))
		p.send(conn, request, p.version)
		for _, b := range batches {
			b.queue.unacked = nil
		}
		return
	}
	sent := p.sim.world.Now()
	p.call(to, request, p.version, func(r kmsg.Response) {
		response, _ := r.(*kmsg.ProduceResponse)
		next := 0
		for i := range request.Topics {
			for j := range request.Topics[i].Partitions {
				if b := batches[next]; response == nil {
					p.batchFailed(b)
				} else {
					p.handleResponse(b, &response.Topics[i].Partitions[j], sent)
				}
				next++
			}
		}
	})
}

func (p *producer) handleResponse(b *batch, result *kmsg.ProduceResponseTopicPartition, sent time.Time) {
	q := b.queue
	p.sim.expect(result.Partition == q.Partition,
		"%s: got a response for partition %d instead of %s", p.name, result.Partition, q)
	if result.ErrorCode != 0 {
		p.handleError(b, kafka.ErrorCode(result.ErrorCode))
		return
	}
	failed := p.from.process.syncFailedAt
	p.sim.expect(failed.IsZero() || sent.Before(failed),
		"%s: a write to %s was acknowledged by a process in which a sync had failed", p.name, q)
	if p.acks == -1 || !p.from.process.Dead() { // the process may have ended with a power cut
		p.sim.model.acknowledge(p.sim.model.partition(q.TopicPartition), p.acks == -1, result.BaseOffset, b.values)
	}
	p.sim.count("records acknowledged", len(b.values))
	p.remove(b)
}

func (p *producer) handleError(b *batch, code kafka.ErrorCode) {
	q, from := b.queue, p.from.process
	p.sim.logf("%s: host %d rejects sequence %d of %s: %v", p.name, from.host.number, b.sequence, q, code)
	if code != kafka.OutOfOrderSequenceNumber || !p.idempotent {
		p.expectError(code.Code(), "Produce to %s", q)
		p.batchFailed(b)
		return
	}
	if permanentTopics[q.Topic].policy != keepAll && from.number > 1 {
		// Compaction keeps only the last batch of each producer, as in Kafka, and retention may delete all of them.
		// If the node has reloaded its log since then, it cannot recognize the older batches. The producer has to
		// give up.
		p.sim.count("producers stopped by deleted batches", 1)
		q.unacked, q.abandoned = nil, true
		return
	}
	// A broker is always wrong to return this error for the oldest unacknowledged batch. The error is fatal for a
	// producer, so even a former leader that lacks the latest records must not return it.
	if b == q.unacked[0] {
		p.sim.logPartition(q.TopicPartition)
		p.sim.expect(false,
			"%s: %s rejects sequence %d as out of order, but all earlier batches were acknowledged",
			p.name, q, b.sequence)
	}
	p.batchFailed(b)
}

// remove removes a batch that the producer will not resend.
func (p *producer) remove(b *batch) {
	b.inFlight = false
	q := b.queue
	if i := slices.Index(q.unacked, b); i >= 0 {
		q.unacked = slices.Delete(q.unacked, i, i+1)
	}
	p.resend(q)
}

// batchFailed handles a batch that may not be in the log.
func (p *producer) batchFailed(b *batch) {
	if !p.idempotent {
		p.sim.count("batches abandoned", 1)
		p.remove(b)
		return
	}
	b.inFlight = false
	b.queue.failed = true
	p.resend(b.queue)
}

// resend resends all of a failed queue's unacknowledged batches, in order, as soon as none is in flight.
func (p *producer) resend(q *batchQueue) {
	if !q.failed || q.resending || q.hasBatchInFlight() {
		return
	}
	q.resending = true
	p.sim.after(p.sim.between(time.Millisecond, 100*time.Millisecond), func() {
		q.failed, q.resending = false, false
		p.sim.count("batches resent", len(q.unacked))
		for _, b := range slices.Clone(q.unacked) {
			if q.failed {
				return // the previous batch could not be sent, so the next one would arrive first
			}
			p.sendBatches([]*batch{b})
		}
	})
}
