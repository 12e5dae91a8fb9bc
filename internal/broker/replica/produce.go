package replica

import (
	"slices"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/keys"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// Produce is one produce request. Callers reuse the object for later requests, so that producing does not allocate.
type Produce struct {
	Acks        int16
	TimeoutMs   int32
	Transaction Transaction
	// Batches contains one batch for each partition of the request, in request order.
	Batches []Staged
	// Done is called once, from any goroutine, when every batch has its result. The object may then be reused.
	Done func()
	// WantsRetries is set if Done takes care of each Staged.Retry.
	WantsRetries bool

	left     atomic.Int32 // the number of batches that have no result yet
	serial   uint64       // counts the uses of this object
	deadline deadline
}

// Staged is a produce request's batch for one partition, and its result.
type Staged struct {
	storage.Append
	Topic    int   // index of the topic in the request
	Number   int32 // the partition number
	LogStart int64 // -1 on error
	Message  string
	Records  []record.RecordError
	Conflict bool   // a condition does not hold
	Oversize int32  // the size of a batch that exceeds max.message.bytes; otherwise 0
	Retry    *Retry // nil unless the batch is a duplicate that should be compared
	// Expiring is set in a sample of the batches that retention will soon delete. Timestamp is the batch's largest.
	Expiring             bool
	Timestamp, ArrivalMs int64
	// AppendedRecords and AppendedBytes are 0 unless this request has added the batch to the log.
	AppendedRecords, AppendedBytes int32
	keys                           *keys.Append // nil unless the topic has a key index
	partition                      *Partition
	request                        *Produce
	order                          int   // position among the connection's staged batches
	epoch                          int32 // the leader epoch in which the log refused the batch
	confirmed                      bool  // the transaction coordinator has confirmed the batch's transaction
	replicated                     bool  // the last replica to store the batch was a follower, not the leader
	undecided                      bool  // it is not known yet whether the topic accepts the records; see record.ValidationResult.Undecided
}

// StillRefused reports whether this node has led the partition ever since the log refused the batch. If it has, the
// refusal is still valid.
func (s *Staged) StillRefused() bool {
	p := s.partition
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leads(-1) == kafka.None && p.leaderEpoch == s.epoch
}

// Begin prepares the object for a request with the given number of partitions. The caller then calls Stage or Refuse
// for each of them, and passes the request to Connection.Produce.
func (r *Produce) Begin(acks int16, timeoutMs int32, partitions int) {
	r.Acks, r.TimeoutMs, r.Transaction = acks, timeoutMs, Transaction{}
	r.serial++
	r.Batches = slices.Grow(r.Batches[:0], partitions)
}

func (r *Produce) add(topic int, number int32) *Staged {
	r.Batches = append(r.Batches, Staged{})
	s := &r.Batches[len(r.Batches)-1]
	s.Topic, s.Number, s.request = topic, number, r
	return s
}

// Refuse sets an error as the result for one partition.
func (r *Produce) Refuse(topic int, number int32, code kafka.ErrorCode, message string) {
	s := r.add(topic, number)
	s.refuse(code)
	s.Message = message
}

// Stage validates the batch for one partition. If it is valid, the next Connection.Flush appends it.
func (r *Produce) Stage(topic int, p *Partition, batch record.Batch, nowMs int64) {
	s := r.add(topic, p.TopicPartition.Partition)
	s.ArrivalMs = nowMs
	verdict := p.check(batch, nowMs)
	if verdict.Untimely && !p.manager.trusts(nowMs) {
		// The partition refuses it with a retriable error, and keeps the producer's later batches from overtaking it.
		s.Batch, s.partition, s.undecided, s.Message = batch, p, true, doubtfulClock
		return
	}
	if verdict.Code != kafka.None {
		s.refuse(verdict.Code)
		s.Message, s.Records = verdict.Message, verdict.RecordErrors
		if len(batch) > p.Settings().Limits.MaxBytes {
			s.Oversize = int32(len(batch))
		}
		return
	}
	s.Batch, s.Early, s.partition, s.undecided = verdict.Batch, r.Acks != -1, p, verdict.Undecided
	if p.settings.Load().Limits.Keyed && !p.prepareKeys(s, p.manager.Directory().Decompression()) {
		s.partition = nil
	}
}

func (s *Staged) refuse(code kafka.ErrorCode) {
	if s.Err = code; s.Conflict { // the rival record may be lost
		s.Conflict, s.Message, s.Records = false, "", nil
	}
	s.BaseOffset, s.LastOffset, s.AppendTime, s.LogStart = -1, -1, -1, -1
}

// complete counts one more batch as done. After the last one, it has the workers call Done, or does so itself if they are nil.
func (r *Produce) complete(workers *loop.Pool) {
	if r.left.Add(-1) == 0 {
		workers.Do((*completedProduce)(r))
	}
}

// completedProduce is the job of responding to a request.
type completedProduce Produce

func (r *completedProduce) Run() {
	r.deadline.cancel(r.Batches)
	r.Done()
}

// compare orders partitions by topic name, partition number and topic id.
func (p *Partition) compare(other *Partition) int {
	if c := p.TopicPartition.Compare(other.TopicPartition); c != 0 {
		return c
	}
	return slices.Compare(p.TopicID[:], other.TopicID[:])
}
