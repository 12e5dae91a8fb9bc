package replica

import (
	"slices"

	"github.com/gregorhq/gregor/internal/delay"
	"github.com/gregorhq/gregor/internal/kafka"
	"github.com/gregorhq/gregor/internal/record"
	"github.com/gregorhq/gregor/internal/storage"
	"github.com/gregorhq/gregor/internal/wire"
)

// This file connects partitions with package delay, for topics with timed delivery.

// scheduler releases a partition's delayed records during one leadership.
type scheduler struct {
	*Partition
	lead    *leadership
	log     *storage.Log
	running *delay.Scheduler
}

func (s *scheduler) wake() { s.running.Wake() }

func (s *scheduler) Append(batch record.Batch) (int64, error) {
	return s.appendOwn(s.lead.epoch, batch)
}

// schedule starts or stops the scheduler after a change of the leadership, the log or the settings. The partition's
// lock is held.
func (p *Partition) schedule() {
	wanted, log := p.lead != nil && p.settings.Load().Limits.Timed, p.log.Load()
	if s := p.scheduler; s != nil && (!wanted || s.lead != p.lead || s.log != log) {
		s.running.Stop()
		p.parkedConsumers = slices.DeleteFunc(p.parkedConsumers, func(w waiter) bool { return w == waiter(s) })
		p.scheduler = nil
	}
	if wanted && p.scheduler == nil {
		s := &scheduler{Partition: p, lead: p.lead, log: log}
		s.running = p.manager.timed.Start(s, log)
		p.scheduler, p.parkedConsumers = s, append(p.parkedConsumers, s)
	}
}

// retentionLimit returns the offset from which retention must keep the log. With timed delivery, only the leader knows
// which records are pending, so a follower deletes only what its leader has deleted. The partition's lock is held.
func (p *Partition) retentionLimit() int64 {
	switch {
	case p.scheduler != nil:
		return min(p.scheduler.running.Hold(), p.watermark.Load())
	case p.settings.Load().Limits.Timed:
		return 0
	}
	return p.watermark.Load()
}

// pending answers a lookup of kafka.PendingTimestamp.
func (p *Partition) pending() (FoundOffset, kafka.ErrorCode) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.scheduler == nil {
		return FoundOffset{0, -1, -1}, kafka.None
	}
	if status, ok := p.scheduler.running.Status(); ok {
		return FoundOffset{status.Pending, status.NextDue, -1}, kafka.None
	}
	return nothingFound, kafka.OffsetNotAvailable
}

// maxCopiedBytes limits the records of one response that are read into memory. Only a first batch may exceed it.
const maxCopiedBytes = 2 * delay.MaxVisibleBytes

// readVisible is like readRange, but leaves out delayed and expired records.
func (p *Partition) readVisible(r *FetchRequest, log *storage.Log, want *FetchPartition, result *wire.FetchResult,
	maxBytes int, limit int64, atLeastOne bool) {
	maxBytes = min(maxBytes, delay.MaxVisibleBytes, max(maxCopiedBytes-r.copied, 0))
	p.readRange(log, want, result, maxBytes, limit, atLeastOne)
	stored := result.Records
	found, err := delay.Visible(log, storage.Range{File: stored.File, Position: stored.Position, Size: stored.Size,
		FirstOffset: want.Offset}, p.manager.now())
	result.Records = wire.Range{File: found.File, Position: found.Position, Size: found.Size}
	if err != nil {
		result.Error = kafka.AsErrorCode(err)
		clearBounds(result)
	} else if found.File != stored.File {
		r.copied += stored.Size
	}
}
