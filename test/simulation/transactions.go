package simulation

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// transactor is a transactional producer. Each transaction writes to one or more partitions, and some also commit an
// offset. The transactor chooses at random whether to commit or abort each transaction. It always aborts a transaction
// after a non-retriable error.
type transactor struct {
	*client
	writer     *writer
	partitions []kafka.TopicPartition
	version    int16 // the client's transaction version: 1, or 2 as in KIP-890
	timeout    time.Duration
	producer   kafka.Producer
	sequences  map[kafka.TopicPartition]int32
	current    *transaction // nil if none is open
	number     int          // number of transactions so far
}

// transaction is a transaction in the model.
type transaction struct {
	name    string
	number  int
	records []string
	offset  bool // the transaction also commits its number as an offset, for a group named after the producer
	missing int  // the number of requests that have not succeeded yet
	failed  bool
	outcome outcome
	// A link has copied an inherited transaction from another cluster, and its offset only as far as the log goes.
	// After a failover, it may be torn: committed in one partition, and aborted or missing in another.
	inherited, mayBeTorn bool
}

type outcome uint8

const (
	open       outcome = iota
	committing         // a commit was requested, so the records may be visible
	committed
	aborted
)

func newTransactor(s *simulation, name string, partitions []kafka.TopicPartition) *transactor {
	t := &transactor{client: newClient(s, name), writer: &writer{sent: map[kafka.TopicPartition]int{}}, partitions: partitions,
		version: int16(1 + s.rand.IntN(2)), timeout: time.Minute}
	if s.rand.IntN(3) == 0 {
		t.timeout = s.between(500*ms, 3*time.Second)
	}
	s.model.writers[name] = t.writer
	return t
}

func (t *transactor) idle() bool { return t.current == nil }

// start sends FindCoordinator, which creates the __transaction_state topic, and then calls initialize.
func (t *transactor) start() {
	if !t.sim.model.topicExists("transactions") || !t.sim.model.hasCoordinator {
		t.retry(t.start)
		return
	}
	request := kmsg.NewPtrFindCoordinatorRequest()
	request.CoordinatorType, request.CoordinatorKey = 1, t.name
	t.callAny(request, 3, func(r kmsg.Response) {
		response, ok := r.(*kmsg.FindCoordinatorResponse)
		if !ok || response.ErrorCode != 0 {
			t.retry(t.start)
			return
		}
		t.initialize()
	})
}

// initialize obtains a new producer epoch. This makes the coordinator abort the current transaction if it is still
// open.
func (t *transactor) initialize() {
	request := kmsg.NewPtrInitProducerIDRequest()
	request.TransactionalID, request.TransactionTimeoutMillis = kmsg.StringPtr(t.name), int32(t.timeout/ms)
	request.ProducerID, request.ProducerEpoch = -1, -1
	t.call(t.transactionCoordinator(), request, int16(3+t.sim.rand.IntN(3)), func(r kmsg.Response) {
		response, ok := r.(*kmsg.InitProducerIDResponse)
		if !ok || response.ErrorCode != 0 {
			if ok && response.ErrorCode != kafka.ConcurrentTransactions.Code() {
				t.expectError(response.ErrorCode, "InitProducerId")
			}
			t.retry(t.initialize)
			return
		}
		if t.current != nil {
			t.end(aborted)
		}
		t.producer, t.sequences = kafka.Producer{ID: response.ProducerID, Epoch: response.ProducerEpoch}, map[kafka.TopicPartition]int32{}
		t.schedule()
	})
}

// schedule begins the next transaction after a random delay.
func (t *transactor) schedule() {
	if !t.sim.healing {
		t.sim.after(t.sim.between(0, 200*ms), t.begin)
	}
}

// begin writes the records of a new transaction.
func (t *transactor) begin() {
	if t.sim.healing {
		return
	}
	t.number++
	tx := &transaction{name: t.name, number: t.number, offset: t.sim.rand.IntN(3) == 0}
	t.current = tx
	t.sim.model.transactions = append(t.sim.model.transactions, tx)
	to := slices.Clone(t.partitions)
	t.sim.rand.Shuffle(len(to), func(i, j int) { to[i], to[j] = to[j], to[i] })
	to = to[:1+t.sim.rand.IntN(len(to))]
	slices.SortFunc(to, kafka.TopicPartition.Compare)
	write := func() {
		tx.missing = len(to)
		for _, tp := range to {
			t.write(tx, tp)
		}
		if tx.offset {
			tx.missing++
			t.commitOffset(tx)
		}
	}
	if t.version >= 2 {
		write()
		return
	}
	t.add(tx, to, write)
}

