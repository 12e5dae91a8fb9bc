package simulation

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// slipWriter keeps using whichever topic has a slipper's name, like an application that knows nothing of the slips. It never
// repeats a record or a position, so each is in at most one place.
type slipWriter struct {
	*client
	slipper *slipper
	busy    bool

	version   int16 // of transactions: 0 for none, 1 or 2
	producer  kafka.Producer
	sequences map[kafka.TopicPartition]int32
}

func (w *slipWriter) idle() bool { return !w.busy }

func (w *slipWriter) start() {
	if w.version == 0 {
		w.schedule(w.step)
		return
	}
	request := &kmsg.FindCoordinatorRequest{CoordinatorType: 1, CoordinatorKey: w.name}
	w.callAny(request, 3, func(r kmsg.Response) {
		if response, ok := r.(*kmsg.FindCoordinatorResponse); !ok || response.ErrorCode != 0 {
			w.retry(w.start)
			return
		}
		w.initialize()
	})
}

// schedule runs a step with the topic that a random node shows. If there is none, it may have one created.
func (w *slipWriter) schedule(step func(*slipTopic, *metadata.Topic)) {
	s := w.sim
	if w.busy = false; s.healing && w.slipper.idle() {
		return
	}
	s.after(s.between(10*ms, 150*ms), func() {
		t, image := w.slipper.topic, s.anyImage()
		if t == nil || len(t.lineage) == 0 || image == nil || !s.model.hasCoordinator {
			w.schedule(step)
			return
		}
		w.busy = true
		if shown := image.WithoutTrashRestores().Topic(t.name); shown != nil {
			step(t, shown)
			return
		}
		request := &kmsg.MetadataRequest{AllowAutoTopicCreation: w.slipper.recreates, Topics: []kmsg.MetadataRequestTopic{{Topic: &t.name}}}
		w.callAny(request, 9, func(kmsg.Response) { w.schedule(step) })
	})
}

func (w *slipWriter) step(t *slipTopic, shown *metadata.Topic) {
	again := func(bool) { w.schedule(w.step) }
	switch n := w.sim.rand.IntN(6); {
	case n == 0 && !t.frozen:
		w.commit(t, shown, again)
	case n == 1 && !t.frozen && w.sim.options.Shares:
		w.moveShareGroup(t, again)
	default:
		w.write(t, shown, nil, again)
	}
}

// witness returns a function that returns the id of a host's topic with a name, if that has not changed in between.
func witness(h *host, name string) func() kafka.TopicID {
	p := h.process
	peek := func() (id kafka.TopicID) {
		if p == nil || p.node == nil || p.Dead() {
			return id
		}
		shown, replicas := p.node.Image().Topic(name), p.node.Replicas.TopicNamed(name)
		if shown != nil && (replicas == nil || replicas.ID == shown.ID) {
			id = shown.ID
		}
		return id
	}
	before := peek()
	return func() (id kafka.TopicID) {
		if peek() == before {
			id = before
		}
		return id
	}
}

// write sends one batch, and reports whether it was acknowledged.
func (w *slipWriter) write(t *slipTopic, shown *metadata.Topic, tx *slipTransaction, done func(bool)) {
	s := w.sim
	key := fmt.Sprintf("<%s key %d>", t.name, s.rand.IntN(6))
	tp := kafka.TopicPartition{Topic: t.name, Partition: kafka.PartitionOf([]byte(key), len(shown.Partitions))}
	batch, records := w.newBatch(t, tp, key, tx)
	request := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 2000, Topics: []kmsg.ProduceRequestTopic{{
		Topic: t.name, TopicID: shown.ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: tp.Partition, Records: batch}}}}}
	if tx != nil {
		request.TransactionID = &w.name
	}
	to, version, byName := s.leader(tp), int16(13), w.version == 1
	received := witness(to, t.name)
	if byName {
		version = 9
	} else {
		for _, r := range records {
			r.topic = shown.ID
		}
	}
	w.addPartition(tp, func(added bool) {
		if !added {
			done(false)
			return
		}
		w.call(to, request, version, func(r kmsg.Response) {
			response, ok := r.(*kmsg.ProduceResponse)
			ok = ok && response.Topics[0].Partitions[0].ErrorCode == 0
			for i := 0; ok && i < len(records); i++ {
				if records[i].offset = response.Topics[0].Partitions[0].BaseOffset + int64(i); byName {
					records[i].topic = received()
				}
			}
			if ok && tx != nil {
				s.logf("%s: %v has written %.30q at offset %d of %s, with id %v", w.name, w.producer, records[0].value, records[0].offset, tp, records[0].topic)
			}
			done(ok)
		})
	})
}

