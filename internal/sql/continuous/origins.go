package continuous

// A record has one time on its way through a query. So an operator that needs a time follows its column back to where the rows begin:
// to the topics, which then take that column as their event time, or to closed windows, whose results have window_time.

import (
	"slices"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tree"
)

// maxOriginSize limits an expression that has been written out through subqueries.
const maxOriginSize = 1000

// origin is an expression on the rows of a node.
type origin struct {
	node tree.Node
	expr *expr.Expr
}

// origins follows an expression through the operators that neither hold rows back nor change their time.
func (p *Dataflow) origins(n tree.Node, e *expr.Expr) (all []origin) {
	switch n := n.(type) {
	case *tree.Filter:
		return p.origins(n.Input(), e)
	case *tree.Project:
		if before := substituted(e, n.Columns); before != nil {
			return p.origins(n.Input(), before)
		}
	case *tree.Union:
		for i := range n.Inputs {
			all = append(all, p.origins(n.Branch(i), e)...)
		}
		return all
	case *tree.Window:
		if !n.IsUsedBy(e) {
			return p.origins(n.Input(), e)
		}
	case *tree.Unnest:
		if tree.Provides(n.Input(), e) {
			return p.origins(n.Input(), e)
		}
	case *tree.Join:
		if usesTable, _ := n.Source.Reach(e); p.LookupOf(n) != nil && !usesTable {
			return p.origins(n.Input(), e)
		}
	}
	if input := p.sideOfClosedWindows(n, e); input != nil {
		return p.origins(input, e)
	}
	return []origin{{n, e}}
}

// sideOfClosedWindows returns the input that gives an expression to each result of a join or a rank of closed windows, or else nil. These
// results keep the time of their windows.
func (p *Dataflow) sideOfClosedWindows(n tree.Node, e *expr.Expr) tree.Node {
	o := p.OperatorOf(n)
	if o == nil || o.Window == nil || o.ReadsTopics || o.Sequence != nil {
		return nil
	}
	for i, input := range n.Base().Inputs {
		canBeAbsent := len(o.Sides) > 1 && o.Sides[1-i].IsOuter
		if !canBeAbsent && tree.Provides(input, e) {
			return input
		}
	}
	return nil
}

// substituted returns an expression without some columns, or nil if that is too large.
func substituted(e *expr.Expr, columns []plan.Computed) *expr.Expr {
	e = e.Rewrite(func(part *expr.Expr) *expr.Expr {
		if i := slices.IndexFunc(columns, func(c plan.Computed) bool { return part.Op == expr.Column && c.Slot == part.Slot }); i >= 0 {
			return columns[i].Expr
		}
		return nil
	})
	size := 0
	if e.Has(func(*expr.Expr) bool { size++; return size > maxOriginSize }) {
		return nil
	}
	return e
}

// timeUse says what an operator does with a time.
type timeUse struct {
	window       *plan.Window // may be nil
	canBeLate    bool
	takesResults bool // of closed windows and of sequences
}

// useTime makes a column the time of a node's rows. It reports whether some of them come straight from topics.
func (p *Dataflow) useTime(n tree.Node, at *expr.Expr, use timeUse) (ReadsTopics bool) {
	for _, o := range p.origins(n, at) {
		scan, isScan := o.node.(*tree.Scan)
		closed, end := p.closedBy(o), plan.EndOf(o.expr)
		switch {
		case isScan:
			p.setTime(scan.Source, o.expr, at.At, use)
			ReadsTopics = true
		case use.takesResults && p.isSortedBy(o):
		case closed == nil || !use.takesResults:
			panic(syntax.Errorf(at.At, "a continuous query cannot use %s as a time here, because its rows have passed a join or a grouping, or another step with state", at).
				Try("write them to a topic, and query that"))
		case end == nil || end.Slot != closed.end:
			panic(syntax.Errorf(at.At, "the time of a window's results is window_time, and not %s", at).
				Try("group by window_start and window_end there, select window_time, and use that"))
		}
	}
	return ReadsTopics
}

func (p *Dataflow) setTime(s *plan.Source, at *expr.Expr, written syntax.Span, use timeUse) {
	if s.Time != nil && !s.Time.Equal(at) {
		panic(syntax.Errorf(written, "a continuous query has one event time for each topic, but this one has two for %s", s.Table.Name).
			Try("use the same column everywhere, or chain two queries through a topic"))
	}
	s.Time = at
	if use.canBeLate {
		p.lateIn[s] = use.window
	}
}
