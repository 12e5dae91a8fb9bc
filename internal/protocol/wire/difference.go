package wire

// Difference is something that belongs to a topic, and is not the same in a copy ("here") as in its original ("there").
// Package inventory finds differences.
type Difference struct {
	Kind  ItemKind `json:"kind"`
	Topic string   `json:"topic,omitempty"` // empty if it concerns all topics
	Group string   `json:"group,omitempty"`
	// Name is a config, a partition such as orders-0, or the like. It is empty if the difference is about the whole topic or kind.
	Name   string `json:"name,omitempty"`
	There  string `json:"there"` // with the effect Unchecked, the reason
	Here   string `json:"here"`
	Effect Effect `json:"effect"`
	Remedy string `json:"remedy,omitempty"` // a command if there is one, and otherwise a phrase
}

// ItemKind is a kind of thing that belongs to a topic.
type ItemKind string

// Effect is what a difference does to clients.
type Effect string

const (
	Skips     Effect = "skips"
	Misreads  Effect = "misreads"
	Deletes   Effect = "deletes"
	Unchecked Effect = "unchecked" // one side could not be read
	Repeats   Effect = "repeats"
	Weakens   Effect = "weakens" // a protection is lost
	Differs   Effect = "differs" // and no record is affected
)

// Obstacle reports whether the difference would skip, misread or delete records.
func (d Difference) Obstacle() bool {
	return d.Effect == Skips || d.Effect == Misreads || d.Effect == Deletes
}
