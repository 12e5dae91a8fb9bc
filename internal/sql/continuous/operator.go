package continuous

// Some operators need to know when a row is taken back, or can take their own results back. A row then has a weight: an update is the
// old row with -1, and the new one with +1. Each such operator is a step of its own, behind a repartition. Package changes runs them.
//
// If the results retract, all tables and groups that would upsert give rows with weights too. Other plans need none, since only filters
// follow what changes there.

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/tree"
)

// MaxTop limits the N of a top-N. A change can move all of them.
const MaxTop = 10_000

// Operator is a step that takes rows with weights.
type Operator struct {
	Step string
	// Node is a table's *tree.Scan, a *tree.Join, a *tree.Aggregate, a *tree.Rank, a *tree.Over or a *tree.Match. It is nil for the step
	// that orders the results.
	Node     tree.Node
	Sequence *Sequence // nil unless it is one; it then has no weights
	Sides    []*Side
	Changes  tree.Changes // of its results, which never upsert
	// Window is nil unless its rows belong to windows that close. Their state is freed then, and results that could change wait for that.
	Window *plan.Window
	// KeepsWindows means that they belong to windows that do not close. Their state stays for as long as the output has their rows.
	KeepsWindows bool
	// ReadsTopics, Lateness and TTL are like those of a Group.
	ReadsTopics   bool
	Lateness, TTL time.Duration

	// TableKey identifies the rows of a table. It is nil if their records' keys do that alone.
	TableKey *Key
	// Residual has the conditions of a join that use both sides, beyond its keys.
	Residual *expr.Expr
	// MostRows limits the rows of one key in the step that orders the results. It is 0 if a key has only one in the end.
	MostRows int
}

// Side is an input of an Operator.
type Side struct {
	Input   tree.Node
	Changes tree.Changes
	// Key chooses the task and the entries of a row. End is the part of it that is the end of the operator's window, or nil.
	Key []*expr.Expr
	End *expr.Expr
	// Slots has those of the rows in topics and stores, in the order of their meanings.
	Slots []int
	// A row of a join can match only if its Condition holds, which may be nil. With IsOuter, it has a result even without a match.
	Condition *expr.Expr
	IsOuter   bool
}

// OperatorOf returns nil unless a node is one.
func (p *Dataflow) OperatorOf(n tree.Node) *Operator {
	if i := slices.IndexFunc(p.Operators, func(o *Operator) bool { return o.Node == n }); i >= 0 {
		return p.Operators[i]
	}
	return nil
}

// Ordering returns the step that orders the results, or nil.
func (p *Dataflow) Ordering() *Operator { return p.OperatorOf(nil) }

// addOperator numbers the steps of each kind.
func addOperator[N tree.Node](p *Dataflow, kind string, n N, inputs ...tree.Node) *Operator {
	o, number := &Operator{Node: n, Changes: retractsUnlessFinal(inputs...)}, 1
	for _, other := range p.Operators {
		if _, isSame := other.Node.(N); isSame && other.Sequence == nil {
			number++
		}
	}
	o.Step = kind + "-" + strconv.Itoa(number)
	for _, input := range inputs {
		o.Sides = append(o.Sides, &Side{Input: input, Changes: retractsUnlessFinal(input)})
	}
	p.Operators = append(p.Operators, o)
	return o
}

func (p *Dataflow) addRegularJoin(n *tree.Join) tree.Changes {
	o := addOperator(p, "joined", n, n.Inputs...)
	left, right := o.Sides[0], o.Sides[1]
	left.Key, left.IsOuter, right.Key, right.IsOuter = n.Left, n.IsLeft, n.Right, n.IsRight
	for _, condition := range n.Residual.Conjuncts() {
		if !o.takeCondition(condition) {
			o.Residual = expr.And(o.Residual, condition)
		}
	}
	for i := range n.Left {
		endsLeft, endsRight := p.endsWindows(left.Input, n.Left[i]), p.endsWindows(right.Input, n.Right[i])
		if o.Changes == tree.Appends && o.Window == nil && endsLeft && endsRight {
			p.closeWith(o, n.Left[i], n.Right[i])
		}
	}
	if p.keepWindows(o); (n.IsLeft || n.IsRight) && o.Window == nil {
		o.Changes = tree.Retracts
	}
	return o.Changes
}

