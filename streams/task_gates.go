package streams

import (
	"log/slog"
	"slices"
	"time"

	"github.com/gregorhq/gregor/streams/internal/order"
)

// Some operators hold results back: final windows, suppressions, the unmatched records of a join, and the records in a
// join's grace period. Such a result comes long after later ones, with its old timestamp. So a gate lets the time of each
// window, join and expiring store go only so far that the earliest result still held before it, in this task or in another,
// is within its grace period. Nothing waits for an operator that holds nothing.
//
// A holder's time moves only with its own records. If they stop, as in a quiet partition, it would hold up everything
// behind it for ever. So it emits early what its followers need to go on. Its own records may only be delayed, and can then be
// too late for it. But it gives way no sooner and no further than a follower would have dropped their results.

// gate is what the time of an operator or a store must not overtake.
type gate struct {
	holders     []*node  // in this task
	topics      []string // repartition topics that bring the held results of other tasks
	behindCache bool
	tolerance   int64 // how far time may be ahead of a held result
}

func (g gate) isOpen() bool { return len(g.holders) == 0 && len(g.topics) == 0 && !g.behindCache }

// gateOfClock returns the gate for a node's inputs, and for those of the stores that it reads.
func (t *streamTask) gateOfClock(n *node) gate {
	if !t.topology.hasGates {
		return gate{}
	}
	nodes := []*node{n}
	// A stream must not wait for a table much longer than it has asked for. NewApp warns of that case.
	if t.topology.tableHoldback(n) <= n.toleratedDelay() {
		for _, name := range n.stores {
			nodes = append(nodes, t.topology.writersOf(name)...)
		}
	}
	g := t.gateBefore(nodes)
	g.tolerance = n.toleratedDelay()
	if n.joinsStream {
		g.tolerance-- // an update comes before a record with the same timestamp
	}
	return g
}

func (t *streamTask) gateOfStore(s *storeNode) gate {
	if !t.topology.hasGates || !t.config.awaitsHeldResults {
		return gate{}
	}
	users := slices.DeleteFunc(slices.Clone(t.nodes), func(n *node) bool { return !slices.Contains(n.stores, s.name) })
	g := t.gateBefore(users)
	if g.tolerance = t.topology.writersOf(s.name)[0].toleratedDelay(); s.versioned {
		g.tolerance = s.retention
	}
	for _, n := range users {
		if n.holdsLookups && s.versioned {
			g.holders = append(g.holders, n)
		}
	}
	return g
}

func (t *streamTask) gateBefore(nodes []*node) (g gate) {
	if !t.topology.hasGates || !t.config.awaitsHeldResults {
		return g
	}
	g.behindCache = slices.ContainsFunc(nodes, func(n *node) bool { return n.followsCache && t.cache.max > 0 })
	for _, n := range nodesBefore(nodes, t.runsAllSubtopologies) {
		switch {
		case n.holds:
			g.holders = append(g.holders, n)
		case n.bringsHeldResults && !t.runsAllSubtopologies:
			g.topics = append(g.topics, t.topic(n.topics[0], true))
		}
	}
	return g
}

// limitsOf returns up to where a gate lets time pass with records, and without.
func (t *streamTask) limitsOf(g gate) (limit, idleLimit int64) {
	limit = t.earliestHeldBy(g.holders)
	idleLimit = limit
	for _, topic := range g.topics {
		released, earliestHeld := t.inputOrder.HeldUpstream(topic)
		limit, idleLimit = min(limit, released), min(idleLimit, earliestHeld)
	}
	limit, idleLimit = min(limit, maxRetention)+g.tolerance, min(idleLimit, maxRetention)+g.tolerance
	if g.behindCache {
		return min(limit, t.beforeCaches()), min(idleLimit, t.beforeCaches())
	}
	return limit, idleLimit
}

func (t *streamTask) earliestHeldBy(holders []*node) int64 {
	earliest := int64(order.NothingHeld)
	for _, n := range holders {
		earliest = min(earliest, t.clockOf[n].earliestHeld())
	}
	return earliest
}

