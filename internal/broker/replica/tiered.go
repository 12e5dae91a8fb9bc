package replica

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/quota"
)

// This file reads a partition across both tiers. Package archive moves the records; see its DESIGN.md.

// Remote connects replicas with the bucket.
type Remote struct {
	Cache *tier.Cache
	// Change asks the controller to change a partition's list of objects. It calls done once this node has applied that.
	Change func(c metadata.TierChange, done func(error))
	// PausedMicros counts the time in Manager.Pause.
	PausedMicros *atomic.Int64
	// Unlisted has the first offset of each partition's objects that are newer than the metadata. It is nil unless the cluster
	// is behind its bucket, and the node has listed that.
	Unlisted atomic.Pointer[map[metadata.PartitionID]int64]

	mu    sync.Mutex
	quota quota.Bucket
}

// Tiering holds the settings of a tiered topic. A limit of -1 means none.
type Tiering struct {
	LocalMs, LocalBytes int64
	LagMs, LagBytes     int64
	CopyDisabled        bool
	FetchRate           int64 // remote.log.manager.fetch.max.bytes.per.second
	SkipTiered          bool  // follower.fetch.last.tiered.offset.enable
}

// ID identifies the partition.
func (p *Partition) ID() metadata.PartitionID {
	return metadata.PartitionID{Topic: p.TopicID, Partition: p.TopicPartition.Partition}
}

// Tier returns the partition's list of objects, and whether the partition is tiered.
func (p *Partition) Tier() (list metadata.Tier, tiered bool) {
	o := &p.settings.Load().Storage
	if !o.Tiered {
		return list, false
	}
	list = p.manager.Image().Tier(p.ID())
	// A broker's default can ask for compaction, and nodes get their buckets one by one.
	return list, list.Objects > 0 || !o.Compact && p.manager.Image().WithoutBucket() == kafka.NoNode
}

// LogStart returns the first offset that may be read, in either tier. The log must be open.
func (p *Partition) LogStart() int64 {
	start := p.log.Load().LogStart() // it moves only after the list has the records, so it is loaded first
	if list, tiered := p.Tier(); list.Objects > 0 {
		return min(start, list.Start)
	} else if tiered && p.manager.Image().WasDeleted(p.TopicID) {
		return 0 // the list goes a moment before the replica, which must not look as if records had been trimmed
	}
	return start
}

// continueTier starts a new leader's log again after the objects, if it ends before them. That takes an unclean election or a
// lost disk, after which the bucket has the only copy. The partition's lock is held.
func (p *Partition) continueTier(log *storage.Log) {
	if list, _ := p.Tier(); log.End() < list.End && p.startOver(log, list.End, nil) == fetchFailed {
		log.TakeOffline("the log ends before the records in the bucket, and cannot be started again")
	}
}

// NextChange returns a change that the leader may add to. If the log has other records than the list, after an
// unclean election, the change cuts the list back to the start of the log.
func (p *Partition) NextChange(epoch int32) metadata.TierChange {
	log, image := p.log.Load(), p.manager.Image()
	list, start := image.Tier(p.ID()), log.LogStart()
	c := metadata.TierChange{TierRecord: metadata.TierRecord{Partition: p.ID(), Version: list.Version, Epoch: epoch, Cut: metadata.NoCut}}
	if end := max(list.Start, list.End); list.Epoch != epoch && end > start {
		last, _ := image.ObjectAt(p.ID(), list.End-1)
		if _, own := log.EndOffsetForEpoch(list.Epoch); own < end || list.End > start && log.EpochAt(list.End-1) != last.LastEpoch {
			c.Cut = start
		}
	}
	return c
}

// Release deletes the local records before an offset, and seals the active segment if roll is set. It does nothing unless
// this node leads in the given epoch.
func (p *Partition) Release(epoch int32, before int64, roll bool) (err error) {
	var done completions
	p.mu.Lock()
	if log := p.log.Load(); p.leads(epoch) == kafka.None {
		if before = min(before, p.watermark.Load()); before > log.LogStart() {
			err = log.DeleteRecordsBefore(before)
			p.wakeFetches(&done)
		}
		if roll && err == nil {
			err = log.Roll(p.manager.now())
		}
	}
	p.mu.Unlock()
	done.run()
	return err
}

// RetentionLimit returns the lowest offset that retention must keep on the local disk.
func (p *Partition) RetentionLimit() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.retentionLimit()
}

// Wake makes the waiting consumers read again.
func (p *Partition) Wake() {
	p.mu.Lock()
	done := completions{fetches: slices.Clone(p.parkedConsumers)}
	p.mu.Unlock()
	done.run()
}

