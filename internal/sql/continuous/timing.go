package continuous

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tree"
)

// Timing says when a Dataflow emits its results, and for how long it keeps its state.
type Timing struct {
	*Dataflow

	// ClosesWindows means that some step does, or holds rows until their time. Expires means that some step has a time to live.
	ClosesWindows, Expires bool
	// Silence is the interval of EMIT FIRST, or 0.
	Silence time.Duration
	// Lateness is how far a record may be behind the latest one.
	Lateness time.Duration
	// InheritedLateness is the part of it that the queries which write the inputs need; see old_format_version_2.go.
	InheritedLateness time.Duration

	// KeepsSilence means that EMIT FIRST remembers a result for as long as the output has it, since no WATERMARK limits that.
	KeepsSilence bool

	hasLocalTimes, carriesSilence bool
}

func planTiming(dataflow *Dataflow) *Timing {
	p := &Timing{Dataflow: dataflow}
	p.planEmit()
	p.planExpiry()
	p.planTimes()
	isOpen := func(s *plan.Source) bool { return !p.isFinal(s) && !p.IsLookedUp(s) }
	p.KeepsSilence = p.Silence > 0 && !p.FollowsClock() && slices.ContainsFunc(p.Sources, isOpen)
	return p
}

func (p *Timing) planEmit() {
	if emit := p.Syntax.Emit; emit != nil && emit.IsFirst {
		p.Silence = emit.Every
	}
	if g := p.LastGroup(); g != nil && !g.Closes {
		g.EmitsEachRow = p.Silence > 0
	}
	p.ClosesWindows = slices.ContainsFunc(p.Groups, func(g *Group) bool { return g.Closes }) ||
		slices.ContainsFunc(p.Operators, func(o *Operator) bool { return o.Window != nil })
	if s := p.tableOf(p.Root); s != nil && p.Silence > 0 {
		panic(rejectTable(s, "EMIT FIRST"))
	}
}

// CarriesSilence reports whether EMIT FIRST has what an earlier generation remembered. That arrives through its repartition topic.
func (p *Timing) CarriesSilence() bool { return p.carriesSilence }

// IsSilencedInPlace reports whether the rows that EMIT FIRST compares are in one task already.
func (p *Timing) IsSilencedInPlace() bool {
	if p.carriesSilence {
		return false
	}
	if g := p.LastGroup(); g != nil {
		return !slices.ContainsFunc(g.BySlots, func(slot int) bool { return !hasColumn(p.Per, slot) })
	}
	if p.Interval == nil || tree.Below(p.Root) != p.Interval.Join || p.Interval.IsLeft {
		return false
	}
	return plan.SameExpressions(p.Per, p.Interval.Left) || plan.SameExpressions(p.Per, p.Interval.Right)
}
