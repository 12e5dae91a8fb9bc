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
	written := &s.Syntax
	j := &Join{IsLeft: written.IsLeft, IsRight: written.IsRight, At: written.Span}
	s.Join = j
	switch {
	case j.IsRight && written.AsOf != nil:
		panic(syntax.Errorf(written.AsOf.Span, "a %s join cannot have AS OF", j.Kind()).Try("use JOIN or LEFT JOIN"))
	case j.IsRight && b.Window != nil:
		panic(syntax.Errorf(written.Span, "a %s join cannot follow a window", j.Kind()).Try("put the window into a subquery"))
	}
	var on *expr.Expr
	if written.Using != nil {
		on = b.bindUsing(s)
	} else {
		on = b.exprs.Condition(written.On, "ON")
	}
	expr.RejectAggregates(on, "ON", "use HAVING")
	others := b.takeEqualities(on.Conjuncts(), s)
	if on != nil {
		j.At = on.At
		b.allowLoop(s)
		b.requireEquality(s, "write ON %s.a = %s.b, and add other conditions with AND")
	}
	if written.AsOf != nil && !b.isAsOfNow(s) {
		b.bindAsOf(s)
	} else {
		j.Interval, others = b.takeInterval(others, s)
	}
	for _, condition := range others {
		j.Residual = expr.And(j.Residual, condition)
	}
}

// takeEqualities gives a join those between its sides, and returns the other conditions.
func (b *binder) takeEqualities(conditions []*expr.Expr, s *Source) (others []*expr.Expr) {
	for _, condition := range conditions {
		if left, right, _ := b.sides(condition, s); condition.Op == "=" && left != nil && !b.usesLater(condition, s) {
			s.Join.Left, s.Join.Right = append(s.Join.Left, left), append(s.Join.Right, right)
		} else {
			others = append(others, condition)
		}
	}
	return others
}

// maxLoopRows limits the subquery of a join without an equality, so that the time grows only with the other side.
const maxLoopRows = 1000

// allowLoop lets a one-off query do without an equality, if one side of the join is small.
func (b *binder) allowLoop(s *Source) {
	j, earlier := s.Join, b.From[:slices.Index(b.From, s)]
	switch {
	case j.Left != nil || b.Now.IsZero() || s.Syntax.AsOf != nil:
	case len(earlier) == 1 && earlier[0].hasOneRow():
		j.IsLoop = true
	case s.IsDerived():
		j.IsLoop, j.MaxRows = true, maxLoopRows
	}
}

// hasOneRow reports whether a source is sure to have no more.
func (s *Source) hasOneRow() bool {
	if len(s.Branches) != 1 || s.Syntax.Window != nil {
		return false
	}
	q := s.Branches[0]
	return q.Syntax.Limit == 1 || q.Grouping != nil && q.Grouping.Keys == nil || q.From == nil && q.Repeats == nil
}

// requireEquality takes a remedy with a place for the alias of each side.
func (b *binder) requireEquality(s *Source, remedy string) {
	if s.Join.Left == nil && !s.Join.IsLoop {
		panic(syntax.Errorf(s.Join.At, "a join needs an equality between its tables").
			Try(remedy, value.QuoteName(b.From[0].Alias), value.QuoteName(s.Alias)))
	}
}

// usesLater reports whether a condition has a column of a source that follows s, or of a semi-join.
func (b *binder) usesLater(condition *expr.Expr, s *Source) bool {
	return b.usesSemiJoin(condition) || slices.ContainsFunc(b.From[slices.Index(b.From, s)+1:], func(later *Source) bool {
		hasOwn, _ := later.Reach(condition)
		return hasOwn
	})
}

// isPadded reports whether a later join can add rows in which the columns of a source are NULL. WHERE then cannot move before that.
func (b *binder) isPadded(s *Source) bool {
	return slices.ContainsFunc(b.From[slices.Index(b.From, s)+1:], func(later *Source) bool { return later.Join.IsRight })
}

// takeEqualitiesFromWhere finds those of the sources after a comma or CROSS JOIN.
func (b *binder) takeEqualitiesFromWhere() {
	for _, s := range b.From {
		if s.Join == nil || s.Join.Left != nil || s.Join.IsLoop || s.Unnest != nil {
			continue
		}
		if b.isPadded(s) {
			b.requireEquality(s, "write JOIN … ON %s.a = %s.b")
		}
		others := b.takeEqualities(b.Where.Conjuncts(), s)
		b.allowLoop(s)
		b.requireEquality(s, "add WHERE %s.a = %s.b, and list each table after one that it is compared with")
		b.Where = nil
		for _, condition := range others {
			b.Where = expr.And(b.Where, condition)
		}
	}
}

// isAsOfNow reports whether AS OF names PROCTIME(), which is how Flink asks for a plain lookup.
func (b *binder) isAsOfNow(s *Source) bool {
	b.visible = b.From[:len(b.From)-1]
	defer func() { b.visible = b.From }()
	isTable := s.IsDerived() || s.Table.Read == tables.CurrentRows
	return isTable && b.Version.Has(planversion.ClockLookups) && b.IsClock(b.exprs.Bind(s.Syntax.AsOf))
}

// takeIntervalsFromWhere finds the bounds of inner joins of streams, where ON lacks them.
func (b *binder) takeIntervalsFromWhere() {
	for _, s := range b.From {
		j := s.Join
		isInner := j != nil && s.Unnest == nil && !j.IsLeft && !j.IsRight && !b.isPadded(s)
		if !isInner || j.Interval != nil || s.Table.Read == tables.CurrentRows {
			continue
		}
		isOfLater := func(condition *expr.Expr) bool { return b.usesLater(condition, s) }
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