// takeCondition gives a condition to the only side of a join that it uses. It reports false if it uses both.
func (o *Operator) takeCondition(condition *expr.Expr) bool {
	for _, side := range o.Sides {
		if tree.Provides(side.Input, condition) {
			side.Condition = expr.And(side.Condition, condition)
			return true
		}
	}
	return false
}

// planFilter keeps the rows that fail a WHERE out of the state of an inner join before it.
func (p *Dataflow) planFilter(n *tree.Filter) {
	join, isJoin := tree.Below(n).(*tree.Join)
	if !isJoin || join.IsLeft || join.IsRight || p.OperatorOf(join) == nil {
		return
	}
	for _, condition := range n.Condition.Conjuncts() {
		if !condition.CanFail() {
			p.OperatorOf(join).takeCondition(condition)
		}
	}
}

func (p *Dataflow) addRetractingGroup(a *tree.Aggregate) tree.Changes {
	limitValues(a.Aggregates, rewritingLimit)
	o := addOperator(p, "totals", a, a.Input())
	o.Sides[0].Key = a.Keys
	p.keepWindows(o)
	return tree.Retracts
}

func (p *Dataflow) addRank(n *tree.Rank) tree.Changes {
	switch at := n.Number.At; {
	case n.Limit == syntax.NoLimit:
		panic(syntax.Errorf(at, "a continuous query can number only the first rows, because one new row would change the numbers of all others").
			Try("give the column a name such as n, and add QUALIFY n <= 10; a SELECT can limit only its last ROW_NUMBER"))
	case n.Spelling == tree.Limit && n.OrderBy == nil:
		panic(syntax.Errorf(at, "in a continuous query, LIMIT and OFFSET need an ORDER BY, which says which rows stay").
			Try("for the latest records, add ORDER BY _timestamp DESC"))
	case n.Spelling != tree.RowNumber && (n.Limit < 1 || n.Limit > MaxTop):
		panic(syntax.Errorf(at, "a continuous query needs a LIMIT from 1 to %d, with its OFFSET", MaxTop).
			Try("for more rows, keep all in a view, and limit them when you read that"))
	case n.Limit < 1 || n.Limit > MaxTop:
		panic(syntax.Errorf(at, "a continuous query keeps the first 1 to %d rows, and not %d", MaxTop, n.Limit).Try("change the condition on the number"))
	}
	mayBeFinal := n.Spelling == tree.RowNumber
	if p.requireKey(n.Input()); mayBeFinal && p.addDeduplication(n) {
		return tree.Appends
	}
	o := addOperator(p, "rank", n, n.Input())
	o.Sides[0].Key = n.PartitionBy
	for _, e := range n.PartitionBy {
		if mayBeFinal && o.Changes == tree.Appends && o.Window == nil && p.endsWindows(n.Input(), e) {
			p.closeWith(o, e)
		}
	}
	if p.keepWindows(o); o.Window == nil {
		o.Changes = tree.Retracts
	}
	return o.Changes
}

// requireKey returns the columns that identify the rows of a node.
func (p *Dataflow) requireKey(n tree.Node) []*expr.Expr {
	key := tree.KeyOf(p.Statement, n)
	if key.Unreadable != nil {
		panic(rejectUnreadableKey(key.Unreadable))
	}
	return key.Columns
}

func rejectUnreadableKey(s *plan.Source) *syntax.Error {
	t, topic := s.Table, tables.QuoteTopic(s.Table.Name)
	if key := t.Column(tables.KeyColumn); key.IsExtra && !t.IsMasked([]string{key.Name}, key.Type) {
		return syntax.Errorf(s.Syntax.Span, "the query needs the key of %s as columns, but it is nested", t.Name).
			Try("to compare its bytes, start with CREATE TEMPORARY TABLE %s (_key BYTES);", topic)
	}
	return syntax.Errorf(s.Syntax.Span, "the query needs the key of %s, but it is masked, or hidden by a field", t.Name).
		Try("if a field repeats it, start with CREATE TEMPORARY TABLE %s (PRIMARY KEY (field));", topic)
}

