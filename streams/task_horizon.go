package streams

import (
	"slices"
)

// A task behind a repartition topic processes records as they come, but lets time pass only up to its horizon: no window
// closes, no row expires and no punctuation is due beyond it. Package order moves the horizon. When it does, each
// operator catches up with the highest timestamp that it has seen.
//
// A cache is like one more upstream task. So the operators behind it, and the expiry of all rows, stay before its earliest
// change until it is flushed. The other operators go on.

// heldClock limits the time of one operator. A nil clock has no limit.
type heldClock struct {
	seen        *int64 // the highest timestamp that has reached the operator
	horizon     int64
	catchUp     func(to int64)
	behindCache bool
}

// heldClock returns the clock for the operator of a store, or nil if the task has no horizon.
func (t *streamTask) heldClock(store string, catchUp func(to int64)) *heldClock {
	if t.config.horizon == nil {
		return nil
	}
	c := &heldClock{horizon: int64(*t.config.horizon), catchUp: catchUp}
	c.behindCache = slices.ContainsFunc(t.nodes, func(n *node) bool { return n.followsCache && slices.Contains(n.stores, store) })
	c.seen, _ = t.operatorTime(store+"/seen", -1)
	t.heldClocks = append(t.heldClocks, c)
	return c
}

// observe returns how far a timestamp may move the operator's time.
func (c *heldClock) observe(timestamp int64) int64 {
	if c == nil {
		return timestamp
	}
	*c.seen = max(*c.seen, timestamp)
	return min(timestamp, c.horizon)
}

// PassedTime implements order.Operators.
func (t *streamTask) PassedTime() int64 {
	return max(t.config.horizon.Limit(t.streamTime), min(t.passed, t.streamTime))
}

// PartitionTime implements order.Operators.
func (t *streamTask) PartitionTime(topic string) int64 { return t.partition[topic] }

// HasClocks implements order.Operators.
func (t *streamTask) HasClocks() bool { return len(t.heldClocks) > 0 || len(t.clocks[StreamTime]) > 0 }

func (t *streamTask) punctuationTime() int64 {
	if t.punctuatesBehindCache {
		return t.config.horizon.Limit(t.streamTime)
	}
	return t.PassedTime()
}

// beforeCaches returns the horizon of the operators behind a cache.
func (t *streamTask) beforeCaches() int64 {
	horizon := t.passed
	for _, c := range t.caches {
		horizon = min(horizon, c.earliest-1)
	}
	return horizon
}

// moveHorizon lets time pass. It moves one clock after the other, so that an operator has all results of those before it
// when its own windows close. Only a commit may flush the caches for that.
func (t *streamTask) moveHorizon(to int64, commits bool) (err error) {
	t.passed = max(t.passed, to)
	if t.config.horizon == nil || t.passed <= int64(*t.config.horizon) {
		return nil
	}
	defer t.recoverError(&err)
	deliver := func() {
		t.finishCalls()
		if commits && t.hasCachedChanges() {
			t.flushAll()
		}
	}
	for _, c := range t.heldClocks {
		deliver()
		if c.behindCache {
			c.moveTo(t.beforeCaches())
		} else {
			c.moveTo(t.passed)
		}
	}
	deliver()
	t.config.horizon.Raise(t.beforeCaches())
	t.punctuate(StreamTime, t.punctuationTime())
	return nil
}

func (c *heldClock) moveTo(horizon int64) {
	if horizon <= c.horizon {
		return
	}
	wasHeld := *c.seen > c.horizon
	c.horizon = horizon
	if wasHeld {
		c.catchUp(min(*c.seen, horizon))
	}
}
