package wire

import (
	"slices"
	"strconv"
	"time"
)

// Agreement says how a node's clock and settings compare with those of the other nodes.
type Agreement struct {
	// ClockAheadMs is how far the node's clock is ahead of the majority's, or without one, of the most credible time.
	ClockAheadMs int64 `json:"clock_ahead_ms,omitempty"`
	// ClocksSplit is set if most nodes have answered, but no majority has the same time.
	ClocksSplit bool `json:"clocks_split,omitempty"`
	// Unconfirmed is set while the node deletes nothing by time, because too few nodes have answered.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
	// Unanswered lists the running nodes whose long silence holds up deletions.
	Unanswered []int32        `json:"unanswered,omitempty"`
	Settings   []Disagreement `json:"settings,omitempty"`
	// Contacts lists the nodes that answer this one.
	Contacts []Contact `json:"contacts,omitempty"`
	// Unreachable lists the nodes that are in service, but have not answered this one for several rounds.
	Unreachable []int32 `json:"unreachable,omitempty"`
}

// Contact is what a node knows about the network between itself and another one.
type Contact struct {
	Node int32 `json:"node"`
	// RoundTripMicros is the time of the quickest recent answer. It is 0 while there are too few.
	RoundTripMicros int64 `json:"round_trip_micros,omitempty"`
	// AnswersFenced is set if the other node was already fenced when it got the latest question.
	AnswersFenced bool `json:"answers_fenced,omitempty"`
}

// RoundTrip returns RoundTripMicros as a duration.
func (c Contact) RoundTrip() time.Duration {
	return time.Duration(c.RoundTripMicros) * time.Microsecond
}

// HearsFenced reports whether one of some fenced nodes answers. It is false for a nil Agreement.
func (a *Agreement) HearsFenced(nodes ...int32) bool {
	return a != nil && slices.ContainsFunc(a.Contacts, func(c Contact) bool { return c.AnswersFenced && slices.Contains(nodes, c.Node) })
}

// Disagreement is a broker config that has different values on the nodes, although no operator has asked for that.
type Disagreement struct {
	Key string `json:"key"`
	// HoldsDeletions is set if the nodes delete only what all values allow. The value that keeps the most is then the first,
	// and otherwise the most common one.
	HoldsDeletions bool         `json:"holds_deletions,omitempty"`
	Values         []NodesValue `json:"values"`
}

// Numbers returns the nodes' values of a numeric config. It is nil unless they differ, and for a nil Agreement.
func (a *Agreement) Numbers(key string) (byNode map[int32]int) {
	if a == nil {
		return nil
	}
	for _, d := range a.Settings {
		if d.Key != key {
			continue
		}
		byNode = map[int32]int{}
		for _, v := range d.Values {
			for _, node := range v.Nodes {
				byNode[node], _ = strconv.Atoi(v.Value)
			}
		}
	}
	return byNode
}

// NodesValue is a value of a config, and the nodes that have it.
type NodesValue struct {
	Value string  `json:"value"`
	Nodes []int32 `json:"nodes"`
}
