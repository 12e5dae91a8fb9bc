package streams

// SQL writes its operators as processors, but they need what the library's own operators have: a cache's place in a commit, a clock
// that waits for upstream tasks, and handlers for one of the many rows in a record. This file implements streamhook.Task.

import (
	"github.com/gregorhq/gregor/internal/protocol/streamcommit"
	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/streams/internal/order"
)

func init() {
	streamhook.Describe = func(stream any, o streamhook.Operator) { stream.(interface{ lastNode() *node }).lastNode().describe(o) }
	streamhook.TaskOf = func(context any) streamhook.Task {
		return hookedNode{context.(interface{ instance() *nodeInstance }).instance()}
	}
}

func (s *Stream[K, V]) lastNode() *node                   { return s.node }
func (c *ProcessorContext[K, V]) instance() *nodeInstance { return c.at }

func (n *node) describe(o streamhook.Operator) {
	n.buffers, n.hasClock = o.Buffers, o.HasClock
	if o.SetsTime {
		n.parents[0].leavesTime = true
	}
	if o.Parks {
		n.holds, n.parks = true, true
	}
	if o.LoadsFirst {
		markJoinSources(nil, n, true)
	}
	if o.HasClock {
		n.acceptsLate = new(o.Grace.Milliseconds())
	}
	if o.Window > 0 {
		n.holds, n.waitsForWindows, n.windowSize, n.delay = true, true, o.Window.Milliseconds(), o.Grace.Milliseconds()
	}
}

type hookedNode struct{ *nodeInstance }

func (h hookedNode) SetTime(ms int64) {
	h.task.time = ms
	h.task.noteTime(h.node.parents[0], h.task.input.Topic, ms)
}

func (h hookedNode) StreamTime() int64 { return h.task.streamTime }
func (h hookedNode) Fail(err error)    { h.failed(err, processing, "") }
func (h hookedNode) Late(err error)    { h.failed(err, lateness, "") }

func (h hookedNode) OnTurn(work func(isOver func() bool) error) {
	h.task.turnWork = append(h.task.turnWork, work)
}

func (h hookedNode) Hold(earliest func() int64) {
	stay := func(int64) {}
	h.task.heldClock(timedOperator{store: h.node.name, advance: stay, catchUp: stay, earliestHeld: earliest})
}

func (h hookedNode) AwaitTables(begin func() func() bool) { h.task.inputOrder.AwaitTables = begin }

func (h hookedNode) Admit(admits func(partition int32, offset int64) bool) { h.task.admits = admits }

func (h hookedNode) Mark(name string) (set func(int64)) {
	committed, _ := h.task.operatorTime(name, 0)
	return func(n int64) { *committed = n }
}

func (h hookedNode) Queue() (set func(done, queued int64)) {
	committedDone, _ := h.task.operatorTime(streamcommit.DoneName, 0)
	committedQueued, _ := h.task.operatorTime(streamcommit.QueuedName, 0)
	return func(done, queued int64) { *committedDone, *committedQueued = done, queued }
}

// doTurnWork comes before the records, so that they cannot pile up more of it than a task can do.
func (t *streamTask) doTurnWork(isOver func() bool) (err error) {
	defer t.recoverError(&err)
	for _, work := range t.turnWork {
		if err := work(isOver); err != nil {
			return err
		}
	}
	for i := 0; i < len(t.finished) && !isOver(); i++ { // so no work was cut short
		t.finished[i]()
	}
	return nil
}

// reachLeastTimes moves clocks as idle time does.
func (t *streamTask) reachLeastTimes() {
	if leastTime := t.config.hooks.LeastTime; leastTime != nil {
		for _, c := range t.heldClocks {
			c.idleTo = max(c.idleTo, leastTime(c.store))
		}
	}
}

type hookedBuffer struct {
	cacheState
	budget *cacheBudget
	bytes  int64
}

func (h hookedNode) Buffer(flush func() error) streamhook.Buffer {
	t := h.task
	b := &hookedBuffer{cacheState: emptyCache, budget: t.cache}
	t.caches = append(t.caches, &b.cacheState)
	t.flushes = append(t.flushes, func() {
		must(flush())
		b.Release()
	})
	t.closes = append(t.closes, func() error {
		b.Release()
		return nil
	})
	return b
}

func (b *hookedBuffer) Hold(ms int64, bytes int) (isFull bool) {
	b.dirty, b.earliest = true, min(b.earliest, ms)
	if bytes == 0 {
		return false
	}
	b.bytes += int64(bytes)
	b.budget.grow(int64(bytes))
	return b.budget.full()
}

func (b *hookedBuffer) Release() {
	if b.bytes != 0 {
		b.budget.grow(-b.bytes)
	}
	b.cacheState, b.bytes = emptyCache, 0
}

func (h hookedNode) Clock(c streamhook.Clock) (observe func(ms int64)) {
	watermark, grace := h.task.closeTime(c.Name, -1), *h.node.acceptsLate
	shown := int64(-1) // a commit's metadata can raise the watermark after the start
	advance := func(to int64) {
		if *watermark = max(*watermark, to-grace); *watermark > shown {
			shown = *watermark
			must(c.Advance(shown))
		}
	}
	if h.task.config.hooks.LeastTime != nil {
		finished, _ := h.task.operatorTime(streamhook.FinishedName(c.Name), -1)
		h.task.finished = append(h.task.finished, func() { *finished = *watermark })
	}
	var clock *heldClock
	earliestHeld := func() int64 {
		if *clock.seen < 0 {
			return order.NothingHeld
		}
		return c.EarliestHeld()
	}
	clock = h.task.heldClock(timedOperator{store: c.Name, advance: advance, catchUp: advance, earliestHeld: earliestHeld,
		longestHold: h.node.windowSize + grace})
	h.OnTurn(func(func() bool) error {
		advance(-1)
		return nil
	})
	return func(ms int64) { advance(clock.observe(ms)) }
}
