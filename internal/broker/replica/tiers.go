package replica

import (
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// tiers reads a partition's records from the log or from the bucket, whichever has them. It never takes the partition's
// lock.
type tiers struct {
	partition tieredPartition
	node      tieredNode
	clock     loop.Runtime
	remote    *Remote // nil without a bucket
}

// tieredPartition is what tiers needs of its partition.
type tieredPartition interface {
	tier.Waker
	ID() metadata.PartitionID
	Log() *storage.Log
	Settings() *Settings
	Tier() (list metadata.Tier, tiered bool)
}

// tieredNode is what tiers needs of its node.
type tieredNode interface {
	Image() *metadata.Image
	after(d time.Duration, f func()) (stop func())
}

// view returns the offsets that only the bucket has. ok is false if there are none.
func (t *tiers) view(log *storage.Log) (v tier.View, ok bool) {
	if !t.partition.Settings().Storage.Tiered {
		return v, false
	}
	end, image := log.LogStart(), t.node.Image()
	list := image.Tier(t.partition.ID())
	v = tier.View{Cache: t.remote.Cache, Image: image, Partition: t.partition.ID(), Start: list.Start, End: end, Reader: t.partition}
	return v, list.Objects > 0 && list.Start < end
}

// beforeLogStart returns the error for a consumer at an offset before LogStart. If the metadata is older than the first
// upload, the bucket may still have the records, and the consumer must not reset its position.
func (t *tiers) beforeLogStart(offset int64) kafka.ErrorCode {
	if start, ok := t.unlistedStart(); ok && offset >= start {
		return tier.ErrGap.Code
	}
	return kafka.OffsetOutOfRange
}

// unlistedStart returns the first offset that an adoption of the bucket may bring back, if there is one.
func (t *tiers) unlistedStart() (start int64, ok bool) {
	image, remote := t.node.Image(), t.remote
	if remote == nil || image.BucketEpoch().Behind == "" || t.partition.Settings().Storage.Compact {
		return 0, false
	}
	list := image.Tier(t.partition.ID())
	unlisted := remote.Unlisted.Load()
	if unlisted == nil { // any partition may have been tiered since
		return list.Start, true
	}
	start, ok = (*unlisted)[t.partition.ID()]
	return max(start, list.Start), ok
}

// read is Partition.Read without regard to erasures.
func (t *tiers) read(from int64, maxBytes int, limit int64, atLeastOne, committed bool) (storage.Range, []storage.AbortedTransaction, error) {
	return t.readCharging(t.chargeRemote, from, maxBytes, limit, atLeastOne, committed)
}

// readCharging is read with another function in the place of chargeRemote.
func (t *tiers) readCharging(charge func(bytes int) bool, from int64, maxBytes int, limit int64, atLeastOne, committed bool) (
	r storage.Range, aborted []storage.AbortedTransaction, err error) {
	for log := t.partition.Log(); ; from = r.NextOffset {
		if committed {
			r, aborted, err = log.ReadCommitted(from, maxBytes, limit, atLeastOne)
		} else {
			r, err = log.Read(from, maxBytes, limit, atLeastOne)
		}
		if err != kafka.OffsetOutOfRange {
			return r, aborted, err
		}
		v, ok := t.view(log)
		switch {
		case t.node.Image().WasDeleted(t.partition.ID().Topic):
			return r, nil, kafka.UnknownTopicOrPartition
		case !ok || from < v.Start || from >= v.End:
			return r, nil, err
		case charge(0):
			return r, nil, tier.ErrPending
		}
		if r, aborted, err = v.Read(from, maxBytes, atLeastOne); !committed {
			aborted = nil
		}
		if err != nil || r.File != nil || r.NextOffset == from {
			charge(r.Size)
			return r, aborted, err
		}
	}
}

// chargeRemote counts bytes against the quota for reading from the bucket (KIP-956), and reports whether it is exceeded.
func (t *tiers) chargeRemote(bytes int) bool {
	remote := t.remote
	remote.mu.Lock()
	defer remote.mu.Unlock()
	wait := remote.quota.Charge(float64(bytes), float64(t.partition.Settings().Tiering.FetchRate), time.Second, t.clock.Now())
	if wait > 0 && bytes > 0 {
		t.node.after(wait, t.partition.Wake)
	}
	return wait > 0
}

// offset answers the lookups of the last tiered offset and of the next one to upload.
func (t *tiers) offset(log *storage.Log, timestamp int64) FoundOffset {
	list, tiered := t.partition.Tier()
	next := max(list.End, log.LogStart())
	switch last, ok := t.node.Image().ObjectAt(t.partition.ID(), list.End-1); {
	case tiered && timestamp == LatestTieredTimestamp && ok:
		return FoundOffset{list.End - 1, -1, last.LastEpoch}
	case tiered && timestamp == EarliestPendingTimestamp && log.End() > 0:
		return FoundOffset{next, -1, log.EpochAt(next)}
	}
	return nothingFound
}

// searchTime finds the first record below end with a timestamp, or that with the largest one, in both tiers.
func (t *tiers) searchTime(log *storage.Log, timestamp, end int64) (found storage.TimestampOffset, ok bool, err error) {
	// The log comes first, so that the view includes the segments that are deleted during the search.
	if timestamp == MaxTimestamp {
		found, ok, err = log.Timestamps().MaxTimestamp(end)
	} else {
		found, ok, err = log.Timestamps().OffsetForTimestamp(timestamp, end)
	}
	v, remote := t.view(log)
	if remote && err == nil && timestamp == MaxTimestamp {
		timestamp, err = v.LargestTimestamp(log, found.Timestamp)
	}
	if remote && err == nil {
		if earlier, ok, err := v.OffsetForTimestamp(log, timestamp); ok || err != nil {
			return earlier, ok, err
		}
	}
	return found, ok, err
}