func (w *slipWriter) newBatch(t *slipTopic, tp kafka.TopicPartition, key string, tx *slipTransaction) (record.Batch, []*slipRecord) {
	s, options, count := w.sim, record.DefaultBatchOptions(), 1+w.sim.rand.IntN(4)
	if tx != nil {
		options.Producer, options.Sequence, options.Transactional = w.producer, w.sequences[tp], true
		w.sequences[tp] += int32(count)
	}
	builder, now := record.NewBuilder(options), s.world.Now().UnixMilli()
	for range count {
		r := &slipRecord{key: key, partition: tp.Partition, offset: -1, tx: tx}
		r.value = fmt.Sprintf("<%s value %d>%*s", t.name, len(t.records), s.rand.IntN(120), "")
		var headers []record.Header
		if t.kind == timedKind && tx == nil && s.rand.IntN(2) == 0 {
			r.due = now + s.rand.Int64N(3000)
			headers = append(headers, record.Header{Key: kafka.DeliverAt, Value: fmt.Append(nil, r.due)})
		}
		builder.Add(now, []byte(key), []byte(r.value), headers...)
		t.records, t.byValue[r.value] = append(t.records, r), r
	}
	return builder.Build(), t.records[len(t.records)-count:]
}

// addPartition does what clients must do before transaction version 2.
func (w *slipWriter) addPartition(tp kafka.TopicPartition, done func(bool)) {
	if w.version != 1 {
		done(true)
		return
	}
	request := &kmsg.AddPartitionsToTxnRequest{TransactionalID: w.name, ProducerID: w.producer.ID, ProducerEpoch: w.producer.Epoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: tp.Topic, Partitions: []int32{tp.Partition}}}}
	w.call(w.transactionCoordinator(), request, 3, func(r kmsg.Response) {
		response, ok := r.(*kmsg.AddPartitionsToTxnResponse)
		done(ok && response.Topics[0].Partitions[0].ErrorCode == 0)
	})
}

// The suffixes of a slipper's groups.
const plainGroup, transactionalGroup, sharingGroup = "-readers", "-processors", "-sharers"

func (t *slipTopic) newPosition(group string, tx *slipTransaction) (*slipPosition, int64) {
	p := &slipPosition{group: t.name + group, tx: tx}
	t.positions = append(t.positions, p)
	return p, int64(len(t.positions) - 1)
}

func (w *slipWriter) commit(t *slipTopic, shown *metadata.Topic, done func(bool)) {
	p, offset := t.newPosition(plainGroup, nil)
	request := &kmsg.OffsetCommitRequest{Group: p.group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{
		Topic: t.name, TopicID: shown.ID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset}}}}}
	to := w.sim.coordinator(p.group)
	received := witness(to, t.name)
	w.call(to, request, int16(8+w.sim.rand.IntN(3)), func(r kmsg.Response) {
		response, ok := r.(*kmsg.OffsetCommitResponse)
		if p.acked = ok && response.Topics[0].Partitions[0].ErrorCode == 0; p.acked {
			p.topic = received()
		}
		done(p.acked)
	})
}