// view returns the offsets that only the bucket has. ok is false if there are none.
func (p *Partition) view(log *storage.Log) (v tier.View, ok bool) {
	if !p.settings.Load().Storage.Tiered {
		return v, false
	}
	end, image := log.LogStart(), p.manager.Image()
	list := image.Tier(p.ID())
	return tier.View{Cache: p.manager.remote.Cache, Image: image, Partition: p.ID(), Start: list.Start, End: end, Reader: p},
		list.Objects > 0 && list.Start < end
}

// beforeLogStart returns the error for a consumer at an offset before LogStart. If the metadata is older than the first
// upload, the bucket may still have the records, and the consumer must not reset its position.
func (p *Partition) beforeLogStart(offset int64) kafka.ErrorCode {
	if start, ok := p.unlistedStart(); ok && offset >= start {
		return tier.ErrGap.Code
	}
	return kafka.OffsetOutOfRange
}

// unlistedStart returns the first offset that an adoption of the bucket may bring back, if there is one.
func (p *Partition) unlistedStart() (start int64, ok bool) {
	image, remote := p.manager.Image(), p.manager.remote
	if remote == nil || image.BucketEpoch().Behind == "" || p.Settings().Storage.Compact {
		return 0, false
	}
	list := image.Tier(p.ID())
	unlisted := remote.Unlisted.Load()
	if unlisted == nil { // any partition may have been tiered since
		return list.Start, true
	}
	start, ok = (*unlisted)[p.ID()]
	return max(start, list.Start), ok
}

// Gap returns the first offsets [from, to) after the partition's start that neither tier has. The log must be open.
func (p *Partition) Gap() (from, to int64, found bool) {
	v, ok := p.view(p.log.Load())
	if !ok {
		return 0, 0, false
	}
	from, to = v.Start, v.End
	v.Image.Objects(v.Partition, from, func(o metadata.Object) bool {
		if o.Base > from {
			to = min(to, o.Base)
			return false
		}
		from = o.End
		return true
	})
	return from, to, from < to
}

// readTiers is Read without regard to erasures.
func (p *Partition) readTiers(from int64, maxBytes int, limit int64, atLeastOne, committed bool) (storage.Range, []storage.AbortedTransaction, error) {
	return p.readCharging(p.chargeRemote, from, maxBytes, limit, atLeastOne, committed)
}

// readCharging is readTiers with another function in the place of chargeRemote.
func (p *Partition) readCharging(charge func(bytes int) bool, from int64, maxBytes int, limit int64, atLeastOne, committed bool) (
	r storage.Range, aborted []storage.AbortedTransaction, err error) {
	for log := p.log.Load(); ; from = r.NextOffset {
		if committed {
			r, aborted, err = log.ReadCommitted(from, maxBytes, limit, atLeastOne)
		} else {
			r, err = log.Read(from, maxBytes, limit, atLeastOne)
		}
		if err != kafka.OffsetOutOfRange {
			return r, aborted, err
		}
		v, ok := p.view(log)
		switch {
		case p.manager.Image().WasDeleted(p.TopicID):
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
func (p *Partition) chargeRemote(bytes int) bool {
	remote := p.manager.remote
	remote.mu.Lock()
	defer remote.mu.Unlock()
	wait := remote.quota.Charge(float64(bytes), float64(p.Settings().Tiering.FetchRate), time.Second, p.manager.rt.Now())
	if wait > 0 && bytes > 0 {
		p.manager.after(wait, p.Wake)
	}
	return wait > 0
}

// tieredOffset answers the lookups of the last tiered offset and of the next one to upload.
func (p *Partition) tieredOffset(log *storage.Log, timestamp int64) FoundOffset {
	list, tiered := p.Tier()
	next := max(list.End, log.LogStart())
	switch last, ok := p.manager.Image().ObjectAt(p.ID(), list.End-1); {
	case tiered && timestamp == LatestTieredTimestamp && ok:
		return FoundOffset{list.End - 1, -1, last.LastEpoch}
	case tiered && timestamp == EarliestPendingTimestamp && log.End() > 0:
		return FoundOffset{next, -1, log.EpochAt(next)}
	}
	return nothingFound
}

// searchTime finds the first record below end with a timestamp, or that with the largest one, in both tiers.
func (p *Partition) searchTime(log *storage.Log, timestamp, end int64) (found storage.TimestampOffset, ok bool, err error) {
	// The log comes first, so that the view includes the segments that are deleted during the search.
	if timestamp == MaxTimestamp {
		found, ok, err = log.MaxTimestamp(end)
	} else {
		found, ok, err = log.OffsetForTimestamp(timestamp, end)
	}
	v, remote := p.view(log)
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
