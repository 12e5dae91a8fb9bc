package expr

// PostgreSQL's aggregates are Gregor's, with other types, and with other expressions over their states.

import (
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/pgvalue"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

func (b *Binder) aggregateAsPostgres(written *syntax.Expr) *Expr {
	if slices.Contains([]string{"SUM", "AVG"}, written.Name) && len(written.Args) == 1 && written.Over == nil {
		if sum := b.sumOfIntervals(written); sum != nil {
			return sum
		}
	}
	a := b.ownAggregate(b.withPostgresDefaults(written))
	input := a.Args[0].Type
	switch written.Name {
	case "SUM":
		return retyped(a, sumTypeAsPostgres(input))
	case "AVG":
		if input.Kind == value.Double {
			return retyped(a, value.Of(value.Double))
		}
		parts := []*Expr{b.aggregateOf(a, "SUM", value.Of(value.Decimal)), b.aggregateOf(a, "COUNT", value.Of(value.Bigint))}
		return b.strictNode(Expr{Op: "MEAN", Args: parts, At: a.At}, value.Decimal, divideNumerics)
	case "MIN", "MAX":
		return KeepingScale(retyped(a, comparedType(a.Op, a.Args[:1])))
	case arrayAggregate:
		if !input.Kind.IsScalar() {
			panic(unsupported(a.At, "an array of arrays or of JSON").Try("use jsonb_agg"))
		}
		return retyped(a, a.Type.Bare())
	case "JSONB_AGG":
		return toJSONB(b, Expr{Op: "TO_JSONB", Args: []*Expr{a}, At: a.At})
	case "JSON_AGG":
		panic(unsupported(a.At, "json_agg").Try("use jsonb_agg"))
	}
	if slices.Contains(varianceAggregates, a.Op) && isExactNumber(a.Args[0].Args[0]) { // the input of its count
		return b.strictNode(Expr{Op: a.Op, Args: a.Args, At: a.At}, value.Decimal, varianceOfNumerics(a.Op))
	}
	return a
}

// withPostgresDefaults spells out what PostgreSQL implies, and gives parameters their types.
func (b *Binder) withPostgresDefaults(written *syntax.Expr) *syntax.Expr {
	e := *written
	e.Args = slices.Clone(e.Args)
	switch {
	case IsPickingName(e.Name) && e.Word == "":
		e.Word = syntax.RespectNulls
	case e.Name == "STRING_AGG" && len(e.Args) == 2:
		if e.Args[1] = b.AsLiteral(e.Args[1], textType, value.NewString("")); e.Args[1].Kind == syntax.Literal && e.Args[1].Value.IsNull() {
			e.Args[1].Value = value.NewString("")
		}
	case e.Name == "JSONB_AGG" && len(e.Args) == 1 && !e.IsDistinct:
		// An aggregate keeps a nested value without the JSON that it was read from.
		e.Args[0] = &syntax.Expr{Kind: syntax.Call, Name: "TO_JSONB", Args: []*syntax.Expr{e.Args[0]}, Span: e.Args[0].Span}
	case strings.HasPrefix(e.Name, "PERCENTILE_") && len(e.Args) == 1:
		e.Args[0] = b.AsLiteral(e.Args[0], value.Of(value.Double), value.NewBigint(1))
	}
	if e.IsDistinct && e.OrderBy == nil && slices.Contains(listAggregates, e.Name) {
		e.OrderBy = []syntax.Order{{Expr: e.Args[0]}} // with NULL last
	}
	return &e
}

func sumTypeAsPostgres(input value.Type) value.Type {
	switch {
	case input.Kind == value.Double:
		return input
	case input.Equal(value.Int2), input.Equal(value.Int4):
		return value.Of(value.Bigint)
	}
	return value.Of(value.Decimal)
}

// aggregateOf returns another aggregate with the same input and filter.
func (b *Binder) aggregateOf(a *Expr, op string, t value.Type) *Expr {
	return b.node(Expr{Op: op, Args: a.Args, Type: t, At: a.At})
}

// KeepingScale makes MIN or MAX give 9.50 as it is, and not as 9.5.
func KeepingScale(a *Expr) *Expr {
	a.keepsScale = true
	return a
}

// sumOfIntervals adds up each of their three parts. It returns nil for SUM or AVG of something else.
func (b *Binder) sumOfIntervals(e *syntax.Expr) *Expr {
	if e.Args[0].Kind != syntax.Path && e.Args[0].Name != "-" || e.IsDistinct || e.OrderBy != nil {
		return nil
	}
	input := b.Bind(e.Args[0])
	if !input.Type.Equal(value.Interval) {
		return nil
	}
	whole, filter := value.Of(value.Bigint), b.aggregateFilter(e)
	var parts []*Expr
	for i, name := range []string{"MONTHS", "DAYS", "MICROSECONDS"} {
		pick := func(_ *Env, args []value.Value) (value.Value, error) {
			of := pgvalue.IntervalOf(args[0])
			return value.NewBigint([...]int64{of.Months, of.Days, of.Micros}[i]), nil
		}
		part := b.strictNode(Expr{Op: name, Args: []*Expr{input}, At: e.Span}, value.Bigint, pick)
		parts = append(parts, b.node(Expr{Op: "SUM", Args: []*Expr{part, filter}, Type: whole, At: e.Span}))
	}
	parts = append(parts, b.aggregateOf(parts[0], "COUNT", whole))
	return b.typedNode(Expr{Op: "INTERVAL_" + e.Name, Args: parts, At: e.Span}, value.Interval,
		strict(func(env *Env, args []value.Value) (value.Value, error) {
			sum, err := pgvalue.Interval{Months: args[0].Int(), Days: args[1].Int(), Micros: args[2].Int()}.Value()
			if err != nil || e.Name == "SUM" {
				return sum, err
			}
			return scaleInterval("/")(env, []value.Value{sum, args[3]})
		}))
}

// varianceOfNumerics takes the count, the sum, and the sum of the squares.
func varianceOfNumerics(name string) call {
	return func(_ *Env, args []value.Value) (v value.Value, err error) {
		count, degrees := args[0], args[0].Int()
		if !strings.HasSuffix(name, "_POP") {
			degrees--
		}
		apply := func(f func(x, y value.Value) (value.Value, error), x, y value.Value) (result value.Value) {
			if err == nil {
				result, err = f(x, y)
			}
			return result
		}
		dividend := apply(value.Subtract, apply(value.Multiply, count, args[2]), apply(value.Multiply, args[1], args[1]))
		divisor := apply(value.Multiply, count, value.NewBigint(degrees))
		switch {
		case err != nil || degrees == 0:
			return value.Value{}, err
		case dividend.Sign() <= 0:
			return value.NewBigint(0).AsDecimal(), nil
		}
		scale := quotientScale(dividend, divisor)
		if v, err = value.DivideTo(dividend, divisor, scale); err != nil || !strings.HasPrefix(name, "STDDEV") {
			return v, err
		}
		return rootTo(v, scale)
	}
}
