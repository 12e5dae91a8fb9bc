package storage

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// producerWindow is the number of recent batches that are remembered per producer: as many as a client may have in
// flight (KIP-98).
const producerWindow = 5

// ProducerTable is the state of the idempotent producers that write to a log. It is derived from the log alone, so all
// replicas have the same state, except that each of them expires producers at a slightly different time. Guarded by the
// partition's mutex.
type ProducerTable struct {
	byID    map[int64]*producerState
	undoLog []undoEntry // how to revert the staged batches if their write fails, oldest first
	// open holds the first offsets of all open transactions, in ascending order. ended holds the transactions whose
	// markers have been written but are not yet below the high watermark.
	open  []int64
	ended []endedTransaction
	era   int32 // see producereras.go

	// These times are those of producerLimit.now.
	now    time.Duration // of the current append; 0 while the table is being loaded
	oldest time.Duration // no producer was last seen before it
	excess int           // how many producers the log has gained since only the headroom is free
}

// abandon ends all open transactions. Their records have been deleted.
func (p *ProducerTable) abandon() {
	for _, s := range p.sorted() {
		p.undoLog = append(p.undoLog, undoEntry{s, *s, false})
		p.setFirstOffset(s, -1)
	}
}

type producerState struct {
	id               int64
	epoch            int16
	count            int8 // number of batches remembered
	batches          [producerWindow]producerBatch
	lastTimestamp    int64
	coordinatorEpoch int32         // coordinator epoch of the last marker
	txnFirstOffset   int64         // where the open transaction began; -1 if there is none
	seen             time.Duration // when it last wrote, or was loaded; see producerLimit.now
	appliedOffset    int64         // of its last batch or marker; a snapshot has only that of the batch
}

// producerBatch describes a batch in terms of its last record's sequence number and offset.
type producerBatch struct {
	lastSequence int32
	offsetDelta  int32
	lastOffset   int64
	timestamp    int64
}

func (b *producerBatch) firstSequence() int32 {
	return record.AddSequence(b.lastSequence, -b.offsetDelta)
}

type undoEntry struct {
	state   *producerState
	before  producerState
	created bool
}

func newProducers() *ProducerTable { return &ProducerTable{byID: map[int64]*producerState{}} }

// check validates a client's batch before the log assigns offsets to it (KIP-98, KIP-360). It returns nil and None if
// the batch can be written, the earlier copy if the batch is a duplicate, and an error code if the batch is out of
// order, from an old epoch, or outside the producer's open transaction.
func (p *ProducerTable) check(b record.Batch) (repeated *producerBatch, code kafka.ErrorCode) {
	producer, first, delta := b.Producer(), b.BaseSequence(), b.LastOffsetDelta()
	s := p.byID[producer.ID]
	if s == nil {
		return nil, kafka.None // unknown producer: its state may have expired
	}
	if producer.Epoch < s.epoch {
		return nil, kafka.InvalidProducerEpoch
	}
	if producer.Epoch > s.epoch {
		if first != 0 {
			return nil, kafka.OutOfOrderSequenceNumber
		}
	} else {
		last := record.AddSequence(first, delta)
		for i := range s.count {
			if b := &s.batches[i]; b.lastSequence == last && b.firstSequence() == first {
				return b, kafka.None
			}
		}
		if s.count > 0 && first != record.AddSequence(s.batches[s.count-1].lastSequence, 1) {
			return nil, kafka.OutOfOrderSequenceNumber
		}
	}
	if s.txnFirstOffset >= 0 && !b.Transactional() {
		return nil, kafka.InvalidTxnState
	}
	return nil, kafka.None
}

// checkCoordinator validates a batch that a coordinator on this node writes for a producer. Such a batch has no
// sequence number, so only its epoch is checked.
func (p *ProducerTable) checkCoordinator(producer kafka.Producer) kafka.ErrorCode {
	if s := p.byID[producer.ID]; s != nil && producer.Epoch < s.epoch {
		return kafka.InvalidProducerEpoch
	}
	return kafka.None
}

// clearUndo makes all changes so far permanent.
func (p *ProducerTable) clearUndo() { p.undoLog = p.undoLog[:0] }

// undo reverts all changes since clearUndo.
func (p *ProducerTable) undo() {
	for _, u := range slices.Backward(p.undoLog) {
		p.setFirstOffset(u.state, u.before.txnFirstOffset)
		if u.created {
			delete(p.byID, u.before.id)
		} else {
			*u.state = u.before
		}
	}
	p.clearUndo()
}

