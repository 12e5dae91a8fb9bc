package plan

// PostgreSQL's ways to take a collection apart are all an Unnest: a function after FROM, one in the list of a SELECT, and one in EXISTS.

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// collection returns the array or the map that a source takes apart.
func (b *binder) collection(written syntax.Source) *expr.Expr {
	if !written.IsFunction {
		return expr.RequireCollection(b.exprs.Bind(written.Unnest), "UNNEST")
	}
	of := b.exprs.Collection(written.Unnest)
	if of.Op != written.Unnest.Name || of.Args[0].Type.Kind.IsScalar() {
		return of
	}
	if u := b.useOf(of.Args[0]); u != nil {
		u.IsCopied = true // its JSON has the nulls, and the fields that the sample has missed
	} else if of.Args[0].Type.Kind == value.Row && b.Version.Has(planversion.Unambiguous) {
		panic(syntax.Errorf(of.At, "%s would leave out the fields of %s that are null, or that the sample has missed", of.Op, of.Args[0]).
			Try("declare the column that it comes from with the type JSON"))
	}
	return of
}

func elementName(written syntax.Source) string {
	switch {
	case !written.IsFunction && written.Table.IsPostgres:
		return cmp.Or(written.Alias.Text, "unnest")
	case !written.IsFunction:
		return cmp.Or(written.Alias.Text, "element")
	case strings.Contains(written.Unnest.Name, "_ARRAY_"):
		return "value"
	}
	return cmp.Or(written.Alias.Text, strings.ToLower(written.Unnest.Name))
}

// elementSource returns the source whose alias a path begins with, if that stands for a whole element. Any column comes first.
func (b *binder) elementSource(path *syntax.Expr) *Source {
	first := path.Names[0]
	s, _ := b.qualifier(path.Names[:1])
	if s == nil || s.Unnest == nil || s.Unnest.Of.Type.Kind != value.Array || len(path.Names) > 1 && !path.Names[1].IsField {
		return nil
	}
	isOutput := len(path.Names) == 1 && first.Find(value.Names(b.aliases)) >= 0
	if isOutput || slices.ContainsFunc(b.visible, func(other *Source) bool { return b.has(other, first) }) {
		return nil
	}
	return s
}

// resolveName is like resolve, but also knows whole elements.
func (b *binder) resolveName(path *syntax.Expr) *expr.Expr {
	s := b.elementSource(path)
	if s == nil {
		return b.resolve(path)
	}
	e := placed(b.wholeElement(s), path.Span)
	for _, name := range path.Names[1:] {
		e = b.exprs.Field(e, name, path.Span)
	}
	return e
}

func (b *binder) wholeElement(s *Source) *expr.Expr {
	u := s.Unnest
	if !u.HasFields {
		return u.Parts[0]
	}
	if t := *u.Of.Type.Item; u.Whole == nil {
		u.Whole = b.place(s, expr.NewColumn(value.QuoteName(s.Alias), -1, t, s.Syntax.Span))
		b.definitions[u.Whole.Slot] = []*expr.Expr{expr.NewPart(u.Of, t)}
	}
	return u.Whole
}

// expand binds a function that gives rows, outside FROM. It repeats the rows that pass WHERE.
func (b *binder) expand(call *syntax.Expr) *expr.Expr {
	written := syntax.Source{Span: call.Span, Unnest: call, IsFunction: true}
	if call.Name == "UNNEST" && len(call.Args) == 1 {
		written.Unnest, written.IsFunction = call.Args[0], false
	}
	misplaced := syntax.Errorf(call.Span, "%s belongs after FROM", call.Name).Try("write FROM t CROSS JOIN UNNEST(t.items) AS item")
	if !b.isPastWhere || len(b.pending) > 0 || b.Now.IsZero() || written.IsFunction && call.Name == "UNNEST" {
		panic(misplaced)
	}
	s := &Source{Syntax: written, binder: b}
	switch b.bindUnnest(s); {
	case s.Unnest.Of.Type.Kind == value.Map:
		panic(misplaced)
	case b.expanded == nil:
		b.expanded, b.Repeats = s, append(b.Repeats, s.Unnest)
	case !b.expanded.Unnest.Of.Equal(s.Unnest.Of): // PostgreSQL would pair their rows
		panic(syntax.Errorf(call.Span, "the list of a SELECT can take only one collection apart").Try("join the others"))
	}
	return placed(b.wholeElement(b.expanded), call.Span)
}

