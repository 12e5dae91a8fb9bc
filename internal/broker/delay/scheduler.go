package delay

import (
	"hash/crc32"
	"log/slog"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// A scheduler could keep the set of pending records in memory. That set can grow without limit, and a new leader would
// have to rebuild all of it. Instead, the scheduler releases records in the order of their sort keys (due time, then
// offset), so three values are enough to describe the set (see progress). The scheduler finds new records by scanning
// the log. If a new record sorts before the last released one, the three values would count it as released too, so the
// scheduler releases it immediately.
//
// The queue in memory is only a cache of the pending records with the lowest keys. When memory is short, the largest
// queue on the node drops its last entries. When a queue has used up half of its entries, a second scan of the log
// refills it, while the releases continue.

const (
	// maxBatchBytes is the size at which a batch of released records is full. The scheduler releases a record by
	// appending a copy of it to the log.
	maxBatchBytes = 256 << 10
	// writeGap is the minimum time between two batches that are not full. It bounds the number of syncs.
	writeGap = 5 * time.Millisecond
	// maxSleep bounds the effect of a jump of the wall clock. It is also how often progress.floor is recomputed.
	maxSleep = time.Second
	// retryDelay is the pause after an error, such as a full disk.
	retryDelay = 250 * time.Millisecond
	// saveEvery is the number of scanned bytes after which the progress is written even if no record is due. It bounds
	// how far the next leader has to search for the last progress record.
	saveEvery = 64 << 20
	// minQueue is the number of entries that a queue may always have.
	minQueue = 8
)

// Service runs the schedulers of a node, one step at a time.
type Service struct {
	rt     loop.Runtime
	loop   loop.Loop
	logger *slog.Logger

	// The fields below are used on the loop only.

	schedulers []*Scheduler
	buffer     []byte // for the batch that a scan reads
	free       int    // the number of entries that the queues may still add
}

// NewService returns a service whose schedulers use about the given number of bytes of memory in total.
func NewService(rt loop.Runtime, memory int64, logger *slog.Logger) *Service {
	return &Service{rt: rt, loop: rt.Loop("timed delivery"), logger: logger, free: int(memory / entryBytes)}
}

// Partition is a partition that this node leads.
type Partition interface {
	HighWatermark() int64
	LastStableOffset() int64
	// Append appends a batch, and returns the offset after it. It fails if the leadership has ended.
	Append(batch record.Batch) (next int64, err error)
}

// Scheduler releases the delayed records of one partition, during one leader epoch.
type Scheduler struct {
	service   *Service
	partition Partition
	log       *storage.Log

	queued, stopped atomic.Bool
	status          atomic.Pointer[Status]
	hold            atomic.Int64

	stopTimer func() // used on the loop only, like state
	state
}

// state is what a scheduler derives from the log. After an error, the scheduler derives it again.
type state struct {
	search *search // nil once the last progress record has been found
	progress
	pending int64 // the number of pending records below scanned; incomplete while refill.counts is set

	queue   queue
	horizon key     // the queue has all pending records up to this key
	admits  key     // the queue takes records up to this key; beyond horizon only during a refill
	spilled int64   // the lowest offset of the pending records that are missing from the queue
	low     int     // the length of the queue at which a refill starts
	refill  *refill // nil if none is running

	out       record.ReleaseBuilder
	bytesRead int       // counted by Scheduler.read
	unsaved   int       // bytes that were scanned since the progress was written
	written   int64     // the offset after the last progress record
	writtenAt time.Time // when it was written
	blocked   int64     // the due time for which the scan waits; 0 for none

	floorAt    time.Time // when floor was computed
	floorStale bool      // records have been released since then
	// nextHold becomes the result of Hold when the high watermark reaches holdNeeds.
	nextHold, holdNeeds int64
}

// Status describes the pending records of a partition.
type Status struct {
	Pending int64
	NextDue int64 // Unix milliseconds; -1 if no record is pending
}

// Start starts a scheduler. Start itself calls no method of p.
func (s *Service) Start(p Partition, log *storage.Log) *Scheduler {
	c := &Scheduler{service: s, partition: p, log: log, stopTimer: func() {}}
	s.loop.Do(func() {
		s.schedulers = append(s.schedulers, c)
		c.reset()
	})
	c.Wake()
	return c
}

// Stop ends the scheduler. It does not wait for the current step.
func (c *Scheduler) Stop() {
	c.stopped.Store(true)
	s := c.service
	s.loop.Do(func() {
		c.stopTimer()
		c.reset()
		s.schedulers = slices.DeleteFunc(s.schedulers, func(other *Scheduler) bool { return other == c })
	})
}

// Wake tells the scheduler that the high watermark has advanced.
func (c *Scheduler) Wake() {
	if !c.queued.Swap(true) {
		c.service.loop.Do(c.step)
	}
}

// Status returns a summary of the pending records. ok is false until the scheduler has read the log.
func (c *Scheduler) Status() (s Status, ok bool) {
	if p := c.status.Load(); p != nil {
		return *p, true
	}
	return Status{}, false
}

// Hold returns the offset from which retention must keep the log. All delayed records before that offset have been
// released, and their copies are committed.
func (c *Scheduler) Hold() int64 { return c.hold.Load() }

// reset forgets everything that the scheduler knows about the log.
func (c *Scheduler) reset() {
	c.service.free += len(c.queue)
	c.state = state{search: newSearch(c.log.End())}
	c.status.Store(nil)
}

// step does a bounded amount of work, and schedules the next step.
func (c *Scheduler) step() {
	c.queued.Store(false)
	if c.stopped.Load() {
		return
	}
	c.stopTimer()
	wait, err := c.work(c.service.rt.Now())
	if err != nil {
		c.service.logger.Debug("cannot release delayed records, retrying", "partition", c.log.Partition().String(),
			"error", err)
		c.reset()
		wait = retryDelay
	}
	switch {
	case wait == 0:
		c.Wake()
	case wait > 0:
		c.stopTimer = c.service.loop.After(wait, c.Wake)
	}
}

// work returns the time until there is more to do. The result is negative if there is nothing to do until new records
// arrive.
func (c *Scheduler) work(now time.Time) (wait time.Duration, err error) {
	if c.search != nil {
		return 0, c.load()
	}
	if c.log.LogStart() > c.floor { // DeleteRecords may have deleted pending records
		c.reset()
		return 0, nil
	}
	more, err := c.scanAgain()
	if err != nil {
		return 0, err
	}
	if rest := c.writtenAt.Add(writeGap).Sub(now); rest > 0 && rest <= writeGap {
		if more {
			return 0, nil
		}
		return max(rest, time.Millisecond), nil
	}
	behind, err := c.scan(now.UnixMilli())
	if err == nil {
		err = c.releaseDue(now.UnixMilli())
	}
	if err != nil {
		return 0, err
	}
	c.raiseFloor(now)
	if err := c.write(now); err != nil {
		return 0, err
	}
	c.publish(behind)
	if more || behind || c.needsRefill() {
		return 0, nil
	}
	return c.sleep(now), nil
}

// sleep returns the time until the next record is due; see work.
func (c *Scheduler) sleep(now time.Time) time.Duration {
	if len(c.queue) == 0 && c.blocked == 0 && c.hold.Load() >= c.floor {
		return -1
	}
	until := now.Add(maxSleep).UnixMilli()
	if len(c.queue) > 0 {
		until = min(until, c.queue[0].due)
	}
	if c.blocked != 0 {
		until = min(until, c.blocked)
	}
	if until <= now.UnixMilli() {
		return 0
	}
	return max(time.UnixMilli(until).Sub(c.service.rt.Now()), time.Millisecond)
}

// add adds a pending record to the queue, if it is among the records that are due first.
func (c *Scheduler) add(e entry) {
	if e.after(c.admits) {
		c.spilled = min(c.spilled, e.offset)
		return
	}
	c.queue.push(e)
	s := c.service
	if s.free--; s.free >= 0 {
		return
	}
	largest := c
	for _, other := range s.schedulers {
		if len(other.queue) > len(largest.queue) {
			largest = other
		}
	}
	if len(largest.queue) > minQueue {
		largest.trim()
	}
}

// trim drops the last entries of the queue.
func (c *Scheduler) trim() {
	before := len(c.queue)
	last, lowest := c.queue.trim()
	c.queue.shrink()
	c.service.free += before - len(c.queue)
	c.admits, c.spilled, c.low = last, min(c.spilled, lowest), len(c.queue)/2
	if c.horizon.after(last) {
		c.horizon = last
	}
}

// releaseDue adds copies of the records that are due to c.out, until it is full.
func (c *Scheduler) releaseDue(now int64) error {
	var batch storage.Range
	var buffer []byte
	defer func() { batch.Release() }()
	for n := 0; len(c.queue) > 0 && c.out.Size() < maxBatchBytes && n < maxBatchBytes/64; n++ {
		if first := c.queue[0]; first.due > now || first.after(c.horizon) {
			break
		}
		e := c.queue.pop()
		c.service.free++
		if batch.File == nil || e.offset < batch.FirstOffset || e.offset >= batch.NextOffset {
			batch.Release()
			var err error
			if batch, err = c.log.Read(e.offset, 1, math.MaxInt64, true); err != nil {
				return err
			}
		}
		buffer = slices.Grow(buffer[:0], int(e.size))[:e.size]
		if batch.File == nil || readFull(batch, buffer, int64(e.position)) != nil ||
			crc32.Checksum(buffer, record.Castagnoli) != e.crc {
			return unreadable(c.log, e.offset)
		}
		if r, _, _ := record.Decode(buffer); !r.Times().Expired(now) {
			c.out.Add(r)
		}
		c.released, c.floorStale = e.key, true
		c.pending--
	}
	c.queue.shrink()
	return nil
}

// raiseFloor moves the floor up to the oldest pending record.
func (c *Scheduler) raiseFloor(now time.Time) {
	switch since := now.Sub(c.floorAt); {
	case c.refill != nil:
	case c.pending == 0:
		// If a clock was ahead, c.released may be in the future. Resetting it to the first key corrects that.
		c.floor, c.released = c.scanned, firstKey
		c.horizon, c.admits, c.spilled = lastKey, lastKey, math.MaxInt64
	case (c.floorStale || c.floorAt.IsZero()) && (since >= maxSleep || since < 0):
		c.floor, c.floorAt, c.floorStale = c.spilled, now, false
		for i := range c.queue {
			c.floor = min(c.floor, c.queue[i].offset)
		}
	}
}

// write appends the copies together with the progress.
func (c *Scheduler) write(now time.Time) (err error) {
	if c.out.Size() == 0 && c.unsaved < saveEvery {
		return nil
	}
	if c.out.Size() < maxBatchBytes {
		c.writtenAt = now
	}
	batch := c.out.Build(c.progress.encode(), now.UnixMilli(), c.log.Options().LogAppendTime)
	c.out, c.unsaved = record.ReleaseBuilder{}, 0
	c.written, err = c.partition.Append(batch)
	return err
}

// publish updates the values that other goroutines read. behind is set if the scan has not reached the end of the log.
func (c *Scheduler) publish(behind bool) {
	if watermark := c.partition.HighWatermark(); watermark >= c.holdNeeds {
		hold := c.nextHold
		if c.nextHold, c.holdNeeds = c.floor, c.written; watermark >= c.written {
			hold = c.floor
		}
		c.hold.Store(max(c.hold.Load(), hold))
	}
	old := c.status.Load()
	if c.refill != nil && c.refill.counts || behind && old == nil {
		return
	}
	status := Status{Pending: c.pending, NextDue: -1}
	if len(c.queue) > 0 {
		status.NextDue = c.queue[0].due
	} else if c.pending > 0 {
		status.NextDue = c.horizon.due // a refill is about to find the exact time
	}
	if old == nil || *old != status {
		c.status.Store(&status)
	}
}
