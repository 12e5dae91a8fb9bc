package txn

import (
	"math"
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// transaction is the state of a transactional id: its producer, and its current or last transaction. Values are
// immutable: the methods below return the next state, or nil if there is nothing to write to the log.
//
// While a transaction is prepared (its outcome is decided, but its markers are still being written), requests that
// would change the state fail with CONCURRENT_TRANSACTIONS, and clients retry. Except for transaction.end, the methods
// that handle these requests check for a prepared transaction before they compare the client's producer with the
// current one. The order matters because the client may already be using its next producer id, which becomes the
// current id only when the transaction is complete. Such a client must not be fenced.
type transaction struct {
	state      state
	producer   kafka.Producer
	partitions []kafka.TopicPartition // sorted
	timeout    int32                  // in ms
	version    int16                  // the client's protocol version; see the constants below
	started    int64                  // Unix ms; -1 if no transaction has begun since the last InitProducerId
	updated    int64                  // Unix ms

	// previousID is the producer id before the latest state transition. nextID is the producer id that the client will
	// use after the current transaction; it is -1 unless the epoch is exhausted.
	previousID, nextID int64

	// lastEpoch is the epoch that the client used before the current one, or -1 if there is none. The coordinator uses
	// it to recognize retries. It is not in the log, so a client that retries a request against a new coordinator is
	// fenced, as in Kafka.
	lastEpoch int16
}

// Versions of the transaction protocol. They are the levels of Kafka's transaction.version feature. The coordinator
// derives them from request versions.
const (
	version0 int16 = 0
	version1 int16 = 1 // same as version0 from a client's point of view
	version2 int16 = 2 // the producer gets a new epoch after each transaction (KIP-890)
)

// maxEpoch is the highest epoch given to a client. After that, the transactional id rolls over to a new producer id.
// Epoch maxEpoch+1 is used only in markers.
const maxEpoch int16 = math.MaxInt16 - 1

func exhausted(epoch int16) bool { return epoch >= maxEpoch }

// newTransaction returns the state of a transactional id before its first InitProducerId request.
func newTransaction(producerID int64) *transaction {
	return &transaction{producer: kafka.Producer{ID: producerID, Epoch: -1}, previousID: -1, nextID: -1, lastEpoch: -1, started: -1}
}

// to returns a copy of t in the given state. Every transition starts from such a copy.
func (t *transaction) to(state state, now int64) *transaction {
	next := *t
	next.state, next.updated, next.previousID = state, now, t.producer.ID
	return &next
}

// initProducer bumps the epoch, or switches to the producer id newID if the epoch is exhausted. The parameter named
// given is the producer id and epoch that the client has used so far, or kafka.NoProducer. If a transaction is open,
// initProducer aborts it, and the client has to retry the request.
func (t *transaction) initProducer(given kafka.Producer, newID int64, timeout int32, now int64) (*transaction, kafka.ErrorCode) {
	again := given != kafka.NoProducer
	switch {
	case t.state.prepared():
		return nil, kafka.ConcurrentTransactions
	case again && !t.had(given):
		return nil, kafka.ProducerFenced
	case t.state == ongoing:
		return t.fence(newID, now), kafka.ConcurrentTransactions
	}
	next := t.to(empty, now)
	next.timeout, next.partitions, next.started = timeout, nil, -1
	current := t.producer.Epoch
	if again && given != t.producer && current != -1 { // a retry, which gets the same response
		next.previousID = t.previousID
		return next, kafka.None
	}
	if exhausted(current) {
		next.producer = kafka.Producer{ID: newID, Epoch: 0}
	} else {
		next.producer.Epoch++
	}
	next.lastEpoch = -1
	if again {
		next.lastEpoch = current
	}
	return next, kafka.None
}

// had reports whether the producer in an InitProducerId request is the current producer or the previous one. In the
// second case, the client has not received the response to its previous request. If that response contained a new
// producer id, the client still has the old id, whose epoch is exhausted. A new transactional id accepts any producer.
func (t *transaction) had(given kafka.Producer) bool {
	return t.producer.Epoch == -1 || given == t.producer ||
		given.Epoch == t.lastEpoch && (given.ID == t.producer.ID || given.ID == t.previousID && exhausted(given.Epoch))
}

// check returns an error unless the request comes from the current producer.
func (t *transaction) check(producer kafka.Producer) kafka.ErrorCode {
	switch {
	case producer.ID != t.producer.ID:
		return kafka.InvalidProducerIDMapping
	case producer.Epoch != t.producer.Epoch:
		return kafka.ProducerFenced
	}
	return kafka.None
}

// add adds partitions to the transaction, beginning a new transaction if none is open.
func (t *transaction) add(producer kafka.Producer, partitions []kafka.TopicPartition, version int16, now int64) (*transaction, kafka.ErrorCode) {
	if t.state.prepared() {
		return nil, kafka.ConcurrentTransactions
	}
	if code := t.check(producer); code != kafka.None {
		return nil, code
	}
	all := slices.Concat(t.partitions, partitions)
	slices.SortFunc(all, kafka.TopicPartition.Compare)
	all = slices.Compact(all)
	next := t.to(ongoing, now) // written even if no partition is new; see the comment on transaction.repeat
	next.partitions, next.version = all, version
	if t.state != ongoing {
		next.started = now
	}
	return next, kafka.None
}

// contains reports whether a partition is in the transaction.
func (t *transaction) contains(tp kafka.TopicPartition) bool {
	_, found := slices.BinarySearchFunc(t.partitions, tp, kafka.TopicPartition.Compare)
	return found
}

// verify returns an error unless a partition is in the producer's current transaction.
func (t *transaction) verify(producer kafka.Producer, tp kafka.TopicPartition) kafka.ErrorCode {
	if code := t.check(producer); code != kafka.None {
		return code
	}
	if t.state.prepared() {
		return kafka.ConcurrentTransactions
	}
	if !t.contains(tp) {
		return kafka.TransactionAbortable
	}
	return kafka.None
}

// end decides the outcome of the transaction for a client that keeps its epoch (versions 0 and 1).
func (t *transaction) end(producer kafka.Producer, commit bool, now int64) (*transaction, kafka.ErrorCode) {
	if code := t.check(producer); code != kafka.None {
		return nil, code
	}
	switch t.state {
	case prepareCommit, prepareAbort:
		return nil, kafka.ConcurrentTransactions
	case ongoing:
		next := t.to(prepare(commit), now)
		next.version = version1
		return next, kafka.None
	case prepare(commit).complete():
		return t.repeat(now), kafka.None
	}
	return nil, kafka.InvalidTxnState
}

// repeat returns the same state, for a request that looks like a retry. The coordinator writes this state again before
// it responds. The write acts as a check: it fails if another node has become the coordinator without this node
// noticing. Without the write, this node could mistake the outcome of an earlier transaction for that of the current
// one. Version 2 does not need this, because each transaction has its own epoch.
func (t *transaction) repeat(now int64) *transaction {
	next := *t
	next.updated = now
	return &next
}

// endAndBump decides the outcome of the transaction, and gives the producer a new epoch (version 2). If the epoch is
// exhausted, the producer gets newID as its new id instead, once the transaction is complete.
//
// A client can abort a transaction that has no partitions yet, while requests from partition leaders to add their
// partitions are still in flight. The new epoch makes those requests fail.
func (t *transaction) endAndBump(producer kafka.Producer, commit bool, newID int64, now int64) (*transaction, kafka.ErrorCode) {
	replaced := producer == kafka.Producer{ID: t.previousID, Epoch: maxEpoch} && t.producer.Epoch == 0
	repeated := replaced || producer == kafka.Producer{ID: t.producer.ID, Epoch: t.producer.Epoch - 1}
	finished := t.state == completeCommit || t.state == completeAbort
	switch {
	case t.state.prepared():
		return nil, kafka.ConcurrentTransactions
	case finished && repeated:
		if t.state == prepare(commit).complete() {
			return nil, kafka.None
		}
		return nil, kafka.InvalidTxnState
	case replaced:
		return nil, kafka.ProducerFenced
	}
	if code := t.check(producer); code != kafka.None {
		return nil, code
	}
	if commit && t.state != ongoing {
		return nil, kafka.InvalidTxnState
	}
	return t.bump(commit, newID, now), kafka.None
}

// fence aborts the transaction and fences its producer. If the epoch is exhausted, newID must be an unused producer id;
// otherwise it is ignored.
func (t *transaction) fence(newID int64, now int64) *transaction { return t.bump(false, newID, now) }

// bump decides the outcome of the transaction, and gives the producer its next epoch.
func (t *transaction) bump(commit bool, newID int64, now int64) *transaction {
	next := t.to(prepare(commit), now)
	next.version = version2
	next.lastEpoch, next.producer.Epoch = t.producer.Epoch, t.producer.Epoch+1
	if exhausted(t.producer.Epoch) {
		next.nextID = newID
	}
	if t.state != ongoing {
		next.started = now
	}
	return next
}

// complete ends a prepared transaction once its marker has been written to all partitions.
func (t *transaction) complete(now int64) *transaction {
	next := t.to(t.state.complete(), now)
	next.partitions, next.producer, next.nextID = nil, t.nextProducer(), -1
	return next
}

// nextProducer returns the producer that the client uses after a prepared transaction.
func (t *transaction) nextProducer() kafka.Producer {
	if t.nextID != -1 {
		return kafka.Producer{ID: t.nextID, Epoch: 0}
	}
	return t.producer
}
