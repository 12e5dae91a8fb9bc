package storage

import "github.com/gregorhq/gregor/internal/protocol/record"

const (
	// RestoredEpoch is the lowest leader epoch of a log that has been restored from the trash and opened.
	RestoredEpoch = OwnEpoch | 1<<29
	// ForeignProducers is set in the producer ids of restored batches. No cluster gives out such ids.
	ForeignProducers = 1 << 62
)

// restoredCopy returns the restored batch that a producer's first batch in a log repeats, or nil. A deletion fails the requests
// that wait for their replicas, but the trash has their batches, and their producers send them again. The timestamp must match
// too, because librdkafka starts its sequence numbers again for a partition that it has seen disappear.
func (p *ProducerTable) restoredCopy(b record.Batch) *producerBatch {
	producer := b.Producer()
	s := p.byID[producer.ID|ForeignProducers]
	if s == nil || s.epoch != producer.Epoch || b.Transactional() || p.HasBatches(producer.ID) {
		return nil
	}
	for i := range s.count {
		old := &s.batches[i]
		if old.firstSequence() == b.BaseSequence() && old.lastSequence == b.LastSequence() && old.timestamp == b.MaxTimestamp() {
			return old
		}
	}
	return nil
}
