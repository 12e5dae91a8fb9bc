package replica

import (
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// The special timestamps of ListOffsets.
const (
	LatestTimestamp          = -1
	EarliestTimestamp        = -2
	MaxTimestamp             = -3 // KIP-734
	EarliestLocalTimestamp   = -4 // KIP-405
	LatestTieredTimestamp    = -5 // KIP-1005
	EarliestPendingTimestamp = -6 // KIP-1023
)

// FoundOffset is the result of a lookup. All fields that do not apply are -1.
type FoundOffset struct {
	Offset, Timestamp int64
	LeaderEpoch       int32
}

var nothingFound = FoundOffset{-1, -1, -1}

// OffsetFor finds an offset by timestamp, or by one of the special timestamps. If the committed flag is set, it
// considers only records that read_committed consumers can read. It returns kafka.OffsetNotAvailable if a new leader
// does not know yet whether the offset is committed, and kafka.RequestTimedOut while the lookup waits for the bucket.
func (p *Partition) OffsetFor(timestamp int64, clientEpoch int32, committed bool) (FoundOffset, kafka.ErrorCode) {
	p.mu.Lock()
	code, epochStart, epoch := p.leads(clientEpoch), int64(0), p.leaderEpoch
	if p.lead != nil {
		epochStart = p.lead.EpochStart
	}
	p.mu.Unlock()
	if code != kafka.None {
		return nothingFound, code
	}
	log, end := p.log.Load(), p.watermark.Load()
	// A new leader does not know yet what was committed before its epoch. If it answered now, it could return a lower
	// offset than the previous leader did (KIP-207).
	lags := end < epochStart
	if committed {
		end = p.LastStableOffset()
	}
	switch timestamp {
	case LatestTimestamp:
		if lags {
			return nothingFound, kafka.OffsetNotAvailable
		}
		return FoundOffset{end, -1, epoch}, kafka.None
	case EarliestTimestamp, EarliestLocalTimestamp:
		start := log.LogStart()
		if v, ok := p.tiers.view(log); ok && timestamp == EarliestTimestamp {
			first, _ := v.Image.ObjectAt(v.Partition, v.Start)
			return FoundOffset{v.Start, -1, first.Epoch}, kafka.None
		}
		if earlier, ok := p.tiers.unlistedStart(); ok && earlier < start && timestamp == EarliestTimestamp {
			return FoundOffset{earlier, -1, -1}, kafka.None // a new consumer waits there
		}
		return FoundOffset{start, -1, log.EpochAt(start)}, kafka.None
	case LatestTieredTimestamp, EarliestPendingTimestamp:
		return p.tiers.offset(log, timestamp), kafka.None
	case kafka.PendingTimestamp:
		return p.pending()
	case MaxTimestamp:
		if lags {
			return nothingFound, kafka.OffsetNotAvailable
		}
		return offsetResult(p.tiers.searchTime(log, timestamp, end))
	}
	found, ok, err := p.tiers.searchTime(log, timestamp, end)
	if !ok && err == nil && lags {
		return nothingFound, kafka.OffsetNotAvailable
	}
	return offsetResult(found, ok, err)
}

func offsetResult(found storage.TimestampOffset, ok bool, err error) (FoundOffset, kafka.ErrorCode) {
	if err == tier.ErrPending {
		return nothingFound, kafka.RequestTimedOut
	}
	if err != nil {
		return nothingFound, kafka.AsErrorCode(err)
	}
	if !ok {
		return nothingFound, kafka.None
	}
	return FoundOffset{found.Offset, found.Timestamp, found.LeaderEpoch}, kafka.None
}

// RestoredEpoch is the lowest leader epoch of a partition that has been restored from the trash and opened.
//
// A consumer that keeps running has a position with an epoch of the deleted topic, and asks where that epoch ends. The restored
// batches have other epochs, so the usual answer would look like a truncation, and send the consumer back. Therefore the partition
// opens above all epochs of the deleted one, and all epochs from before its opening end there.
const RestoredEpoch = storage.RestoredEpoch

// EpochEnd returns the largest leader epoch that is not above the given one, and its end offset (KIP-101).
func (p *Partition) EpochEnd(epoch, clientEpoch int32) (found int32, end int64, code kafka.ErrorCode) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if code := p.leads(clientEpoch); code != kafka.None {
		return -1, -1, code
	}
	log := p.log.Load()
	if epoch == p.leaderEpoch {
		return epoch, log.End(), kafka.None
	}
	if epoch >= 0 && epoch < RestoredEpoch && p.leaderEpoch >= RestoredEpoch {
		_, end = log.EndOffsetForEpoch(RestoredEpoch - 1)
		return epoch, end, kafka.None
	}
	found, end = log.EndOffsetForEpoch(epoch)
	return found, end, kafka.None
}

// hasBatches reports whether the log is open and remembers a batch from the given idempotent producer.
func (p *Partition) hasBatches(id int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	log := p.log.Load()
	return log != nil && log.ProducerTable().HasBatches(id)
}

// Producers returns the idempotent producers that the log remembers. As in Kafka, the replica does not have to be the
// leader: a follower answers from its own log.
func (p *Partition) Producers() ([]storage.ActiveProducer, kafka.ErrorCode) {
	p.mu.Lock()
	defer p.mu.Unlock()
	log := p.log.Load()
	switch {
	case p.role == roleDeleted:
		return nil, kafka.UnknownTopicOrPartition
	case log == nil || log.Offline():
		return nil, kafka.KafkaStorageError
	}
	return log.Producers(), kafka.None
}
