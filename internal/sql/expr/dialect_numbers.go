package expr

// PostgreSQL's arithmetic. A numeric shows its scale, so each operation must choose the one that PostgreSQL chooses.

import (
	"math"
	"math/big"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/pgvalue"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// significantDigits is the least that an inexact numeric has.
const significantDigits = 16

func numberOverloads() map[string][]overload {
	const ofFloat, ofNumeric, withPlaces = "float8: float8", "numeric: numeric", "numeric int4: numeric"
	exact := []string{"int4 int4: int4", "int8 int8: int8", "int2 int2: int2", "numeric numeric: numeric"}
	binary := slices.Concat(exact, []string{"float8 float8: float8", "float4 float4: float4"})
	unary := []string{ofFloat, "float4: float4", ofNumeric, "int2: int2", "int4: int4", "int8: int8"}
	rounded := func(f func(float64) float64, r value.Rounding, signatures ...string) []overload {
		return slices.Concat(computed(floatCall(f), ofFloat), computed(roundNumeric(r), signatures...))
	}
	all := map[string][]overload{
		"+":     slices.Concat(define(arithmeticAsPostgres, binary...), define(signed, unary...)),
		"-":     slices.Concat(define(arithmeticAsPostgres, binary...), define(signed, unary...)),
		"*":     define(arithmeticAsPostgres, binary...),
		"/":     define(arithmeticAsPostgres, binary...),
		"%":     define(arithmeticAsPostgres, exact...),
		"ABS":   define(signed, unary...),
		"ROUND": rounded(math.RoundToEven, value.HalfUp, ofNumeric, withPlaces),
		"TRUNC": rounded(math.Trunc, value.TowardZero, ofNumeric, withPlaces),
		"FLOOR": rounded(math.Floor, value.Floor, ofNumeric),
		"CEIL":  rounded(math.Ceil, value.Ceiling, ofNumeric),
		"SIGN":  computed(signOf, ofFloat, ofNumeric),
		"SQRT":  slices.Concat(shared("SQRT", ofFloat), computed(sqrtOfNumeric, ofNumeric)),
		"POWER": slices.Concat(shared("POWER", "float8 float8: float8"), computed(powerOfNumeric, "numeric numeric: numeric")),
		"PI":    shared("PI", ": float8"),
		"ATAN2": shared("ATAN2", "float8 float8: float8"),

		"WIDTH_BUCKET": shared("WIDTH_BUCKET", "float8 float8 float8 int4: int4", "numeric numeric numeric int4: int4"),
		"GENERATE_SERIES": computed(seriesOfIntegers,
			"int4 int4: int4[]", "int4 int4 int4: int4[]", "int8 int8: int8[]", "int8 int8 int8: int8[]"),
		"NOT": shared("NOT", "bool: bool"),
	}
	for _, name := range strings.Fields("SIN COS TAN ASIN ACOS ATAN DEGREES RADIANS") {
		all[name] = shared(name, ofFloat)
	}
	for _, name := range strings.Fields("EXP LN LOG10") {
		all[name] = slices.Concat(shared(name, ofFloat), define(rejectNumeric, ofNumeric))
	}
	all["MOD"], all["CEILING"], all["POW"], all["^"], all["LOG"] = all["%"], all["CEIL"], all["POWER"], all["POWER"], all["LOG10"]
	return all
}

func rejectNumeric(_ *Binder, e Expr) *Expr {
	name := strings.ToLower(e.Op)
	panic(unsupported(e.At, name+" of a numeric").Try("write %s(%s::float8)", name, e.Args[0].brief()))
}

func floatCall(f func(float64) float64) call {
	return func(_ *Env, args []value.Value) (value.Value, error) { return value.NewDouble(f(args[0].Float())), nil }
}

// floatResult rounds a result to its type, and checks that it has neither overflowed nor underflowed.
func floatResult(f float64, t value.Type, mayBeZero bool, operands ...value.Value) (value.Value, error) {
	if t.IsFloat {
		f = float64(float32(f))
	}
	v, err := finite(f, operands...)
	if err != nil || f == 0 && !mayBeZero {
		return pgvalue.OutOfRange(t)
	}
	return v, nil
}

func arithmeticAsPostgres(b *Binder, e Expr) *Expr {
	if e.Op == "MOD" {
		e.Op = "%"
	}
	t, op, f := e.Type, e.Op, exactCall(e.Op, e.Type.Kind)
	switch {
	case t.Kind == value.Double:
		operate := doubleOperators[op]
		f = func(_ *Env, args []value.Value) (value.Value, error) {
			x, y := args[0].Float(), args[1].Float()
			if op == "/" && y == 0 && !math.IsNaN(x) {
				return value.Value{}, errDivision
			}
			return floatResult(operate(x, y), t, op == "+" || op == "-" || x == 0 || y == 0 || math.IsInf(y, 0), args...)
		}
	case op != "/":
	case t.Kind == value.Decimal:
		f = divideNumerics
	default:
		f = divideIntegers
	}
	return b.typedNode(e, t, strict(withinType(t, f)))
}

// withinType checks the results of a function if they are integers.
func withinType(t value.Type, f call) call {
	if t.Kind != value.Bigint {
		return f
	}
	return func(env *Env, args []value.Value) (value.Value, error) {
		v, err := f(env, args)
		if err == errOverflow {
			return pgvalue.OutOfRange(t)
		} else if err != nil {
			return v, err
		}
		return pgvalue.Integer(v.Int(), t)
	}
}

// signed binds +, - and ABS of one number.
func signed(b *Binder, e Expr) *Expr {
	f := absolute
	switch e.Op {
	case "+":
		return e.Args[0]
	case "-":
		f = func(_ *Env, args []value.Value) (value.Value, error) {
			if args[0].Kind() == value.Double {
				return value.NewDouble(-args[0].Float()), nil
			}
			return asKind(value.Negate(args[0]), args[0].Kind(), nil)
		}
	}
	return b.typedNode(e, e.Type, strict(withinType(e.Type, f)))
}

func roundNumeric(r value.Rounding) call {
	return func(_ *Env, args []value.Value) (value.Value, error) {
		places := 0
		if len(args) > 1 {
			places = int(max(args[1].Int(), -value.MaxDigits))
		}
		return withPlaces(args[0], places, r)
	}
}

// withPlaces rounds a number, or adds zeros.
func withPlaces(v value.Value, places int, r value.Rounding) (value.Value, error) {
	if places > value.MaxDigits {
		return value.Value{}, value.ErrTooManyDigits
	}
	v, err := value.Round(v, places, r)
	if err != nil || v.Scale() >= places {
		return v, err
	}
	digits, scale := v.Digits()
	return value.NewDecimal(shifted(digits, places-scale), places)
}

// shifted multiplies with a power of ten, and drops any fraction.
func shifted(digits *big.Int, places int) *big.Int {
	power := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(max(places, -places))), nil)
	if places < 0 {
		return power.Quo(digits, power)
	}
	return power.Mul(digits, power)
}

