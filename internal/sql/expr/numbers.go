package expr

import (
	"errors"
	"math"
	"slices"
	"strconv"

	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

var (
	errOverflow       = errors.New("the result does not fit a BIGINT; cast an operand to DECIMAL")
	errDoubleOverflow = errors.New("the result does not fit a DOUBLE")
	errNotWhole       = errors.New("the number is not a whole one")
	errDivision       = errors.New("division by zero; to get NULL instead, divide by NULLIF(x, 0)")
)

var exactOperators = map[string]func(a, b value.Value) (value.Value, error){
	"+": value.Add, "-": value.Subtract, "*": value.Multiply, "/": value.Divide, "%": value.Remainder,
}

var doubleOperators = map[string]func(a, b float64) float64{
	"+": func(a, b float64) float64 { return a + b },
	"-": func(a, b float64) float64 { return a - b },
	"*": func(a, b float64) float64 { return a * b },
	"/": func(a, b float64) float64 { return a / b },
	"%": math.Mod,
}

func (b *Binder) arithmetic(e *syntax.Expr) *Expr {
	switch {
	case len(e.Args) == 1:
		zero, arg := newConstant(value.NewBigint(0), value.Of(value.Bigint), e.Span), b.Bind(e.Args[0])
		if arg.Type.Kind == value.Double && b.hasFlinkPrecisions() { // so that a zero changes its sign too
			zero = newConstant(value.NewDouble(math.Copysign(0, -1)), arg.Type, e.Span)
		}
		return b.calculate(e.Name, []*Expr{zero, arg}, e.Span)
	case e.Name == "/" && hasShortIntegerCast(e): // only PostgreSQL has that spelling, and it divides integers as Flink does
		return b.flinkDivision(e)
	case e.Name == "+" && isInterval(e.Args[0]):
		return b.addInterval(b.Bind(e.Args[1]), e.Args[0], 1, e.Span)
	case e.Name == "+" && isInterval(e.Args[1]):
		return b.addInterval(b.Bind(e.Args[0]), e.Args[1], 1, e.Span)
	case e.Name == "-" && isInterval(e.Args[1]):
		return b.addInterval(b.Bind(e.Args[0]), e.Args[1], -1, e.Span)
	}
	return b.calculate(e.Name, b.bindAll(e.Args), e.Span)
}

func (b *Binder) calculate(op string, args []*Expr, at syntax.Span) *Expr {
	if days := b.calculateDays(op, args, at); days != nil {
		return days
	}
	if x, y := args[0].Type.Kind, args[1].Type.Kind; op == "+" && x == value.String && y == value.String {
		panic(syntax.Errorf(at, "+ needs numbers, but %s", describe(args[0])).Try("join text with ||, or cast it to DECIMAL"))
	} else if x.IsTime() && y.IsNumber() {
		panic(syntax.Errorf(args[1].At, "%s, so the number needs a unit", describe(args[0])).Try("write it as in INTERVAL '7' DAY"))
	} else if op == "-" && slices.Contains(timestamps, x) && slices.Contains(timestamps, y) {
		panic(syntax.Errorf(at, "the difference of two times needs a unit").
			Try("for seconds with their fraction, write EXTRACT(EPOCH FROM %s - %s); TIMESTAMPDIFF counts whole units", args[0].brief(), args[1].brief()))
	}
	if op == "-" && isExtract(args[0], "EPOCH") && isExtract(args[1], "EPOCH") && !b.Version.Has(planversion.TimePrecision) {
		b.KeepFault("EXTRACT(EPOCH …) drops the fractions of the times that are subtracted")
	}
	kind := value.Bigint
	if op == "/" {
		kind = value.Decimal
	}
	for _, arg := range args {
		kind = max(kind, require(arg, op, numbers...).Type.Kind)
	}
	if kind == value.Double && b.hasFlinkPrecisions() {
		return b.flinkArithmetic(op, args, at)
	}
	f := exactCall(op, kind)
	if kind == value.Double {
		f = doubleCall(op)
	}
	return b.node(Expr{Op: op, Args: args, Type: value.Of(kind), At: at, eval: strict(f)})
}

func exactCall(op string, kind value.Kind) call {
	operate := exactOperators[op]
	return func(_ *Env, args []value.Value) (value.Value, error) {
		result, err := operate(args[0], args[1])
		if errors.Is(err, value.ErrDivisionByZero) {
			err = errDivision
		}
		return asKind(result, kind, err)
	}
}

// asKind returns a decimal without a fraction as a BIGINT, if that is the kind.
func asKind(v value.Value, kind value.Kind, err error) (value.Value, error) {
	if err != nil || kind != value.Bigint {
		return v, err
	}
	if v, fits := v.AsBigint(); fits {
		return v, nil
	}
	return value.Value{}, errOverflow
}

func doubleCall(op string) call {
	operate, divides := doubleOperators[op], op == "/" || op == "%"
	return func(_ *Env, args []value.Value) (value.Value, error) {
		if divides && args[1].Float() == 0 {
			return value.Value{}, errDivision
		}
		return finite(operate(args[0].Float(), args[1].Float()), args...)
	}
}

// finite returns a DOUBLE, which may be infinite only if one of its operands is.
func finite(result float64, operands ...value.Value) (value.Value, error) {
	isInfinite := func(v value.Value) bool { return v.Kind() == value.Double && math.IsInf(v.Float(), 0) }
	if math.IsInf(result, 0) && !slices.ContainsFunc(operands, isInfinite) {
		return value.Value{}, errDoubleOverflow
	}
	return value.NewDouble(result), nil
}

// wholeNumber accepts a DECIMAL too, which is what JSON has. A value with a fraction then fails.
func (b *Binder) wholeNumber(e *Expr, user string) *Expr {
	if require(e, user, value.Bigint, value.Decimal).Type.Kind != value.Decimal {
		return e
	}
	exactly := func(_ *Env, args []value.Value) (value.Value, error) {
		if v, isWhole := args[0].AsBigint(); isWhole {
			return v, nil
		}
		return value.Value{}, errNotWhole
	}
	return b.node(Expr{Op: "WHOLE", Args: []*Expr{e}, Type: value.Of(value.Bigint), At: e.At, eval: strict(exactly)})
}

// decimalOf returns any number as a DECIMAL. A DOUBLE gets the fewest digits that identify it.
func decimalOf(v value.Value) (value.Value, error) {
	if v.Kind() != value.Double {
		return v.AsDecimal(), nil
	}
	return value.ParseDecimal(strconv.FormatFloat(v.Float(), 'f', -1, 64))
}

// ofNumber completes a function whose result has the kind of its first argument.
func (b *Binder) ofNumber(e Expr, f call) *Expr {
	e.Type = value.Of(max(require(e.Args[0], e.Op, numbers...).Type.Kind, value.Bigint))
	if e.Args[0].Type.IsFloat {
		e.Type, f = value.Float, givingFloats(f)
	}
	e.eval = strict(f)
	return b.node(e)
}

func absolute(_ *Env, args []value.Value) (value.Value, error) {
	switch v := args[0]; {
	case v.Kind() == value.Double:
		return value.NewDouble(math.Abs(v.Float())), nil
	case v.Sign() < 0:
		return asKind(value.Negate(v), v.Kind(), nil)
	default:
		return v, nil
	}
}

// rounding returns a function of a number, and optionally the number of places.
func rounding(r value.Rounding) call {
	return func(_ *Env, args []value.Value) (value.Value, error) {
		v, places := args[0], int64(0)
		if len(args) > 1 {
			places = min(max(args[1].Int(), -value.MaxDigits), value.MaxDigits)
		}
		exact, err := decimalOf(v)
		if err != nil { // NaN and the infinities stay as they are
			return v, nil
		}
		rounded, err := value.Round(exact, int(places), r)
		if err == nil && v.Kind() == value.Double {
			return finite(rounded.Float())
		}
		return asKind(rounded, v.Kind(), err)
	}
}
