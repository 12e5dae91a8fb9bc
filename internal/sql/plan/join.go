package plan

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

func (b *binder) bindJoin(s *Source) {
	on := b.exprs.Condition(s.Syntax.On, "ON")
	expr.RejectAggregates(on, "ON", "use HAVING")
	j := &Join{IsLeft: s.Syntax.IsLeft}
	var others []*expr.Expr
	for _, condition := range on.Conjuncts() {
		if left, right, _ := b.sides(condition, s); condition.Op == "=" && left != nil {
			j.Left, j.Right = append(j.Left, left), append(j.Right, right)
		} else {
			others = append(others, condition)
		}
	}
	if j.Left == nil {
		panic(syntax.Errorf(on.At, "a join needs an equality between its tables").
			Try("write ON %s.a = %s.b, and add other conditions with AND", value.QuoteName(b.From[0].Alias), value.QuoteName(s.Alias)))
	}
	if s.Join = j; s.Syntax.AsOf != nil && !b.isAsOfNow(s) {
		b.bindAsOf(s)
	} else {
		j.Interval, others = b.takeInterval(others, s)
	}
	for _, condition := range others {
		j.Residual = expr.And(j.Residual, condition)
	}
}

// isAsOfNow reports whether AS OF names PROCTIME(), which is how Flink asks for a plain lookup.
func (b *binder) isAsOfNow(s *Source) bool {
	b.visible = b.From[:len(b.From)-1]
	defer func() { b.visible = b.From }()
	isTable := s.IsDerived() || s.Table.Read == tables.CurrentRows
	return isTable && b.Version.Has(planversion.Nesting) && b.IsClock(b.exprs.Bind(s.Syntax.AsOf))
}

// takeIntervalsFromWhere finds the bounds of inner joins of streams, where ON lacks them.
func (b *binder) takeIntervalsFromWhere() {
	for i, s := range b.From {
		j := s.Join
		if j == nil || j.IsLeft || j.Interval != nil || s.Table.Read == tables.CurrentRows || !b.Version.Has(planversion.Nesting) {
			continue
		}
		isOfLater := func(condition *expr.Expr) bool {
			return slices.ContainsFunc(b.From[i+1:], func(later *Source) bool { hasOwn, _ := later.Reach(condition); return hasOwn })
		}
		candidates := slices.Concat(j.Residual.Conjuncts(), slices.DeleteFunc(b.Where.Conjuncts(), isOfLater))
		interval, others := b.takeInterval(candidates, s)
		if interval == nil {
			continue
		}
		without := func(all *expr.Expr) (rest *expr.Expr) {
			for _, condition := range all.Conjuncts() {
				if slices.Contains(others, condition) || isOfLater(condition) {
					rest = expr.And(rest, condition)
				}
			}
			return rest
		}
		j.Interval, j.Residual, b.Where = interval, without(j.Residual), without(b.Where)
	}
}

// Reach reports whether an expression on the sources' row has a column of s, and whether it has one of another source.
func (s *Source) Reach(e *expr.Expr) (hasOwn, hasOthers bool) {
	e.Has(func(part *expr.Expr) bool {
		if part.Op == expr.Column {
			isOwn := slices.Contains(s.Slots, part.Slot)
			hasOwn, hasOthers = hasOwn || isOwn, hasOthers || !isOwn
		}
		return false
	})
	return hasOwn, hasOthers
}

// sides splits a comparison between the earlier sources and s. Both results are nil for any other condition.
func (b *binder) sides(condition *expr.Expr, s *Source) (left, right *expr.Expr, isRightFirst bool) {
	if len(condition.Args) != 2 {
		return nil, nil, false
	}
	for i, arg := range condition.Args {
		other := condition.Args[1-i]
		hasOwn, hasOthers := s.Reach(arg)
		otherHasOwn, otherHasOthers := s.Reach(other)
		if hasOwn && !hasOthers && otherHasOthers && !otherHasOwn {
			return other, arg, i == 0
		}
	}
	return nil, nil, false
}

func (b *binder) bindAsOf(s *Source) {
	at := s.Syntax.AsOf.Span
	if s.IsDerived() {
		panic(syntax.Errorf(at, "AS OF needs a topic, and not a subquery or a view").Try("join the topic itself"))
	} else if s.Table.Read != tables.CurrentRows {
		panic(syntax.Errorf(at, "AS OF needs a table with a key, but %s is a stream", s.Table.Name).Try("%s", s.DeclareKey()))
	}
	b.visible = b.From[:len(b.From)-1]
	s.Join.AsOf = expr.RequireTimestamp(b.exprs.Bind(s.Syntax.AsOf), "AS OF")
	b.visible = b.From
	b.bindVersionTime(s)
	if s.Time.Type.Kind != s.Join.AsOf.Type.Kind {
		panic(syntax.Errorf(at, "%s is a %s, but the versions of %s have a %s", s.Join.AsOf, s.Join.AsOf.Type, s.Table.Name, s.Time.Type).
			Try("declare both as TIMESTAMP_LTZ"))
	}
}