// apply updates the producer's state with a batch whose offsets are set. If the batch is a marker that ends a
// transaction, apply returns that transaction and true.
func (p *ProducerTable) apply(b record.Batch) (ended endedTransaction, ok bool) {
	producer := b.Producer()
	if p.enter(b.LeaderEpoch()); producer.ID < 0 {
		if b.Skips() {
			p.abandon()
		}
		return endedTransaction{}, false
	}
	s := p.byID[producer.ID]
	fresh := s == nil
	if fresh {
		s = &producerState{id: producer.ID, epoch: producer.Epoch, coordinatorEpoch: -1, txnFirstOffset: -1}
		p.byID[producer.ID] = s
	}
	p.undoLog = append(p.undoLog, undoEntry{s, *s, fresh})
	s.seen, s.appliedOffset = p.now, b.LastOffset()
	p.era = eraOf(b.LeaderEpoch()) // it falls if this replica has led without writing, and now fetches older batches
	if producer.Epoch != s.epoch {
		s.epoch, s.count = producer.Epoch, 0
	}
	if b.Control() {
		return p.endTransaction(s, b)
	}
	if b.Transactional() && s.txnFirstOffset < 0 {
		p.setFirstOffset(s, b.BaseOffset())
	}
	if s.count == producerWindow {
		copy(s.batches[:], s.batches[1:])
		s.count--
	}
	s.batches[s.count] = producerBatch{b.LastSequence(), b.LastOffsetDelta(), b.LastOffset(), b.MaxTimestamp()}
	s.count++
	s.lastTimestamp = b.MaxTimestamp()
	return endedTransaction{}, false
}

// replay is like apply, but for a batch that is already in the log. The undo method does not revert this change.
func (p *ProducerTable) replay(b record.Batch) (ended endedTransaction, ok bool) {
	if ended, ok = p.apply(b); ok {
		p.ended = append(p.ended, ended)
	}
	p.clearUndo()
	return ended, ok
}

// sorted returns the states sorted by producer id.
func (p *ProducerTable) sorted() []*producerState {
	list := make([]*producerState, 0, len(p.byID))
	for _, s := range p.byID { // any order
		list = append(list, s)
	}
	slices.SortFunc(list, func(a, b *producerState) int {
		if a.id < b.id {
			return -1
		}
		return 1
	})
	return list
}

// ActiveProducer is the state of a producer as DescribeProducers returns it.
type ActiveProducer struct {
	kafka.Producer
	LastSequence     int32
	LastTimestamp    int64
	CoordinatorEpoch int32 // -1 means none
	TxnStartOffset   int64 // -1 means none
}

// ProducerTable returns what the log remembers of its producers. The caller must hold the partition's mutex for as long
// as it uses the table.
func (l *Log) ProducerTable() *ProducerTable { return l.producers }

// HasBatches reports whether the log remembers a batch from the producer's current epoch, so that it can check the
// sequence number of the next one.
func (p *ProducerTable) HasBatches(producer int64) bool {
	s := p.byID[producer]
	return s != nil && s.count > 0
}

// InSequence reports whether a batch repeats or directly follows the batches that the log remembers from its producer.
func (p *ProducerTable) InSequence(b record.Batch) bool {
	_, code := p.check(b)
	return code == kafka.None && p.HasBatches(b.Producer().ID)
}

// Holds reports whether a batch repeats one that the log remembers.
func (p *ProducerTable) Holds(b record.Batch) bool {
	repeated, _ := p.check(b)
	return repeated != nil
}

// ProducerCount returns the number of idempotent producers that the log remembers. It may be called from any goroutine.
func (l *Log) ProducerCount() int64 { return l.counted.Load() }

// Producers returns the state of all idempotent producers, sorted by id. The caller must hold the
// partition's mutex.
func (l *Log) Producers() []ActiveProducer {
	var list []ActiveProducer
	for _, s := range l.producers.sorted() {
		list = append(list, s.active())
	}
	return list
}

// ExpireProducers drops the state of producers that have not written for ProducerExpirationMs. It uses the timestamps
// of their batches, so that all replicas drop the same producers. But it keeps one that may still retry, however old
// its records are. It returns the number of producers dropped. The caller must hold the partition's mutex.
func (l *Log) ExpireProducers(nowMs int64) (forgotten int) {
	limit := l.Options().ProducerExpirationMs
	now := l.dir.producers.now()
	for id, s := range l.producers.byID { // any order
		if s.lastTimestamp < 0 { // the time is unknown, so it counts from the first check
			s.lastTimestamp = nowMs
		}
		mayRetry := (now - s.seen).Milliseconds() < min(limit, RetryWindow.Milliseconds())
		if s.txnFirstOffset < 0 && !mayRetry && nowMs-s.lastTimestamp >= limit {
			delete(l.producers.byID, id)
			forgotten++
		}
	}
	l.snapshots.noteForgotten(forgotten)
	l.limitProducers()
	return forgotten
}

// lastOffset returns the offset of the producer's last record, or -1 if the log remembers none of its batches.
func (s *producerState) lastOffset() int64 {
	if s.count == 0 {
		return -1
	}
	return s.batches[s.count-1].lastOffset
}

// HighestID returns the highest id below limit among the log's producers, or -1.
func (p *ProducerTable) HighestID(limit int64) int64 {
	highest := int64(-1)
	for id := range p.byID { // any order
		if id < limit {
			highest = max(highest, id)
		}
	}
	return highest
}
