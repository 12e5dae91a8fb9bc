package replica

import (
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// completions collects the operations that a partition completes while its lock is held, so that their callbacks can
// run after the lock is released.
type completions struct {
	batches  []*Staged
	requests []*Produce // requests that Connection.Flush has finished with; some batches may still be waiting
	fetches  []waiter
	commits  []commit
	flushed  bool // a flush of this node's disk triggered these completions
	alone    bool // the goroutine appends one batch, and has nothing to do until that is durable
	// round is a directory whose flusher has left its next round to this goroutine.
	round *storage.Directory
	// advanced is the directory of a log whose high watermark has advanced, or nil.
	advanced *storage.Directory

	confirmations []confirmation

	proposals []proposed
	deletions []*Deletion // deletions that have finished
	committed []*Deletion // deletions that can start, because the records to delete are now committed
}

// commit is a pending call that tells a state machine how far its log is committed.
type commit struct {
	callback  func(offset int64)
	watermark int64
}

// completionsPool saves allocations: each disk flush completes requests for every partition that it made durable.
var completionsPool = sync.Pool{New: func() any { return new(completions) }}

func (c *completions) addBatch(s *Staged) {
	s.Batch = nil // the connection reuses the memory
	c.batches = append(c.batches, s)
}

// manyResponses is the number of responses that are worth spreading over the cores, whoever has completed them.
const manyResponses = 16

// workers returns the pool that builds the responses, or nil if the caller does. A follower's connection leaves them to the pool
// under load, because all of its partitions wait for it. After a busy flusher's round, the caller is a worker already.
func (c *completions) workers() *loop.Pool {
	if c.advanced == nil {
		return nil
	}
	many := len(c.batches)+len(c.fetches) >= manyResponses
	if many || !c.flushed && c.advanced.Busy() {
		return c.advanced.Workers()
	}
	return nil
}

// run runs or queues all callbacks. No lock is held.
func (c *completions) run() {
	workers := c.workers()
	for _, s := range c.batches {
		s.request.complete(workers)
	}
	for _, r := range c.requests {
		r.complete(nil)
	}
	for _, confirmation := range c.confirmations {
		confirmation.ask()
	}
	for _, commit := range c.commits {
		commit.callback(commit.watermark)
	}
	for _, d := range c.deletions {
		d.complete()
	}
	for _, d := range c.committed {
		d.start()
	}
	for _, p := range c.proposals {
		p.partition.manager.proposals.add(p)
	}
	for _, r := range c.fetches {
		r.wake(workers)
	}
	if c.round != nil {
		c.round.RunRound()
	}
}

func (c *completions) reset() {
	clear(c.batches)
	clear(c.requests)
	clear(c.fetches)
	clear(c.commits)
	clear(c.confirmations)
	clear(c.proposals)
	clear(c.deletions)
	clear(c.committed)
	*c = completions{batches: c.batches[:0], requests: c.requests[:0], fetches: c.fetches[:0], commits: c.commits[:0],
		confirmations: c.confirmations[:0], proposals: c.proposals[:0],
		deletions: c.deletions[:0], committed: c.committed[:0]}
}

// produceQueue holds the produced batches that are waiting for the high watermark, in arrival order.
type produceQueue struct {
	entries []produceWait
	head    int
}

type produceWait struct {
	batch *Staged
	need  int64 // the batch completes when the high watermark reaches this offset
}

func (q *produceQueue) add(s *Staged, need int64) {
	s.Batch = nil
	// Reuse the space of completed entries, but only if there are many. Otherwise, a long queue could be copied for
	// every new batch.
	if q.head > len(q.entries)/2 && len(q.entries) == cap(q.entries) {
		n := copy(q.entries, q.entries[q.head:])
		clear(q.entries[n:])
		q.entries, q.head = q.entries[:n], 0
	}
	q.entries = append(q.entries, produceWait{s, need})
}

// release completes the batches that the high watermark has reached. It stops at the first batch that is not
// ready. A duplicate of an older batch needs a lower high watermark than the batches ahead of it in the queue, but
// still has to wait for them, so it may complete a little late.
func (q *produceQueue) release(watermark, logStart int64, done *completions) {
	for q.head < len(q.entries) && q.entries[q.head].need <= watermark {
		s := q.entries[q.head].batch
		q.entries[q.head].batch = nil
		q.head++
		s.LogStart = logStart
		done.addBatch(s)
	}
	if q.head == len(q.entries) {
		q.entries, q.head = q.entries[:0], 0
	}
}

func (q *produceQueue) fail(code kafka.ErrorCode, done *completions) {
	for _, w := range q.entries[q.head:] {
		w.batch.refuse(code)
		done.addBatch(w.batch)
	}
	clear(q.entries)
	q.entries, q.head = q.entries[:0], 0
}

// remove removes a batch, and reports whether it was there. By now, s may have been reused for a later request, which
// has a different serial number.
func (q *produceQueue) remove(s *Staged, serial uint64) bool {
	for i := q.head; i < len(q.entries); i++ {
		if q.entries[i].batch == s && s.request.serial == serial {
			if i == q.head {
				q.entries[i] = produceWait{}
				q.head++
				return true
			}
			copy(q.entries[i:], q.entries[i+1:])
			q.entries[len(q.entries)-1] = produceWait{}
			q.entries = q.entries[:len(q.entries)-1]
			return true
		}
	}
	return false
}

// deadlineTick is the precision of produce timeouts. These timeouts are several seconds long and rarely expire, so one
// coarse timer for all requests is enough.
const deadlineTick = 100 * time.Millisecond

// deadlineLists is the number of lists over which connections are spread. Each request locks its list twice, so all cores
// would compete for a single one.
const deadlineLists = 16

// deadlines tracks the pending produce requests with acks=all, and fails those whose timeout has passed.
type deadlines struct {
	rt   loop.Runtime
	loop loop.Loop

	mu    sync.Mutex
	first *Produce // the newest request; the others are linked through deadline.next
	armed bool     // tick is scheduled

	timed          time.Time      // when the last request sampled for the latency metrics arrived
	disk, replicas loop.Latencies // see Manager.Acknowledgements
}

// deadline is a produce request's entry in the list.
type deadline struct {
	list       *deadlines
	prev, next *Produce
	at         time.Time
	timed      time.Time // when the request arrived; zero unless it is sampled for the latency metrics
}

func (d *deadlines) init(rt loop.Runtime, l loop.Loop) { d.rt, d.loop = rt, l }

func (d *deadlines) watch(r *Produce) {
	now := d.rt.Now()
	at := now.Add(time.Duration(max(r.TimeoutMs, 0)) * time.Millisecond)
	d.mu.Lock()
	r.deadline = deadline{list: d, next: d.first, at: at}
	if now.Sub(d.timed) >= timingInterval {
		d.timed, r.deadline.timed = now, now
	}
	if d.first != nil {
		d.first.deadline.prev = r
	}
	d.first = r
	arm := !d.armed
	d.armed = true
	d.mu.Unlock()
	if arm {
		d.loop.After(deadlineTick, d.tick)
	}
}

func (d *deadline) cancel(batches []Staged) {
	list := d.list
	if list == nil {
		return
	}
	list.mu.Lock()
	if d.prev != nil {
		d.prev.deadline.next = d.next
	} else {
		list.first = d.next
	}
	if d.next != nil {
		d.next.deadline.prev = d.prev
	}
	if !d.timed.IsZero() {
		latencies := &list.disk
		for i := range batches {
			if batches[i].replicated {
				latencies = &list.replicas
			}
		}
		latencies.Add(list.rt.Now().Sub(d.timed))
	}
	*d = deadline{}
	list.mu.Unlock()
}

// tick fails the requests whose deadline has passed. It calls Partition.expire for all of their batches, because it
// cannot tell which batches are still waiting without holding their partitions' locks.
func (d *deadlines) tick() {
	now := d.rt.Now()
	var due []expiry
	d.mu.Lock()
	for r := d.first; r != nil; r = r.deadline.next {
		if now.Before(r.deadline.at) {
			continue
		}
		for i := range r.Batches {
			if s := &r.Batches[i]; s.partition != nil {
				due = append(due, expiry{s, s.partition, r.serial})
			}
		}
	}
	d.armed = d.first != nil
	again := d.armed
	d.mu.Unlock()
	for _, e := range slices.Backward(due) { // oldest first: these are at the heads of the queues
		e.partition.expire(e.batch, e.serial)
	}
	if again {
		d.loop.After(deadlineTick, d.tick)
	}
}

type expiry struct {
	batch     *Staged
	partition *Partition
	serial    uint64
}

// expire fails a batch if it is still waiting to be committed, or for the coordinator to confirm its transaction.
func (p *Partition) expire(s *Staged, serial uint64) {
	var done completions
	p.mu.Lock()
	if p.waiting.remove(s, serial) {
		s.refuse(kafka.RequestTimedOut)
		done.addBatch(s)
	}
	for id, held := range p.held { // any order: at most one entry contains the batch
		if held.remove(s, serial) {
			p.refuse(s, kafka.RequestTimedOut, &done)
			if len(held.batches) == 0 {
				delete(p.held, id) // the coordinator's answer will have no effect
			}
		}
	}
	p.mu.Unlock()
	done.run()
}
