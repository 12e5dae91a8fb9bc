package placement

import (
	"fmt"
	"slices"
)

// Impairment says that replicas on a running broker cannot do their work, even if they are still in sync.
type Impairment struct {
	Node int32 `json:"node"`
	// Cause completes the words "node 1 has", such as "a full disk".
	Cause string `json:"cause"`
	// Partitions are those that it affects; nil for all.
	Partitions map[Name]bool `json:"-"`
	// Readable is set if the replicas only take no writes.
	Readable bool `json:"-"`
	// Voteless is set if the broker cannot be counted on in the metadata quorum either.
	Voteless bool `json:"-"`
}

// Unchecked is a remaining broker that a forecast cannot count on, because a fact about it is unknown.
type Unchecked struct {
	Node int32 `json:"node"`
	// Reason completes the words "node 1", such as "has no rack".
	Reason string `json:"reason"`
}

// impairments returns what keeps the brokers that remain after a loss from working.
func (c Cluster) impairments(lost []int32) []Impairment {
	all := slices.Clone(c.Impaired)
	for _, b := range c.Brokers {
		if b.Full {
			all = append(all, Impairment{Node: b.ID, Cause: "a full disk", Readable: true})
		}
	}
	return slices.DeleteFunc(all, func(i Impairment) bool { return slices.Contains(lost, i.Node) })
}

// replicaService returns the best that a broker's replica can do for a partition's clients.
func (p *Partition) replicaService(broker int32, impaired []Impairment) service {
	best := writable
	for _, i := range impaired {
		switch {
		case i.Node != broker || i.Partitions != nil && !i.Partitions[Name{p.Topic, p.Number}]:
		case i.Readable:
			best = readOnly
		default:
			return offline
		}
	}
	return best
}

// WhatIfUnsure is like WhatIf, but does not count on some of the remaining brokers. The forecast is safe only if it would
// be so without them too.
func (c Cluster) WhatIfUnsure(lost []int32, unchecked []Unchecked) Forecast {
	f, worst := c.WhatIf(lost), slices.Clone(lost)
	for _, u := range unchecked {
		if !slices.Contains(lost, u.Node) {
			f.NotChecked, worst = append(f.NotChecked, u), append(worst, u.Node)
		}
	}
	f.Doubtful = len(f.NotChecked) > 0 && f.Safe() && !c.WhatIf(worst).Safe()
	return f
}

// ImpairedTexts returns a clause for each of Impaired, such as "node 1 has a full disk".
func (f Forecast) ImpairedTexts() (texts []string) {
	for _, i := range f.Impaired {
		texts = append(texts, fmt.Sprintf("node %d has %s", i.Node, i.Cause))
	}
	return slices.Compact(texts)
}

// UncheckedTexts returns a clause for each of NotChecked, such as "node 1 has no rack".
func (f Forecast) UncheckedTexts() (texts []string) {
	for _, u := range f.NotChecked {
		texts = append(texts, fmt.Sprintf("node %d %s", u.Node, u.Reason))
	}
	return texts
}
