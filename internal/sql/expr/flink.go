package expr

// A statement that reads one of Flink's tables gets Flink's results where the dialects differ, or else an error.

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// followsFlink reports whether the statement has the results of Flink that earlier plan versions lack.
func (b *Binder) followsFlink() bool { return b.IsFlink && b.Version.Has(planversion.FlinkResults) }

// asInFlink takes an expression that has been bound with Gregor's meaning.
func (b *Binder) asInFlink(written *syntax.Expr, e *Expr) *Expr {
	spreadsIntegers := isSpread(written.Name) && b.Bind(written.Args[0]).Type.Kind == value.Bigint
	switch {
	case spreadsIntegers && b.followsFlink():
		panic(syntax.Errorf(e.At, "Flink drops the fraction of each step of %s of integers, and Gregor cannot repeat that", written.Name).
			Try("write %s(CAST(%s AS DOUBLE))", written.Name, b.Bind(written.Args[0]).brief()))
	case isSpread(written.Name) && b.Bind(written.Args[0]).Type.IsFloat:
		panic(syntax.Errorf(e.At, "Flink rounds each step of %s of a FLOAT, and Gregor cannot repeat that", written.Name).
			Try("write %s(CAST(%s AS DOUBLE))", written.Name, b.Bind(written.Args[0]).brief()))
	case spreadsIntegers, written.Name == "AVG" && b.averagesIntegers(written, e), e.Op == "EXTRACT" && e.Detail == "EPOCH":
		return b.cast("CAST", e, value.Of(value.Bigint), e.At)
	case !b.followsFlink():
	case written.Name == "COALESCE" && withDefault(written.Args[0]) != nil:
		return b.flinkDefault(b.Bind(withDefault(written.Args[0]).Args[0]), e)
	case (e.Op == "CAST" || e.Op == "TRY_CAST") && e.Type.Kind == value.String:
		return b.flinkText(e)
	case (e.Op == "FLOOR" || e.Op == "CEIL") && e.Detail == "WEEK" && written.Name != "DATE_TRUNC":
		panic(syntax.Errorf(e.At, "%s(… TO WEEK) gives a Sunday in Flink, but Gregor's weeks start on Monday", e.Op).
			Try("for the Monday of a time's week, write DATE_TRUNC('week', %s)", e.Args[0].brief()))
	}
	return e
}

// flinkText takes a cast to text. Flink's text of a time depends on a precision that Gregor does not derive for each expression.
func (b *Binder) flinkText(cast *Expr) *Expr {
	of, remedy := cast.Args[0], "build the text from its parts"
	switch kind := of.Type.Kind; {
	case kind == value.Boolean:
		upper := func(_ *Env, args []value.Value) (value.Value, error) {
			return value.NewString(strings.ToUpper(args[0].Text())), nil
		}
		return b.strictNode(Expr{Op: "UPPER", Args: []*Expr{cast}, At: cast.At}, value.String, upper)
	case kind == value.Timestamp || kind == value.TimestampLTZ:
		remedy = fmt.Sprintf("write DATE_FORMAT(%s, 'yyyy-MM-dd HH:mm:ss.SSS')", of.brief())
	case kind == value.Double:
		remedy = fmt.Sprintf("write CAST(CAST(%s AS DECIMAL(38, 6)) AS STRING)", of.brief())
	case kind != value.Time && (kind.IsScalar() || kind == value.JSON):
		return cast
	}
	panic(syntax.Errorf(cast.At, "a %s would have another text than in Flink", of.Type.Kind).Try("%s", remedy))
}

func isSpread(name string) bool {
	return strings.HasPrefix(name, "STDDEV") || strings.HasPrefix(name, "VAR_") || name == "VARIANCE"
}

// averagesIntegers also knows the input of an average with OVER, or in a pattern, which is a column by now.
func (b *Binder) averagesIntegers(written *syntax.Expr, e *Expr) bool {
	if e.Op == Column {
		return b.Bind(written.Args[0]).Type.Kind == value.Bigint
	}
	return e.Args[0].Type.Kind == value.Bigint
}

// flinkDivision drops the fraction of a quotient of integers.
func (b *Binder) flinkDivision(e *syntax.Expr) *Expr {
	args := b.bindAll(e.Args)
	if args[0].Type.Kind != value.Bigint || args[1].Type.Kind != value.Bigint {
		return b.calculate(e.Name, args, e.Span)
	}
	return b.strictNode(Expr{Op: "DIV", Args: args, At: e.Span}, value.Bigint, divideIntegers)
}

func divideIntegers(_ *Env, args []value.Value) (value.Value, error) {
	switch x, y := args[0].Int(), args[1].Int(); {
	case y == 0:
		return value.Value{}, errDivision
	case x == math.MinInt64 && y == -1:
		return value.Value{}, errOverflow
	default:
		return value.NewBigint(x / y), nil
	}
}

// firstJSON returns the value that some text begins with, or nil. Flink's functions ignore the rest.
func firstJSON(text value.Value) []byte {
	var first json.RawMessage
	if json.NewDecoder(strings.NewReader(text.Text())).Decode(&first) != nil {
		return nil
	}
	return first
}

// withDefault returns the call of JSON_VALUE in the first argument of the COALESCE that stands for its DEFAULT, or nil.
func withDefault(e *syntax.Expr) *syntax.Expr {
	if e.Kind == syntax.Cast {
		e = e.Args[0]
	}
	if e.Name != "JSON_VALUE" || e.Word != syntax.HasDefault {
		return nil
	}
	return e
}

// flinkDefault keeps the default of JSON_VALUE from text that is no JSON.
func (b *Binder) flinkDefault(text, result *Expr) *Expr {
	e := Expr{Op: "IF_JSON", Args: []*Expr{text, result}, At: result.At}
	return b.typedNode(e, result.Type, strictIn(0, func(_ *Env, args []value.Value) (value.Value, error) {
		if _, err := validJSON(args[0]); err != nil && firstJSON(args[0]) == nil {
			return value.Value{}, nil
		}
		return args[1], nil
	}))
}
