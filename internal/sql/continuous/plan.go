// Package continuous decides whether a query can run continuously, and how: in which steps, with which times, keys and state,
// and into which topic. It also completes and checks the configuration of a query's connector. It runs nothing, so commands can
// use it without the streams library; package connector builds the topology.
//
// The steps are always in this order, and each may be absent:
//
//	read → interval join → lookups → filter → group → select → EMIT FIRST, or the order of a table's rows → write
package continuous

import (
	"context"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

const maxLookups = 3

// Plan is a continuous query. It does not change.
type Plan struct {
	*plan.Query
	Create *syntax.Create

	// Early has the conditions of WHERE that apply as the first source is read, and Late has the others. Either may be nil.
	Early, Late *expr.Expr
	Interval    *IntervalJoin // may be nil
	Lookups     []*Lookup
	// RowKey identifies the rows of the first source if that is a table with a declared key.
	RowKey *Key

	GroupKeys []*expr.Expr // those of the grouping, without the window's bounds
	// ClosesWindows means that each window has one result, when its time has passed. Otherwise, each change has one.
	ClosesWindows bool
	// Silence is the interval of EMIT FIRST, or 0.
	Silence time.Duration
	// Lateness is how far a record may be behind the latest one.
	Lateness time.Duration
	// InheritedLateness is the part of it that the queries which write the inputs need; see disorder.go.
	InheritedLateness time.Duration

	Output Output

	avroSchema string       // of the results, if the worker has designed one
	starSource *plan.Source // the first source with all its columns, if the query PassesValues
}

// Bind returns the plan of a statement. A mistake is a *syntax.Error.
func Bind(ctx context.Context, c *syntax.Create, script *plan.Script, catalog tables.Catalog) (_ *Plan, err error) {
	q, err := plan.Bind(ctx, c.Select, script, catalog, time.Time{})
	if err != nil {
		return nil, err
	}
	defer syntax.Catch(&err)
	p := &Plan{Query: q, Create: c}
	p.rejectOneOffClauses()
	p.planJoins()
	p.planFirstSource()
	p.planGrouping()
	p.planFilter()
	p.planTimes()
	p.planOutput(script.DeclarationOf(c.Output.Text))
	return p, nil
}

func (p *Plan) rejectOneOffClauses() {
	const afterwards = "use it in a SELECT on the query's output"
	switch s := p.Syntax; {
	case len(s.Sources) == 0:
		panic(syntax.Errorf(s.Span, "a continuous query needs a topic to read").Try("add FROM and a topic"))
	case s.OrderBy != nil:
		panic(syntax.Errorf(s.OrderBy[0].Expr.Span, "ORDER BY is not supported in a continuous query").Try(afterwards))
	case s.Limit != syntax.NoLimit:
		panic(syntax.Errorf(s.Span, "LIMIT is not supported in a continuous query").Try(afterwards))
	case s.IsDistinct:
		panic(syntax.Errorf(s.Span, "SELECT DISTINCT is not supported in a continuous query").
			Try("use GROUP BY, or EMIT FIRST PER column EVERY INTERVAL '1' HOUR"))
	}
}

// FollowsTable reports whether the output has the current rows of the first source.
func (p *Plan) FollowsTable() bool { return p.Sources[0].Table.Read == tables.CurrentRows }

func (p *Plan) planFirstSource() {
	s := p.Sources[0]
	if emit := p.Syntax.Emit; emit != nil {
		p.Silence = emit.Every
	}
	if !p.FollowsTable() {
		return
	}
	if p.Grouping != nil || p.Window != nil || p.Silence > 0 || slices.ContainsFunc(p.Lookups, (*Lookup).IsTemporal) {
		panic(rejectTable(s))
	}
	if s.PrimaryKey != nil {
		p.RowKey = newKey(s, s.PrimaryKey)
	}
}

func rejectTable(s *plan.Source) *syntax.Error {
	return syntax.Errorf(s.Syntax.Table.Span, "the rows of %s can change, so a continuous query can only filter them and look up other tables", s.Table.Name).
		Try("to use the inserted rows and those of each snapshot, start with CREATE TEMPORARY TABLE %s WITH ('read' = 'inserts');", tables.QuoteTopic(s.Table.Name))
}

func (p *Plan) planGrouping() {
	g, w := p.Grouping, p.Window
	if g == nil {
		return
	}
	for _, a := range g.Aggregates {
		if a.IsDistinct() && w == nil {
			panic(syntax.Errorf(a.At, "COUNT(DISTINCT …) needs a window in a continuous query, because it would keep every value for ever").
				Try("read FROM TUMBLE(TABLE t, DESCRIPTOR(_timestamp), INTERVAL '1' DAY)"))
		}
	}
	p.GroupKeys = slices.DeleteFunc(slices.Clone(g.Keys), w.IsBound)
	if w == nil {
		return
	}
	if len(p.GroupKeys) == len(g.Keys) {
		panic(syntax.Errorf(w.Start.At, "the query does not group by its window").Try("add window_start and window_end to GROUP BY"))
	}
	for _, e := range slices.Concat(p.GroupKeys, g.Aggregates, []*expr.Expr{p.Where}) {
		if w.IsUsedBy(e) {
			panic(syntax.Errorf(e.At, "a continuous query knows a window's bounds only after GROUP BY").Try("use them in the SELECT or in HAVING"))
		}
	}
	p.ClosesWindows = p.Syntax.Emit == nil
}

// planFilter moves conditions before the lookups, which each send the rows through a topic. An interval join keeps all rows
// instead, so that its state outlasts a change of WHERE.
func (p *Plan) planFilter() {
	for _, condition := range p.Where.Conjuncts() {
		if _, hasOthers := p.Sources[0].Reach(condition); hasOthers || p.Interval != nil {
			p.Late = expr.And(p.Late, condition)
		} else {
			p.Early = expr.And(p.Early, condition)
		}
	}
}

// Inputs returns the topics that the query reads, each once.
func (p *Plan) Inputs() (topics []string) {
	for _, s := range p.Sources {
		if !slices.Contains(topics, s.Table.Name) {
			topics = append(topics, s.Table.Name)
		}
	}
	return topics
}

// IsSilencedInPlace reports whether the rows that EMIT FIRST compares are in one task already.
func (p *Plan) IsSilencedInPlace() bool {
	if g := p.Grouping; g != nil {
		isPer := func(key *expr.Expr) bool {
			return slices.ContainsFunc(p.Per, func(e *expr.Expr) bool { return e.Op == expr.Column && e.Slot == slices.Index(g.Keys, key) })
		}
		return !slices.ContainsFunc(p.GroupKeys, func(key *expr.Expr) bool { return !isPer(key) })
	}
	if p.Interval == nil || p.Lookups != nil || p.Interval.IsLeft {
		return false
	}
	return plan.SameExpressions(p.Per, p.Interval.Left) || plan.SameExpressions(p.Per, p.Interval.Right)
}
