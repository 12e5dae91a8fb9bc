package streams

import (
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams/internal/buffers"
	"github.com/gregorhq/gregor/streams/internal/order"
)

// This file keeps a session's buffers within the limit that package buffers gives it. Without a pool, instance.buffers is nil.

// A BufferPool limits the memory for the records that are on their way through the apps of a process; see [Config].BufferPool.
// That includes fetched and decompressed input, records that wait for their turn, results that the brokers have yet to
// acknowledge, changelog records that wait for a commit, and restores. Stores and their caches have settings of their own.
//
// Each running app can always use an equal part of half the pool. The apps that have a backlog share the other half. An app
// whose buffers are full slows down, and its results stay the same. For that, it exceeds the limit in two cases, with a warning:
// each input can hold one batch of its producer, and a join behind a repartition topic keeps all that it needs for the right order.
type BufferPool struct{ pool *buffers.Pool }

// NewBufferPool returns a pool of some bytes. [NewApp] refuses less than 1 MiB.
func NewBufferPool(bytes int64) *BufferPool { return &BufferPool{buffers.NewPool(bytes)} }

const minBufferPool = 1 << 20

func (p *BufferPool) size() int64 {
	if p.pool == nil {
		return 0
	}
	return p.pool.Size()
}

// newShare returns nil without a pool.
func (in *instance) newShare() *buffers.Share {
	if in.config.BufferPool == nil {
		return nil
	}
	return in.config.BufferPool.pool.NewShare(func(buffer string) {
		const message = "a buffer is at its part of the pool, so records wait on the brokers"
		if in.warnings.IsDue(message) { // no warning, because that is what the pool is for
			in.logger.Info(message, "buffer", buffer, "limit", int64(in.buffers.Limit()), "remedy", "raise Config.BufferPool")
		}
	})
}

// bufferSizes are the bytes in the buffers of a session's tasks.
type bufferSizes struct{ queued, sorted, rows int64 }

func (tasks taskSet) bufferSizes() (sizes bufferSizes) {
	for _, t := range tasks {
		queued, sorted := t.order.Sizes()
		sizes.queued += queued
		sizes.sorted += sorted
		sizes.rows += int64(t.out.heldBytes)
	}
	return sizes
}

// limitInputs passes the current limit to the tasks, before they get a fetch.
func (l *bufferLimit) limitInputs() {
	if l == nil {
		return
	}
	inputs := 0
	for _, t := range l.tasks {
		inputs += len(t.inputs)
	}
	l.buffers.SetInputs(inputs)
	order.Limit(l.tasks.ordered(), l.buffers.QueueLimit(), l.buffers.Limit().Sorters())
}

// reportBuffers tells the pool what the session uses. It is called after a fetch, when that is the most.
func (l *bufferLimit) reportBuffers() {
	if l == nil {
		return
	}
	sizes := l.tasks.bufferSizes()
	used := sizes.queued + sizes.sorted + sizes.rows + buffers.Unacknowledged(l.producer)
	if l.buffers.Update(used, time.Now()) {
		l.warnings.Log("the buffers exceed their pool, because each input can hold a whole batch, and a join keeps all that it "+
			"needs for the right order", "remedy", "raise Config.BufferPool, or make the producers' batches smaller",
			"limit", int64(l.buffers.Limit()), "inputs", sizes.queued, "joins", sizes.sorted)
	}
}

// pauseUntilReady keeps the client from fetching for a task that is starting. Its records would wait for the whole restore.
func (flow *inputFlow) pauseUntilReady(p partition) {
	if flow.buffers != nil {
		flow.client.PauseFetchPartitions(map[string][]int32{p.Topic: {p.Number}})
	}
}

// pauseAtLimit is called when an input has got a fetch.
func (flow *inputFlow) pauseAtLimit(q *inputQueue, f kgo.FetchPartition) {
	if flow.buffers == nil {
		return
	}
	if q.Fetched < min(f.HighWatermark, f.LastStableOffset) {
		flow.buffers.NoteBacklog()
	}
	if q.IsOverLimit() && !q.paused {
		flow.pause(q)
		flow.buffers.NoteWait("inputs")
	}
}

// limitRound is called before the tasks run, with a function that ends their turns. The result has to be called afterward.
func (l *bufferLimit) limitRound(p *pace, endTurns func()) (end func()) {
	if l == nil {
		return func() {}
	}
	before := l.tasks.bufferSizes()
	l.endTurns = endTurns
	l.roomForRows.Store(l.maxHeldBytes() - before.rows)
	return func() {
		after := l.tasks.bufferSizes()
		p.overfull = p.backlog && after.queued > l.buffers.Limit().Queues() && after.queued < before.queued
		if after.rows > l.maxHeldBytes() && after.rows <= maxHeldBytes {
			l.buffers.NoteWait("rows")
		}
		for _, t := range l.tasks {
			t.input.Key, t.input.Value, t.input.Headers = nil, nil, nil // they would keep their whole batch alive
			t.out.spare = nil                                           // and so would the results that share its allocation
			if t.order.IsAheadOfLimit() {
				l.buffers.NoteWait("joins")
			}
		}
	}
}

// maxHeldBytes returns the size of the instance's held changelog records at which it commits early.
func (in *instance) maxHeldBytes() int64 {
	if in.buffers == nil {
		return maxHeldBytes
	}
	return min(in.buffers.Limit().Rows(), maxHeldBytes)
}

// bufferLimit limits what the tasks of a session have fetched and written. They use it while the main loop holds the lock for them.
type bufferLimit struct {
	*writer
	tasks       taskSet
	roomForRows atomic.Int64 // in this round
	endTurns    func()
}

func newBufferLimit(s *session) *bufferLimit {
	if s.buffers == nil {
		return nil
	}
	return &bufferLimit{writer: s.writer, tasks: s.tasks, endTurns: func() {}}
}

// noteHeld ends the round if the changelog records need a commit.
func (l *bufferLimit) noteHeld(size int) {
	if l != nil && l.roomForRows.Add(-int64(size)) < 0 {
		l.endTurns()
	}
}

// producerCheckBytes is how much a task writes between two looks at the producer, which take its lock.
const producerCheckBytes = 16 << 10

// awaitRoom waits for the brokers if the producer is full. kgo.MaxBufferedBytes cannot follow a limit that changes, refuses a
// larger record, and waits through any outage.
func (p *taskOutput) awaitRoom(r *kgo.Record) {
	p.unchecked += buffers.SizeOf(r.Key, r.Value, r.Headers)
	if p.unchecked < producerCheckBytes {
		return
	}
	p.unchecked = 0
	w := p.limit.writer
	if buffers.Unacknowledged(p.client) <= w.buffers.Limit().Producer() || p.err.Load() != nil {
		return
	}
	w.buffers.NoteWait("results")
	if err := w.flushProducer(w.lifetime, nil); err != nil {
		p.err.CompareAndSwap(nil, &writeError{topic: r.Topic, err: err})
	}
}
