package replica

// This file finds the records that retention deletes soon after their arrival.
//
// An old timestamp alone does not tell. Retention deletes whole segments, in order, so an old record lives as long as any record
// before it. The leader therefore remembers the partition's largest live timestamp, and asks the log only when an old batch
// arrives and that memory may be outdated.
//
// The trash cannot rely on this memory, which followers and restarted nodes lack. There, each replica compares an expired
// segment's timestamps with the time when it was written, and holds it until the leader has trimmed it into the trash.

import (
	"strings"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// arrivals is a leader's memory of its timestamps. Changes need the partition's lock.
type arrivals struct {
	live atomic.Int64 // the largest timestamp that was not about to expire, or 0
	// The log was last asked in this state.
	asked    bool
	epoch    int32
	logStart int64
	// reported counts the expiring records that have been reported in one second.
	second, reported int64
}

// reportedPerSecond limits the reports of a partition's expiring records, which would slow down a large import. It is more than
// package usage takes for stragglers.
const reportedPerSecond = 128

// mayReport counts an expiring batch against that limit.
func (a *arrivals) mayReport(s *Staged) bool {
	if second := s.ArrivalMs / 1000; second != a.second {
		a.second, a.reported = second, 0
	}
	if a.reported >= reportedPerSecond {
		return false
	}
	a.reported += int64(s.AppendedRecords)
	return true
}

// expectsOldRecords reports whether a topic gets expired records in normal work, as the changelog of a window does.
func expectsOldRecords(topic string) bool {
	return kafka.IsInternal(topic) || strings.HasSuffix(topic, "-changelog")
}

// judgeArrival sets Staged.Expiring for a batch that has been appended. The partition's lock is held.
func (p *Partition) judgeArrival(s *Staged, log *storage.Log) {
	s.Timestamp = s.Batch.MaxTimestamp()
	options := log.Options()
	if s.Timestamp < 0 || options.LogAppendTime {
		s.Timestamp = s.ArrivalMs
	}
	if options.ExpiresOnArrival(s.Timestamp, s.ArrivalMs) {
		isLost := !expectsOldRecords(p.Topic) && p.manager.trusts(s.ArrivalMs) && !p.protectsArrivals(log, s.ArrivalMs)
		s.Expiring = isLost && p.arrivals.mayReport(s)
	} else if s.Timestamp > p.arrivals.live.Load() {
		p.arrivals.live.Store(s.Timestamp)
	}
}

// protectsArrivals reports whether the partition has a record that keeps retention from reaching its end.
func (p *Partition) protectsArrivals(log *storage.Log, nowMs int64) bool {
	a := &p.arrivals
	isSameLog := a.asked && a.epoch == p.leaderEpoch && a.logStart == p.LogStart()
	hasAged := a.live.Load() != 0 && !p.HasLiveRecords(nowMs)
	if !isSameLog || hasAged {
		a.asked, a.epoch, a.logStart = true, p.leaderEpoch, p.LogStart()
		a.live.Store(p.liveTimestamp(log, nowMs))
	}
	return p.HasLiveRecords(nowMs)
}

// liveTimestamp returns a timestamp in either tier that is not about to expire, or 0.
func (p *Partition) liveTimestamp(log *storage.Log, nowMs int64) int64 {
	live, found := log.Retainer().LiveTimestamp(nowMs)
	if found {
		return live
	}
	p.manager.Image().Objects(p.ID(), p.LogStart(), func(o metadata.Object) bool {
		if o.MaxTime < 0 {
			o.MaxTime = o.Uploaded
		}
		if !log.Options().ExpiresOnArrival(o.MaxTime, nowMs) {
			live = o.MaxTime
		}
		return live == 0
	})
	return live
}

// HasLiveRecords reports whether this node, as the leader, has seen a record that is not about to expire. It takes no lock.
func (p *Partition) HasLiveRecords(nowMs int64) bool {
	live := p.arrivals.live.Load()
	return live != 0 && !p.settings.Load().Storage.ExpiresOnArrival(live, nowMs)
}

// FirstForTrash returns the first of the expired offsets before the given one that must go to the trash, because it has expired
// on arrival.
func (p *Partition) FirstForTrash(before int64) (from int64, found bool) {
	if before <= p.LogStart() {
		return 0, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.firstForTrash(before)
}

func (p *Partition) firstForTrash(before int64) (from int64, found bool) {
	settings, log := p.settings.Load(), usableLog(p)
	isWanted := settings.Closed == nil && !expectsOldRecords(p.Topic)
	if !isWanted || log == nil || p.WhyNotTrashed() != "" {
		return 0, false
	}
	return log.Retainer().FirstExpiredOnArrival(before, p.manager.now()-settings.TrashMs)
}

// WhyNotTrashed returns why the trash would not keep records that expire on arrival, or "".
func (p *Partition) WhyNotTrashed() string {
	if p.settings.Load().TrashMs <= 0 {
		return "it is off (trash.retention.ms)"
	}
	if log := usableLog(p); log != nil && log.Directory().LowOnSpace() {
		return "the disk is nearly full"
	}
	return ""
}

// deleteExpired applies retention up to a limit, and leaves to the trash what belongs there. The partition's lock is held.
func (m *Manager) deleteExpired(p *Partition, log *storage.Log, limit int64) (segments int, _ error) {
	now, retainer := m.confirmedTime(), log.Retainer()
	before, err := retainer.DeletableBefore(now, limit)
	if err != nil {
		return 0, err
	}
	forGood := before
	if before > 0 {
		if from, found := p.firstForTrash(before); found {
			forGood = from
		}
		segments, err = retainer.DeleteExpired(now, forGood)
	}
	switch {
	case p.leads(-1) != kafka.None:
	case forGood < before:
		m.ExpireIntoTrash(p, before, wire.ExpiredOnArrival)
	case log.Options().Earlier != nil:
		if before, err := retainer.ExpiredBefore(now, limit); err == nil && before > log.LogStart() {
			m.ExpireIntoTrash(p, before, wire.RetentionShortened)
		}
	}
	return segments, err
}