// endsWindows reports whether an expression is the end of windows that close: those of final results, or those that records are put into.
func (p *Dataflow) endsWindows(n tree.Node, e *expr.Expr) bool {
	isOfTopic := func(o origin) bool { _, isScan := o.node.(*tree.Scan); return isScan }
	return allOf(p.origins(n, e), func(o origin) bool {
		if w, isWindow := o.node.(*tree.Window); isWindow {
			isOfTopics := !w.IsSession() && !p.IsClock(w.Time) && allOf(p.origins(w.Input(), w.Time), isOfTopic)
			return o.expr.Equal(w.End) && isOfTopics && !p.corrects(w.Input(), w.Window)
		}
		earlier := p.closedBy(o)
		return earlier != nil && o.expr.Op == expr.Column && o.expr.Slot == earlier.end
	})
}

func allOf[T any](all []T, holds func(T) bool) bool {
	return !slices.ContainsFunc(all, func(one T) bool { return !holds(one) })
}

// closeWith takes the end of the windows on each side.
func (p *Dataflow) closeWith(o *Operator, ends ...*expr.Expr) {
	o.Window = everyMillisecond()
	for i, side := range o.Sides {
		side.End = ends[i]
		for _, from := range p.origins(side.Input, side.End) {
			if w, isWindow := from.node.(*tree.Window); isWindow {
				o.Window.Time, o.ReadsTopics = w.Time, p.useTime(w.Input(), w.Time, timeUse{window: w.Window, canBeLate: true})
			}
		}
	}
}

// planRetractions gives weights to all rows that change, if the results or their output need them.
func (p *Plan) planRetractions() {
	p.Changes = tree.ChangesOf(p.Root)
	rekeysTable := p.wantsTypedKey() && p.FollowsTable()
	if p.Changes != tree.Retracts && !rekeysTable && !p.sinkNeedsWeights() {
		return
	}
	p.Changes = tree.Retracts
	tree.Walk(p.Root, func(n tree.Node) {
		scan, isScan := n.(*tree.Scan)
		if r := n.Base(); r.Changes == tree.Upserts && !(isScan && p.IsLookedUp(scan.Source)) {
			r.Changes = tree.Retracts
		}
	})
	if emit := p.Syntax.Emit; emit != nil && emit.IsFirst {
		panic(syntax.Errorf(emit.Span, "EMIT FIRST cannot take a result back, but the rows of this query can change").
			Try("write them to a topic, declare that WITH ('read' = 'changes'), and use EMIT FIRST in a second query"))
	}
	p.rejectClock()
}

// rejectClock keeps a row that is taken back from differing from the one that was added.
func (p *Plan) rejectClock() {
	reject := func(all []*expr.Expr) {
		for _, e := range all {
			if p.Clock != nil && e.Has(p.Clock.Equal) {
				panic(syntax.Errorf(e.At, "PROCTIME() cannot be used on rows that change, because it would differ when one is taken back").
					Try("use _timestamp"))
			}
		}
	}
	tree.Walk(p.Root, func(n tree.Node) {
		_, isJoin := n.(*tree.Join)
		if !allOf(n.Base().Inputs, tree.IsFinal) || isJoin && !tree.IsFinal(n) {
			reject(tree.Expressions(n))
		}
	})
	reject(p.Outputs)
}

// planTables gives each table a step that keeps its rows, to take them back. It follows all that asks for keys.
func (p *Plan) planTables() {
	tree.Walk(p.Root, func(n tree.Node) {
		scan, isScan := n.(*tree.Scan)
		if !isScan || scan.Changes != tree.Retracts {
			return
		}
		s := scan.Source
		o := addOperator(p.Dataflow, "table", scan, &tree.Scan{Relation: tree.Relation{Changes: tree.Upserts}, Source: s})
		if s.PrimaryKey != nil {
			o.TableKey = newKey(s, s.PrimaryKey)
		} else if columns := scan.KeyInUse(); columns != nil && !s.HasNoKey() {
			o.TableKey = &Key{Source: s, Exprs: columns, isDerived: true}
			s.KeyColumns = columns
		}
	})
}

