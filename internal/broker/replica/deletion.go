package replica

import (
	"cmp"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Deletion deletes a partition's records before Offset, or before the high watermark if Offset is -1 (KIP-107).
//
// It differs from Kafka in two ways. First, it waits until the records are committed. Kafka rejects the request if they
// are not, although a client that has just produced them with acks=1 cannot know whether they are committed yet.
// Second, it waits until every replica that is live or could be elected has deleted the records durably, whereas Kafka
// waits only for live replicas. Without this wait, an eligible replica that returns and becomes the leader would bring
// the records back.
type Deletion struct {
	Partition *Partition
	Offset    int64
	ByLink    bool // only a link may trim a linked topic
	// Trimmer is set if the trash should keep the records.
	Trimmer *Trimmer
	// Done is called once. On success, a crash cannot bring the records back, and lowWatermark is the lowest log start
	// of all replicas that are live or could be elected.
	Done func(lowWatermark int64, code kafka.ErrorCode)

	own      int64 // the durable start of this node's log
	epoch    int32 // the leader epoch in which the offset was checked
	low      int64 // the lowest log start, for Done
	code     kafka.ErrorCode
	deadline time.Time
	stop     func() // stops the timer; may be nil
}

// deletions has the waiting deletions of a partition, whose lock guards it.
type deletions struct {
	forCommit    []*Deletion // some of their records are not committed yet
	forFollowers []*Deletion // they are complete on this node
}

// DeleteRecords starts several deletions.
func (m *Manager) DeleteRecords(deletions []*Deletion, timeout time.Duration) {
	deadline := m.rt.Now().Add(timeout)
	var ready []*Deletion
	for _, d := range deletions {
		d.deadline = deadline
		if d.Partition.settings.Load().Link != "" && !d.ByLink {
			d.Done(-1, kafka.PolicyViolation)
		} else if !d.awaitCommit(timeout) {
			ready = append(ready, d)
		}
	}
	m.deleteCommitted(ready)
}

// awaitCommit parks a deletion if some of its records are not committed yet, and reports whether it did.
func (d *Deletion) awaitCommit(timeout time.Duration) bool {
	p := d.Partition
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leads(-1) != kafka.None || d.Offset <= p.watermark.Load() || d.Offset > p.log.Load().End() {
		return false
	}
	p.deletions.forCommit = append(p.deletions.forCommit, d)
	d.stop = p.manager.after(timeout, d.commitTimeout)
	return true
}

// commitTimeout fails a deletion whose records were not committed in time, with OFFSET_OUT_OF_RANGE. Kafka returns the
// same error, but without waiting.
func (d *Deletion) commitTimeout() {
	d.timeout(&d.Partition.deletions.forCommit, kafka.OffsetOutOfRange)
}

// timeout removes a deletion from the given list of its partition and fails the deletion. It does nothing if the
// deletion is no longer in the list.
func (d *Deletion) timeout(list *[]*Deletion, code kafka.ErrorCode) {
	p := d.Partition
	p.mu.Lock()
	at := slices.Index(*list, d)
	if at >= 0 {
		*list = slices.Delete(*list, at, at+1)
	}
	p.mu.Unlock()
	if at >= 0 {
		d.Done(-1, code)
	}
}

// releaseCommitted collects the deletions whose records are committed now.
func (w *deletions) releaseCommitted(watermark int64, done *completions) {
	if len(w.forCommit) == 0 {
		return
	}
	w.forCommit = slices.DeleteFunc(w.forCommit, func(d *Deletion) bool {
		if d.Offset <= watermark {
			done.committed = append(done.committed, d)
		}
		return d.Offset <= watermark
	})
}

// start continues a deletion whose records are committed now. It queues the work on the logStarts loop, because
// deleting records waits for the disk.
func (d *Deletion) start() {
	d.stop()
	d.stop = nil
	m := d.Partition.manager
	m.logStarts.loop.Do(func() { m.deleteCommitted([]*Deletion{d}) })
}

// deleteCommitted deletes committed records on this node, and then waits for the followers.
func (m *Manager) deleteCommitted(deletions []*Deletion) {
	deletions = m.trashing.keepFirst(deletions)
	var moved []*Partition
	for _, d := range deletions {
		var done completions
		d.Partition.mu.Lock()
		d.own, d.code = d.deleteOwn()
		d.epoch = d.Partition.leaderEpoch
		d.Partition.parked.wakeSessions(&done)
		d.Partition.mu.Unlock()
		done.run()
		if d.code == kafka.None {
			moved = append(moved, d.Partition)
		}
	}
	errs := saveLogStarts(moved)
	for _, d := range deletions {
		if d.code == kafka.None {
			if errs[0] != nil {
				d.code = kafka.AsErrorCode(errs[0])
			}
			errs = errs[1:]
		}
		if d.code == kafka.OffsetMovedToTieredStorage {
			d.trimList()
			continue
		}
		if d.code != kafka.None {
			d.Done(-1, d.code)
			continue
		}
		d.awaitFollowers(max(d.deadline.Sub(m.rt.Now()), 0))
	}
}

// trimList deletes the records from a tiered partition's list of objects, and then starts the deletion again.
func (d *Deletion) trimList() {
	m, change := d.Partition.manager, d.Partition.NextChange(d.epoch)
	change.Start = d.Offset
	m.remote.Change(change, func(err error) {
		if err != nil || m.stopped.Load() {
			d.Done(-1, kafka.RequestTimedOut)
			return
		}
		m.logStarts.loop.Do(func() { m.deleteCommitted([]*Deletion{d}) })
	})
}

func (d *Deletion) awaitFollowers(timeout time.Duration) {
	var done completions
	p := d.Partition
	p.mu.Lock()
	p.deletions.forFollowers = append(p.deletions.forFollowers, d)
	if code := p.leads(-1); code != kafka.None {
		p.deletions.fail(code, &done)
	} else {
		p.completeDeletions(&done)
	}
	if slices.Contains(p.deletions.forFollowers, d) {
		d.stop = p.manager.after(timeout, d.expire)
	}
	p.mu.Unlock()
	done.run()
}

// check returns why the deletion cannot be carried out. It replaces an offset of -1 with the high watermark. The partition's
// lock is held.
func (d *Deletion) check() kafka.ErrorCode {
	p := d.Partition
	if code := p.leads(-1); code != kafka.None {
		return code
	}
	if s := p.settings.Load(); !s.Storage.Delete && s.Storage.Compact && s.Closed == nil {
		return kafka.PolicyViolation
	}
	watermark := p.watermark.Load()
	if d.Offset == -1 {
		d.Offset = watermark
	}
	if d.Offset < 0 || d.Offset > watermark {
		return kafka.OffsetOutOfRange
	}
	return kafka.None
}

// deleteOwn deletes the records from this node's log, and returns the new log start. The partition's lock is held.
func (d *Deletion) deleteOwn() (logStart int64, code kafka.ErrorCode) {
	p := d.Partition
	if code := d.check(); code != kafka.None {
		return -1, code
	}
	if list, tiered := p.Tier(); tiered && list.Start < d.Offset {
		return -1, kafka.OffsetMovedToTieredStorage
	}
	if err := p.log.Load().DeleteRecordsBefore(d.Offset); err != nil {
		return -1, kafka.AsErrorCode(err)
	}
	return p.LogStart(), kafka.None
}

// completeDeletions completes the deletions that every live or electable replica has carried out.
// The partition's lock is held.
func (p *Partition) completeDeletions(done *completions) {
	if len(p.deletions.forFollowers) == 0 {
		return
	}
	low := int64(math.MaxInt64)
	for i := range p.lead.Followers {
		f := &p.lead.Followers[i]
		b := p.manager.image.Load().Broker(f.ID)
		if b != nil && !b.Fenced || slices.Contains(p.state.ISR, f.ID) || slices.Contains(p.state.ELR, f.ID) {
			low = min(low, f.LogStart)
		}
	}
	p.deletions.forFollowers = slices.DeleteFunc(p.deletions.forFollowers, func(d *Deletion) bool {
		if low < d.Offset {
			return false
		}
		d.low, d.code = min(low, d.own), kafka.None
		p.lead.DeletedTo = max(p.lead.DeletedTo, d.Offset)
		done.deletions = append(done.deletions, d)
		return true
	})
}

// fail fails all pending deletions.
func (w *deletions) fail(code kafka.ErrorCode, done *completions) {
	for _, list := range [][]*Deletion{w.forFollowers, w.forCommit} {
		for _, d := range list {
			d.low, d.code = -1, code
			done.deletions = append(done.deletions, d)
		}
	}
	w.forFollowers, w.forCommit = nil, nil
}

func (d *Deletion) expire() { d.timeout(&d.Partition.deletions.forFollowers, kafka.RequestTimedOut) }

func (d *Deletion) complete() {
	if d.stop != nil {
		d.stop()
	}
	d.Done(d.low, d.code)
}

// logStarts persists new log start offsets, in batches, for the partitions that this node follows. The node reports the
// offsets to the leaders only after they are saved.
type logStarts struct {
	manager *Manager
	loop    loop.Loop

	mu     sync.Mutex
	moved  map[*Partition]bool
	queued bool
}

// add queues a partition whose log start has moved.
func (s *logStarts) add(p *Partition) {
	s.mu.Lock()
	s.moved[p] = true
	queue := !s.queued
	s.queued = true
	s.mu.Unlock()
	if queue {
		s.loop.Do(s.save)
	}
}

func (s *logStarts) save() {
	s.mu.Lock()
	moved := make([]*Partition, 0, len(s.moved))
	for p := range s.moved { // any order
		moved = append(moved, p)
	}
	clear(s.moved)
	s.queued = false
	s.mu.Unlock()
	slices.SortFunc(moved, (*Partition).compare)
	starts := make([]int64, len(moved))
	for i, p := range moved {
		starts[i] = p.log.Load().LogStart()
	}
	errs := saveLogStarts(moved)
	if err := cmp.Or(errs...); err != nil {
		s.manager.logger.Warn("cannot save log start offsets", "error", err)
	}
	for i, p := range moved {
		if errs[i] != nil {
			continue // the next checkpoint saves it
		}
		p.mu.Lock()
		p.savedStart = max(p.savedStart, starts[i])
		p.mu.Unlock()
		s.manager.follow(p) // its leader may be waiting for the new log start
	}
}
