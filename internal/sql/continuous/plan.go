// Package continuous decides whether a query can run continuously, and how: in which steps, with which times, keys and state,
// and into which topic. It also completes and checks the configuration of a query's connector. It runs nothing, so commands can
// use it without the streams library; package connector builds the topology.
//
// It takes the statement's tree of operators, and adds what each needs to run for ever. What cannot is rejected by name.
package continuous

import (
	"context"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/tree"
)

// Plan is a continuous query. It does not change.
type Plan struct {
	*plan.Query
	Create *syntax.Create
	Root   tree.Node
	FirstVersion

	// These are the operators with state, each after those before it.
	Interval  *IntervalJoin // may be nil
	Lookups   []*Lookup
	Groups    []*Group
	Operators []*Operator

	// Changes is that of the results.
	Changes tree.Changes
	// RecordKey and RecordHeaders are the columns with those parts of a table's records, if a query that retracts keeps them.
	RecordKey, RecordHeaders *expr.Expr
	// RowKey identifies the rows of the first source if that is a table with a declared key.
	RowKey *Key

	// ClosesWindows means that some step does, or holds rows until their time. Expires means that some step has a time to live.
	ClosesWindows, Expires bool
	// Silence is the interval of EMIT FIRST, or 0.
	Silence time.Duration
	// Lateness is how far a record may be behind the latest one.
	Lateness time.Duration
	// InheritedLateness is the part of it that the queries which write the inputs need; see disorder.go.
	InheritedLateness time.Duration

	Output Output

	lateIn        map[*plan.Source]*plan.Window // the sources whose records can be late, each with its window or nil
	hasLocalTimes bool
	layouts       []*Layout
	identities    map[int]string

	avroSchema string       // of the results, if the worker has designed one
	keySchema  int          // see keySchemaOption
	starSource *plan.Source // the first source with all its columns, if the query PassesValues
}

// Bind returns the plan of a statement. A mistake is a *syntax.Error.
func Bind(ctx context.Context, c *syntax.Create, script *plan.Script, catalog tables.Catalog) (_ *Plan, err error) {
	q, err := plan.Bind(ctx, c.Select, script, catalog, time.Time{})
	if err != nil {
		return nil, err
	}
	defer syntax.Catch(&err)
	p := &Plan{Query: q, Create: c, Root: tree.Lower(q), lateIn: map[*plan.Source]*plan.Window{}, identities: map[int]string{}}
	p.rejectTwoTables()
	tree.Walk(p.Root, func(n tree.Node) { n.Base().Changes = p.planOperator(n) })
	p.findSink(script)
	p.planRetractions()
	p.planEmit()
	p.planExpiry()
	p.planTimes()
	p.planOutput(script.DeclarationOf(c.Output.Text))
	if !p.Version.Has(planversion.Batches) {
		p.planFirstVersion()
		return p, nil
	}
	if p.Changes == tree.Retracts {
		p.planTables()
		p.planOrdering()
	}
	p.checkExpiry()
	results := slices.Concat(p.Outputs, p.Per, []*expr.Expr{p.RecordKey, p.RecordHeaders})
	for _, c := range p.Output.Key {
		results = append(results, c.Expr)
	}
	tree.Prune(p.Root, results)
	p.planSides()
	p.planLayouts()
	return p, nil
}

