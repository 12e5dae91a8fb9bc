package wire

// Agreement says how a node's clock and settings compare with those of the other nodes.
type Agreement struct {
	// ClockAheadMs is how far the node's clock is ahead of the time that it uses for timestamps, which is the majority's.
	ClockAheadMs int64 `json:"clock_ahead_ms,omitempty"`
	// ClocksSplit is set if most nodes have answered, but no majority has the same time.
	ClocksSplit bool `json:"clocks_split,omitempty"`
	// Unconfirmed is set while the node deletes nothing by time, because too few nodes have answered.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
	// Unanswered lists the running nodes whose long silence holds up deletions.
	Unanswered []int32        `json:"unanswered,omitempty"`
	Settings   []Disagreement `json:"settings,omitempty"`
}

// Disagreement is a broker config that has different values on the nodes, although no operator has asked for that.
type Disagreement struct {
	Key string `json:"key"`
	// HoldsDeletions is set if the nodes delete only what all values allow. The value that keeps the most is then the first,
	// and otherwise the most common one.
	HoldsDeletions bool         `json:"holds_deletions,omitempty"`
	Values         []NodesValue `json:"values"`
}

// NodesValue is a value of a config, and the nodes that have it.
type NodesValue struct {
	Value string  `json:"value"`
	Nodes []int32 `json:"nodes"`
}
