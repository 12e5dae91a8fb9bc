package continuous

// Plan version 1, from data format 8, has one fixed shape, and each part of it may be absent:
//
//	read → interval join → lookups → filter → group → select → EMIT FIRST, or the order of a table's rows → write
//
// Its rows have all slots of the sources, and its meanings have the numbers of those slots and the texts of expressions as they are
// written. Stored queries depend on all that, so nothing in this file changes.

import (
	"fmt"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// FirstVersion has what only a plan of version 1 has.
type FirstVersion struct {
	// Early has the conditions of WHERE that apply as the first source is read, and Late has the others. Either may be nil.
	Early, Late *expr.Expr
	RowSlots    int // those before the grouping
}

// planFirstVersion moves conditions before the lookups, which each send the rows through a topic. An interval join keeps all rows
// instead, so that its state outlasts a change of WHERE.
func (p *Plan) planFirstVersion() {
	p.RowSlots = p.Slots
	if g := p.Grouping; g != nil {
		p.RowSlots -= len(g.Keys) + len(g.Aggregates)
	}
	for _, condition := range p.Where.Conjuncts() {
		if _, hasOthers := p.Sources[0].Reach(condition); hasOthers || p.Interval != nil {
			p.Late = expr.And(p.Late, condition)
		} else {
			p.Early = expr.And(p.Early, condition)
		}
	}
}

func (p *Plan) firstMeanings() (all []Meaning) {
	row := p.layout(p.Sources...)
	if j := p.Interval; j != nil {
		window := fmt.Sprintf("%s = %s, from %v before %s to %v after", expr.Join(j.Left), expr.Join(j.Right), j.Before, j.Interval.Left, j.After)
		all = append(all, Meaning{JoinStep, []Part{row, {"join", fmt.Sprint(window, " left=", j.IsLeft, " ", textOf(j.OfLeft), textOf(j.OfRight))}}})
	}
	for i, l := range p.Lookups {
		key := fmt.Sprintf("%s = %s at %s", expr.Join(l.Left), expr.Join(l.Key.Exprs), timeName(l.Source))
		all = append(all, Meaning{LookupStep(i), []Part{row, {"join", key}}})
	}
	if g := p.Grouping; g != nil {
		window := ""
		if p.Window != nil {
			window = fmt.Sprint(p.Window, " closes=", p.ClosesWindows)
		}
		parts := []Part{{"GROUP BY", typed(p.Groups[0].By)}, {"aggregates", typed(g.Aggregates)}, {"window", window}}
		all = append(all, Meaning{GroupStep, append(parts, p.upstream()...)})
	}
	if p.Silence > 0 {
		all = append(all, Meaning{SilenceStep, []Part{{"EMIT FIRST", fmt.Sprint(typed(p.Per), " in place=", p.IsSilencedInPlace())}}})
	}
	if p.FollowsTable() {
		all = append(all, p.rowsMeaning(typed(p.Outputs), p.upstream()))
	}
	return all
}

func textOf(e *expr.Expr) string {
	if e == nil {
		return ""
	}
	return e.String() + "; "
}

func typed(all []*expr.Expr) string {
	var b strings.Builder
	for _, e := range all {
		fmt.Fprintf(&b, "%s %s; ", e, e.Type)
	}
	return b.String()
}

// layout describes the slots of the rows that go through topics.
func (p *Plan) layout(sources ...*plan.Source) Part {
	var b strings.Builder
	fmt.Fprintf(&b, "%d slots in %s: ", p.RowSlots, p.Settings.Zone)
	for _, s := range sources {
		for _, u := range s.Uses {
			fmt.Fprintf(&b, "%d %s.%s %s; ", u.Slot, s.Table.Name, tables.PathText(u.Path), u.Type)
		}
		for _, c := range s.Computed {
			fmt.Fprintf(&b, "%d %s; ", c.Slot, c.Expr)
		}
	}
	return Part{"columns that it joins", b.String()}
}

// upstream describes what decides which rows reach the grouping or the output.
func (p *Plan) upstream() []Part {
	var joins, computed []string
	for _, s := range p.Sources {
		if s.Join != nil {
			joins = append(joins, s.Join.String())
		}
		for _, c := range s.Computed {
			computed = append(computed, c.Expr.String())
		}
	}
	return []Part{{"WHERE", textOf(p.Where)}, {"join", strings.Join(joins, "; ")},
		{"computed columns", strings.Join(computed, "; ")}, {"time zone", p.Settings.Zone.String()}}
}
