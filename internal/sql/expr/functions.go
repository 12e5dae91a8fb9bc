package expr

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// function binds a call, whose arguments have been counted and bound.
type function struct {
	least, most int
	bind        func(b *Binder, e Expr) *Expr
}

const anyNumber = 1 << 30

// functions and everydayFunctions have all that are not aggregates.
// A new one needs a new plan version, since older workers cannot run it.
var functions = map[string]function{
	"NOT":         simple(value.Boolean, not, 1, value.Boolean),
	"COALESCE":    {1, anyNumber, coalesce},
	"NULLIF":      {2, 2, nullIf},
	"GREATEST":    {1, anyNumber, extreme(slices.MaxFunc[[]value.Value])},
	"LEAST":       {1, anyNumber, extreme(slices.MinFunc[[]value.Value])},
	"CARDINALITY": {1, 1, cardinality},
	"JSON_VALUE":  {2, 2, jsonValue},

	"ABS":   {1, 1, func(b *Binder, e Expr) *Expr { return b.ofNumber(e, absolute) }},
	"ROUND": {1, 2, round},
	"FLOOR": {1, 1, floorOrCeil(value.Floor)},
	"CEIL":  {1, 1, floorOrCeil(value.Ceiling)},
	"MOD":   {2, 2, func(b *Binder, e Expr) *Expr { return b.calculate("%", e.Args, e.At) }},

	"LOWER":          simple(value.String, mapText(strings.ToLower), 1, value.String),
	"UPPER":          simple(value.String, mapText(strings.ToUpper), 1, value.String),
	"SHA256":         simple(value.String, mapText(sha256Hex), 1, value.String),
	"CHAR_LENGTH":    simple(value.Bigint, charLength, 1, value.String),
	"SUBSTRING":      {2, 3, substringOrMatch},
	"POSITION":       simple(value.Bigint, position, 2, value.String, value.String),
	"REPLACE":        simple(value.String, replace, 3, value.String, value.String, value.String),
	"SPLIT_INDEX":    simple(value.String, splitIndex, 3, value.String, value.String, value.Bigint),
	"TRIM":           {1, 2, trim},
	"CONCAT":         {1, anyNumber, concat},
	"||":             {2, 2, concatAny},
	"LIKE":           {2, 3, like},
	"REGEXP":         {2, 2, regexpMatch},
	"REGEXP_EXTRACT": {2, 3, regexpExtract},
	"REGEXP_REPLACE": {3, 4, regexpReplace},

	"YEAR":       timePart("YEAR"),
	"QUARTER":    timePart("QUARTER"),
	"MONTH":      timePart("MONTH"),
	"WEEK":       timePart("WEEK"),
	"DAYOFYEAR":  timePart("DOY"),
	"DAYOFMONTH": timePart("DAY"),
	"DAYOFWEEK":  timePart("DOW"),
	"HOUR":       timePart("HOUR"),
	"MINUTE":     timePart("MINUTE"),
	"SECOND":     timePart("SECOND"),

	"EXTRACT":           {1, 1, writtenExtract},
	"TIMESTAMPDIFF":     {2, 2, timestampDiff},
	"TO_TIMESTAMP_LTZ":  {1, 3, toTimestampLTZ},
	"DATE_FORMAT":       {2, 2, dateFormat},
	"NOW":               {0, 0, now},
	"CURRENT_TIMESTAMP": {0, 0, now},
	"CURRENT_DATE":      {0, 0, now},
}

// everydayFunctions has those of other files, and the aliases, which refer to functions.
var everydayFunctions = func() map[string]function {
	all := map[string]function{
		"IF":     {3, 3, func(b *Binder, e Expr) *Expr { return b.choice(e.Args, e.At) }},
		"IFNULL": alias("COALESCE", 2, 2),
	}
	for _, group := range []map[string]function{mathFunctions, textFunctions, encodingFunctions, patternFunctions, timeFunctions,
		arrayFunctions, nestedFunctions, jsonFunctions, postgresFunctions, containmentOperators} {
		maps.Copy(all, group)
	}
	return all
}()

// alias returns another name for one of functions. Both bind to the same expression, so they match in GROUP BY.
func alias(name string, least, most int) function {
	return function{least, most, func(b *Binder, e Expr) *Expr {
		e.Op = name
		return functions[name].bind(b, e)
	}}
}

// FunctionNames returns the names of all functions and aggregates.
func FunctionNames() []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(functions)), maps.Keys(everydayFunctions))
	names = slices.AppendSeq(names, maps.Keys(pathFunctions))
	names = slices.DeleteFunc(names, func(name string) bool { return value.QuoteName(name) != name || name == "ILIKE" })
	return slices.Sorted(slices.Values(slices.Concat(names, aggregates, []string{"CAST", "TRY_CAST"})))
}

