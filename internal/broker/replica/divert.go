package replica

import (
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// Divert takes a batch that Stage has refused with INVALID_RECORD, and validates it again with record.Divert, which
// removes the invalid records and passes them to take. Divert returns a function that stages the remaining records, or
// nil if the batch must still be refused. Call that function with later=true if the removed records cannot be stored
// yet: the batch then fails with a retriable error, so that the producer sends it again.
func (s *Staged) Divert(p *Partition, batch record.Batch, nowMs int64, take func(record.Record, string) bool) (stage func(later bool)) {
	verdict := record.Divert(batch, &p.settings.Load().Limits, p.manager.Directory().Decompression(), nowMs, take)
	if verdict.Code != kafka.None {
		return nil
	}
	return func(later bool) {
		*s = Staged{Topic: s.Topic, Number: s.Number, request: s.request, partition: p, undecided: later || verdict.Undecided}
		s.Batch = verdict.Batch
	}
}

// Holds reports whether a batch is an idempotent producer's retry of one that has been appended.
func (p *Partition) Holds(batch record.Batch) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	log := p.log.Load()
	return log != nil && len(batch) >= record.HeaderSize && log.ProducerTable().Holds(batch)
}
