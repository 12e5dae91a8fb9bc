package streams

import (
	"cmp"
	"math"

	"github.com/gregorhq/gregor/streams/internal/store"
)

// A task behind a repartition topic processes records as they come, but lets time pass only up to its horizon: no window
// closes, no row expires and no punctuation is due beyond it. Package order moves the horizon. When it does, each
// operator catches up with the highest timestamp that it has seen.
//
// A cache is like one more upstream task, and so is an operator that holds results back, such as a left join. The
// operators behind them have a gate (task_gates.go), which keeps their time before the earliest such record. The other
// operators go on. All these limits move between turns, when no record is on its way through the task.

// timedOperator is an operator whose results are due when its time passes.
type timedOperator struct {
	store   string
	advance func(to int64) // moves its time without a record
	catchUp func(to int64) // does the same, and emits the results whatever Config.EmitInterval says

	// These are only for a node that holds results back.
	earliestHeld func() int64 // no such result has a lower timestamp; order.NothingHeld if there is none
	longestHold  int64        // this long after a timestamp, no result with it is held any more
}

// heldClock limits the time of one operator.
type heldClock struct {
	timedOperator
	task    *streamTask
	node    *node
	gate    gate
	seen    *int64 // the highest timestamp that has reached the operator
	horizon int64  // noHorizon if nothing limits it
	idleTo  int64  // the time to which it is about to go on without records, or -1
	reached int64  // without a horizon: how far streamTask.ownLimit has let it go

	// See releaseQuietHolders.
	quiet         quietPeriod
	givenUpBefore *int64

	closeTime *int64 // of a cogroup's first input, if the others share it
}

const noHorizon = math.MaxInt64

// heldClock returns the clock for the operator of the node that is starting.
func (t *streamTask) heldClock(operator timedOperator) *heldClock {
	n := t.instances[len(t.instances)-1].node
	c := &heldClock{timedOperator: operator, task: t, node: n, gate: t.gateOfClock(n), seen: new(int64(-1)), horizon: noHorizon, idleTo: -1}
	if !c.gate.isOpen() {
		c.horizon = -1
	} else if t.config.horizon != nil {
		c.horizon = int64(*t.config.horizon)
	}
	if c.horizon != noHorizon || n.isAwaitedHolder || t.ownLimit() != nil {
		c.seen, _ = t.operatorTime(operator.store+"/seen", -1)
	}
	if c.givenUpBefore = new(int64); n.isAwaitedHolder || n.isSuppressed && t.topology.hasGates {
		c.givenUpBefore, _ = t.operatorTime(operator.store+"/given up", 0)
	}
	t.heldClocks = append(t.heldClocks, c)
	t.clockOf[n] = c
	return c
}

// observe returns how far a timestamp may move the operator's time.
func (c *heldClock) observe(timestamp int64) int64 {
	*c.seen = max(*c.seen, timestamp)
	if timestamp < *c.givenUpBefore {
		c.task.warnOfGivingWay(c.node, timestamp)
	}
	if c.horizon == noHorizon {
		timestamp = c.task.ownLimit().Limit(timestamp)
		c.reached = max(c.reached, timestamp)
	}
	return min(timestamp, c.horizon)
}

// heldExpiry limits the time of a store that has a gate.
type heldExpiry struct {
	store   *storeNode
	gate    gate
	horizon *store.Horizon // -1 only until the task's first turn, or its first commit's metadata
}

// horizonOf returns the time beyond which the rows of a store do not expire.
func (t *streamTask) horizonOf(n *storeNode) *store.Horizon {
	g := t.gateOfStore(n)
	if g.isOpen() {
		return cmp.Or(t.config.horizon, t.ownLimit())
	}
	at, _ := t.operatorTime(n.name+"/horizon", -1)
	t.heldExpiries = append(t.heldExpiries, heldExpiry{n, g, (*store.Horizon)(at)})
	return (*store.Horizon)(at)
}

// PassedTime implements order.Operators.
func (t *streamTask) PassedTime() int64 {
	return max(t.config.horizon.Limit(t.streamTime), min(t.passed, t.streamTime))
}

// PartitionTime implements order.Operators.
func (t *streamTask) PartitionTime(topic string) int64 { return t.partition[topic] }

// HasClocks implements order.Operators.
func (t *streamTask) HasClocks() bool {
	return t.config.horizon != nil && len(t.heldClocks) > 0 || len(t.clocks[StreamTime]) > 0
}

func (t *streamTask) punctuationTime() int64 {
	if t.punctuatesBehindCache {
		return t.config.horizon.Limit(t.streamTime)
	}
	return t.PassedTime()
}

// beforeCaches returns the time before the earliest change that a cache has yet to forward.
func (t *streamTask) beforeCaches() int64 {
	before := int64(noHorizon)
	for _, c := range t.caches {
		before = min(before, c.earliest-1)
	}
	return before
}

// moveHorizon lets time pass. It moves one clock after the other, so that an operator has all results of those before it
// when its own windows close. Only a commit may flush the caches for that, or a task that is idle.
func (t *streamTask) moveHorizon(to int64, commits bool) (err error) {
	defer t.recoverError(&err)
	t.passed = max(t.passed, min(to, t.clockAt(t.now)))
	deliver := func(flushes bool) {
		t.finishCalls()
		if flushes && t.hasCachedChanges() {
			t.flushAll()
		}
	}
	for _, c := range t.heldClocks {
		if c.horizon != noHorizon || c.idleTo >= 0 {
			deliver(commits || c.idleTo >= 0)
			t.moveClock(c)
		}
	}
	if t.config.horizon != nil {
		deliver(commits)
		t.config.horizon.Raise(min(t.passed, t.beforeCaches()))
		t.punctuate(StreamTime, t.punctuationTime())
	}
	t.moveExpiries()
	return nil
}

// moveNextClock is the step of moveHorizon for a driver, which has to pass the results through repartition topics.
func (t *streamTask) moveNextClock() (moved bool, err error) {
	defer t.recoverError(&err)
	for _, c := range t.heldClocks {
		if t.moveClock(c) {
			return true, nil
		}
	}
	t.moveExpiries()
	return false, nil
}

func (t *streamTask) moveClock(c *heldClock) (moved bool) {
	limit, idleLimit := t.limitsOf(c.gate)
	if t.config.horizon == nil {
		limit = min(limit, t.ownLimit().Limit(max(*c.seen, t.streamTime)))
	} else {
		limit = min(limit, max(t.passed, int64(*t.config.horizon)))
	}
	if limit > c.horizon {
		moved = *c.seen > c.horizon
		c.horizon = limit
	}
	if moved {
		c.catchUp(min(*c.seen, limit))
	}
	if c.idleTo < 0 {
		return moved
	}
	to := min(c.idleTo, idleLimit)
	c.idleTo = -1
	if c.horizon == noHorizon && !c.node.isAwaitedHolder {
		c.advance(to)
	} else {
		c.catchUp(to)
	}
	return true
}

func (t *streamTask) moveExpiries() {
	for _, e := range t.heldExpiries {
		limit, _ := t.limitsOf(e.gate)
		limit = t.config.horizon.Limit(min(limit, t.streamTime))
		e.horizon.Raise(max(limit, 0))
	}
}
