package continuous

// OVER, patterns and deduplication take the rows of each key one after the other. Each is an Operator behind a repartition, which package
// sequences runs. It holds each row until the watermark has passed its time, so its results never change, and come in the order of time.
// Only deduplication by PROCTIME() takes the rows as they come.

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const runItOnce = "run it as a one-off query, on the topic or on the output of a continuous query"

// Sequence is what such an Operator has beyond the others.
type Sequence struct {
	// Order begins with the event time, and has no ties. It is nil if the rows do not wait.
	Order []plan.SortKey
	// Written is how many of its entries the statement has. Rows that tie in those share a RANGE.
	Written int
	// KeepsPlaces means that a row is stored with the place of its record, so that an error can name that.
	KeepsPlaces bool
}

// Sorts reports whether an operator, which may be nil, holds its rows until their time.
func (o *Operator) Sorts() bool { return o != nil && o.Sequence != nil && o.Sequence.Order != nil }

// addSequence takes no order for rows that do not wait.
func (p *Dataflow) addSequence(kind string, n tree.Node, partitionBy []*expr.Expr, order []plan.SortKey, written int) {
	earlier := slices.DeleteFunc(slices.Clone(p.Operators), func(o *Operator) bool { return !strings.HasPrefix(o.Step, kind+"-") })
	side := &Side{Input: n.Base().Input(), Key: partitionBy}
	o := &Operator{Step: fmt.Sprint(kind, "-", len(earlier)+1), Node: n, Sides: []*Side{side}}
	o.Sequence = &Sequence{Order: order, Written: written, KeepsPlaces: kind == "match" && p.Version.Has(planversion.MatchPlaces)}
	if order != nil {
		o.Window = everyMillisecond()
		o.Window.Time = order[0].Expr
		o.ReadsTopics = p.useTime(side.Input, o.Window.Time, timeUse{canBeLate: true, takesResults: true})
		what := map[string]string{"over": "OVER", "match": "a pattern", "deduplicate": "a deduplication by event time"}[kind]
		requireWatermarks(p.withoutWatermark(side.Input, o.Window.Time), o.Window.Time.At, what, waitingLateness)
	}
	p.Operators = append(p.Operators, o)
}

func (p *Dataflow) requireOrderOfTime(input tree.Node, order []plan.SortKey, at syntax.Span, what string) {
	p.rejectUpdates(input, at, what)
	isTime := func(k value.Kind) bool { return k == value.Timestamp || k == value.TimestampLTZ }
	if order == nil || order[0].IsDescending || !isTime(order[0].Expr.Type.Kind) || p.IsClock(order[0].Expr) {
		panic(syntax.Errorf(at, "in a continuous query, %s needs the rising order of an event time", what).
			Try("write ORDER BY _timestamp, or use another column with a timestamp; or else %s", runItOnce))
	}
}

func (p *Dataflow) addOver(n *tree.Over) {
	for _, f := range n.Functions {
		what := f.Name
		if f.IsWhole {
			what = "a frame that ends after the current row"
		} else if f.Aggregate != nil || f.Name == plan.Lag {
			continue
		}
		panic(syntax.Errorf(f.Column.At, "%s is not supported in a continuous query", what).Try(runItOnce))
	}
	p.requireOrderOfTime(n.Input(), n.OrderBy, n.At, "OVER")
	p.addSequence("over", n, n.PartitionBy, n.Order, len(n.OrderBy))
}

func (p *Dataflow) addMatch(n *tree.Match) {
	p.requireOrderOfTime(n.Input(), n.OrderBy, n.At, "a pattern")
	if n.Within == 0 {
		panic(syntax.Errorf(n.At, "in a continuous query, a pattern needs a limit on the time of a match").Try("add WITHIN INTERVAL '1' HOUR after PATTERN (…)"))
	}
	p.addSequence("match", n, n.PartitionBy, n.Order, len(n.OrderBy))
}

// addDeduplication reports false unless a rank keeps the first row of each key of a stream. Any other order is that of a top-N.
func (p *Dataflow) addDeduplication(n *tree.Rank) bool {
	isOfWindow := func(e *expr.Expr) bool { return p.endsWindows(n.Input(), e) }
	if n.Limit != 1 || n.OrderBy == nil || n.OrderBy[0].IsDescending || !tree.IsFinal(n.Input()) || slices.ContainsFunc(n.PartitionBy, isOfWindow) {
		return false
	}
	switch first := n.OrderBy[0].Expr; {
	case p.IsClock(first):
		p.addSequence("deduplicate", n, n.PartitionBy, nil, 0)
	case p.revised[n] && p.withoutWatermark(n.Input(), first) != nil: // its results may change, so nothing has to be late
		return false
	case allOf(p.origins(n.Input(), first), p.isEventTime):
		p.addSequence("deduplicate", n, n.PartitionBy, n.Order, len(n.OrderBy))
	default:
		return false
	}
	return true
}

