package plan

// The conditions and the measures of a pattern use no column directly. Each is within a Reference, which says in which rows it is read,
// and has a slot of its own for the result. So A.price is LAST(A.price, 0), and price is the same for all rows of the match.

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// AllVariables is the variable of a Reference to all rows of a match.
const AllVariables = -1

// Match is MATCH_RECOGNIZE.
type Match struct {
	At          syntax.Span
	PartitionBy []*expr.Expr
	OrderBy     []SortKey
	SkipsPast   bool
	Within      time.Duration // 0 without WITHIN
	Variables   []Variable
	// Measures has the references of the results, and Partition the columns among them that repeat PartitionBy.
	Measures  []*Reference
	Partition []*expr.Expr
}

// Variable is an element of a pattern.
type Variable struct {
	*syntax.Variable
	Condition  *expr.Expr // may be nil
	References []*Reference
}

// Reference is a value of the rows that a variable has so far.
type Reference struct {
	Variable int
	Of       *expr.Expr // an aggregate, or an expression on one row
	// That row is Offset after the first or before the last of the variable, and from there Back more rows in the partition.
	IsFirst      bool
	Offset, Back int
	Column       *expr.Expr
}

// navigation is the state of a binder within a condition or the measures.
type navigation struct {
	references *[]*Reference
	open       *Reference // the one whose argument is being bound, or nil
	hasColumn  bool
}

func (b *binder) bindMatch() {
	written := b.Syntax.Match
	m := &Match{At: written.Span, SkipsPast: written.SkipsPast, Within: written.Within}
	m.PartitionBy, m.OrderBy = b.partitionAndOrder(written.Span, written.PartitionBy, written.OrderBy)
	for _, e := range placesOf(m.PartitionBy, m.OrderBy) {
		expr.RejectAggregates(*e, "the order of a pattern", "compute it in a subquery")
	}
	if first := m.OrderBy[0]; m.Within > 0 && first.IsDescending {
		panic(syntax.Errorf(first.Expr.At, "WITHIN needs the order of time").Try("remove DESC"))
	} else if m.Within > 0 {
		expr.RequireTimestamp(first.Expr, "WITHIN")
	}
	b.Match = m
	defer func() { b.navigation = nil }()
	for _, v := range written.Variables {
		bound := Variable{Variable: v}
		b.navigation = &navigation{references: &bound.References}
		bound.Condition = b.exprs.Condition(v.Condition, "DEFINE")
		m.Variables = append(m.Variables, bound)
	}
	b.navigation = &navigation{references: &m.Measures}
	b.bindOutputs()
	m.Partition = slices.Clone(b.Outputs[:len(m.PartitionBy)])
}

// resolveInPattern takes a path, which may begin with a variable.
func (b *binder) resolveInPattern(e *syntax.Expr) *expr.Expr {
	n := b.navigation
	if n.open == nil {
		return b.reference(e.Span, &Reference{}, e)
	}
	variable, path := AllVariables, *e
	if i := b.Syntax.Match.Find(e.Names[0]); i >= 0 && len(e.Names) > 1 && !e.Names[1].IsField {
		variable, path.Names = i, e.Names[1:]
	}
	b.useVariable(variable, e.Span)
	b.navigation = nil
	defer func() { b.navigation = n }()
	return b.resolve(&path)
}

func (b *binder) useVariable(variable int, at syntax.Span) {
	n := b.navigation
	if n.hasColumn && n.open.Variable != variable {
		panic(syntax.Errorf(at, "the columns in one call must be of the same variable").Try("use a call for each"))
	}
	n.open.Variable, n.hasColumn = variable, true
}

// callInPattern returns nil for a function that means nothing special there.
func (b *binder) callInPattern(e *syntax.Expr) *expr.Expr {
	isStep, isAggregate := slices.Contains([]string{"FIRST", "LAST", "PREV"}, e.Name), expr.IsAggregateName(e.Name)
	switch {
	case slices.Contains([]string{"NEXT", "CLASSIFIER", "MATCH_NUMBER", "MATCH_ROWTIME", "MATCH_PROCTIME", processingTime}, e.Name):
		panic(syntax.Errorf(e.Span, "%s is not supported in a pattern", e.Name).Try("use FIRST, LAST and PREV; LAST of the time is that of the match"))
	case e.Over != nil || !isStep && !isAggregate:
		return nil
	case b.navigation.open != nil:
		panic(syntax.Errorf(e.Span, "%s cannot be used within FIRST, LAST, PREV or an aggregate", e.Name).Try("give it a variable of its own"))
	case expr.IsPickingName(e.Name):
		panic(syntax.Errorf(e.Span, "%s is not supported in a pattern", e.Name).Try("use FIRST or LAST, which do not skip NULL"))
	case expr.IsCollectingName(e.Name):
		panic(syntax.Errorf(e.Span, "%s is not supported in a pattern", e.Name).
			Try("take single values, as with FIRST(a.x, 1) for the second row of a"))
	case e.IsDistinct:
		panic(syntax.Errorf(e.Span, "DISTINCT is not supported in a pattern").Try("compare each row with PREV"))
	case isAggregate:
		return b.reference(e.Span, &Reference{}, e)
	case len(e.Args) < 1 || len(e.Args) > 2 || e.Filter != nil || e.OrderBy != nil:
		panic(syntax.Errorf(e.Span, "%s takes a value, and then may take an offset", e.Name).Try("see the reference of SQL"))
	}
	r := &Reference{IsFirst: e.Name == "FIRST"}
	steps := &r.Offset
	if e.Name == "PREV" {
		steps, r.Back = &r.Back, 1
	}
	if len(e.Args) == 2 {
		*steps = int(b.numberOfRows(e.Args[1]))
	}
	if *steps > syntax.MaxRepeats {
		panic(syntax.Errorf(e.Args[1].Span, "an offset in a pattern is at most %d", syntax.MaxRepeats).Try("use LAG in a subquery"))
	}
	return b.reference(e.Span, r, e.Args[0])
}