// orderInputs returns what orders the inputs of an app's task, and tells other tasks what this one holds back.
func (t *streamTask) orderInputs() *order.Task {
	holders := map[string][]*node{}
	for _, n := range t.topology.nodes {
		if n.bringsHeldResults && n.writer.subtopology == t.id.Subtopology {
			holders[t.topic(n.topics[0], true)] = t.gateBefore([]*node{n.writer}).holders
			t.awaitedElsewhere = append(t.awaitedElsewhere, holders[t.topic(n.topics[0], true)]...)
		}
	}
	t.inputOrder = order.NewTask(t.id, t, &t.trace)
	t.inputOrder.EarliestHeld = func(topic string) int64 { return t.earliestHeldBy(holders[topic]) }
	return t.inputOrder
}

// minQuietTime is how long a holder has to be without records before it gives way, and how long its followers wait for that.
const minQuietTime = 10 * time.Second

// quietPeriod is a time in which a holder has seen no later timestamp.
type quietPeriod struct {
	since   int64 // wall clock
	seen    int64
	awaited int64 // the result of awaitedTime at its start
}

// releaseQuietHolders is called in each turn.
func (t *streamTask) releaseQuietHolders() {
	patience := max(minQuietTime, t.config.IdleTimeout).Milliseconds()
	for _, c := range t.heldClocks {
		if !c.node.isAwaitedHolder || c.node.parks || !t.config.awaitsHeldResults {
			continue
		}
		now := quietPeriod{since: t.now, seen: *c.seen, awaited: t.awaitedTime(c.node)}
		isQuiet := now.seen == c.quiet.seen && min(now.awaited, c.quiet.awaited) > 0
		if isQuiet && now.since-c.quiet.since < patience {
			continue
		}
		if isQuiet {
			t.release(c, min(now.awaited, c.quiet.awaited))
		}
		c.quiet = now
	}
}

// awaitedTime returns how far the records have come that a holder keeps waiting, or -1.
func (t *streamTask) awaitedTime(holder *node) int64 {
	awaited := int64(-1)
	for _, c := range t.heldClocks {
		if slices.Contains(c.gate.holders, holder) {
			awaited = max(awaited, min(*c.seen, t.PassedTime()))
		}
	}
	for _, e := range t.heldExpiries {
		hasOwnClock := slices.ContainsFunc(t.heldClocks, func(c *heldClock) bool { return c.store == e.store.name })
		if !hasOwnClock && slices.Contains(e.gate.holders, holder) {
			awaited = max(awaited, t.PassedTime())
		}
	}
	if slices.Contains(t.awaitedElsewhere, holder) {
		awaited = max(awaited, t.inputOrder.OthersTime())
	}
	return awaited
}

// release moves the time of a holder, and that of the operators before it: a suppression must not be ahead of its windows.
func (t *streamTask) release(c *heldClock, othersTime int64) {
	earliest, needed := c.earliestHeld(), t.topology.settledBefore(c.node.followers, othersTime)
	if earliest >= needed {
		return
	}
	to := min(othersTime, min(needed-1, max(earliest, *c.seen))+c.longestHold)
	for _, n := range append(nodesBefore([]*node{c.node}, t.runsAllSubtopologies), c.node) {
		if before := t.clockOf[n]; before != nil {
			before.idleTo = max(before.idleTo, to)
			*before.givenUpBefore = max(*before.givenUpBefore, to-n.toleratedDelay())
		}
	}
}

// warnOfGivingWay is called for a record that its operator has not waited for.
func (t *streamTask) warnOfGivingWay(n *node, at int64) {
	if t.counts.givenUp.add(t) {
		t.logLoss(slog.LevelWarn, "records have come after a pause in which their window or join had to go on for the next one, so they can be "+
			"missing from results: raise the grace period of the next one", t.counts.givenUp, "node", n.name, "timestamp", time.UnixMilli(at).UTC())
	}
}
