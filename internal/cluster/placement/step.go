package placement

import "slices"

// Scope limits what a step may change. The zero value sets no limit.
type Scope struct {
	// Only reports whether a partition may change. The others still count towards the load of their brokers.
	Only   func(*Partition) bool
	Budget *Budget
}

// Budget is the number of further partitions that may change. Steps that get the same Budget share it.
type Budget struct{ left int }

// NewBudget returns a budget for a number of partitions, or for none if that is negative.
func NewBudget(partitions int) *Budget { return &Budget{partitions} }

func (b *Budget) exhausted() bool { return b != nil && b.left <= 0 }

func (b *Budget) spend() {
	if b != nil {
		b.left--
	}
}

func (s Scope) allows(p *Partition) bool { return s.Only == nil || s.Only(p) }

// step is the pursuit of one goal. Only a step changes a plan, and nothing but those changes outlives it.
type step struct {
	*Plan
	Scope
	reason  Reason
	avoided []int32 // brokers that get no replicas, although they are open
}

func (s *Plan) step(reason Reason, scope Scope) *step {
	return &step{Plan: s, Scope: scope, reason: reason}
}

// movable reports whether the step may change a partition.
func (s *step) movable(p *partition) bool {
	return !s.Budget.exhausted() && p.Leader >= 0 && s.allows(p.Partition)
}

// assign gives a partition a new list of brokers. Every change goes through it.
func (s *step) assign(p *partition, on []*broker) {
	if p.changedFor == "" {
		p.changedFor = s.reason
		s.Budget.spend()
	}
	for place, b := range p.on {
		p.count(place, -1)
		if !slices.Contains(on, b) {
			b.release(p)
		}
	}
	old := p.on
	p.on = on
	for place, b := range p.on {
		p.count(place, 1)
		if !slices.Contains(old, b) {
			b.hold(p)
		}
	}
}

// move gives one broker's replica to another, in the same place.
func (s *step) move(p *partition, from, to *broker) {
	on := slices.Clone(p.on)
	on[slices.Index(on, from)] = to
	s.assign(p, on)
}