// reference completes one, and returns its column. A call that is made of several aggregates gets one for each.
func (b *binder) reference(at syntax.Span, r *Reference, of *syntax.Expr) *expr.Expr {
	n := b.navigation
	r.Variable, n.open, n.hasColumn = AllVariables, r, false
	defer func() { n.open = nil }() // the caller may try another reading after a mistake
	if isAggregate := of.Span == at && of.Kind == syntax.Call; !isAggregate {
		r.Of = b.exprs.Bind(of)
		return b.addReference(at, r)
	}
	return b.aggregateInPattern(*of).Rewrite(func(part *expr.Expr) *expr.Expr {
		if !part.IsAggregate() {
			return nil
		}
		return b.addReference(at, &Reference{Variable: r.Variable, Of: part})
	})
}

// addReference returns its column, or that of an equal one.
func (b *binder) addReference(at syntax.Span, r *Reference) *expr.Expr {
	const mostReferences = 200
	n := b.navigation
	for _, other := range *n.references {
		if other.Variable == r.Variable && other.IsFirst == r.IsFirst && other.Offset == r.Offset && other.Back == r.Back && other.Of.Equal(r.Of) {
			return placed(other.Column, at)
		}
	}
	if len(*n.references) == mostReferences {
		panic(syntax.Errorf(at, "a condition or the measures use more than %d values", mostReferences).Try("use fewer"))
	}
	r.Column = b.NewColumn(r.text(b.Syntax.Match), r.Of.Type, at, r.Of)
	r.Column.Sample, *n.references = r.Of.Sample, append(*n.references, r)
	return r.Column
}

// aggregateInPattern also takes COUNT(A.*).
func (b *binder) aggregateInPattern(e syntax.Expr) *expr.Expr {
	if e.Names != nil {
		variable := b.Syntax.Match.Find(e.Names[0])
		if variable < 0 || len(e.Names) > 1 {
			panic(syntax.Errorf(e.Names[0].Span, "the pattern has no such variable").Try("use one of its variables"))
		}
		b.useVariable(variable, e.Span)
		e.Names = nil
	}
	return b.exprs.OverAggregate(&e)
}

func (r *Reference) text(m *syntax.Match) string {
	of := r.Of.String()
	if r.Variable != AllVariables {
		of = value.QuoteName(m.Variables[r.Variable].Name.Text) + "." + of
	}
	switch {
	case r.Back > 0:
		return fmt.Sprintf("PREV(%s, %d)", of, r.Back)
	case r.IsFirst:
		return fmt.Sprintf("FIRST(%s, %d)", of, r.Offset)
	case r.Offset > 0:
		return fmt.Sprintf("LAST(%s, %d)", of, r.Offset)
	}
	return of
}

// References returns those of the conditions, and then those of the measures.
func (m *Match) References() (all []*Reference) {
	for _, v := range m.Variables {
		all = append(all, v.References...)
	}
	return append(all, m.Measures...)
}

// Lookback returns how many rows before a match PREV can reach.
func (m *Match) Lookback() (rows int) {
	earlierRows := func(r *Reference, defined int) (least int) {
		last := r.Variable
		if last == AllVariables {
			last = defined
		}
		for _, v := range m.Variables[:last] {
			least += v.Least
		}
		return least
	}
	for i, v := range m.Variables {
		for _, r := range v.References {
			rows = max(rows, r.Back-earlierRows(r, i))
		}
	}
	for _, r := range m.Measures {
		rows = max(rows, r.Back-earlierRows(r, 0))
	}
	return rows
}

// PatternText returns the variables with their quantifiers.
func (m *Match) PatternText() string {
	var parts []string
	for _, v := range m.Variables {
		parts = append(parts, value.QuoteName(v.Name.Text)+v.QuantifierText())
	}
	return strings.Join(parts, " ")
}

// QuantifierText is empty for a single row.
func (v Variable) QuantifierText() (text string) {
	switch {
	case v.Most == syntax.NoLimit:
		text = fmt.Sprintf("{%d,}", v.Least)
	case v.Least < v.Most:
		text = fmt.Sprintf("{%d,%d}", v.Least, v.Most)
	case v.Least > 1:
		text = fmt.Sprintf("{%d}", v.Least)
	}
	if v.IsReluctant {
		text += "?"
	}
	return text
}
