package replica

import (
	"hash/crc32"
	"math"
	"slices"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/isr"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// This file fills a closed partition with batches that have their offsets already. See Settings.Closed.

var errOpen = kafka.Errorf(kafka.PolicyViolation, "the topic takes no more copied batches")

// ErrOpening makes producers wait for the end of a promotion. Every client retries its code.
var ErrOpening = kafka.Errorf(kafka.NotEnoughReplicas, "the topic's link is being promoted")

// CheckedBatches splits batches that come from outside, and checks what the log relies on.
func CheckedBatches(data []byte) (batches []record.Batch, err error) {
	err = record.Split(data, func(b record.Batch) error {
		if b.Magic() != record.Magic || b.CRC() != b.ComputeCRC() || b.BaseOffset() < 0 || b.LastOffset()+1 <= b.BaseOffset() {
			return kafka.Errorf(kafka.CorruptMessage, "the batch at offset %d is corrupt", b.BaseOffset())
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
	case p.settings.Load().Closed == nil || p.settings.Load().Link.Sealed():
		return errOpen
	case log.End() < from:
		return kafka.Errorf(kafka.OffsetOutOfRange, "%s has lost the offsets %d to %d", p.TopicPartition, log.End(), from-1)
	}
	return p.appendImported(log, slices.DeleteFunc(batches, func(b record.Batch) bool { return b.LastOffset() < log.End() }), &done)
}

func (p *Partition) appendImported(log *storage.Log, batches []record.Batch, done *completions) error {
	for _, b := range batches {
		b.SetLeaderEpoch(p.leaderEpoch)
		p.traffic.BatchesIn.Add(1)
		p.traffic.RecordsIn.Add(int64(b.Count()))
		p.clientBytes.Add(int64(len(b)))
		p.traffic.BytesIn.Add(int64(len(b)))
		p.density.add(b)
	}
	if len(batches) > 0 && p.manager.OnImport != nil {
		p.manager.OnImport(p.TopicID)
	}
	err := log.AppendAsFollower(p.manager.now(), batches)
	log.Directory().Flush(log)
	p.parked.wakeFollowers(done)
	p.advance(log, done)
	return err
}

// refuseClosed answers the batches for a closed partition. A marker succeeds without taking an offset: its transaction has
// written nothing here.
func (p *Partition) refuseClosed(why *kafka.Error, batches []*Staged, done *completions) {
	for _, s := range batches {
		if !s.Batch.Control() {
			if why == ErrOpening {
				p.refused.add(s.Batch.Producer().ID, s.Batch, p.leaderEpoch, why.Code)
			}
			s.refuse(why.Code)
			s.Message = why.Message
		}
		done.addBatch(s)
	}
}

// Imported is the state of a linked partition.
type Imported struct {
	Start, End int64 `json:",omitempty"` // of the committed records
	// Open and Producers are some of the producers that have an open transaction, and that have written in the last minute.
	Open, Producers []int64 `json:",omitempty"`
	// Settled is set if the partition is sealed, and all replicas that could lead have exactly this log.
	Settled bool  `json:",omitempty"`
	Aborted int64 `json:",omitempty"` // the markers of a failover, which end the log
}

// failoverEpoch is the coordinator epoch of the markers that a failover writes. The copy of a topic that has failed over
// has such markers too, so it depends on the topic's id.
func failoverEpoch(topic kafka.TopicID) int32 {
	return math.MaxInt32 - int32(crc32.ChecksumIEEE(topic[:])>>2)
}

// Imported returns the state of a linked partition. During a failover, it first aborts the open transactions.
func (p *Partition) Imported(epoch int32) (s Imported, err error) {
	const most = 5
	var done completions
	defer done.run()
	p.mu.Lock()
	defer p.mu.Unlock()
	if code := p.leads(epoch); code != kafka.None {
		return s, code
	}
	log, settings, now := p.log.Load(), p.settings.Load(), p.manager.now()
	var markers []record.Batch
	for _, producer := range log.Producers() {
		switch open := producer.TxnStartOffset >= 0; {
		case open && settings.Link == wire.FailingOver:
			options := record.DefaultBatchOptions()
			options.Producer, options.BaseOffset = producer.Producer, log.End()+int64(len(markers))
			markers = append(markers, record.NewMarkerBatch(options, record.Marker{CoordinatorEpoch: failoverEpoch(p.TopicID)}, now))
		case open && len(s.Open) < most:
			s.Open = append(s.Open, producer.ID)
		case producer.CoordinatorEpoch == failoverEpoch(p.TopicID) && settings.Link == wire.FailingOver:
			s.Aborted++
		}
		if now-producer.LastTimestamp < 60_000 && len(s.Producers) < most {
			s.Producers = append(s.Producers, producer.ID)
		}
	}
	s.Start, s.End = p.LogStart(), p.watermark.Load()
	s.Aborted = max(s.Aborted-(log.End()-s.End), 0) // without those that are not committed yet
	if len(markers) > 0 {
		return s, p.appendImported(log, markers, &done)
	}
	s.Settled = settings.Link.Sealed() && s.End == log.End() && !p.underMinInSync()
	p.lead.Maximal(func(f *isr.Follower) { s.Settled = s.Settled && f.Fetched && f.Held(settings.Memory) == s.End })
	return s, nil
}

// readStored reads the batches as they are stored, for a link.
func (p *Partition) readStored(r *FetchRequest, log *storage.Log, want *FetchPartition, result *wire.FetchResult, maxBytes int, limit int64, atLeastOne bool) {
	p.eraser.NoteLink()
	if p.sendRange(r, log, want, result, maxBytes, limit, atLeastOne); result.Size() > 0 || result.Error != kafka.None {
		return
	}
	rest, _, err := p.Read(want.Offset, 1, limit, true, false)
	if rest.Release(); err == nil && rest.File == nil { // compaction has removed the last batches, and the copy must end here too
		gap := record.EmptyBatch(limit - 1)
		result.Records = wireRange(storage.Range{File: vfs.NewBuffer(gap), Size: len(gap)})
	}
}