func (w *slipWriter) moveShareGroup(t *slipTopic, done func(bool)) {
	p, offset := t.newPosition(sharingGroup, nil)
	request := &kmsg.AlterShareGroupOffsetsRequest{GroupID: p.group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
		Topic: t.name, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}}}}}
	w.call(w.sim.coordinator(p.group), request, 0, func(r kmsg.Response) {
		response, ok := r.(*kmsg.AlterShareGroupOffsetsResponse)
		if ok && response.ErrorCode == 0 && response.Topics[0].Partitions[0].ErrorCode == 0 {
			p.topic = response.Topics[0].TopicID
			// As in Kafka, the change also succeeds if the topic is deleted meanwhile.
			p.acked = w.sim.latestImage().TopicByID(p.topic) != nil
		}
		done(p.acked)
	})
}

// initialize gets a new epoch, which aborts the open transaction.
func (w *slipWriter) initialize() {
	request := &kmsg.InitProducerIDRequest{TransactionalID: &w.name, TransactionTimeoutMillis: 5000, ProducerID: -1, ProducerEpoch: -1}
	w.call(w.transactionCoordinator(), request, 4, func(r kmsg.Response) {
		response, ok := r.(*kmsg.InitProducerIDResponse)
		if !ok || response.ErrorCode != 0 {
			w.retry(w.initialize)
			return
		}
		w.producer, w.sequences = kafka.Producer{ID: response.ProducerID, Epoch: response.ProducerEpoch}, map[kafka.TopicPartition]int32{}
		w.schedule(w.begin)
	})
}

// begin runs a transaction. It stays open for a while, so that slips hit it.
func (w *slipWriter) begin(t *slipTopic, shown *metadata.Topic) {
	s, tx, writes := w.sim, new(slipTransaction), 1+w.sim.rand.IntN(3)
	offsets := w.version == 2 && s.rand.IntN(2) == 0
	var next func(ok bool)
	next = func(ok bool) {
		switch {
		case !ok:
			tx.outcome = aborted
			w.retry(w.initialize)
		case writes > 0:
			writes--
			w.write(t, shown, tx, next)
		case offsets && !t.frozen:
			offsets = false
			w.commitWithin(t, tx, next)
		default:
			s.after(s.between(0, time.Second), func() { w.end(tx, s.rand.IntN(3) > 0) })
		}
	}
	next(true)
}

func (w *slipWriter) commitWithin(t *slipTopic, tx *slipTransaction, done func(bool)) {
	p, offset := t.newPosition(transactionalGroup, tx)
	request := &kmsg.TxnOffsetCommitRequest{TransactionalID: w.name, Group: p.group, ProducerID: w.producer.ID, ProducerEpoch: w.producer.Epoch,
		Generation: -1, Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: t.name, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset}}}}}
	to := w.sim.coordinator(p.group)
	received := witness(to, t.name)
	w.call(to, request, 5, func(r kmsg.Response) {
		response, ok := r.(*kmsg.TxnOffsetCommitResponse)
		if p.acked = ok && response.Topics[0].Partitions[0].ErrorCode == 0; p.acked {
			p.topic = received()
		}
		done(p.acked)
	})
}

// end ends a transaction. Before version 2, a late copy of the request could end the next one, so an uncertain result is
// followed by a new epoch instead of a retry.
func (w *slipWriter) end(tx *slipTransaction, commit bool) {
	if tx.outcome = aborted; commit {
		tx.outcome = committing
	}
	request := &kmsg.EndTxnRequest{TransactionalID: w.name, ProducerID: w.producer.ID, ProducerEpoch: w.producer.Epoch, Commit: commit}
	w.call(w.transactionCoordinator(), request, 1+2*w.version, func(r kmsg.Response) {
		response, ok := r.(*kmsg.EndTxnResponse)
		if !ok || response.ErrorCode != 0 {
			w.retry(w.initialize)
			return
		}
		if w.sim.logf("%s: %v has ended its transaction with commit=%v", w.name, w.producer, commit); commit {
			w.sim.expect(tx.hidden == "", "%s as aborted, but it was committed later", tx.hidden)
			tx.outcome = committed
		}
		if w.version == 2 {
			w.producer, w.sequences = kafka.Producer{ID: response.ProducerID, Epoch: response.ProducerEpoch}, map[kafka.TopicPartition]int32{}
		}
		w.schedule(w.begin)
	})
}