// add adds partitions to the transaction, as clients do before transaction version 2.
func (t *transactor) add(tx *transaction, to []kafka.TopicPartition, then func()) {
	request := kmsg.NewPtrAddPartitionsToTxnRequest()
	request.TransactionalID, request.ProducerID, request.ProducerEpoch = t.name, t.producer.ID, t.producer.Epoch
	topic := kmsg.NewAddPartitionsToTxnRequestTopic()
	topic.Topic = "transactions"
	for _, tp := range to {
		topic.Partitions = append(topic.Partitions, tp.Partition)
	}
	request.Topics = append(request.Topics, topic)
	t.call(t.transactionCoordinator(), request, int16(t.sim.rand.IntN(4)), func(r kmsg.Response) {
		response, ok := r.(*kmsg.AddPartitionsToTxnResponse)
		code := kafka.NetworkException
		if ok {
			code = kafka.ErrorCode(response.Topics[0].Partitions[0].ErrorCode)
		}
		switch {
		case code == kafka.None:
			then()
		case code == kafka.ConcurrentTransactions || retriable(code):
			t.retry(func() { t.add(tx, to, then) })
		default:
			t.lost(tx, code, "AddPartitionsToTxn")
		}
	})
}

// write writes one record of the transaction to a partition.
func (t *transactor) write(tx *transaction, tp kafka.TopicPartition) {
	n := t.writer.sent[tp]
	t.writer.sent[tp] = n + 1
	value := recordValue(t.name, tp, n)
	tx.records = append(tx.records, value)
	t.sim.model.transactionOf[value] = tx
	options := record.DefaultBatchOptions()
	options.Producer, options.Sequence, options.Transactional = t.producer, t.sequences[tp], true
	t.sequences[tp]++
	builder := record.NewBuilder(options)
	builder.Add(t.sim.world.Now().UnixMilli(), []byte(recordKey(value)), []byte(value))
	t.produce(tx, tp, value, builder.Build())
}

// produce sends a batch. It retries until the request succeeds or fails with a non-retriable error.
func (t *transactor) produce(tx *transaction, tp kafka.TopicPartition, value string, batch record.Batch) {
	request := kmsg.NewPtrProduceRequest()
	request.TransactionID, request.Acks, request.TimeoutMillis = kmsg.StringPtr(t.name), -1, 5000
	part := kmsg.NewProduceRequestTopicPartition()
	part.Partition, part.Records = tp.Partition, slices.Clone(batch)
	topic := kmsg.NewProduceRequestTopic()
	topic.Topic, topic.TopicID, topic.Partitions = tp.Topic, t.sim.model.topics[tp.Topic].id, append(topic.Partitions, part)
	request.Topics = append(request.Topics, topic)
	version := int16(9 + t.sim.rand.IntN(3))
	if t.version >= 2 {
		version = int16(12 + t.sim.rand.IntN(2))
	}
	t.call(t.sim.leader(tp), request, version, func(r kmsg.Response) {
		code := kafka.NetworkException
		if response, ok := r.(*kmsg.ProduceResponse); ok {
			result := &response.Topics[0].Partitions[0]
			if code = kafka.ErrorCode(result.ErrorCode); code == kafka.None {
				t.sim.model.acknowledge(t.sim.model.partition(tp), true, result.BaseOffset, []string{value})
			}
		}
		switch {
		case code == kafka.None:
			t.written(tx)
		case retriable(code) || tooFewBrokers(code) || code == kafka.ConcurrentTransactions:
			t.retry(func() { t.produce(tx, tp, value, batch) })
		default:
			t.lost(tx, code, "Produce")
		}
	})
}

