package continuous

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// IntervalJoin joins the first two sources, which are streams.
type IntervalJoin struct {
	*plan.Join
	// A row of one side can match only if its condition holds. Both has the rest of ON. Each may be nil.
	OfLeft, OfRight, Both *expr.Expr
	// Before and After bound the right row's time around the left one's, in whole milliseconds.
	Before, After time.Duration
}

// Lookup joins the row that a table has for a key.
type Lookup struct {
	Source *plan.Source
	Left   []*expr.Expr // the key, in the row so far
	Key    *Key
	// OtherLeft and OtherRight are the equalities of ON that are no part of the key.
	OtherLeft, OtherRight []*expr.Expr
	History               time.Duration // of a temporal join
}

// IsTemporal reports whether the join has AS OF.
func (l *Lookup) IsTemporal() bool { return l.Source.Join.AsOf != nil }

func (p *Plan) planJoins() {
	for i, s := range p.Sources[1:] {
		j := s.Join
		for _, e := range append(slices.Clone(j.Left), j.Residual, j.AsOf) {
			if p.Window.IsUsedBy(e) {
				panic(syntax.Errorf(e.At, "a continuous query cannot join on a window's bounds").Try("write the windows to a topic, and join that"))
			}
		}
		switch {
		case s.Table.Read == tables.CurrentRows:
			p.addLookup(s)
		case j.Interval == nil:
			panic(syntax.Errorf(s.Syntax.Table.Span, "%s is a stream, so this join would keep all its records for ever", s.Table.Name).
				Try("%s or bound it in time, with AND b._timestamp BETWEEN a._timestamp AND a._timestamp + INTERVAL '1' HOUR", s.DeclareKey()))
		case i > 0 || p.Window != nil:
			panic(syntax.Errorf(s.Syntax.Span, "an interval join must be the query's first join, and cannot have a window").
				Try("write its result to a topic, and query that"))
		default:
			p.addIntervalJoin(s)
		}
	}
}

func (p *Plan) addIntervalJoin(s *plan.Source) {
	if p.FollowsTable() {
		panic(rejectTable(p.Sources[0]))
	}
	j := &IntervalJoin{Join: s.Join}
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
		panic(syntax.Errorf(s.Syntax.On.Span, "the interval ends before it begins, so nothing can match").Try("swap its bounds"))
	}
	p.Interval = j
}

func floorMillis(d time.Duration) time.Duration {
	return d - time.Duration(value.FloorMod(int64(d), int64(time.Millisecond)))
}

func (p *Plan) addLookup(s *plan.Source) {
	if len(p.Lookups) == maxLookups {
		panic(syntax.Errorf(s.Syntax.Span, "a continuous query has at most %d lookups", maxLookups).Try("write its result to a topic, and query that"))
	}
	l, isKey := &Lookup{Source: s}, keyColumns(s)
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
