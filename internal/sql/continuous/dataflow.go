package continuous

import (
	"slices"

	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/tree"
)

// Dataflow is a statement's tree, with the way in which each operator runs.
type Dataflow struct {
	*plan.Query
	Root tree.Node

	// These are the operators with state, each after those before it.
	Interval  *IntervalJoin // may be nil
	Lookups   []*Lookup
	Groups    []*Group
	Operators []*Operator

	lateIn map[*plan.Source]*plan.Window // the sources whose records can be late, each with its window or nil

	impliesWatermarks bool               // each stream is read as if it had one
	corrected         []*plan.Source     // those that lack one for a window
	revised           map[tree.Node]bool // the nodes whose changes an unlimited grouping takes; see revisions.go
}

func newDataflow(q *plan.Query) *Dataflow {
	return &Dataflow{Query: q, Root: tree.Lower(q), lateIn: map[*plan.Source]*plan.Window{}, revised: map[tree.Node]bool{},
		impliesWatermarks: !q.Version.Has(planversion.Corrections)}
}

func (p *Dataflow) planOperators() {
	p.rejectTwoTables()
	p.planRevisions()
	tree.Walk(p.Root, func(n tree.Node) { n.Base().Changes = p.planOperator(n) })
}

// planOperator follows the inputs of a node, and returns what its own rows do.
func (p *Dataflow) planOperator(n tree.Node) tree.Changes {
	switch n := n.(type) {
	case *tree.Values:
		panic(syntax.Errorf(p.Syntax.Span, "a continuous query needs a topic to read").Try("add FROM and a topic"))
	case *tree.Scan:
		if n.Source.WholeRow != nil {
			return tree.Retracts
		} else if n.Source.Table.Read == tables.CurrentRows {
			return tree.Upserts
		}
		return tree.Appends
	case *tree.Filter:
		p.planFilter(n)
	case *tree.Union, *tree.Unnest: // a key no longer identifies one row
		return retractsUnlessFinal(n.Base().Inputs...)
	case *tree.Window:
		if n.IsSession() || p.impliesWatermarks {
			p.rejectUpdates(n.Input(), n.Start.At, "a "+map[bool]string{false: "window", true: "session"}[n.IsSession()])
		}
		return retractsUnlessFinal(n.Input())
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
func (p *Dataflow) firstOf(n tree.Node) tree.Node {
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
func (p *Dataflow) tableOf(n tree.Node) *plan.Source {
	if scan, isScan := p.firstOf(n).(*tree.Scan); isScan && scan.Source.Table.Read == tables.CurrentRows {
		return scan.Source
	}
	return nil
}

// rejectUpdates is for the operators that cannot take a row back.
func (p *Dataflow) rejectUpdates(n tree.Node, at syntax.Span, what string) {
	if table := p.tableOf(n); table != nil {
		panic(rejectTable(table, what))
	} else if !tree.IsFinal(n) {
		panic(syntax.Errorf(at, "these rows can change, but in a continuous query %s cannot take a row back", what).
			Try("use it before the GROUP BY, the outer join or the ROW_NUMBER; or write the rows to a topic, and read that with a one-off query"))
	}
}

// LastGroup returns the group whose rows are the results, or nil.
func (p *Dataflow) LastGroup() *Group { return p.GroupOf(tree.Below(p.Root)) }

func rejectTable(s *plan.Source, what string) *syntax.Error {
	return syntax.Errorf(s.Syntax.Table.Span, "the rows of %s can change, but in a continuous query %s cannot take a row back", s.Table.Name, what).
		Try("to use the inserted rows and those of each snapshot, start with CREATE TEMPORARY TABLE %s WITH ('read' = 'inserts');", tables.QuoteTopic(s.Table.Name))
}

// Inputs returns the topics that the query reads, each once.
func (p *Dataflow) Inputs() (topics []string) {
	for _, s := range p.Sources {
		if !slices.Contains(topics, s.Table.Name) {
			topics = append(topics, s.Table.Name)
		}
	}
	return topics
}
