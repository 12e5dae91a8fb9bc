package expr

// Flink computes with Java's float and double, which never fail, and cuts times in casts. See value/precision.go for their types.

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

func (b *Binder) hasFlinkPrecisions() bool {
	return b.IsFlink && b.Version.Has(planversion.FlinkPrecisions)
}

// flinkCast binds CAST and TRY_CAST.
func (b *Binder) flinkCast(written *syntax.Expr) *Expr {
	const usualPrecision = 10
	arg, to := b.Bind(written.Args[0]), written.Spelling.Narrow(written.Type.WithScale(usualPrecision, 0))
	convert := withPrecision(converter(arg.Type, to), arg.Type, to)
	detail := to.String()
	switch {
	case arg.Type.Kind != value.String:
	case to.Kind == value.Bigint:
		convert, detail = parsesInteger(written.Spelling), cmp.Or(written.Spelling.Name, detail)
	case to.Kind == value.Double:
		convert = parsesDouble(to.Bits())
	}
	return b.castWith(convert, Expr{Op: written.Name, Args: []*Expr{arg}, Type: to, At: written.Span, Detail: detail})
}

// parsesInteger drops a fraction, but takes no exponent. Either side of the point may be empty.
func parsesInteger(as syntax.Spelling) convertFunc {
	return func(_ *Env, v value.Value) (value.Value, error) {
		whole, fraction, hasPoint := strings.Cut(strings.Trim(v.Text(), " "), ".")
		if hasPoint && (whole == "" || whole == "+" || whole == "-") {
			whole = "0"
		}
		n, err := strconv.ParseInt(whole, 10, 64)
		if err != nil || !as.Holds(n) || strings.Trim(fraction, "0123456789") != "" {
			return value.Value{}, errUnfit
		}
		return value.NewBigint(n), nil
	}
}

func parsesDouble(bits int) convertFunc {
	return func(_ *Env, v value.Value) (value.Value, error) {
		if v, isNumber := value.ParseJavaDouble(v.Text(), bits); isNumber {
			return v, nil
		}
		return value.Value{}, errUnfit
	}
}

// withPrecision completes a conversion, which may be nil. A number that has too many digits for a DECIMAL becomes NULL.
func withPrecision(convert convertFunc, from, to value.Type) convertFunc {
	if convert == nil {
		return nil
	}
	narrow, mayOverflow := value.Narrower(from, to), from.Kind.IsNumber() && to.Kind == value.Decimal
	return func(env *Env, v value.Value) (value.Value, error) {
		v, err := convert(env, v)
		switch {
		case mayOverflow && errors.Is(err, errUnfit):
			return value.Value{}, nil
		case err != nil || narrow == nil || v.IsNull():
			return v, err
		}
		return narrow(v), nil
	}
}

// widerNumber returns the type for the numbers of two types. A FLOAT stays one only beside integers.
func widerNumber(a, b value.Type) value.Type {
	fitsFloat := func(t value.Type) bool { return t.IsFloat || t.Kind <= value.Bigint }
	if (a.IsFloat || b.IsFloat) && fitsFloat(a) && fitsFloat(b) {
		return value.Float
	}
	return value.Of(max(a.Kind, b.Kind))
}

// flinkArithmetic takes two numbers, of which one is a DOUBLE or a FLOAT. Rounding a double's result gives that of floats.
func (b *Binder) flinkArithmetic(op string, args []*Expr, at syntax.Span) *Expr {
	operate, t := doubleOperators[op], widerNumber(args[0].Type, args[1].Type)
	f := func(_ *Env, args []value.Value) (value.Value, error) {
		return value.NewDouble(operate(args[0].Float(), args[1].Float())), nil
	}
	if t.IsFloat {
		f = func(_ *Env, args []value.Value) (value.Value, error) {
			return value.NewDouble(operate(args[0].AsFloat().Float(), args[1].AsFloat().Float())).AsFloat(), nil
		}
	}
	return b.node(Expr{Op: op, Args: args, Type: t, At: at, eval: strict(f)})
}

// givingFloats rounds the results of a function.
func givingFloats(f call) call {
	return func(env *Env, args []value.Value) (value.Value, error) {
		v, err := f(env, args)
		if err != nil {
			return v, err
		}
		return v.AsFloat(), nil
	}
}

// unordered compares doubles as Java does: with NaN, only <> holds.
func unordered(op string) func(*Expr, *Env) (value.Value, error) {
	holds := comparisons[op]
	return func(e *Expr, env *Env) (value.Value, error) {
		x, y, err := e.evalPair(env)
		switch {
		case err != nil || x.IsNull() || y.IsNull():
			return value.Value{}, err
		case math.IsNaN(x.Float()) || math.IsNaN(y.Float()):
			return value.NewBoolean(op == "<>"), nil
		}
		return value.NewBoolean(holds[value.Compare(x, y)+1]), nil
	}
}

// withCommonDigits takes the common type of some expressions.
func withCommonDigits(common value.Type, all []*Expr) value.Type {
	hasMore := func(e *Expr) bool { return e.Type.Kind != value.Null && value.Narrower(e.Type, common) != nil }
	if common.Kind.IsNumber() || !slices.ContainsFunc(all, hasMore) {
		return common
	}
	return common.WithLeaves(func(leaf value.Type) value.Type {
		leaf.HasDigits, leaf.Digits = false, 0
		return leaf
	})
}
