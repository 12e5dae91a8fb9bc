package streams

// A task behind a repartition topic processes records as they come, but lets time pass only up to its horizon: no window
// closes, no row expires and no punctuation is due beyond it. app_watermark.go moves the horizon. When it does, each
// operator catches up with the highest timestamp that it has seen.

// heldClock limits the time of one operator. A nil clock has no limit.
type heldClock struct {
	seen    *int64 // the highest timestamp that has reached the operator
	horizon int64
	catchUp func(to int64)
}

// heldClock returns the clock for the operator of a store, or nil if the task has no horizon.
func (t *streamTask) heldClock(store string, catchUp func(to int64)) *heldClock {
	if t.config.horizon == nil {
		return nil
	}
	c := &heldClock{horizon: int64(*t.config.horizon), catchUp: catchUp}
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

// heldTime returns the stream time, as far as the horizon allows.
func (t *streamTask) heldTime() int64 { return t.config.horizon.Limit(t.streamTime) }

// moveHorizon lets time pass. It moves one clock after the other, so that an operator has all results of those before it
// when its own windows close.
func (t *streamTask) moveHorizon(to int64) (err error) {
	if t.config.horizon == nil || to <= int64(*t.config.horizon) {
		return nil
	}
	defer t.recoverError(&err)
	for _, c := range t.heldClocks {
		t.finishCalls()
		if t.hasCaches {
			t.flushAll()
		}
		wasHeld := *c.seen > c.horizon
		c.horizon = to
		if wasHeld {
			c.catchUp(min(*c.seen, to))
		}
	}
	t.config.horizon.Raise(to)
	t.punctuate(StreamTime, t.heldTime())
	return nil
}