// checkExpanded rejects what would see the repeated rows here, but not in PostgreSQL.
func (b *binder) checkExpanded() {
	if s := b.expanded; s != nil && (b.Overs != nil || b.Ranks != nil) {
		panic(syntax.Errorf(s.Syntax.Span, "a function that gives rows cannot share the list of a SELECT with OVER").Try("join it instead"))
	}
}

var errFound = errors.New("an element has passed")

// existsElement binds EXISTS with a query that only filters one collection. That runs for each row, so it can use any of the outer
// query's columns. The result is nil for other queries.
func (b *binder) existsElement(e *syntax.Expr) *expr.Expr {
	q := e.Query
	isComputed := func(item syntax.Item) bool {
		return item.Expr != nil && item.Expr.Kind != syntax.Literal && item.Expr.Kind != syntax.Path
	}
	isFilter := q.With == nil && q.GroupBy == nil && q.Sets == nil && q.Having == nil && q.Qualify == nil && q.Limit != 0 && q.Offset == 0
	isFilter = isFilter && q.Counts == nil
	if e.Name != syntax.Exists || !isFilter || len(q.Sources) != 1 || q.Sources[0].Unnest == nil || slices.ContainsFunc(q.Items, isComputed) {
		return nil
	}
	for _, objection := range q.Objections {
		b.exprs.Object(objection)
	}
	inner := &binder{Query: &Query{Statement: b.Statement, Syntax: q}, binding: b.binding, views: b.views, outer: b.outer, testsElements: true}
	s := &Source{Syntax: q.Sources[0], binder: inner}
	inner.bindUnnest(s)
	inner.From, inner.visible = []*Source{s}, []*Source{s}
	resolve, columnCall, subquery := b.exprs.Resolve, b.exprs.ColumnCall, b.exprs.Subquery
	defer func() { b.exprs.Resolve, b.exprs.ColumnCall, b.exprs.Subquery = resolve, columnCall, subquery }()
	inner.enter()
	b.exprs.Resolve = func(path *syntax.Expr) *expr.Expr {
		if inner.knows(path) {
			return inner.resolveName(path)
		}
		return resolve(path)
	}
	s.Unnest.On = b.exprs.Condition(q.Where, "WHERE")
	expr.RejectAggregates(s.Unnest.On, "WHERE", "use HAVING")
	return anyElement(s, e.Span)
}

// anyElement gives the test a row of its own. That begins with its arguments, which a grouping can still move to other slots.
func anyElement(s *Source, at syntax.Span) *expr.Expr {
	u := *s.Unnest
	args := []*expr.Expr{u.Of}
	u.On.Has(func(part *expr.Expr) bool {
		if part.Op == expr.Column && !slices.Contains(s.Slots, part.Slot) && !slices.ContainsFunc(args, part.Equal) {
			args = append(args, part)
		}
		return false
	})
	row := slices.Concat(args, u.Parts, []*expr.Expr{u.Position})
	move := func(e *expr.Expr) *expr.Expr {
		return expr.NewColumn(e.String(), slices.IndexFunc(row, e.Equal), e.Type, e.At)
	}
	if u.Whole != nil {
		row = append(row, u.Whole)
		u.Whole = move(u.Whole)
	}
	u.Of, u.Position, u.Parts = move(u.Of), move(u.Position), nil
	for _, column := range s.Unnest.Parts {
		u.Parts = append(u.Parts, move(column))
	}
	condition := ""
	if u.On != nil {
		condition, u.On = u.On.String(), u.On.Rewrite(func(part *expr.Expr) *expr.Expr {
			if part.Op == expr.Column {
				return move(part)
			}
			return nil
		})
	}
	eval := func(e *expr.Expr, env *expr.Env) (value.Value, error) {
		own, err := expr.EvalAll(make([]value.Value, 0, len(row)), e.Args, env)
		if err != nil {
			return value.Value{}, err
		}
		outer := env.Row
		defer func() { env.Row = outer }()
		env.Row = own[:len(row)]
		if err = u.Each(env, func() error { return errFound }); errors.Is(err, errFound) {
			return value.NewBoolean(true), nil
		}
		return value.NewBoolean(false), err
	}
	return expr.NewOperation(syntax.Exists, condition, value.Of(value.Boolean), at, args, eval)
}