func (b *Binder) call(e *syntax.Expr) *Expr {
	if bound := b.operator(e); bound != nil {
		return bound
	}
	if slices.Contains(aggregates, e.Name) {
		return b.aggregate(e)
	}
	if isPlain := !e.IsDistinct && e.Filter == nil && e.OrderBy == nil; isPlain && pathFunctions[e.Name] != "" {
		return b.followPath(e)
	}
	if isElapsed(e) {
		return b.elapsed(e)
	}
	f, exists := functions[e.Name]
	if !exists {
		f, exists = everydayFunctions[e.Name]
	}
	switch {
	case !exists:
		panic(unknownFunction(e))
	case e.IsStar || e.IsDistinct || e.Filter != nil || e.OrderBy != nil:
		panic(syntax.Errorf(e.Span, "%s is no aggregate", e.Name).Try("remove *, DISTINCT, FILTER and ORDER BY"))
	case len(e.Args) < f.least || len(e.Args) > f.most:
		panic(syntax.Errorf(e.Span, "%s takes %s, but has %d", e.Name, f.arity(), len(e.Args)).Try(seeReference))
	case e.Name == "COALESCE" || e.Name == "IFNULL" || e.Name == "IF":
		return f.bind(b, Expr{Op: e.Name, Args: b.bindBranches(e.Args), At: e.Span})
	}
	if part := b.ofDecade(e); part != nil {
		return part
	}
	if part := b.partOfDifference(e); part != nil {
		return part
	}
	return f.bind(b, Expr{Op: e.Name, Args: b.bindAll(e.Args), At: e.Span, Detail: e.Word})
}

func (f function) arity() string {
	switch {
	case f.most == anyNumber && f.least == 1:
		return "at least one argument"
	case f.most == anyNumber:
		return "at least " + strconv.Itoa(f.least) + " arguments"
	case f.most == 1:
		return "one argument"
	case f.least == f.most:
		return strconv.Itoa(f.most) + " arguments"
	case f.least+1 < f.most:
		return strconv.Itoa(f.least) + " to " + strconv.Itoa(f.most) + " arguments"
	}
	return strconv.Itoa(f.least) + " or " + strconv.Itoa(f.most) + " arguments"
}

// simple returns a function whose parameters each have one kind, and that gives NULL for any NULL.
func simple(result value.Kind, f call, least int, parameters ...value.Kind) function {
	return function{least, len(parameters), func(b *Binder, e Expr) *Expr {
		for i, arg := range e.Args {
			if parameters[i] == value.Bigint {
				e.Args[i] = b.wholeNumber(arg, e.Op)
			} else {
				require(arg, e.Op, parameters[i])
			}
		}
		return b.strictNode(e, result, f)
	}}
}

func (b *Binder) strictNode(e Expr, result value.Kind, f call) *Expr {
	e.Type, e.eval = value.Of(result), strict(f)
	return b.node(e)
}

// constantText returns an argument that must be known before the query runs.
func constantText(e *Expr, what string) string {
	if e.Op != Constant || e.Value.Kind() != value.String {
		panic(syntax.Errorf(e.At, "the %s must be constant text", what).Try("write it in single quotes"))
	}
	return e.Value.Text()
}

func not(_ *Env, args []value.Value) (value.Value, error) {
	return value.NewBoolean(!args[0].IsTrue()), nil
}

func coalesce(b *Binder, e Expr) *Expr {
	e.Type = b.unifyBranches(e.Op, e.Args)
	e.eval = func(e *Expr, env *Env) (v value.Value, err error) {
		for i := 0; i < len(e.Args) && v.IsNull() && err == nil; i++ {
			v, err = e.Args[i].Eval(env)
		}
		return v, err
	}
	return b.node(e)
}

func nullIf(b *Binder, e Expr) *Expr {
	e.Type = b.Unify(e.Op, b.comparable(e.Op, e.Args))
	e.eval = func(e *Expr, env *Env) (value.Value, error) {
		x, y, err := e.evalPair(env)
		if err != nil || value.Compare(x, y) == 0 {
			return value.Value{}, err
		}
		return x, nil
	}
	return b.node(e)
}

func extreme(choose func([]value.Value, func(a, b value.Value) int) value.Value) func(*Binder, Expr) *Expr {
	return func(b *Binder, e Expr) *Expr {
		b.Ordered(e.Args[0], e.Op)
		e.Type = b.Unify(e.Op, b.comparable(e.Op, e.Args))
		e.eval = strict(func(_ *Env, args []value.Value) (value.Value, error) { return choose(args, value.Compare), nil })
		return b.node(e)
	}
}

func cardinality(b *Binder, e Expr) *Expr {
	itemsPerElement := 1
	if require(e.Args[0], e.Op, value.Array, value.Map).Type.Kind == value.Map {
		itemsPerElement = 2
	}
	return b.strictNode(e, value.Bigint, func(_ *Env, args []value.Value) (value.Value, error) {
		return value.NewBigint(int64(len(args[0].Items()) / itemsPerElement)), nil
	})
}

func round(b *Binder, e Expr) *Expr {
	if len(e.Args) > 1 {
		e.Args[1] = b.wholeNumber(e.Args[1], e.Op)
	}
	return b.ofNumber(e, rounding(value.HalfUp))
}

func floorOrCeil(r value.Rounding) func(*Binder, Expr) *Expr {
	return func(b *Binder, e Expr) *Expr {
		if e.Detail == "" && !e.Args[0].Type.Kind.IsTime() {
			return b.ofNumber(e, rounding(r))
		}
		if e.Detail == "" {
			panic(syntax.Errorf(e.At, "a time can only be rounded to a unit").Try("write %s(%s TO HOUR)", e.Op, e.Args[0].brief()))
		}
		if r == value.Ceiling {
			return ceilTime(b, e)
		}
		return floorTime(b, e)
	}
}
