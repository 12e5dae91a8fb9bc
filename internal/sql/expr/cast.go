package expr

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// convertFunc converts a value that is not NULL.
type convertFunc func(*Env, value.Value) (value.Value, error)

var errUnfit = errors.New("the value does not fit the type")

// booleanWords are those that Flink casts.
var booleanWords = map[string]bool{
	"true": true, "t": true, "yes": true, "y": true, "1": true, "false": false, "f": false, "no": false, "n": false, "0": false,
}

func (b *Binder) cast(op string, arg *Expr, to value.Type, at syntax.Span) *Expr {
	return b.castWith(converter(arg.Type, to), Expr{Op: op, Args: []*Expr{arg}, Type: to, At: at, Detail: to.String()})
}

// castWith completes a cast. convert is nil if there is no such cast.
func (b *Binder) castWith(convert convertFunc, e Expr) *Expr {
	arg, to := e.Args[0], e.Type
	if convert == nil {
		panic(syntax.Errorf(e.At, "%s, which cannot be cast to %s", describe(arg), to).Try("%s", conversion(arg, to.Kind)))
	}
	failure := fmt.Errorf("a value of %s is no %s; TRY_CAST gives NULL instead", arg.brief(), to)
	if arg.Op == Constant {
		failure = fmt.Errorf("%s is no %s", arg.brief(), to)
	}
	if arg.Type.Kind == value.String && slices.Contains(timestamps, to.Kind) {
		failure = fmt.Errorf("%w; for another form than '2027-01-31 14:30', write TO_TIMESTAMP(%s, 'dd.MM.yyyy HH:mm'), "+
			"with the pattern of your text in place of this example", failure, arg.brief())
	}
	readsText := arg.Type.Kind == value.String || arg.Type.Kind == value.JSON
	if readsText && slices.Contains(timestamps, to.Kind) && e.Op != "TRY_CAST" && b.Version.Has(planversion.SpelledTimes) {
		convert = withSpelledTimes(convert)
	}
	e.eval = strict(func(env *Env, args []value.Value) (value.Value, error) {
		v, err := convert(env, args[0])
		switch {
		case err == nil || errors.Is(err, errTooMuchText):
			return v, err
		case e.Op == "TRY_CAST":
			return value.Value{}, nil
		}
		return value.Value{}, failure
	})
	return b.node(e)
}

// castToPrecision binds a cast to a type such as TIMESTAMP(0), which cuts off the further digits.
func (b *Binder) castToPrecision(written *syntax.Expr) *Expr {
	arg, to, digits := b.Bind(written.Args[0]), written.Type, *written.Digits
	name, convert := fmt.Sprintf("%s(%d)", to, digits), converter(arg.Type, to)
	if !b.Version.Has(planversion.TimePrecision) && digits < value.MillisDigits { // most times have no more
		b.KeepFault("a cast to " + name + " keeps the fraction")
	}
	if !b.Version.Has(planversion.TimePrecision) || convert == nil {
		return b.cast(written.Name, arg, to, written.Span)
	}
	step := time.Duration(math.Pow10(value.TimeDigits - digits))
	truncate := func(env *Env, v value.Value) (value.Value, error) {
		v, err := convert(env, v)
		return value.NewTime(to.Kind, v.Time().Truncate(step)), err
	}
	return b.castWith(truncate, Expr{Op: written.Name, Args: []*Expr{arg}, Type: to, At: written.Span, Detail: name})
}

