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
	Interval *IntervalJoin // may be nil
	Lookups  []*Lookup
	Groups   []*Group
	// RowKey identifies the rows of the first source if that is a table with a declared key.
	RowKey *Key

	// ClosesWindows means that some group does.
	ClosesWindows bool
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
	tree.Walk(p.Root, p.planOperator)
	p.planEmit()
	p.planTimes()
	p.planOutput(script.DeclarationOf(c.Output.Text))
	if !p.Version.Has(planversion.Batches) {
		p.planFirstVersion()
		return p, nil
	}
	results := slices.Concat(p.Outputs, p.Per)
	for _, c := range p.Output.Key {
		results = append(results, c.Expr)
	}
	tree.Prune(p.Root, results)
	p.planLayouts()
	return p, nil
}

func (p *Plan) planOperator(n tree.Node) {
	const afterwards = "use it in a SELECT on the query's output"
	switch n := n.(type) {
	case *tree.Values:
		panic(syntax.Errorf(p.Syntax.Span, "a continuous query needs a topic to read").Try("add FROM and a topic"))
	case *tree.Sort:
		if n.Keys != nil {
			panic(syntax.Errorf(n.Keys[0].Column.At, "ORDER BY is not supported in a continuous query").Try(afterwards))
		}
		panic(syntax.Errorf(p.Syntax.Span, "LIMIT is not supported in a continuous query").Try(afterwards))
	case *tree.Union:
		for _, input := range n.Inputs {
			p.rejectUpdates(input, p.Syntax.Span)
		}
	case *tree.Window:
		p.rejectUpdates(n.Input(), n.Start.At)
	case *tree.Join:
		p.planJoin(n)
	case *tree.Aggregate:
		p.planGroup(n)
	}
}

// firstOf returns the scan, union or aggregate where the rows of a node begin. For a join, that is on its left side.
func firstOf(n tree.Node) tree.Node {
	for {
		switch n.(type) {
		case *tree.Scan, *tree.Union, *tree.Aggregate:
			return n
		}
		n = n.Base().Input()
	}
}

// tableOf returns the table whose current rows a node has, or nil.
func tableOf(n tree.Node) *plan.Source {
	if scan, isScan := firstOf(n).(*tree.Scan); isScan && scan.Source.Table.Read == tables.CurrentRows {
		return scan.Source
	}
	return nil
}

// Updates reports whether a later row of a node can replace an earlier one, or delete it.
func (p *Plan) Updates(n tree.Node) bool {
	g := p.GroupOf(firstOf(n))
	return tableOf(n) != nil || g != nil && g.Updates
}

// rejectUpdates is for the operators that cannot take a row back.
func (p *Plan) rejectUpdates(n tree.Node, at syntax.Span) {
	if table := tableOf(n); table != nil {
		panic(rejectTable(table))
	} else if p.Updates(n) {
		panic(syntax.Errorf(at, "the results of a GROUP BY without final windows can change, so a continuous query can only filter them").
			Try("group by a window there, or write them to a topic and read that with a one-off query"))
	}
}

// FollowsTable reports whether the output has the current rows of the first source.
func (p *Plan) FollowsTable() bool { return p.Sources[0].Table.Read == tables.CurrentRows }

// LastGroup returns the group whose rows are the results, or nil.
func (p *Plan) LastGroup() *Group { return p.GroupOf(tree.Below(p.Root)) }

func (p *Plan) planEmit() {
	if emit := p.Syntax.Emit; emit != nil && emit.IsFirst {
		p.Silence = emit.Every
	}
	if g := p.LastGroup(); g != nil && !g.Closes {
		g.EmitsEachRow = p.Silence > 0
	}
	p.ClosesWindows = slices.ContainsFunc(p.Groups, func(g *Group) bool { return g.Closes })
	if s := tableOf(p.Root); s != nil && p.Silence > 0 {
		panic(rejectTable(s))
	} else if s != nil && s.PrimaryKey != nil {
		p.RowKey = newKey(s, s.PrimaryKey)
	}
}

func rejectTable(s *plan.Source) *syntax.Error {
	return syntax.Errorf(s.Syntax.Table.Span, "the rows of %s can change, so a continuous query can only filter them and look up other tables", s.Table.Name).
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
