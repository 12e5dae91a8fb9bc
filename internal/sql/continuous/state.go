package continuous

// The bytes of a store say nothing about the expressions that have filled it. So each step with state has a text that says what
// its state means. A replacement must have the same texts, and a digest of each is the format of the step's topics.

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// The steps with state. Their topics have these names.
const (
	JoinStep    = "join"
	GroupStep   = "group"
	SilenceStep = "first"
	RowsStep    = "rows"
)

// LookupStep returns the step of a lookup, which counts from 0.
func LookupStep(i int) string { return "lookup-" + strconv.Itoa(i+1) }

// Meaning says what the state of a step is made from.
type Meaning struct {
	Step  string
	Parts []Part
}

// Part is one thing that a step's state depends on.
type Part struct{ What, Text string }

// Meanings returns one for each step with state. Within a plan version, they never change.
func (p *Plan) Meanings() (all []Meaning) {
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
		parts := []Part{{"GROUP BY", typed(p.GroupKeys)}, {"aggregates", typed(g.Aggregates)}, {"window", window}}
		all = append(all, Meaning{GroupStep, append(parts, p.upstream()...)})
	}
	if p.Silence > 0 {
		all = append(all, Meaning{SilenceStep, []Part{{"EMIT FIRST", fmt.Sprint(typed(p.Per), " in place=", p.IsSilencedInPlace())}}})
	}
	if p.FollowsTable() { // the output keeps the rows that do not change again
		columns := Part{"columns", fmt.Sprint(typed(p.Outputs), p.Table().Names())}
		if p.Output.IsCopy { // it has all columns, whichever the sample has shown
			columns.Text = "*"
		}
		parts := append([]Part{columns}, p.upstream()...)
		if p.IdentifiesRows() {
			parts = append(parts, Part{"way in which it compares keys", string(p.Sources[0].Table.KeyComparison())})
		}
		all = append(all, Meaning{RowsStep, parts})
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
	fmt.Fprintf(&b, "%d slots in %s: ", p.Slots, p.Settings.Zone)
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

// Difference names what keeps p from going on with the offsets and the state of an earlier plan. It returns "" if nothing does.
func (p *Plan) Difference(earlier *Plan) string {
	reads := func(s *plan.Source, other *plan.Source) bool {
		return s.Table.Name == other.Table.Name && s.Table.Read == other.Table.Read
	}
	own, others := p.Meanings(), earlier.Meanings()
	switch {
	case !slices.EqualFunc(p.Sources, earlier.Sources, reads):
		return "topics that it reads"
	case p.Output.Topic != earlier.Output.Topic:
		return "output topic"
	case p.Output.IsUpdating != earlier.Output.IsUpdating, p.Output.IsUpdating && p.Output.KeyText() != earlier.Output.KeyText():
		return "key of its results"
	case !slices.EqualFunc(own, others, func(a, b Meaning) bool { return a.Step == b.Step }):
		return "steps that keep state"
	}
	for i, m := range own {
		for j, part := range m.Parts {
			if part != others[i].Parts[j] {
				return part.What
			}
		}
	}
	return ""
}

// Steps returns the lines of EXPLAIN.
func (p *Plan) Steps() []plan.Step {
	steps := p.Query.Steps()
	add := func(name, format string, args ...any) {
		steps = append(steps, plan.Step{Name: name, Detail: fmt.Sprintf(format, args...)})
	}
	if p.CanBeLate(p.Sources[0]) {
		add("time", "%s, up to %s late", p.Sources[0].Time, syntax.FormatInterval(p.Lateness))
	}
	if p.WaitsForTime() && p.Settings.IdleTimeout > 0 {
		add("time", "goes on by itself after %v without records", p.Settings.IdleTimeout.Round(time.Millisecond))
	}
	if p.Silence > 0 {
		add("emit", "the first result for %s in %s", expr.Join(p.Per), syntax.FormatInterval(p.Silence))
	}
	for _, m := range p.Meanings() {
		add("state", "%s", m.Step)
	}
	manner := map[bool]string{false: "appends to", true: "updates"}[p.Output.IsUpdating]
	add("write", "%s %s, keyed by %s", manner, p.Output.Topic, p.Output.KeyText())
	return steps
}

// Cautions returns what the creator of a query should know.
func (p *Plan) Cautions() (all []string) {
	if p.Grouping != nil && p.Window == nil && p.GroupKeys != nil {
		all = append(all, "GROUP BY without a window keeps each group for ever; DESCRIBE QUERY shows the size of the state")
	}
	return append(all, p.Warnings...)
}