// planOperator follows the inputs of a node, and returns what its own rows do.
func (p *Plan) planOperator(n tree.Node) tree.Changes {
	const afterwards = "use it in a SELECT on the query's output"
	switch n := n.(type) {
	case *tree.Values:
		panic(syntax.Errorf(p.Syntax.Span, "a continuous query needs a topic to read").Try("add FROM and a topic"))
	case *tree.Sort:
		if n.Keys != nil {
			panic(syntax.Errorf(n.Keys[0].Expr.At, "ORDER BY is not supported in a continuous query").Try(afterwards))
		}
		panic(syntax.Errorf(p.Syntax.Span, "LIMIT is not supported in a continuous query, nor is OFFSET").Try(afterwards))
	case *tree.Scan:
		if n.Source.Table.Read == tables.CurrentRows {
			return tree.Upserts
		}
		return tree.Appends
	case *tree.Filter:
		p.planFilter(n)
	case *tree.Union, *tree.Unnest: // a key no longer identifies one row
		return retractsUnlessFinal(n.Base().Inputs...)
	case *tree.Window:
		p.rejectUpdates(n.Input(), n.Start.At, "a window")
	case *tree.Join:
		return p.planJoin(n)
	case *tree.Rank:
		return p.addRank(n)
	case *tree.Over:
		p.addOver(n)
	case *tree.Match:
		p.addMatch(n)
	case *tree.Aggregate:
		if tree.IsFinal(n.Input()) {
			return p.planGroup(n)
		}
		return p.addRetractingGroup(n)
	}
	return tree.ChangesOf(n.Base().Input())
}

func retractsUnlessFinal(inputs ...tree.Node) tree.Changes {
	if allOf(inputs, tree.IsFinal) {
		return tree.Appends
	}
	return tree.Retracts
}

// firstOf returns the node where the rows of another begin. A lookup and an interval join have those of their left side.
func (p *Plan) firstOf(n tree.Node) tree.Node {
	for {
		switch n.(type) {
		case *tree.Scan, *tree.Union, *tree.Aggregate:
			return n
		}
		if p.OperatorOf(n) != nil {
			return n
		}
		n = n.Base().Input()
	}
}

// tableOf returns the table whose current rows a node has, or nil.
func (p *Plan) tableOf(n tree.Node) *plan.Source {
	if scan, isScan := p.firstOf(n).(*tree.Scan); isScan && scan.Source.Table.Read == tables.CurrentRows {
		return scan.Source
	}
	return nil
}

// rejectUpdates is for the operators that cannot take a row back.
func (p *Plan) rejectUpdates(n tree.Node, at syntax.Span, what string) {
	if table := p.tableOf(n); table != nil {
		panic(rejectTable(table, what))
	} else if !tree.IsFinal(n) {
		panic(syntax.Errorf(at, "these rows can change, but in a continuous query %s cannot take a row back", what).
			Try("use it before the GROUP BY, the outer join or the ROW_NUMBER; or write the rows to a topic, and read that with a one-off query"))
	}
}

// FollowsTable reports whether the output has the current rows of the first source, each from its latest record alone.
func (p *Plan) FollowsTable() bool {
	return p.Changes == tree.Upserts && p.Sources[0].Table.Read == tables.CurrentRows
}

// LastGroup returns the group whose rows are the results, or nil.
func (p *Plan) LastGroup() *Group { return p.GroupOf(tree.Below(p.Root)) }

func (p *Plan) planEmit() {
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
	} else if s != nil && s.PrimaryKey != nil {
		p.RowKey = newKey(s, s.PrimaryKey)
	}
}

func rejectTable(s *plan.Source, what string) *syntax.Error {
	return syntax.Errorf(s.Syntax.Table.Span, "the rows of %s can change, but in a continuous query %s cannot take a row back", s.Table.Name, what).
		Try("to use the inserted rows and those of each snapshot, start with CREATE TEMPORARY TABLE %s WITH ('read' = 'inserts');", tables.QuoteTopic(s.Table.Name))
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
	if g := p.LastGroup(); g != nil {
		return !slices.ContainsFunc(g.BySlots, func(slot int) bool { return !hasColumn(p.Per, slot) })
	}
	if p.Interval == nil || tree.Below(p.Root) != p.Interval.Join || p.Interval.IsLeft {
		return false
	}
	return plan.SameExpressions(p.Per, p.Interval.Left) || plan.SameExpressions(p.Per, p.Interval.Right)
}
