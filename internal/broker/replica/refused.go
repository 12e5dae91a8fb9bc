package replica

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// refusedBatches keeps the batches of idempotent producers in order after one of them was refused for a temporary
// reason: the log was not open yet, the disk was full, or too few replicas were in sync.
//
// An idempotent producer has several batches in flight. If the first is refused and the second accepted, the first can
// no longer be written. The log does not always notice the gap: it accepts any sequence number from an unknown
// producer, because that producer's state may simply have expired. refusedBatches therefore remembers, for each
// producer, the first batch that was refused and has not been resent. All batches after it are refused as well.
//
// A partition refuses these later batches with the same error as the first one, as Kafka does while the cause persists.
// OUT_OF_ORDER_SEQUENCE_NUMBER would be wrong: librdkafka then either starts a new epoch, in which it may write records
// a second time, or gives up.
//
// Each partition has a refusedBatches for the batches that it refuses, keyed by producer id. Connection.followsRefused
// covers the batches for partitions that the node does not have.
type refusedBatches struct {
	rt    loop.Runtime
	limit int
	byKey map[int64]refusedBatch
}

type refusedBatch struct {
	producerEpoch int16
	sequence      int32
	leaderEpoch   int32 // the leader epoch in which the batch was refused
	code          kafka.ErrorCode
	refusedAt     time.Time
}

const (
	// maxRefusedBatches and maxRefusedOnConnection limit how many refused batches a partition and a connection
	// remember, respectively. When the limit is reached, all remembered batches are forgotten. Batches can then be
	// written out of order, but only for producers that the log has no state for.
	maxRefusedBatches      = 10_000
	maxRefusedOnConnection = 100
	// refusedLifetime is how long a refused batch is remembered. It exceeds the time that producers spend retrying a
	// batch (delivery.timeout.ms, 2 minutes by default). If a producer has not resent the batch by then, it never will,
	// so the batch must not block later ones.
	refusedLifetime = 5 * time.Minute
)

// add remembers a refused batch.
func (r *refusedBatches) add(key int64, batch record.Batch, leaderEpoch int32, code kafka.ErrorCode) {
	producer := batch.Producer()
	if producer.ID < 0 || batch.Control() {
		return
	}
	old, known := r.byKey[key]
	if known && old.producerEpoch == producer.Epoch && old.sequence <= batch.BaseSequence() && old.leaderEpoch == leaderEpoch {
		return
	}
	if r.byKey == nil || len(r.byKey) >= r.limit {
		r.byKey = map[int64]refusedBatch{}
	}
	r.byKey[key] = refusedBatch{producer.Epoch, batch.BaseSequence(), leaderEpoch, code, r.rt.Now()}
}

// check returns the error for a batch that follows a refused one, or kafka.None if it may be appended. logKnows reports
// whether the log has batches from the producer. If it does, and the leader epoch has changed since the refusal, the
// log alone decides which sequence number comes next, because the log may now contain batches that this node refused
// and another leader accepted.
func (r *refusedBatches) check(key int64, batch record.Batch, leaderEpoch int32, logKnows bool) kafka.ErrorCode {
	old, refused := r.byKey[key]
	if !refused || batch.Control() { // markers have no sequence numbers
		return kafka.None
	}
	logDecides := logKnows && old.leaderEpoch != leaderEpoch
	expired := r.rt.Now().Sub(old.refusedAt) > refusedLifetime
	if !logDecides && !expired && old.producerEpoch == batch.Producer().Epoch && batch.BaseSequence() > old.sequence {
		return old.code
	}
	delete(r.byKey, key)
	return kafka.None
}

// written is called on a follower for each batch that it copies from the leader. If this is the refused batch or a
// later one, the producer has resent the refused batch to the current leader. The refusal must be forgotten right away:
// by the time this node leads again, the resent batch may have been deleted from the log, and nothing would show that
// it was written.
func (r *refusedBatches) written(key int64, batch record.Batch) {
	old, refused := r.byKey[key]
	if epoch := batch.Producer().Epoch; refused && (epoch > old.producerEpoch || epoch == old.producerEpoch && batch.LastSequence() >= old.sequence) {
		delete(r.byKey, key)
	}
}

// forgetAll forgets all refusals. A follower calls it when it skips records that the leader has already deleted,
// because those records may include batches that were refused here and then resent.
func (r *refusedBatches) forgetAll() { clear(r.byKey) }

// refuse refuses a batch for a temporary reason, and remembers it. The partition's lock is held.
func (p *Partition) refuse(s *Staged, code kafka.ErrorCode, done *completions) {
	p.refused.add(s.Batch.Producer().ID, s.Batch, p.leaderEpoch, code)
	s.refuse(code)
	done.addBatch(s)
}

// reject refuses a batch for a reason that is not temporary, such as a wrong sequence number or an ended transaction.
// The partition's lock is held.
func (p *Partition) reject(s *Staged, code kafka.ErrorCode, done *completions) {
	s.epoch = p.leaderEpoch
	s.refuse(code)
	done.addBatch(s)
}

// refuseSome refuses two kinds of batches: those whose validation is still undecided (see record.ValidationResult), and
// those that may follow a refused batch from the same producer. It returns the remaining batches. The partition's lock is
// held.
func (p *Partition) refuseSome(log *storage.Log, batches []*Staged, appends []*storage.Append, done *completions) ([]*Staged, []*storage.Append) {
	kept, keptAppends := batches[:0], appends[:0]
	for _, s := range batches {
		if p.mayHaveOvertaken(log, s, kept) {
			p.refuse(s, kafka.NotLeaderOrFollower, done)
			continue
		}
		producer := s.Batch.Producer().ID
		if _, refused := p.refused.byKey[producer]; refused && !s.Batch.Control() && log.ProducerTable().InSequence(s.Batch) {
			// The refused batch may have been a copy of one in the log. Once an earlier attempt is acknowledged, the
			// producer does not send it again.
			delete(p.refused.byKey, producer)
		}
		if code := p.refused.check(producer, s.Batch, p.leaderEpoch, log.ProducerTable().HasBatches(producer)); code != kafka.None {
			s.refuse(code)
			done.addBatch(s)
			continue
		}
		if s.undecided {
			p.refuse(s, kafka.RequestTimedOut, done)
			continue
		}
		kept, keptAppends = append(kept, s), append(keptAppends, &s.Append)
	}
	return kept, keptAppends
}

// mayHaveOvertaken reports whether a producer's first batch in a topic continues its sequence in a deleted one. Earlier batches
// may still be on their way to the old leader, and could never be written after this one. One refusal makes the producer resend
// from its oldest batch. accepted has the batches that will be written before s. The partition's lock is held.
func (p *Partition) mayHaveOvertaken(log *storage.Log, s *Staged, accepted []*Staged) bool {
	producer := s.Batch.Producer().ID
	continues := producer >= 0 && s.Batch.BaseSequence() > 0 && !s.Batch.Transactional()
	if !continues || !p.Settings().Succeeds || log.ProducerTable().HasBatches(producer) {
		return false
	}
	_, wasRefused := p.refused.byKey[producer]
	return !wasRefused && !slices.ContainsFunc(accepted, func(other *Staged) bool { return other.Batch.Producer().ID == producer })
}
