package replica

import (
	"cmp"
	"errors"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/broker/keys"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// maxConflicts limits the records that a refusal names.
const maxConflicts = 100

// prepareKeys reads a batch's keys and conditions, and searches the index's files for them. It needs no lock.
func (p *Partition) prepareKeys(s *Staged, gate *memory.Gate) bool {
	topic := p.manager.Image().TopicByID(p.TopicID)
	if topic == nil {
		s.refuse(kafka.UnknownTopicOrPartition)
		return false
	}
	parsed, at, err := keys.Parse(s.Batch, record.DecompressionFor(p.Settings().Limits.MaxBytes, gate), p.TopicID, s.Number, len(topic.Partitions))
	if errors.Is(err, keys.ErrPartitioner) {
		p.manager.indexer.WarnOfPartitioner(p.Topic)
	}
	if err != nil {
		s.refuse(kafka.InvalidRecord)
		s.Message, s.Records = err.Error(), []record.RecordError{{Index: at, Message: err.Error()}}
		return false
	}
	parsed.Index = p.Index()
	for i := 0; i < len(parsed.Conditions) && parsed.Index != nil; i++ {
		parsed.Conditions[i].Hint = parsed.Index.Prepare(parsed.Conditions[i].Key)
	}
	s.keys = parsed
	return true
}

// appendChecked appends the batches whose conditions hold, one by one, and returns them. The partition's lock is held.
func (p *Partition) appendChecked(log *storage.Log, batches []*Staged, now int64, done *completions) []*Staged {
	p.attachIndex()
	x, kept := p.Index(), batches[:0]
	for _, s := range batches {
		producer := s.Batch.Producer().ID
		if code := p.refused.check(producer, s.Batch, p.leaderEpoch, log.ProducerTable().HasBatches(producer)); code != kafka.None || x == nil {
			p.refuse(s, cmp.Or(code, kafka.KafkaStorageError), done)
			continue
		}
		if !s.Batch.Control() && log.ProducerTable().WouldWrite(s.Batch) && !p.admitKeys(x, s, done) {
			continue
		}
		seen := x.State()
		if log.AppendAsLeader(p.leaderEpoch, now, []*storage.Append{&s.Append}) != nil {
			p.refuse(s, s.Err, done) // at once, so that its producer's next batch is refused too
			continue
		}
		parsed := cmp.Or(s.keys, new(keys.Append))
		if kept = append(kept, s); s.Err == kafka.None && s.BaseOffset == seen.Next && !s.Duplicate && (p.manager.indexer.HasRoom() || len(parsed.Conditions) > 0) {
			x.Add(seen, s.BaseOffset, parsed.Entries, s.LastOffset+1)
		}
		s.keys = nil
	}
	return kept
}

// admitKeys reports whether a batch's conditions hold, and answers it otherwise.
func (p *Partition) admitKeys(x *keys.Index, s *Staged, done *completions) bool {
	if s.keys == nil && !p.prepareKeys(s, nil) { // the setting has just changed
		done.addBatch(s)
		return false
	}
	if len(s.keys.Conditions) == 0 {
		return true
	}
	r := keyReader{Partition: p, index: x, locked: true, writer: s.Batch.Producer().ID}
	err, end := r.catchUp(), x.Log.End()
	for i := 0; i < len(s.keys.Conditions) && err == nil && len(s.Records) < maxConflicts; i++ {
		c := &s.keys.Conditions[i]
		if r.key = c.Key; s.keys.Index != x {
			c.Hint = keys.Hint{}
		}
		version, open, failed := r.version(end, c.Hint)
		if err = failed; open || version != c.Expected {
			s.Records = append(s.Records, record.RecordError{Index: c.Record, Message: c.Conflict(version, open)})
		}
	}
	switch {
	case err == errMisplaced:
		s.refuse(kafka.InvalidRecord)
		s.Message = errMisplaced.Message
		s.Records = []record.RecordError{{Index: s.keys.Conditions[0].Record, Message: s.Message}}
		done.addBatch(s)
		return false
	case err != nil:
		p.manager.indexer.Wake()
		s.Records, s.Message = nil, "the key's version is not known yet: "+err.Error()
		p.refuse(s, kafka.NotEnoughReplicas, done) // every client retries it, and knows that nothing was written
		return false
	case len(s.Records) == 0:
		p.manager.Stats.ConditionalAppends.Add(int64(len(s.keys.Conditions)))
		return true
	}
	p.manager.Stats.Conflicts.Add(1)
	s.refuse(kafka.InvalidRecord)
	if s.epoch, s.Conflict, s.Message = p.leaderEpoch, true, s.Records[0].Message; s.request.Acks == -1 && end > p.watermark.Load() {
		p.waiting.add(s, end)
	} else {
		done.addBatch(s)
	}
	return false
}
