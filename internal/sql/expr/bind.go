package expr

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// maxNodes limits the expressions of a statement after aliases and the subjects of CASE have been written out.
const maxNodes = 100_000

// Binder gives types to the expressions of one statement. At a mistake, its methods panic with a *syntax.Error; see syntax.Catch.
type Binder struct {
	// Resolve returns the column for a path, or panics.
	Resolve func(path *syntax.Expr) *Expr
	// ColumnCall returns the column that a call stands for, or nil. It may be nil itself.
	ColumnCall func(call *syntax.Expr) *Expr
	// Subquery binds a query in an expression, with BindSubquery.
	Subquery func(query *syntax.Expr) *Expr
	// IsFlink means that the statement reads one of Flink's tables; see flink.go.
	IsFlink bool
	// Postgres is nil unless the statement has come through the PostgreSQL port; see dialect.go.
	Postgres *Postgres
	Zone     *time.Location
	// Now is the value of NOW(). It is zero in continuous queries, whose results must not depend on when they run.
	Now time.Time
	// NowRemedy says what a continuous query can do without NOW().
	NowRemedy func() string
	// Pause is called during the evaluation of constants, and may panic like Resolve. It may be nil.
	Pause func() error
	// Version is that of the plan. KeepFault says how its results differ from those of the newest one.
	Version   planversion.Version
	KeepFault func(string)
	// These have the columns whose values are compared by their order, and with constant text.
	OrderedSlots, MatchedSlots []int

	nodes, instructions int
	branches            int // how many branches that may not be taken surround the present expression
	constants           Env
}

// Bind returns an expression with its type. Parts without columns have been evaluated, unless they fail in a branch.
func (b *Binder) Bind(e *syntax.Expr) *Expr {
	if b.nodes++; b.nodes > maxNodes {
		panic(syntax.Errorf(e.Span, "the statement is too complex").Try("use fewer nested CASE expressions and aliases"))
	}
	switch {
	case b.Postgres != nil:
		return b.bindAsPostgres(e)
	case !b.IsFlink:
		return b.bind(e)
	case e.Kind == syntax.Call && e.Name == "/":
		return b.flinkDivision(e)
	case e.Kind == syntax.Cast && b.hasFlinkPrecisions():
		return b.asInFlink(e, b.flinkCast(e))
	case e.Kind == syntax.Call || e.Kind == syntax.Cast:
		return b.asInFlink(e, b.bind(e))
	}
	return b.bind(e)
}

func (b *Binder) bind(e *syntax.Expr) *Expr {
	switch e.Kind {
	case syntax.Literal:
		return newConstant(e.Value, value.Of(e.Value.Kind()), e.Span)
	case syntax.Interval:
		panic(syntax.Errorf(e.Span, "an interval can only be added to a time, or subtracted from one").
			Try("write b < a + INTERVAL '1' HOUR, or use TIMESTAMPDIFF(SECOND, a, b)"))
	case syntax.Path:
		return b.path(e)
	case syntax.Member:
		return b.Field(b.Bind(e.Args[0]), e.Names[0], e.Span)
	case syntax.Subquery:
		return b.Subquery(e)
	case syntax.Cast:
		if e.Digits != nil {
			return b.castToPrecision(e)
		}
		return b.cast(e.Name, b.Bind(e.Args[0]), e.Type, e.Span)
	}
	if b.ColumnCall != nil {
		if column := b.ColumnCall(e); column != nil {
			return column
		}
	}
	return b.call(e)
}

// Object panics with a mistake, unless the plan's version accepts it.
func (b *Binder) Object(o syntax.Objection) {
	if b.Version.Has(o.Since) {
		panic(o.Mistake)
	}
	b.KeepFault(o.Fault)
}

// Nodes returns the number of expressions that have been bound.
func (b *Binder) Nodes() int { return b.nodes }