// commitOffset commits the transaction's number as an offset.
func (t *transactor) commitOffset(tx *transaction) {
	if tx.failed {
		return // a retry would carry the new epoch, and so become part of the next transaction
	}
	request := kmsg.NewPtrTxnOffsetCommitRequest()
	request.TransactionalID, request.Group, request.ProducerID, request.ProducerEpoch = t.name, t.name, t.producer.ID, t.producer.Epoch
	request.Generation = -1
	part := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	part.Offset, part.LeaderEpoch = int64(tx.number), -1
	topic := kmsg.NewTxnOffsetCommitRequestTopic()
	topic.Topic, topic.Partitions = "plain", append(topic.Partitions, part)
	request.Topics = append(request.Topics, topic)
	commit := func() {
		version := int16(3)
		if t.version >= 2 {
			version = 5
		}
		t.call(t.sim.coordinator(t.name), request, version, func(r kmsg.Response) {
			code := kafka.NetworkException
			if response, ok := r.(*kmsg.TxnOffsetCommitResponse); ok {
				code = kafka.ErrorCode(response.Topics[0].Partitions[0].ErrorCode)
			}
			switch {
			case code == kafka.None:
				t.written(tx)
			case retriable(code) || code == kafka.ConcurrentTransactions:
				t.retry(func() { t.commitOffset(tx) })
			default:
				t.lost(tx, code, "TxnOffsetCommit")
			}
		})
	}
	if t.version >= 2 {
		commit()
		return
	}
	add := kmsg.NewPtrAddOffsetsToTxnRequest()
	add.TransactionalID, add.ProducerID, add.ProducerEpoch, add.Group = t.name, t.producer.ID, t.producer.Epoch, t.name
	t.call(t.transactionCoordinator(), add, 3, func(r kmsg.Response) {
		code := kafka.NetworkException
		if response, ok := r.(*kmsg.AddOffsetsToTxnResponse); ok {
			code = kafka.ErrorCode(response.ErrorCode)
		}
		switch {
		case code == kafka.None:
			commit()
		case retriable(code) || code == kafka.ConcurrentTransactions:
			t.retry(func() { t.commitOffset(tx) })
		default:
			t.lost(tx, code, "AddOffsetsToTxn")
		}
	})
}

// lost handles an error after which the transaction can only be aborted. The producer needs a new epoch.
func (t *transactor) lost(tx *transaction, code kafka.ErrorCode, request string) {
	switch code {
	case kafka.InvalidProducerEpoch, kafka.ProducerFenced, kafka.InvalidTxnState, kafka.TransactionAbortable, kafka.InvalidProducerIDMapping:
		mayTimeOut := t.timeout < time.Minute || t.sim.faults["clock jump"] > 0
		t.sim.expect(mayTimeOut, "%s: %s in transaction %d: %v, although the transaction cannot have timed out", t.name, request, tx.number, code)
	case kafka.OutOfOrderSequenceNumber: // an earlier batch was rejected
	default:
		t.expectError(code.Code(), "%s", request)
	}
	if tx == t.current && !tx.failed {
		tx.failed = true
		t.sim.count("transactions lost", 1)
		t.initialize()
	}
}

// written counts a successful request, and ends the transaction once all of its requests have succeeded.
func (t *transactor) written(tx *transaction) {
	if tx.missing--; tx.missing > 0 || tx.failed {
		return
	}
	commit := t.sim.rand.IntN(3) > 0
	if commit {
		tx.outcome = committing
		if tx.offset {
			t.offset().sent = int64(tx.number)
		}
	}
	t.sim.after(t.sim.between(0, 100*ms), func() { t.finish(tx, commit) })
}

// finish ends the transaction. It retries until the request succeeds or fails with a non-retriable error.
func (t *transactor) finish(tx *transaction, commit bool) {
	request := kmsg.NewPtrEndTxnRequest()
	request.TransactionalID, request.ProducerID, request.ProducerEpoch, request.Commit = t.name, t.producer.ID, t.producer.Epoch, commit
	version := int16(3)
	if t.version >= 2 {
		version = 5
	}
	t.call(t.transactionCoordinator(), request, version, func(r kmsg.Response) {
		response, ok := r.(*kmsg.EndTxnResponse)
		if !ok {
			t.retry(func() { t.finish(tx, commit) })
			return
		}
		switch code := kafka.ErrorCode(response.ErrorCode); {
		case code == kafka.None:
			if t.version >= 2 {
				t.producer, t.sequences = kafka.Producer{ID: response.ProducerID, Epoch: response.ProducerEpoch}, map[kafka.TopicPartition]int32{}
			}
			if commit {
				t.end(committed)
			} else {
				t.end(aborted)
			}
			t.schedule()
		case retriable(code) || code == kafka.ConcurrentTransactions:
			t.retry(func() { t.finish(tx, commit) })
		default:
			t.lost(tx, code, "EndTxn")
		}
	})
}

// end stores the outcome of the current transaction in the model.
func (t *transactor) end(o outcome) {
	t.sim.count(map[outcome]string{committed: "transactions committed", aborted: "transactions aborted"}[o], 1)
	t.current.outcome = o
	if o == committed && t.current.offset {
		t.offset().acked = int64(t.current.number)
	}
	t.current = nil
}