// leadingDigit returns the first digit of a number in the base 10,000, in which PostgreSQL stores it, and that digit's exponent.
func leadingDigit(v value.Value) (digit, weight int) {
	digits, weight := pgvalue.Base10000(v)
	return append(digits, 0)[0], weight
}

// quotientScale is PostgreSQL's select_div_scale.
func quotientScale(x, y value.Value) int {
	xDigit, xWeight := leadingDigit(x)
	yDigit, yWeight := leadingDigit(y)
	weight := xWeight - yWeight
	if xDigit <= yDigit {
		weight--
	}
	return min(max(significantDigits-4*weight, x.Scale(), y.Scale()), value.MaxDigits)
}

func divideNumerics(_ *Env, args []value.Value) (value.Value, error) {
	return value.DivideTo(args[0], args[1], quotientScale(args[0], args[1]))
}

// rootTo returns a square root that is rounded to a scale.
func rootTo(v value.Value, scale int) (value.Value, error) {
	digits, own := v.Digits()
	root := shifted(digits, 2*(scale+1)-own)
	root.Quo(root.Add(root.Sqrt(root), big.NewInt(5)), big.NewInt(10))
	return value.NewDecimal(root, scale)
}

func sqrtOfNumeric(_ *Env, args []value.Value) (value.Value, error) {
	if args[0].Sign() < 0 {
		return value.Value{}, coded(syntax.InvalidArgumentForPower, "cannot take the square root of a negative number")
	}
	_, weight := leadingDigit(args[0])
	return rootTo(args[0], min(max(significantDigits-(2*weight+1), args[0].Scale()), value.MaxDigits))
}

// powerOfNumeric takes only what it can compute exactly.
func powerOfNumeric(_ *Env, args []value.Value) (_ value.Value, err error) {
	const most = 100
	exponent, isWhole := args[1].AsBigint()
	if !isWhole || exponent.Int() < -most || exponent.Int() > most {
		return value.Value{}, coded(syntax.FeatureNotSupported, "a numeric's exponent must be whole, and at most 100; cast it to float8")
	}
	one, scale := value.NewBigint(1).AsDecimal(), max(significantDigits, args[0].Scale())
	power := one
	for range max(exponent.Int(), -exponent.Int()) {
		if power, err = value.Multiply(power, args[0]); err != nil {
			return power, err
		}
	}
	if exponent.Int() < 0 {
		return value.DivideTo(one, power, scale)
	}
	return withPlaces(power, scale, value.HalfUp)
}

func seriesOfIntegers(env *Env, args []value.Value) (value.Value, error) {
	return numberSeries(env, append(slices.Clip(args), value.NewBigint(1))[:3])
}