// planOrdering adds a step that is partitioned by the key of the results, unless the last one is. Otherwise, the new row of a key and
// the end of its old one could come from different tasks, in any order.
func (p *Plan) planOrdering() {
	switch last := tree.Below(p.Root).(type) {
	case *tree.Aggregate:
		if !p.Output.MayShareKeys {
			return
		}
	case *tree.Rank:
		if last.HasOwnKey() && !p.Output.MayShareKeys {
			return
		}
	}
	side := &Side{Input: p.Root, Changes: tree.Retracts}
	for _, c := range p.Output.Key {
		side.Key = append(side.Key, c.Expr)
	}
	if p.RecordKey != nil {
		side.Key = []*expr.Expr{p.RecordKey}
	}
	ordering := &Operator{Step: RowsStep, Sides: []*Side{side}, Changes: tree.Retracts}
	if p.Output.MayShareKeys {
		ordering.MostRows = maxRowsOfKey
	}
	p.keepWindows(ordering)
	p.Operators = append(p.Operators, ordering)
}

// planSides follows tree.Prune. It orders slots, keys and aggregates by what they mean, so that their order in the statement does not matter.
func (p *Plan) planSides() {
	for _, o := range p.Operators {
		for i, side := range o.Sides {
			if o.Node != nil && o.Node.Base().Inputs != nil { // tree.KeyOf can have added columns to an input
				side.Input = o.Node.Base().Inputs[i]
			}
			side.Slots = p.byIdentity(side.Input.Base().Live)
		}
		switch n := o.Node.(type) {
		case *tree.Scan:
			o.Sides[0].Slots = p.byIdentity(n.Live)
		case *tree.Rank:
			o.Sides[0].Slots = p.byIdentity(tree.PassedSlots(n))
		case *tree.Over:
			o.Sides[0].Slots = p.byIdentity(tree.PassedSlots(n))
			slices.SortStableFunc(n.Functions, func(a, b *plan.Function) int { return strings.Compare(p.functionText(a), p.functionText(b)) })
		case *tree.Match:
			o.Sides[0].Slots = p.byIdentity(n.RowSlots())
		case *tree.Aggregate:
			keys, aggregates := p.byIdentity(n.KeySlots), p.byIdentity(n.AggregateSlots)
			n.Keys, n.KeySlots = reordered(n.Keys, n.KeySlots, keys), keys
			n.Aggregates, n.AggregateSlots = reordered(n.Aggregates, n.AggregateSlots, aggregates), aggregates
			o.Sides[0].Key, o.Sides[0].Slots = n.Keys, aggregates
		case *tree.Join:
			o.dropKeys(n)
		}
	}
}

// dropKeys removes the columns from the rows of a join that only choose their entries.
func (o *Operator) dropKeys(n *tree.Join) {
	later := []*expr.Expr{o.Residual}
	if n.Interval != nil {
		later = append(later, n.Interval.Left, n.Interval.Right)
	}
	for _, side := range o.Sides {
		side.Slots = slices.DeleteFunc(side.Slots, func(slot int) bool {
			isColumn := func(e *expr.Expr) bool { return e.Op == expr.Column && e.Slot == slot }
			return !slices.Contains(n.Live, slot) && !slices.ContainsFunc(later, func(e *expr.Expr) bool { return e.Has(isColumn) })
		})
	}
}

// Matches reports whether the rest of a join's ON holds for a row that has both sides in it.
func (o *Operator) Matches(env *expr.Env) (bool, error) {
	if i := o.Node.(*tree.Join).Interval; i != nil && !i.Admits(env.Row[i.Left.Slot], env.Row[i.Right.Slot]) {
		return false, nil
	}
	return o.Residual.Holds(env)
}