// offset returns the model of the group's offset. Its value is the number of the last committed transaction that
// included an offset.
func (t *transactor) offset() *committedOffset {
	g := t.sim.model.group(t.name)
	g.transactional = true
	return g.offset(0)
}

// committedReader reads the topic "transactions" with isolation.level=read_committed. It sends separate requests for
// each partition.
type committedReader struct {
	*client
	next map[kafka.TopicPartition]int64
	seen map[string]bool // the records that were read
}

func newCommittedReader(s *simulation, partitions []kafka.TopicPartition) *committedReader {
	r := &committedReader{client: newClient(s, "committed-reader"), next: map[kafka.TopicPartition]int64{}, seen: map[string]bool{}}
	for _, tp := range partitions {
		r.next[tp] = 0
	}
	return r
}

// idle reports whether the reader has seen the records of all committed transactions.
func (r *committedReader) idle() bool { return r.unseen() == "" }

// unseen describes a record from a committed transaction that the reader has not seen, or returns "".
func (r *committedReader) unseen() string {
	for _, tx := range r.sim.model.transactions {
		for _, value := range tx.records {
			if tx.outcome == committed && !r.seen[value] {
				return fmt.Sprintf("%s has not seen %.40q of transaction %d", r.name, value, tx.number)
			}
		}
	}
	return ""
}

func (r *committedReader) start() {
	if !r.sim.model.topicExists("transactions") {
		r.retry(r.start)
		return
	}
	for _, tp := range slices.SortedFunc(maps.Keys(r.next), kafka.TopicPartition.Compare) {
		r.fetch(tp)
	}
}

func (r *committedReader) fetch(tp kafka.TopicPartition) {
	request := kmsg.NewPtrFetchRequest()
	request.ReplicaID, request.SessionEpoch, request.IsolationLevel = -1, -1, 1
	request.MaxWaitMillis, request.MinBytes, request.MaxBytes = 300, 1, int32(100+r.sim.rand.IntN(5000))
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.FetchOffset, part.CurrentLeaderEpoch, part.PartitionMaxBytes = tp.Partition, r.next[tp], -1, request.MaxBytes
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic, topic.Partitions = tp.Topic, append(topic.Partitions, part)
	request.Topics = append(request.Topics, topic)
	r.call(r.sim.leader(tp), request, 11, func(resp kmsg.Response) {
		if response, ok := resp.(*kmsg.FetchResponse); ok && len(response.Topics) > 0 {
			if result := &response.Topics[0].Partitions[0]; result.ErrorCode == 0 {
				r.read(tp, result)
			} else {
				r.expectError(result.ErrorCode, "Fetch of %s", tp)
			}
		}
		r.sim.after(r.sim.between(ms, 50*ms), func() { r.fetch(tp) })
	})
}

// read drops records from aborted transactions, as a Kafka consumer does, and checks the rest.
func (r *committedReader) read(tp kafka.TopicPartition, result *kmsg.FetchResponseTopicPartition) {
	pending := slices.Clone(result.AbortedTransactions)
	slices.SortFunc(pending, func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return cmp.Compare(a.FirstOffset, b.FirstOffset)
	})
	skip := map[int64]bool{}
	_ = record.Split(result.RecordBatches, func(b record.Batch) error {
		for len(pending) > 0 && pending[0].FirstOffset <= b.LastOffset() {
			skip[pending[0].ProducerID] = true
			pending = pending[1:]
		}
		id := b.Producer().ID
		switch {
		case b.LastOffset() < r.next[tp]:
			return nil
		case b.Control():
			delete(skip, id)
		case !skip[id]:
			_ = b.Records(record.Decompression{MaxBytes: 1 << 20}, func(one record.Record) error {
				r.checkRecord(tp, one.Offset, string(one.Value))
				return nil
			})
		}
		r.next[tp] = b.LastOffset() + 1
		return nil
	})
}

// checkRecord checks a record that the reader receives.
func (r *committedReader) checkRecord(tp kafka.TopicPartition, offset int64, value string) {
	tx := r.sim.model.transactionOf[value]
	r.sim.expect(tx != nil, "%s: %s has a record at offset %d that no transaction wrote: %.40q", r.name, tp, offset, value)
	r.sim.expect(tx.outcome == committing || tx.outcome == committed,
		"%s: got the record at offset %d of %s, but transaction %d of %s was not committed", r.name, offset, tp, tx.number, tx.name)
	r.sim.expect(!r.seen[value], "%s: %s has the record at offset %d twice: %.40q", r.name, tp, offset, value)
	r.seen[value] = true
	r.sim.count("committed records read", 1)
}
