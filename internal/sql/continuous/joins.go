package continuous

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// MaxLookups limits those of a statement.
const MaxLookups = 8

// MissWait is how long a lookup waits for a row, while the table's writers keep up. With a longer wait, a new row of a blocklist would
// match much of its key's past.
const MissWait = 30 * time.Second

// IntervalJoin joins two streams.
type IntervalJoin struct {
	*tree.Join
	Lefts, Rights *Layout // nil in plan version 1
	// A row of one side can match only if its condition holds. Both has the rest of ON. Each may be nil.
	OfLeft, OfRight, Both *expr.Expr
	// Before and After bound the right row's time around the left one's, in whole milliseconds.
	Before, After time.Duration
}

// Lookup joins the row that a table has for a key.
type Lookup struct {
	Node        *tree.Join
	Source      *plan.Source // that reads the table, also within a subquery
	Lefts, Rows *Layout      // of the stream and of the table; nil in plan version 1
	Left        []*expr.Expr // the key, in the row so far
	Key         *Key
	// OtherLeft and OtherRight are the equalities of ON that are no part of the key.
	OtherLeft, OtherRight []*expr.Expr
	History               time.Duration // of a temporal join
	// Parks means that a record whose key has no row waits for one.
	Parks bool
}

// IsTemporal reports whether the join has AS OF.
func (l *Lookup) IsTemporal() bool { return l.Source.Join.AsOf != nil }

// IsFiltered reports whether a subquery leaves rows of the table out, so that misses are no surprise.
func (l *Lookup) IsFiltered() (isFiltered bool) {
	tree.Walk(l.Node.Inputs[1], func(n tree.Node) {
		_, isFilter := n.(*tree.Filter)
		isFiltered = isFiltered || isFilter
	})
	return isFiltered
}

// Matches reports whether the rest of ON holds for a row that has both sides in it. An unmatched row of a left join passes.
func (j *IntervalJoin) Matches(env *expr.Env) (bool, error) {
	if i := j.Interval; !j.IsLeft && !i.Admits(env.Row[i.Left.Slot], env.Row[i.Right.Slot]) {
		return false, nil
	}
	return j.Both.Holds(env)
}

// LookupOf returns nil unless a join is a lookup.
func (p *Dataflow) LookupOf(n *tree.Join) *Lookup {
	if i := slices.IndexFunc(p.Lookups, func(l *Lookup) bool { return l.Node == n }); i >= 0 {
		return p.Lookups[i]
	}
	return nil
}

// CachedLookup returns the lookup whose records can be joined before their repartition, or nil. It must be the only step with state, and
// have only filters and projections between it and one stream, and between it and the output. The plan is the same with and without a cache.
func (p *Plan) CachedLookup() *Lookup {
	if len(p.Lookups) != 1 || !p.Version.Has(planversion.WaitingLookups) || p.Silence > 0 || p.Output.IsUpdating || p.PassesValues() {
		return nil
	}
	l := p.Lookups[0]
	stream := p.StreamOf(l)
	if l.IsTemporal() || tree.Below(p.Root) != l.Node || stream == nil || stream.Table.Name == l.Source.Table.Name {
		return nil
	}
	return l
}

// StreamOf returns the source whose records a lookup takes, or nil if more than filters and projections come between the two.
func (p *Dataflow) StreamOf(l *Lookup) *plan.Source {
	if scan, isScan := tree.Below(l.Node.Input()).(*tree.Scan); isScan {
		return scan.Source
	}
	return nil
}

// awaitedTables returns those whose writers a lookup may wait for. One with AS OF PROCTIME() can have records that it parked before a
// replacement.
func (p *Dataflow) awaitedTables() (topics []string) {
	for _, l := range p.Lookups {
		if p.Version.Has(planversion.WaitingLookups) && !p.Settings.IgnoresUpstream {
			topics = append(topics, l.Source.Table.Name)
		}
	}
	return topics
}

// IsLookedUp reports whether a source is the table of a lookup.
func (p *Dataflow) IsLookedUp(s *plan.Source) bool {
	return slices.ContainsFunc(p.Lookups, func(l *Lookup) bool { return l.Source == s })
}

func (p *Dataflow) planJoin(n *tree.Join) tree.Changes {
	s := n.Source
	scan, isScan := tree.Below(n.Inputs[1]).(*tree.Scan)
	joinsTable, hasRevisions := isScan && p.tableOf(scan) != nil, p.Version.Has(planversion.Revisions)
	revises := n.IsRight || !tree.IsFinal(n.Input()) || joinsTable && scan.Source.Table.Flink != nil // Flink looks up only with AS OF
	isLookup := s.Syntax.AsOf != nil || !hasRevisions || !revises && !p.revised[n]
	switch {
	case joinsTable && isLookup:
		p.addLookup(n, scan.Source)
	case n.Interval != nil && !n.IsRight && p.Interval == nil && p.hasOnlyStreams(n.Inputs[0]) && p.hasOnlyStreams(n.Inputs[1]):
		p.addIntervalJoin(n)
	case s.Syntax.AsOf != nil:
		panic(syntax.Errorf(s.Syntax.Span, "AS OF can look up a subquery only if that filters a table").
			Try("remove AS OF, or write the subquery's result to a topic, and join that"))
	default:
		return p.addRegularJoin(n)
	}
	return tree.ChangesOf(n.Input())
}

