package archive

import (
	"iter"
	"slices"

	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// Small segments share an object of up to mergedBytes. Retention deletes whole objects, so the segments must also lie
	// within 1/mergedShare of its limits.
	mergedBytes = 64 << 20
	mergedShare = 10
)

// plan is what is due for a tiered partition.
type plan struct {
	log      *storage.Log
	list     metadata.Tier
	total    limits
	change   metadata.TierChange
	changes  bool              // the change is needed, even without an upload
	release  int64             // the local records before it can go
	trashed  int64             // the records before it have expired, and go to the trash
	cause    wire.TrashCause   // of that
	roll     bool              // the active segment is past the local retention, and must be sealed for its upload
	due      []storage.Segment // to be uploaded
	doubtful *metadata.Object  // retention waits until it has been read; may be nil
}

// limits is a retention. A negative limit means none.
type limits struct {
	ms, bytes   int64
	fromArrival bool
}

var noLimits = limits{ms: -1, bytes: -1}

func limitsOf(r storage.Retention) limits { return limits{r.Ms, r.Bytes, r.FromArrival} }

func (l limits) isOld(timestamp, now int64) bool {
	return l.ms >= 0 && timestamp >= 0 && now-timestamp > l.ms
}

// expired returns the end of the oldest parts that exceed the limits, or 0. It is at most upTo. size is that of all parts.
func (l limits) expired(parts iter.Seq[storage.Segment], size, upTo, now int64) (end int64) {
	for s := range parts {
		if size -= s.Size; s.End > upTo || s.Size > 0 && !l.isOld(s.MaxTime, now) && (l.bytes < 0 || size < l.bytes) {
			break
		}
		end = s.End
	}
	return end
}

func sizeOf(segments []storage.Segment) (size int64) {
	for _, s := range segments {
		size += s.Size
	}
	return size
}

// after returns the segments from an offset on. Replicas roll at different offsets, so it may have to estimate a part of
// the first.
func after(segments []storage.Segment, offset int64) []storage.Segment {
	rest := slices.DeleteFunc(slices.Clone(segments), func(s storage.Segment) bool { return s.End <= offset })
	if len(rest) > 0 && rest[0].Base < offset {
		s := &rest[0]
		s.Base, s.Size = offset, max(int64(float64(s.Size)*float64(s.End-offset)/float64(s.End-s.Base)), 1)
	}
	return rest
}

// makePlan returns false unless this node leads the partition, and it is tiered.
func makePlan(p *tiered, image *metadata.Image, now int64) (plan, bool) {
	epoch := p.State().LeaderEpoch
	if _, tiered := p.Tier(); !tiered || p.CheckLeader(epoch) != kafka.None {
		return plan{}, false
	}
	n := plan{log: p.Log(), list: image.Tier(p.ID()), change: p.NextChange(epoch), total: noLimits}
	stable, keep, settings := p.LastStableOffset(), p.RetentionLimit(), p.Settings()
	segments, err := n.log.Segments()
	if err != nil || n.change.Version != n.list.Version {
		return plan{}, false
	}
	if n.changes = n.change.Cut != metadata.NoCut; n.changes {
		return n, true
	}
	// Older metadata may have a retention that was lifted since. An adoption would then delete the objects that it has dropped.
	mayBeOutdated := n.list.Objects > 0 && (!p.bucketChecked || image.BucketEpoch().Behind != "")
	if settings.Storage.Delete && !p.Held() && !mayBeOutdated {
		n.total = limitsOf(settings.Storage.Retention())
	}
	pending := after(segments, max(n.list.Start, n.list.End, n.log.LogStart()))
	expired := func(total limits) int64 {
		return total.expired(n.bothTiers(image, p, pending, total, now), n.list.Bytes+sizeOf(pending), keep, now)
	}
	n.change.Start = expired(n.total)
	for _, other := range settings.Storage.OtherRetentions {
		n.change.Start = min(n.change.Start, expired(limitsOf(other)))
	}
	if earlier := settings.Storage.Earlier; earlier != nil {
		n.trashed, n.cause = n.change.Start, wire.RetentionShortened
		n.change.Start = min(n.change.Start, expired(limitsOf(*earlier)))
	}
	if from, found := p.FirstForTrash(n.change.Start); found {
		n.trashed, n.cause = n.change.Start, wire.ExpiredOnArrival
		n.change.Start = from
	}
	n.changes, n.release = n.change.Start > n.list.Start, n.list.Start
	if settings.Tiering.CopyDisabled {
		return n, true
	}
	local := limits{ms: settings.Tiering.LocalMs, bytes: settings.Tiering.LocalBytes}
	size, active := sizeOf(segments), segments[len(segments)-1]
	for i, s := range segments { // a timestamp in the future must not keep a segment on the disk
		if o, ok := image.ObjectAt(p.ID(), s.End-1); ok && (s.MaxTime < 0 || s.MaxTime > o.Uploaded) {
			segments[i].MaxTime = o.Uploaded
		}
	}
	n.release = max(n.release, local.expired(slices.Values(segments), size, min(n.list.End, keep), now))
	n.roll = active.Size > 0 && local.expired(slices.Values(segments), size, stable, now) == active.End
	upTo := min(stable, active.Base)
	if lag := (limits{ms: settings.Tiering.LagMs, bytes: settings.Tiering.LagBytes}); lag.ms != 0 && lag.bytes != 0 && lag != noLimits {
		upTo = lag.expired(slices.Values(pending), sizeOf(pending), upTo, now)
	}
	n.due = slices.DeleteFunc(after(pending, n.change.Start), func(s storage.Segment) bool { return s.End > upTo })
	return n, true
}

// bothTiers lists a partition's objects, and then the segments that are not uploaded. A part has an expired time only
// if that is confirmed.
func (n *plan) bothTiers(image *metadata.Image, q *tiered, pending []storage.Segment, total limits, now int64) iter.Seq[storage.Segment] {
	return func(yield func(storage.Segment) bool) {
		more := true
		image.Objects(q.ID(), 0, func(o metadata.Object) bool {
			largest, worthReading := q.age.timeOf(o, total, now)
			if total.fromArrival && o.End > n.log.LogStart() { // a quiet segment is uploaded days after its last append
				largest = min(largest, max(o.MaxTime, n.log.LastArrival(o.End-1)))
			}
			more = yield(storage.Segment{Base: o.Base, End: o.End, Size: o.Size, MaxTime: largest})
			if !more && worthReading {
				n.doubtful = &o
			}
			return more
		})
		age := storage.Retention{Ms: total.ms, FromArrival: total.fromArrival}
		for i := 0; more && i < len(pending); i++ {
			s := pending[i]
			s.MaxTime = max(s.MaxTime, 0)
			if s.Size > 0 && total.isOld(s.MaxTime, now) && !n.log.Timestamps().Outlives(s.Base, age, now) {
				s.MaxTime = now
			}
			more = yield(s)
		}
	}
}

// nextObject returns the next upload, and about its size.
func (n plan) nextObject() (o metadata.Object, size int64) {
	first := n.due[0]
	for i, s := range n.due {
		if i > 0 && (size+s.Size > mergedBytes || n.total.bytes >= 0 && size+s.Size > n.total.bytes/mergedShare ||
			n.total.ms >= 0 && s.MaxTime-first.MaxTime > n.total.ms/mergedShare) {
			break
		}
		o, size = metadata.Object{Base: first.Base, End: s.End, Version: n.list.Version}, size+s.Size
	}
	return o, min(size, tier.MaxObjectBytes)
}