// bindVersionTime sets the time from which a row's version holds. A source can capture a change long after its commit.
func (b *binder) bindVersionTime(s *Source) {
	t := s.Table
	commit := t.Column(tables.CommitColumn)
	hasCommits := commit != nil && commit.IsExtra
	t.NeedsCommits = t.Watermark == nil
	if hasCommits && t.Watermark == nil {
		s.Time = b.column(s, []syntax.Name{{Text: commit.Name}}, s.Syntax.Span)
	} else {
		s.Time = b.eventTime(s)
	}
	isCommit := func(u tables.Use) bool { return u.Slot == s.Time.Slot && u.Path[0] == tables.CommitColumn }
	s.FollowsCommits = hasCommits && s.Time.Op == expr.Column && slices.ContainsFunc(s.Uses, isCommit)
	if t.IsEnvelope && t.Watermark == nil && !b.Version.Has(planversion.CommitTimes) {
		b.KeepFault("AS OF takes the time at which a change was captured for that of its commit, and so can find an outdated row of " + t.Name)
	}
}

// DeclareKey returns the remedy that makes a joined stream a table, whose key is that of the join.
func (s *Source) DeclareKey() string {
	var key []string
	for _, e := range s.Join.Right {
		for _, u := range s.Uses {
			if e.Has(func(part *expr.Expr) bool { return part.Op == expr.Column && part.Slot == u.Slot }) && !slices.Contains(key, u.Path[0]) {
				key = append(key, u.Path[0])
			}
		}
	}
	list := ""
	for _, name := range key {
		list += ", " + value.QuoteName(name)
	}
	if list == "" {
		list = ", " + tables.KeyColumn
	}
	return "for the latest row of each key, start with CREATE TEMPORARY TABLE " + tables.QuoteTopic(s.Table.Name) + " (PRIMARY KEY (" + list[2:] + "));"
}

// takeInterval finds conditions that bound one time of s from both sides, and returns the other conditions.
func (b *binder) takeInterval(conditions []*expr.Expr, s *Source) (*Interval, []*expr.Expr) {
	var found Interval
	var hasLower, hasUpper bool
	var others []*expr.Expr
	for _, condition := range conditions {
		left, right, distance, isLower := b.bound(condition, s)
		isSamePair := left != nil && (found.Left == nil || found.Left.Equal(left) && found.Right.Equal(right))
		switch {
		case isSamePair && isLower && !hasLower:
			found.Left, found.Right, found.Lower, hasLower = left, right, distance, true
		case isSamePair && !isLower && !hasUpper:
			found.Left, found.Right, found.Upper, hasUpper = left, right, distance, true
		default:
			others = append(others, condition)
		}
	}
	if !hasLower || !hasUpper {
		return nil, conditions
	}
	return &found, others
}

// bound reads a condition as right >= left + distance if isLower, or else with <=. The times are nil if it has no such form.
func (b *binder) bound(condition *expr.Expr, s *Source) (left, right *expr.Expr, distance time.Duration, isLower bool) {
	left, right, isRightFirst := b.sides(condition, s)
	if left == nil || !slices.Contains([]string{"<", "<=", ">", ">="}, condition.Op) {
		return nil, nil, 0, false
	}
	left, leftShift := unshifted(left)
	right, rightShift := unshifted(right)
	if kind := left.Type.Kind; left.Op != expr.Column || right.Op != expr.Column || kind != value.Timestamp && kind != value.TimestampLTZ {
		return nil, nil, 0, false
	}
	distance, isLower = leftShift-rightShift, (condition.Op[0] == '>') == isRightFirst
	if isStrict := len(condition.Op) == 1; isStrict && isLower {
		distance += time.Nanosecond
	} else if isStrict {
		distance -= time.Nanosecond
	}
	return left, right, distance, isLower
}

func unshifted(e *expr.Expr) (*expr.Expr, time.Duration) {
	if e.Op == expr.Shift && (e.Duration != 0 || e.Detail == syntax.FormatInterval(0)) {
		return e.Args[0], e.Duration
	}
	return e, 0
}