// hasOnlyStreams reports whether each row of a node is a record of a stream.
func (p *Dataflow) hasOnlyStreams(root tree.Node) bool {
	hasOthers := false
	tree.Walk(root, func(n tree.Node) {
		switch n.(type) {
		case *tree.Window, *tree.Join, *tree.Aggregate, *tree.Rank, *tree.Over, *tree.Match:
			hasOthers = true
		}
	})
	return !hasOthers && tree.IsFinal(root)
}

func (p *Dataflow) addIntervalJoin(n *tree.Join) {
	j, s := &IntervalJoin{Join: n}, n.Source
	p.useTime(n.Inputs[0], n.Interval.Left, timeUse{canBeLate: true})
	p.useTime(n.Inputs[1], n.Interval.Right, timeUse{canBeLate: true})
	lateness := waitingLateness
	if !n.IsLeft {
		lateness = harmlessLateness
	}
	undeclared := slices.Concat(p.withoutWatermark(n.Inputs[0], n.Interval.Left), p.withoutWatermark(n.Inputs[1], n.Interval.Right))
	requireWatermarks(undeclared, s.Syntax.Span, "an interval join", lateness)
	for _, condition := range j.Residual.Conjuncts() {
		switch hasRight, hasLeft := s.Reach(condition); {
		case !hasRight:
			j.OfLeft = expr.And(j.OfLeft, condition)
		case !hasLeft:
			j.OfRight = expr.And(j.OfRight, condition)
		case j.IsLeft:
			panic(syntax.Errorf(condition.At, "a continuous LEFT JOIN of two streams allows no other condition on both of them").
				Try("move it to WHERE, or use an inner join; either drops a row whose matches all fail it"))
		default:
			j.Both = expr.And(j.Both, condition)
		}
	}
	// An inner join takes a wider window, and checks each pair exactly. A left join cannot take a match back.
	j.Before, j.After = -floorMillis(j.Interval.Lower), -floorMillis(-j.Interval.Upper)
	if j.IsLeft {
		j.Before, j.After = floorMillis(-j.Interval.Lower), floorMillis(j.Interval.Upper)
	}
	if j.Before+j.After < 0 {
		panic(syntax.Errorf(n.At, "the interval ends before it begins, so nothing can match").Try("swap its bounds"))
	}
	p.Interval = j
}

func floorMillis(d time.Duration) time.Duration {
	return d - time.Duration(value.FloorMod(int64(d), int64(time.Millisecond)))
}

func (p *Dataflow) addLookup(n *tree.Join, s *plan.Source) {
	if len(p.Lookups) == MaxLookups {
		panic(syntax.Errorf(s.Syntax.Span, "a continuous query has at most %d lookups", MaxLookups).Try("write its result to a topic, and query that"))
	}
	if s.WholeRow != nil {
		panic(syntax.Errorf(n.Source.Syntax.Span, "AS OF needs the table itself, because the keys of %s do not identify its rows", s.Table.Name))
	}
	if first := p.tableOf(n.Input()); first == nil || n.AsOf != nil || p.Version.Has(planversion.Revisions) {
		p.rejectUpdates(n.Input(), n.Source.Syntax.Span, "a lookup")
	} else {
		p.KeepFault("a change in " + s.Table.Name + " does not revise the rows of " + first.Table.Name + " that have been joined with it")
	}
	if n.AsOf != nil {
		p.useTime(n.Input(), n.AsOf, timeUse{})
	}
	s.Join = n.Join
	l, isKey := &Lookup{Node: n, Source: s}, keyColumns(s)
	l.Parks = n.Source.Syntax.AsOf == nil && p.Version.Has(planversion.WaitingLookups)
	var right []*expr.Expr
	for i, e := range s.Join.Right {
		if isKey[i] {
			l.Left, right = append(l.Left, s.Join.Left[i]), append(right, e)
		} else {
			l.OtherLeft, l.OtherRight = append(l.OtherLeft, s.Join.Left[i]), append(l.OtherRight, e)
		}
	}
	if l.Key = newKey(s, right); l.IsTemporal() {
		l.History = 24 * time.Hour
		if w := s.Table.Watermark; w != nil {
			l.History = max(l.History, w.Lateness)
		}
	}
	p.Lookups = append(p.Lookups, l)
}

// Matches reports whether the rest of ON holds for a row that has the table's row in it.
func (l *Lookup) Matches(env *expr.Env) (bool, error) {
	for i, e := range l.OtherLeft {
		left, err := e.Eval(env)
		if err != nil || left.IsNull() {
			return false, err
		}
		if right, err := l.OtherRight[i].Eval(env); err != nil || value.Compare(left, right) != 0 {
			return false, err
		}
	}
	if i := l.Source.Join.Interval; i != nil && !i.Admits(env.Row[i.Left.Slot], env.Row[i.Right.Slot]) {
		return false, nil
	}
	return l.Source.Join.Residual.Holds(env)
}
