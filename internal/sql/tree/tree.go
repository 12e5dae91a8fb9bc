// Package tree lowers a bound statement to a tree of relational operators. Both executors walk that tree.
//
// All operators share the statement's one row. An operator adds its columns in slots of their own and moves no others, so an expression
// means the same wherever it is evaluated, and a row is copied only where it is stored or sent.
package tree

import (
	"slices"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
)

// Node is a *Scan, *Values, *Filter, *Project, *Union, *Window, *Join, *Unnest, *Aggregate, *Over, *Rank, *Match or *Sort.
type Node interface{ Base() *Relation }

// Relation is what is known of any operator's rows.
type Relation struct {
	Inputs []Node
	// Live has the slots that later operators read, in ascending order. Prune sets it.
	Live []int
	// Changes is set by the planner of a continuous query. Read it with ChangesOf.
	Changes Changes

	key *Key // nil until KeyOf has been asked
}

// Base implements Node.
func (r *Relation) Base() *Relation { return r }

// Input returns the only input, or the left one.
func (r *Relation) Input() Node { return r.Inputs[0] }

// Scan reads a topic, and adds its computed columns.
type Scan struct {
	Relation
	Source *plan.Source
}

// Values is the one row of a SELECT without FROM.
type Values struct{ Relation }

// Filter passes on the rows for which a condition holds.
type Filter struct {
	Relation
	Condition *expr.Expr
}

// Project adds columns.
type Project struct {
	Relation
	Columns []plan.Computed
}

// Union passes on the rows of all its inputs.
type Union struct {
	Relation
	Columns []plan.Merged
}

// Window repeats a row for each of its windows, with their bounds. Sessions get theirs only in the Aggregate that follows.
type Window struct {
	Relation
	*plan.Window
}

// Join adds the matching rows of its second input to those of its first.
type Join struct {
	Relation
	*plan.Join
	Source *plan.Source // the second input, as the query has it
}

// Unnest repeats a row for each element of an array or a map.
type Unnest struct {
	Relation
	*plan.Unnest
}

// Aggregate gives a row for each group.
type Aggregate struct {
	Relation
	*plan.Grouping
	Query *plan.Query
	// IsDistinct means that it is SELECT DISTINCT. Its keys stay in their slots, and it has no aggregates.
	IsDistinct bool

	// IsPartial means that it aggregates a stream before a join, for a later grouping. Its keys keep their values exactly.
	IsPartial bool
	// Shares is nil unless it is that later grouping. It has one for the slots of some aggregates.
	Shares map[int]Share
}

// Share says for how many rows of a stream the input of an aggregate stands.
type Share struct {
	Count *expr.Expr // a column; NULL means one
	IsSum bool       // the input is the sum of their values, and not the value of each
}

// Rank adds the number that a row has in its partition.
type Rank struct {
	Relation
	*plan.Rank
	// Order has the entries of ORDER BY, and then the columns of the input's key, which break ties.
	Order []plan.SortKey
	// Limit is the highest number that passes, or syntax.NoLimit.
	Limit int64
	// IsNumbered means that later operators or the results read the number.
	IsNumbered bool
	// Spelling says how the statement has asked for it.
	Spelling RankSpelling
	// Offset is the highest number that does not pass. Only LIMIT has one.
	Offset int64
}

// RankSpelling is a way to ask for a Rank.
type RankSpelling int

const (
	// RowNumber is ROW_NUMBER(). Only this spelling can give final results, as a deduplication or the top rows of a window.
	RowNumber RankSpelling = iota
	// DistinctOn is DISTINCT ON, or the LIMIT of a correlated subquery.
	DistinctOn
	// Limit is ORDER BY with LIMIT in a continuous query. Its rows keep their keys, as those of a Sort do.
	Limit
)

// Sort orders the rows, if it has keys, and passes on the first ones. The tree of a continuous query has none.
type Sort struct {
	Relation
	Keys []plan.SortKey // columns
	// Order has Keys, and with a limit then the columns of the input's key, which break ties.
	Order []plan.SortKey
	Limit int64 // or syntax.NoLimit; it includes the Offset
	// Offset is the number of rows that it skips.
	Offset int64
}

// Walk visits the nodes of a tree, each after its inputs.
func Walk(n Node, visit func(Node)) {
	for _, input := range n.Base().Inputs {
		Walk(input, visit)
	}
	visit(n)
}

// Below returns the first node that is no Filter or Project.
func Below(n Node) Node {
	for {
		switch n.(type) {
		case *Filter, *Project:
			n = n.Base().Input()
		default:
			return n
		}
	}
}

// Compute sets the slots of the columns.
func (p *Project) Compute(env *expr.Env) (err error) {
	for _, c := range p.Columns {
		if env.Row[c.Slot], err = c.Expr.Eval(env); err != nil {
			return err
		}
	}
	return nil
}

// Branch returns what sets the columns for the rows of one input.
func (u *Union) Branch(i int) *Project {
	p := &Project{Relation: Relation{Inputs: u.Inputs[i : i+1], Live: u.Live}}
	for _, c := range u.Columns {
		p.Columns = append(p.Columns, plan.Computed{Slot: c.Slot, Expr: c.Exprs[i]})
	}
	return p
}

// Expressions returns what a node computes from the rows of its inputs. Some may be nil.
func Expressions(n Node) (all []*expr.Expr) {
	switch n := n.(type) {
	case *Filter:
		return []*expr.Expr{n.Condition}
	case *Project:
		return exprsOf(n.Columns)
	case *Union:
		for _, c := range n.Columns {
			all = append(all, c.Exprs...)
		}
	case *Window:
		return append([]*expr.Expr{n.Time}, n.PartitionBy...)
	case *Join:
		all = slices.Concat(n.Left, n.Right, []*expr.Expr{n.Residual, n.AsOf})
		if n.Interval != nil {
			all = append(all, n.Interval.Left, n.Interval.Right)
		}
	case *Aggregate:
		all = slices.Concat(n.Keys, n.Aggregates, []*expr.Expr{sessionTime(n)})
		for _, slot := range n.AggregateSlots {
			all = append(all, n.Shares[slot].Count)
		}
	case *Rank:
		return append(sortedBy(n.Order), n.PartitionBy...)
	case *Unnest:
		return []*expr.Expr{n.Of, n.On}
	case *Over:
		return n.expressions()
	case *Match:
		return n.expressions()
	case *Sort:
		return sortedBy(n.Order)
	}
	return all
}

func sortedBy(keys []plan.SortKey) (all []*expr.Expr) {
	for _, key := range keys {
		all = append(all, key.Expr)
	}
	return all
}
