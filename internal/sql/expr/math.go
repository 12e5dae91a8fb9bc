package expr

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

var mathFunctions = map[string]function{
	"POWER":    ofTwoDoubles(math.Pow),
	"POW":      ofTwoDoubles(math.Pow),
	"SQRT":     ofDouble(math.Sqrt),
	"EXP":      ofDouble(math.Exp),
	"LN":       ofDouble(math.Log),
	"LOG":      {1, 2, logarithm},
	"LOG2":     ofDouble(math.Log2),
	"LOG10":    ofDouble(func(x float64) float64 { return logTo(10, x) }),
	"SIN":      ofDouble(math.Sin),
	"COS":      ofDouble(math.Cos),
	"TAN":      ofDouble(math.Tan),
	"COT":      ofDouble(func(x float64) float64 { return 1 / math.Tan(x) }),
	"ASIN":     ofDouble(math.Asin),
	"ACOS":     ofDouble(math.Acos),
	"ATAN":     ofDouble(math.Atan),
	"ATAN2":    ofTwoDoubles(math.Atan2),
	"SINH":     ofDouble(math.Sinh),
	"COSH":     ofDouble(math.Cosh),
	"TANH":     ofDouble(math.Tanh),
	"DEGREES":  ofDouble(func(x float64) float64 { return x * (180 / math.Pi) }),
	"RADIANS":  ofDouble(func(x float64) float64 { return x * (math.Pi / 180) }),
	"PI":       constantDouble(math.Pi),
	"E":        constantDouble(math.E),
	"SIGN":     {1, 1, func(b *Binder, e Expr) *Expr { return b.ofNumber(e, signOf) }},
	"CEILING":  alias("CEIL", 1, 1),
	"TRUNCATE": {1, 2, truncateNumber},
	"TRUNC":    {1, 2, truncateNumber},
}

func constantDouble(f float64) function {
	return function{0, 0, func(_ *Binder, e Expr) *Expr { return newConstant(value.NewDouble(f), value.Of(value.Double), e.At) }}
}

func ofDouble(f func(float64) float64) function {
	return ofDoubles(1, func(args []value.Value) float64 { return f(args[0].Float()) })
}

func ofTwoDoubles(f func(x, y float64) float64) function {
	return ofDoubles(2, func(args []value.Value) float64 { return f(args[0].Float(), args[1].Float()) })
}

// ofDoubles returns a function of any numbers. As in arithmetic, its result must be finite unless an argument is not.
func ofDoubles(count int, f func(args []value.Value) float64) function {
	isFinite := func(f float64) bool { return !math.IsNaN(f) && !math.IsInf(f, 0) }
	isSpecial := func(v value.Value) bool { return v.Kind() == value.Double && !isFinite(v.Float()) }
	return function{count, count, func(b *Binder, e Expr) *Expr {
		for _, arg := range e.Args {
			require(arg, e.Op, numbers...)
		}
		failure := fmt.Errorf("%s has no finite result for a value; to get NULL instead, leave such values out with CASE", e.Op)
		mustBeFinite := !b.hasFlinkPrecisions()
		return b.strictNode(e, value.Double, func(_ *Env, args []value.Value) (value.Value, error) {
			result := f(args)
			if !isFinite(result) && mustBeFinite && !slices.ContainsFunc(args, isSpecial) {
				return value.Value{}, failure
			}
			return value.NewDouble(result), nil
		})
	}}
}

func logarithm(b *Binder, e Expr) *Expr {
	if len(e.Args) == 2 {
		return ofTwoDoubles(logTo).bind(b, e)
	}
	b.rejectAmbiguous(syntax.Errorf(e.At, "LOG(x) is ambiguous, because its base is e in Flink, and 10 in PostgreSQL").
		Try("write LN(%s) or LOG10(%[1]s)", e.Args[0].brief()))
	return ofDouble(math.Log).bind(b, e)
}

// logTo is exact for the powers of the base. The quotient alone is just below 3 for 1000, which FLOOR would turn into 2.
func logTo(base, x float64) float64 {
	if base == 0 {
		return math.NaN()
	}
	quotient := math.Log(x) / math.Log(base)
	if whole := math.Round(quotient); math.Pow(base, whole) == x && base != 1 {
		return whole + 0 // without the sign of a zero
	}
	return quotient
}

func signOf(_ *Env, args []value.Value) (value.Value, error) {
	switch v := args[0]; {
	case v.Kind() != value.Double:
		return asKind(value.NewBigint(int64(v.Sign())).AsDecimal(), v.Kind(), nil)
	case math.IsNaN(v.Float()):
		return v, nil
	default:
		return value.NewDouble(float64(cmp.Compare(v.Float(), 0))), nil
	}
}

func truncateNumber(b *Binder, e Expr) *Expr {
	if e.Op = "TRUNCATE"; len(e.Args) > 1 {
		e.Args[1] = b.wholeNumber(e.Args[1], e.Op)
	}
	return b.ofNumber(e, rounding(value.TowardZero))
}
