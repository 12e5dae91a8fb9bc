package metrics

import "time"

// agreement reports how the node's clock and settings differ from the other nodes', and how far away those are.
func (c *collector) agreement(e *emitter) {
	h := c.Node.Agreement.Health()
	ahead := time.Duration(h.ClockAheadMs) * time.Millisecond
	e.count("clock_ahead_seconds", "How far this node's clock is ahead of the majority's.", int64(ahead.Round(time.Second)/time.Second))
	e.count("settings_differing", "Broker configs about keeping records in which this node differs from others.", int64(len(h.Settings)))
	e.emit("gregor_farthest_node_round_trip_seconds", "The round trip from this node to the farthest other one, up to a second.",
		c.Node.Agreement.RoundTrip().Seconds())
	var waits int64
	if h.Unconfirmed {
		waits = 1
	}
	e.count("expiry_waiting", "1 while this node deletes nothing by age, because most nodes do not answer it.", waits)
}
