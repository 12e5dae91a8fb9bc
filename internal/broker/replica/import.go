package replica

import (
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// This file fills a closed partition with batches that have their offsets already. See Settings.Closed.

var errOpen = kafka.Errorf(kafka.PolicyViolation, "the topic is open to producers")

// CheckedBatches splits batches that come from outside, and checks what the log relies on.
func CheckedBatches(data []byte) (batches []record.Batch, err error) {
	err = record.Split(data, func(b record.Batch) error {
		if b.Magic() != record.Magic || b.CRC() != b.ComputeCRC() || b.BaseOffset() < 0 || b.LastOffset()+1 <= b.BaseOffset() {
			return kafka.Errorf(kafka.CorruptMessage, "the batch at offset %d is damaged", b.BaseOffset())
		}
		batches = append(batches, b)
		return nil
	})
	return batches, err
}

// Import appends the batches that follow an offset, except those that the log has. It gives them this leader's epoch.
func (p *Partition) Import(epoch int32, from int64, batches []record.Batch) error {
	var done completions
	defer done.run()
	p.mu.Lock()
	defer p.mu.Unlock()
	log := p.log.Load()
	switch code := p.leads(epoch); {
	case code != kafka.None:
		return code
	case p.settings.Load().Closed == nil:
		return errOpen
	case log.End() < from:
		return kafka.Errorf(kafka.OffsetOutOfRange, "%s has lost the offsets %d to %d", p.TopicPartition, log.End(), from-1)
	}
	batches = slices.DeleteFunc(batches, func(b record.Batch) bool { return b.LastOffset() < log.End() })
	for _, b := range batches {
		b.SetLeaderEpoch(p.leaderEpoch)
		p.traffic.BatchesIn.Add(1)
		p.traffic.RecordsIn.Add(int64(b.Count()))
		p.traffic.BytesIn.Add(int64(len(b)))
	}
	err := log.AppendAsFollower(p.manager.now(), batches)
	log.Directory().Flush(log)
	done.fetches = append(done.fetches, p.parkedFollowers...)
	p.advance(log, &done)
	return err
}

// refuseClosed answers the batches for a closed partition. A marker succeeds without taking an offset: its transaction has
// written nothing here.
func refuseClosed(why *kafka.Error, batches []*Staged, done *completions) {
	for _, s := range batches {
		if !s.Batch.Control() {
			s.refuse(why.Code)
			s.Message = why.Message
		}
		done.addBatch(s)
	}
}
