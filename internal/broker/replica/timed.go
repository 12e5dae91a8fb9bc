package replica

import (
	"io"
	"slices"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/delay"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// This file connects partitions with package delay, for topics with timed delivery.

// scheduler releases a partition's delayed records for as long as this node leads the partition in one leader epoch.
type scheduler struct {
	*Partition
	lead    *leadership
	log     *storage.Log
	running *delay.Scheduler
}

func (s *scheduler) wake(*loop.Pool) { s.running.Wake() }

func (s *scheduler) Append(batch record.Batch) (int64, error) {
	return s.appendOwn(s.lead.Epoch, batch)
}

// schedule starts or stops the scheduler after a change of the leadership, the log or the settings. The partition's
// lock is held.
func (p *Partition) schedule() {
	settings, log := p.settings.Load(), p.log.Load()
	releases := settings.Limits.Timed && settings.Closed == nil
	wanted := p.lead != nil && releases && !p.eraser.HoldsDelayed()
	if s := p.scheduler; s != nil && (!wanted || s.lead != p.lead || s.log != log) {
		s.running.Stop()
		p.parked.consumers = slices.DeleteFunc(p.parked.consumers, func(w waiter) bool { return w == waiter(s) })
		p.scheduler = nil
	}
	if wanted && p.scheduler == nil {
		s := &scheduler{Partition: p, lead: p.lead, log: log}
		s.running = p.manager.timed.Start(s, log)
		p.scheduler, p.parked.consumers = s, append(p.parked.consumers, s)
	}
}

// retentionLimit returns the lowest offset that retention must not delete. With timed delivery, only the leader knows
// which delayed records have not been released yet, so a follower deletes only what its leader has deleted. The
// partition's lock is held.
func (p *Partition) retentionLimit() int64 {
	switch {
	case p.scheduler != nil:
		return min(p.scheduler.running.Hold(), p.watermark.Load())
	case p.settings.Load().Limits.Timed:
		return 0
	}
	return p.watermark.Load()
}

// pending answers a ListOffsets lookup of the special timestamp kafka.PendingTimestamp. It returns the number of
// delayed records that have not been released yet, and the time at which the next one is due.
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

// maxCopiedBytes limits how many bytes of records are read into memory for one response. Only the response's first
// batch may exceed the limit.
const maxCopiedBytes = 2 * delay.MaxVisibleBytes

// sendVisible calls readVisible, and keeps the offset that the consumer has asked for.
func (p *Partition) sendVisible(r *FetchRequest, log *storage.Log, want *FetchPartition, result *wire.FetchResult,
	maxBytes int, limit int64, atLeastOne bool) {
	visible := *want
	p.readVisible(r, log, &visible, result, maxBytes, limit, atLeastOne)
	want.offsets = visible.offsets
}

// readVisible is like readRange, but leaves out delayed and expired records, and empty batches.
//
// If no record is left, a placeholder moves the consumer past the hidden ones. Old clients, such as kafka-go and
// kafka-python 2.0, would deliver the placeholder as a record. Such clients therefore get no batch at all, and keep
// fetching from the same offset. Their connection remembers where the hidden records end, so that the next fetch
// resumes reading there.
func (p *Partition) readVisible(r *FetchRequest, log *storage.Log, want *FetchPartition, result *wire.FetchResult,
	maxBytes int, limit int64, atLeastOne bool) {
	id := metadata.PartitionID{Topic: p.TopicID, Partition: want.Number}
	hidden := hiddenFrom{want.Offset, log.LatestEpoch()}
	old := r.OldClient && r.Connection != nil
	if old {
		want.Offset = r.Connection.skipHidden(id, hidden)
	}
	maxBytes = min(maxBytes, delay.MaxVisibleBytes, max(maxCopiedBytes-r.copied, 0))
	next := p.readRange(want, result, maxBytes, limit, atLeastOne)
	var one [1]storage.Range
	parts, copied, err := p.manager.visible(one[:0], log, result.Records, want.Offset)
	result.Records = wire.Range{}
	r.copied += copied
	switch {
	case err != nil:
		result.Error = kafka.AsErrorCode(err)
		clearBounds(result)
	case old && len(parts) == 1 && delay.IsPlaceholder(parts[0]):
		r.Connection.setHidden(id, hiddenRange{hidden, next})
	default:
		result.Records = wireRange(parts[0])
		for _, part := range parts[1:] {
			result.More = append(result.More, wireRange(part))
		}
		r.lend(result)
	}
	if old && result.Error == kafka.None && result.Records.Size == 0 && max(next, want.Offset) > hidden.offset {
		// kafka-go reconnects if a response has no records although the high watermark is above its offset.
		result.HighWatermark, result.LastStableOffset = hidden.offset, hidden.offset
	}
}

// largeCopy is the size in bytes above which a range counts as large. The node filters only one large range at a time,
// so that large fetches cannot occupy all CPU cores.
const largeCopy = 64 << 10

// visible calls delay.VisibleParts for the records that a fetch has found at an offset.
func (m *Manager) visible(parts []storage.Range, log *storage.Log, r wire.Range, offset int64) (all []storage.Range, copied int, err error) {
	if r.Size > largeCopy {
		pageIn(r)
		m.copying.Lock()
		defer m.copying.Unlock()
	}
	found := storage.Range{File: r.File, Position: r.Position, Size: r.Size, FirstOffset: offset}
	return delay.VisibleParts(parts, log, found, m.Reached())
}

// pageIn reads a range that is not in the page cache, so that other fetches do not wait for the disk behind Manager.copying.
func pageIn(r wire.Range) {
	if !vfs.ReadCached(r.File, make([]byte, 1), r.Position+int64(r.Size)-1) {
		_, _ = io.Copy(io.Discard, io.NewSectionReader(r.File, r.Position, int64(r.Size))) // the next read reports any error
	}
}

// hiddenFrom is a consumer's fetch offset, together with the log's latest leader epoch at the time of the fetch.
type hiddenFrom struct {
	offset int64
	epoch  int32
}

// hiddenRange is a range of offsets without visible records.
type hiddenRange struct {
	hiddenFrom
	to int64
}

// skipHidden returns the offset at which to start reading for a consumer's fetch. If the previous fetch from the same
// offset found only hidden records, that is the end of those records. Otherwise, it is the fetch offset.
func (c *Connection) skipHidden(id metadata.PartitionID, from hiddenFrom) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if known, ok := c.hidden[id]; ok && known.hiddenFrom == from {
		return known.to
	}
	delete(c.hidden, id)
	return from.offset
}

func (c *Connection) setHidden(id metadata.PartitionID, r hiddenRange) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hidden == nil {
		c.hidden = map[metadata.PartitionID]hiddenRange{}
	}
	c.hidden[id] = r
}
