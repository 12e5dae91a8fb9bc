package replica

import (
	"maps"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// Transaction verification (KIP-890)
//
// A transactional batch can arrive late, for example after its transaction has timed out and was aborted. If it were
// written, it would open a transaction that never ends, and no read_committed consumer would get past it. Therefore,
// before a batch opens a transaction in a partition, the leader asks the transaction coordinator whether the producer
// has a transaction that includes the partition. The partition holds the batch until the coordinator answers.
//
// A producer does not wait for the response before it sends more batches. The partition holds these batches as well, so
// that they are not written before the first one. If a marker arrives before the coordinator's answer, the answer may
// be about the transaction that the marker has ended. The partition then refuses the batches, unless the marker's epoch
// shows that the marker belongs to an earlier transaction.

// Transaction describes the transaction of a produce request.
type Transaction struct {
	ID string // the transactional id; empty for none
	// Add is set if the broker has to add partitions to the transaction. Clients did this themselves before transaction
	// version 2.
	Add bool
	// Abortable is set if the client understands TRANSACTION_ABORTABLE.
	Abortable bool
}

// CheckTransaction returns an error unless the request's transactional batches have a transactional id and all come
// from the same producer.
func (r *Produce) CheckTransaction() kafka.ErrorCode {
	producer := int64(-1)
	for i := range r.Batches {
		s := &r.Batches[i]
		if s.partition == nil || !s.Batch.Transactional() {
			continue
		}
		id := s.Batch.Producer().ID
		switch {
		case r.Transaction.ID == "":
			return kafka.TransactionalIDAuthorizationFailed
		case producer >= 0 && id != producer:
			return kafka.InvalidProducerIDMapping
		}
		producer = id
	}
	return kafka.None
}

// RefuseAll sets an error as the result for all partitions.
func (r *Produce) RefuseAll(code kafka.ErrorCode) {
	for i := range r.Batches {
		r.Batches[i].refuse(code)
		r.Batches[i].partition = nil
	}
}

// heldBatches contains one producer's batches while they wait for the coordinator to confirm their transaction.
type heldBatches struct {
	batches     []*Staged
	leaderEpoch int32
	ended       bool // a marker has arrived that may have ended their transaction
}

// confirmation is a request to the transaction coordinator to confirm the transaction of held batches.
type confirmation struct {
	partition   *Partition
	held        *heldBatches
	transaction Transaction
	producer    kafka.Producer
}

func (c confirmation) ask() {
	p := c.partition
	p.manager.confirmTransaction(c.transaction.ID, c.producer, p.TopicPartition, c.transaction.Add, func(code kafka.ErrorCode) {
		if code == kafka.TransactionAbortable && !c.transaction.Abortable {
			code = kafka.InvalidTxnState
		}
		p.confirmed(c.producer, c.held, code)
	})
}

// holdUnconfirmed holds the batches that would open an unconfirmed transaction, and any later batches from the same
// producers. It rejects batches that are out of order, and returns all others. The partition's lock is held.
func (p *Partition) holdUnconfirmed(log *storage.Log, batches []*Staged, appends []*storage.Append, done *completions) ([]*Staged, []*storage.Append) {
	if p.manager.confirmTransaction == nil || len(p.held) == 0 && !slices.ContainsFunc(batches, func(s *Staged) bool { return s.request.Transaction.ID != "" }) {
		return batches, appends
	}
	kept, keptAppends := batches[:0], appends[:0]
	for _, s := range batches {
		producer, transaction := s.Batch.Producer(), s.request.Transaction
		held := p.held[producer.ID]
		switch {
		case s.Batch.Control():
			if held != nil && held.endedBy(producer.Epoch, s.TransactionVersion) {
				held.ended = true
			}
		case held != nil:
			held.add(s)
			continue
		case !s.Batch.Transactional() || s.confirmed || log.ProducerTable().InTransaction(s.Batch):
		case transaction.Add && s.Batch.BaseSequence() != 0 && !log.ProducerTable().HasBatches(producer.ID):
			p.reject(s, kafka.OutOfOrderSequenceNumber, done)
			continue
		default:
			held = &heldBatches{leaderEpoch: p.leaderEpoch}
			held.add(s)
			if p.held == nil {
				p.held = map[int64]*heldBatches{}
			}
			p.held[producer.ID] = held
			done.confirmations = append(done.confirmations, confirmation{p, held, transaction, producer})
			continue
		}
		kept, keptAppends = append(kept, s), append(keptAppends, &s.Append)
	}
	return kept, keptAppends
}

// add holds a copy of a batch, because the connection reuses the original's memory.
func (h *heldBatches) add(s *Staged) {
	s.Batch = slices.Clone(s.Batch)
	h.batches = append(h.batches, s)
}

// endedBy reports whether a marker may end the transaction of the held batches. If not, the marker belongs to an
// earlier transaction. With transaction version 2, a marker has the same epoch as the producer's next transaction, so
// batches with the marker's epoch belong to that next transaction.
func (h *heldBatches) endedBy(markerEpoch int16, version int8) bool {
	epoch := h.batches[0].Batch.Producer().Epoch
	return markerEpoch > epoch || markerEpoch == epoch && version < 2
}

// remove removes a batch, and reports whether it was there. By now, s may have been reused for a later request, which has
// a different serial number.
func (h *heldBatches) remove(s *Staged, serial uint64) bool {
	i := slices.Index(h.batches, s)
	if i < 0 || s.request.serial != serial {
		return false
	}
	h.batches = slices.Delete(h.batches, i, i+1)
	return true
}

// confirmed handles the coordinator's answer: it appends the held batches, or refuses them if code is an error. The
// answer applies to one producer epoch. For batches of other epochs, the partition asks again.
func (p *Partition) confirmed(producer kafka.Producer, held *heldBatches, code kafka.ErrorCode) {
	var done completions
	p.mu.Lock()
	if p.held[producer.ID] == held {
		delete(p.held, producer.ID)
	}
	switch {
	case code != kafka.None:
	case held.leaderEpoch != p.leaderEpoch:
		code = kafka.NotLeaderOrFollower // another leader may have written a marker meanwhile
	case held.ended:
		code = kafka.InvalidTxnState
	}
	var batches []*Staged
	var appends []*storage.Append
	for _, s := range held.batches {
		s.confirmed = s.Batch.Producer().Epoch == producer.Epoch
		switch {
		case code == kafka.None || !s.confirmed:
			batches, appends = append(batches, s), append(appends, &s.Append)
		case code == kafka.NotEnoughReplicas || code == kafka.ConcurrentTransactions || code == kafka.NotLeaderOrFollower:
			p.refuse(s, code, &done) // the producer will retry the batch
		default:
			p.reject(s, code, &done)
		}
	}
	if len(batches) > 0 {
		p.appendLocked(batches, appends, p.manager.now(), &done)
	}
	p.mu.Unlock()
	done.run()
}

// failHeld refuses all held batches. When the coordinator answers later, the answer has no effect. The partition's lock
// is held.
func (p *Partition) failHeld(code kafka.ErrorCode, done *completions) {
	for _, id := range slices.Sorted(maps.Keys(p.held)) {
		held := p.held[id]
		for _, s := range held.batches {
			p.refuse(s, code, done)
		}
		held.batches = nil
	}
	clear(p.held)
}

// MarkerTimeout is how long a marker may take to commit. It is shorter than the timeout of the coordinator's
// WriteTxnMarkers request. Otherwise one slow partition would delay the response, and the coordinator would resend all
// markers.
const MarkerTimeout = 3 * time.Second

// AppendMarker ends a producer's transaction in this partition. It calls done when the marker is committed, or with an
// error if that fails. version is the transaction version of the producer's client.
func (p *Partition) AppendMarker(producer kafka.Producer, m record.Marker, version int8, done func(kafka.ErrorCode)) {
	r := new(Produce)
	r.Done = func() { done(r.Batches[0].Err) }
	r.Begin(-1, int32(MarkerTimeout.Milliseconds()), 1)
	options := record.DefaultBatchOptions()
	options.Producer = producer
	s := r.add(0, p.TopicPartition.Partition)
	s.Batch, s.partition, s.TransactionVersion = record.NewMarkerBatch(options, m, p.manager.Stamp()), p, version
	c := Connection{manager: p.manager}
	c.Produce(r)
	c.Flush()
}