// isEventTime reports whether an origin is the column of a topic's WATERMARK, or _timestamp if that has none, or the order of a sequence.
func (p *Dataflow) isEventTime(o origin) bool {
	scan, isScan := o.node.(*tree.Scan)
	if !isScan {
		return p.isSortedBy(o)
	}
	s, name := scan.Source, tables.TimestampColumn
	if w := s.Table.Watermark; w != nil {
		name = pathText(w.Column.Names)
	}
	return o.expr.Op == expr.Column && strings.EqualFold(withoutAlias(s, o.expr), name)
}

// isSortedBy reports whether the rows of an origin come from a sequence in the order of that expression, and so have it as their time.
func (p *Dataflow) isSortedBy(o origin) bool {
	_, isMatch := o.node.(*tree.Match)
	operator := p.OperatorOf(o.node)
	if isMatch || !operator.Sorts() {
		return false
	}
	isSame := func(a, b origin) bool { return a.node == b.node && a.expr.Equal(b.expr) }
	input := o.node.Base().Input()
	return tree.Provides(input, o.expr) && slices.EqualFunc(p.origins(input, o.expr), p.origins(input, operator.Window.Time), isSame)
}

// sequenceText says what the state of a sequence depends on, beside its rows.
func (p *Plan) sequenceText(n tree.Node) string {
	switch n := n.(type) {
	case *tree.Over:
		text := p.orderText(n.PartitionBy, n.Order)
		for _, f := range n.Functions {
			text += p.functionText(f)
		}
		return text
	case *tree.Match:
		text := fmt.Sprint(p.orderText(n.PartitionBy, n.Order), n.Within, n.SkipsPast, n.Lookback())
		for _, v := range n.Variables {
			text += fmt.Sprint(" ", v.QuantifierText(), " ", p.conditionText(v.Condition))
		}
		return text
	}
	return ""
}

func (p *Plan) functionText(f *plan.Function) string {
	return fmt.Sprint(f.Name, " ", p.texts(f.Aggregate), p.texts(f.Args...), f.Offset, f.IsRange, f.IsUnbounded, f.Rows, f.Span)
}

// columnText describes a column that UNNEST, OVER or a pattern adds, and returns "" for any other.
func (p *Plan) columnText(n tree.Node, slot int) string {
	isOwn := func(e *expr.Expr) bool { return e.Slot == slot }
	switch n := n.(type) {
	case *tree.Unnest:
		if i := slices.IndexFunc(append([]*expr.Expr{n.Position}, n.Parts...), isOwn); i >= 0 {
			return fmt.Sprint("part ", i, " of ", p.texts(n.Of), n.HasFields)
		}
	case *tree.Over:
		if i := slices.IndexFunc(n.Functions, func(f *plan.Function) bool { return isOwn(f.Column) }); i >= 0 {
			return p.orderText(n.PartitionBy, n.Order) + p.functionText(n.Functions[i])
		}
	case *tree.Match:
		all := n.References()
		if i := slices.IndexFunc(all, func(r *plan.Reference) bool { return isOwn(r.Column) }); i >= 0 {
			return fmt.Sprint("of ", all[i].Variable, all[i].IsFirst, all[i].Offset, all[i].Back)
		}
	}
	return ""
}

// keptBySequence says what a sequence has in its store beside the rows that wait, and whether it frees that by itself.
func keptBySequence(n tree.Node) (text string, isFreed bool) {
	switch n := n.(type) {
	case *tree.Over:
		staysForEver := func(f *plan.Function) bool { return !f.IsRange || f.IsUnbounded }
		return "what the frames need of each partition", !slices.ContainsFunc(n.Functions, staysForEver)
	case *tree.Match:
		if n.Lookback() > 0 {
			return "the rows of open matches, and for PREV the last ones of each partition", false
		}
		return "the rows of open matches", true
	}
	return "each key", false
}

// Functions returns those of OVER, and none for another operator.
func (o *Operator) Functions() []*plan.Function {
	if over, isOver := o.Node.(*tree.Over); isOver {
		return over.Functions
	}
	return nil
}

func isDistinctForEver(f *plan.Function) bool { return f.IsUnbounded && f.Aggregate.IsDistinct() }