// Condition binds an expression that must be a BOOLEAN. It returns nil for nil.
func (b *Binder) Condition(e *syntax.Expr, clause string) *Expr {
	if e == nil {
		return nil
	}
	return RequireCondition(b.settle(b.Bind(e), boolean), clause)
}

func (b *Binder) bindAll(all []*syntax.Expr) []*Expr {
	bound := make([]*Expr, len(all))
	for i, e := range all {
		bound[i] = b.Bind(e)
	}
	return bound
}

// bindBranches is like bindAll for CASE and COALESCE, which are sure to evaluate only their first argument.
func (b *Binder) bindBranches(all []*syntax.Expr) []*Expr {
	first := b.Bind(all[0])
	b.branches++
	defer func() { b.branches-- }()
	return append([]*Expr{first}, b.bindAll(all[1:])...)
}

// unifyBranches is like Unify for results of which only one is taken.
func (b *Binder) unifyBranches(user string, all []*Expr) value.Type {
	b.branches++
	defer func() { b.branches-- }()
	return b.Unify(user, all)
}

// node completes an expression, and evaluates it if it has no columns. In a branch, an error is left to the rows that take it.
func (b *Binder) node(e Expr) *Expr {
	e.size = 1
	for _, arg := range e.Args {
		e.size += arg.size
	}
	if e.size > maxNodes {
		panic(syntax.Errorf(e.At, "the expression is too complex").Try("split it into computed columns"))
	}
	varies := func(arg *Expr) bool { return arg.Op != Constant && !arg.fails }
	if e.IsAggregate() || slices.ContainsFunc(e.Args, varies) {
		return &e
	}
	b.constants.Zone, b.constants.Pause = b.Zone, b.Pause
	v, err := e.Eval(&b.constants)
	switch {
	case err == nil:
		return newConstant(v, e.Type, e.At)
	case b.branches == 0 && !b.isDescribing():
		panic(err)
	}
	e.fails = true
	return &e
}

// Field returns a field of a ROW.
func (b *Binder) Field(of *Expr, name syntax.Name, at syntax.Span) *Expr {
	i := FieldIndex(of, name)
	f := of.Type.Fields[i]
	pick := func(_ *Env, args []value.Value) (value.Value, error) { return args[0].Items()[i], nil }
	e := Expr{Op: field, Args: []*Expr{of}, Type: f.Type, At: at, Detail: value.QuoteName(f.Name), eval: strict(pick)}
	if of.Sample.OfField != nil {
		e.Sample = of.Sample.OfField(f.Name)
	}
	return b.node(e)
}

// FieldIndex returns the position of a field in a ROW, or panics.
func FieldIndex(of *Expr, name syntax.Name) int {
	switch of.Type.Kind {
	case value.Row:
	case value.Map:
		panic(syntax.Errorf(name.Span, "%s is a MAP", of.brief()).Try("write %s[%s]", of.brief(), value.QuoteText(name.Text)))
	case value.Array:
		panic(syntax.Errorf(name.Span, "%s is an ARRAY", of.brief()).Try("write %s[1] for its first element", of.brief()))
	default:
		panic(syntax.Errorf(name.Span, "%s, and has no fields", describe(of)).
			Try("if it holds JSON, write JSON_VALUE(%s, %s)", of.brief(), value.QuoteText("$."+name.Text)))
	}
	names := value.Names(of.Type.Fields)
	if i := name.Find(names); i >= 0 {
		return i
	}
	remedy := Suggest(name.Text, names, "fields")
	if of.Sample.Retype != "" {
		remedy = strings.TrimSuffix(remedy, "?") + "; if the sample has missed it, start with " + fmt.Sprintf(of.Sample.Retype, "ROW<"+value.QuoteName(name.Text)+" STRING>")
	}
	panic(syntax.Errorf(name.Span, "%s has no field %s", of.brief(), value.QuoteName(name.Text)).Try("%s", remedy))
}
