package replica

import (
	"sync"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/quota"
)

// This file connects a partition with its objects in the bucket, which tiers.go reads. Package archive moves the
// records; see its DESIGN.md.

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
			p.parked.wakeAll(&done)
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
	var done completions
	p.mu.Lock()
	p.parked.wakeConsumers(&done)
	p.mu.Unlock()
	done.run()
}

// Gap returns the first offsets [from, to) after the partition's start that neither tier has. The log must be open.
func (p *Partition) Gap() (from, to int64, found bool) {
	v, ok := p.tiers.view(p.log.Load())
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