// converter returns nil if there is no such cast.
func converter(from, to value.Type) convertFunc {
	isTimestamp := slices.Contains(timestamps, from.Kind)
	switch {
	case from.Kind == value.Null || from.Equal(to):
		return func(_ *Env, v value.Value) (value.Value, error) { return v, nil }
	case from.Kind == value.JSON && to.Kind.IsScalar():
		return fromJSON(converter(value.Of(value.String), to))
	case to.Kind == value.String:
		return toText(from)
	case from.Kind == value.String && (to.Kind.IsScalar() || to.Kind == value.JSON):
		return func(env *Env, v value.Value) (value.Value, error) { return fromText(env, v.Text(), to) }
	case from.Kind.IsNumber() && to.Kind.IsNumber():
		return func(_ *Env, v value.Value) (value.Value, error) { return toNumber(v, to) }
	case from.Kind == value.Boolean && to.Kind.IsNumber():
		return func(_ *Env, v value.Value) (value.Value, error) { return toNumber(value.NewBigint(v.Int()), to) }
	case isTimestamp && to.Kind.IsTime() && (from.Kind != value.Date || to.Kind != value.Time):
		return func(env *Env, v value.Value) (value.Value, error) { return v.As(to.Kind, env.Zone), nil }
	case from.Kind == to.Kind && isNested(to):
		return nestedConverter(from, to)
	}
	return nil
}

func fromJSON(fromString convertFunc) convertFunc {
	return func(env *Env, v value.Value) (value.Value, error) {
		text, err := scalarText([]byte(v.Text()))
		if err != nil {
			return value.Value{}, err
		}
		if v, err = env.text(text); err != nil {
			return value.Value{}, err
		}
		return fromString(env, v)
	}
}

// scalarText returns the content of a JSON string, and other JSON as it is.
func scalarText(json []byte) (string, error) {
	if json[0] == '"' {
		return jsonscan.Unquote(json)
	}
	return string(json), nil
}

func toText(from value.Type) convertFunc {
	return func(env *Env, v value.Value) (value.Value, error) {
		if !from.Kind.IsScalar() && from.Kind != value.JSON {
			v = value.NewNested(from.Kind, v.Items()) // without the bytes that it keeps only if the query also selects it
		}
		if from.Kind != value.Bytes {
			return env.text(string(value.AppendText(nil, v, from, env.Zone)))
		}
		if !utf8.ValidString(v.Text()) {
			return value.Value{}, errUnfit
		}
		return value.NewString(v.Text()), nil
	}
}

func fromText(env *Env, text string, to value.Type) (value.Value, error) {
	trimmed := strings.TrimSpace(text)
	switch to.Kind {
	case value.Bytes:
		return value.NewBytes(text), nil
	case value.JSON:
		if trimmed == "null" {
			return value.Value{}, nil
		} else if jsonscan.Valid([]byte(trimmed)) {
			return value.NewJSON(trimmed), nil
		}
	case value.Boolean:
		if isTrue, isKnown := booleanWords[strings.ToLower(trimmed)]; isKnown {
			return value.NewBoolean(isTrue), nil
		}
	case value.Double:
		f, err := strconv.ParseFloat(trimmed, 64)
		return value.NewDouble(f), err
	case value.Bigint, value.Decimal:
		if v, err := value.ParseDecimal(trimmed); err == nil {
			return toNumber(v, to)
		}
	default:
		if v := parseTime(trimmed, to.Kind); !v.IsNull() {
			return v.As(to.Kind, env.Zone), nil
		}
	}
	return value.Value{}, errUnfit
}

// toNumber cuts off the fraction for a BIGINT, and rounds for a DECIMAL with a scale.
func toNumber(v value.Value, to value.Type) (value.Value, error) {
	if to.IsFloat {
		return v.AsFloat(), nil
	} else if to.Kind == value.Double {
		return finite(v.Float(), v)
	}
	exact, err := decimalOf(v)
	switch {
	case err != nil || to.Kind == value.Decimal && to.Precision == 0:
		return exact, err
	case to.Kind == value.Bigint:
		whole, err := value.Round(exact, 0, value.TowardZero)
		return asKind(whole, value.Bigint, err)
	}
	if exact, err = value.Round(exact, to.Scale, value.HalfUp); err != nil {
		return value.Value{}, err
	}
	if fitted, fits := value.Fit(exact, to); fits {
		return fitted, nil
	}
	return value.Value{}, errUnfit
}
