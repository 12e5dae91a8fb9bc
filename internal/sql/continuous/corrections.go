package continuous

// Only a WATERMARK makes a result final. Without one, a window corrects its results, and the steps behind it take rows that change. Each
// step whose keys have the window's end keeps their state for as long as the output has their rows; see blocks.KeptWindows. What cannot
// correct its results requires a WATERMARK.

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/tree"
)

// withoutWatermark returns the sources of a time for which no record may count as late.
func (p *Dataflow) withoutWatermark(n tree.Node, at *expr.Expr) (sources []*plan.Source) {
	for _, o := range p.origins(n, at) {
		if scan, isScan := o.node.(*tree.Scan); isScan && !p.isFinal(scan.Source) && !p.IsClock(o.expr) {
			sources = append(sources, scan.Source)
		}
	}
	return sources
}

func (p *Dataflow) isFinal(s *plan.Source) bool {
	return s.Table.Watermark != nil || p.impliesWatermarks
}

// corrects reports whether a window must correct its results, and notes why.
func (p *Dataflow) corrects(input tree.Node, w *plan.Window) bool {
	sources := p.withoutWatermark(input, w.Time)
	p.corrected = append(p.corrected, sources...)
	return sources != nil
}

// requireWatermarks takes the sources without one, whose event times have been set. The remedy allows them some lateness.
func requireWatermarks(sources []*plan.Source, at syntax.Span, what string, lateness time.Duration) {
	if sources != nil {
		panic(syntax.Errorf(at, "%s cannot correct its results, so it needs a WATERMARK", what).Try("%s", declareWatermarks(sources, lateness)))
	}
}

// declareWatermarks says how to do that, and what it drops.
func declareWatermarks(sources []*plan.Source, lateness time.Duration) string {
	var remedies []string
	for _, s := range sources {
		if remedy := strings.TrimSuffix(declareWatermark(s, lateness), ";") + ";"; !slices.Contains(remedies, remedy) {
			remedies = append(remedies, remedy)
		}
	}
	return fmt.Sprintf("%s the query then drops the records that come more than %v behind the latest event time",
		strings.ReplaceAll(strings.Join(remedies, " "), "; start with ", "; "), lateness)
}

// FinalRemedy says how to get final results instead of corrected ones. It returns "" if the query corrects none.
func (p *Dataflow) FinalRemedy() string {
	if p.corrected == nil {
		return ""
	}
	return "for final results, " + declareWatermarks(p.corrected, waitingLateness)
}

// isWindowEnd reports whether an expression is the end of a window of streams, in each row of a node.
func (p *Dataflow) isWindowEnd(n tree.Node, e *expr.Expr) bool {
	return allOf(p.origins(n, e), func(o origin) bool {
		switch from := o.node.(type) {
		case *tree.Window:
			return o.expr.Equal(from.End) && !from.IsSession() && !p.readsChangingTable(from)
		case *tree.Aggregate:
			i := slices.Index(from.KeySlots, o.expr.Slot)
			return o.expr.Op == expr.Column && i >= 0 && p.isWindowEnd(from.Input(), from.Keys[i])
		case *tree.Rank:
			return tree.Provides(from.Input(), o.expr) && p.isWindowEnd(from.Input(), o.expr)
		case *tree.Join:
			isOf := func(side tree.Node) bool { return tree.Provides(side, o.expr) && p.isWindowEnd(side, o.expr) }
			return !from.IsRight && isOf(from.Inputs[0]) || !from.IsLeft && isOf(from.Inputs[1])
		}
		return false
	})
}

func (p *Dataflow) readsChangingTable(root tree.Node) (reads bool) {
	tree.Walk(root, func(n tree.Node) {
		scan, isScan := n.(*tree.Scan)
		reads = reads || isScan && scan.Source.Table.Read == tables.CurrentRows && !p.IsLookedUp(scan.Source)
	})
	return reads
}

// keepWindows lets the state of an operator that closes no windows expire with them, if a part of its key is their end on each side.
func (p *Dataflow) keepWindows(o *Operator) {
	for i := range o.Sides[0].Key {
		isEnd := func(side *Side) bool { return p.isWindowEnd(side.Input, side.Key[i]) }
		if p.impliesWatermarks || o.Window != nil || o.KeepsWindows || !allOf(o.Sides, isEnd) {
			continue
		}
		o.KeepsWindows = true
		for _, side := range o.Sides {
			side.End = side.Key[i]
		}
	}
}

// hasExpiringRows reports whether each result belongs to a window that some step corrects, and no step needs it for longer.
func (p *Plan) hasExpiringRows() bool {
	hasWindow := func(g *Group) bool { return g.Window != nil && g.Closes }
	isFreed := func(o *Operator) bool { return o.KeepsWindows || o.Window != nil }
	return p.corrected != nil && p.Output.IsUpdating && p.Output.Sink == nil && allOf(p.Groups, hasWindow) && allOf(p.Operators, isFreed)
}
