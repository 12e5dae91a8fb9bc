package expr

// PostgreSQL's functions that give rows. Each is bound as an array or a map, which UNNEST then takes apart.

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const maxSeries = 100_000

var errLongSeries = fmt.Errorf("the series has more than %d values", maxSeries)

// Collection returns the array or the map with the rows of a call for which syntax.IsSetFunction holds.
func (b *Binder) Collection(call *syntax.Expr) *Expr {
	if b.Postgres != nil {
		return b.callAsPostgres(call)
	}
	f := function{1, 1, jsonParts}
	switch call.Name {
	case "GENERATE_SERIES":
		f = function{least: 2, most: 3}
	case "REGEXP_SPLIT_TO_TABLE":
		f = function{2, 2, regexpSplit}
	case "STRING_TO_TABLE":
		f = function{2, 2, func(b *Binder, e Expr) *Expr {
			e.Op = "STRING_TO_ARRAY"
			return split(b, e)
		}}
	}
	switch {
	case call.IsStar || call.IsDistinct || call.Filter != nil || call.OrderBy != nil || call.Over != nil:
		panic(syntax.Errorf(call.Span, "%s is no aggregate", call.Name).Try("remove *, DISTINCT, FILTER and ORDER BY"))
	case len(call.Args) < f.least || len(call.Args) > f.most:
		panic(syntax.Errorf(call.Span, "%s takes %s, but has %d", call.Name, f.arity(), len(call.Args)).Try(seeReference))
	case f.bind == nil:
		return b.series(call)
	}
	return f.bind(b, Expr{Op: call.Name, Args: b.bindAll(call.Args), At: call.Span})
}

// jsonParts binds the functions for the elements of an array, and for the members or the keys of an object.
func jsonParts(b *Binder, e Expr) *Expr {
	of, part := e.Args[0], value.Of(value.JSON)
	isOfArray, isKeys, isText := strings.Contains(e.Op, "_ARRAY_"), strings.HasSuffix(e.Op, "_KEYS"), strings.HasSuffix(e.Op, "_TEXT")
	if isText || isKeys {
		part = value.Of(value.String)
	}
	result, wanted, kinds := mapOf(part), "an object", []value.Kind{value.Map, value.Row}
	if isOfArray {
		wanted, kinds = "an array", []value.Kind{value.Array}
	}
	if isOfArray || isKeys {
		result = arrayOf(part)
	}
	switch kind := of.Type.Kind; {
	case !slices.Contains(append(kinds, value.JSON, value.String, value.Null), kind):
		panic(syntax.Errorf(of.At, "%s needs %s, but %s", e.Op, wanted, describe(of)).Try("use a column with such a type"))
	case kind == result.Kind && (!isText || of.Type.Item.Kind == value.String): // its parts keep their type
		return of
	}
	misfit := fmt.Errorf("%s needs %s, but a value of %s is none", e.Op, wanted, of.brief())
	return b.typedNode(e, result, strict(func(env *Env, args []value.Value) (_ value.Value, err error) {
		var json []byte
		var items []value.Value
		if isNested(of.Type) {
			json = value.AppendJSON(nil, args[0], of.Type, env.Zone)
		} else if json, err = validJSON(args[0]); err != nil || isAbsent(json) {
			return value.Value{}, err
		}
		// Only the JSON that a row was read from tells a missing field from a null.
		skipsNulls := args[0].Kind() == value.Row && args[0].Text() == ""
		switch {
		case isOfArray && json[0] == '[':
			err = jsonscan.Elements(json, func(element []byte) error { return addJSONPart(env, &items, element, part.Kind) })
		case !isOfArray && json[0] == '{':
			err = jsonscan.Members(json, func(name, member []byte) error {
				if skipsNulls && isAbsent(member) {
					return nil
				}
				if err := env.add(&items, value.NewString(string(name))); err != nil || isKeys {
					return err
				}
				return addJSONPart(env, &items, member, part.Kind)
			})
		default:
			err = misfit
		}
		return value.NewNested(result.Kind, items), err
	}))
}

func addJSONPart(env *Env, items *[]value.Value, json []byte, kind value.Kind) error {
	switch {
	case isAbsent(json):
		return env.add(items, value.Value{})
	case kind == value.JSON:
		return env.add(items, value.NewJSON(string(json)))
	case isContainer(json):
		return env.add(items, value.NewString(string(json)))
	}
	text, err := scalarText(json)
	if err != nil {
		return err
	}
	return env.add(items, value.NewString(text))
}

// series is never made a constant, whose text would have all its values.
func (b *Binder) series(call *syntax.Expr) *Expr {
	if len(call.Args) == 3 {
		if step := syntax.AsInterval(call.Args[2]); step.Kind == syntax.Interval {
			return b.timeSeries(call, step)
		}
	}
	args := append(b.bindAll(call.Args), newConstant(value.NewBigint(1), value.Of(value.Bigint), call.Span))[:3]
	for i, arg := range args {
		if arg.Type.Kind.IsTime() {
			panic(syntax.Errorf(call.Span, "a series of times needs an interval as its step").Try("add one as the third argument"))
		}
		args[i] = b.wholeNumber(arg, call.Name)
	}
	return NewOperation(call.Name, "", arrayOf(value.Of(value.Bigint)), call.Span, args, strict(numberSeries))
}

var errNoStep = errors.New("the step of the series is 0")

func numberSeries(env *Env, args []value.Value) (value.Value, error) {
	first, last, step := args[0].Int(), args[1].Int(), args[2].Int()
	distance, stride := uint64(last-first), uint64(step) // these cannot overflow
	if step < 0 {
		distance, stride = -distance, -stride
	}
	switch {
	case step == 0:
		return value.Value{}, errNoStep
	case first != last && first < last != (step > 0):
		return value.Value{}, nil
	case distance/stride >= maxSeries:
		return value.Value{}, errLongSeries
	}
	items := make([]value.Value, distance/stride+1)
	for i := range items {
		items[i] = value.NewBigint(first + int64(i)*step)
	}
	return env.nested(value.Array, items)
}

// timeSeries gives instants for dates and text, as PostgreSQL does.
func (b *Binder) timeSeries(call, step *syntax.Expr) *Expr {
	args, t := b.bindAll(call.Args[:2]), value.Of(value.TimestampLTZ)
	has := func(kind value.Kind) bool { return args[0].Type.Kind == kind || args[1].Type.Kind == kind }
	if has(value.Timestamp) && !has(value.TimestampLTZ) {
		t = value.Of(value.Timestamp)
	}
	for i, arg := range args {
		args[i] = b.cast("CAST", require(arg, call.Name, value.TimestampLTZ, value.Timestamp, value.Date, value.String), t, arg.At)
	}
	resolve := b.Resolve
	defer func() { b.Resolve = resolve }()
	b.Resolve = func(*syntax.Expr) *Expr { return NewColumn("each", 0, t, call.Span) }
	each := &syntax.Expr{Span: call.Span, Kind: syntax.Path, Names: []syntax.Name{{Text: "each"}}}
	next := b.Bind(&syntax.Expr{Span: call.Span, Kind: syntax.Call, Name: "+", Args: []*syntax.Expr{each, step}})
	return NewOperation(call.Name, next.String(), arrayOf(t), call.Span, args, strict(func(env *Env, args []value.Value) (value.Value, error) {
		var items []value.Value
		for own := (&Env{Row: []value.Value{args[0]}, Zone: env.Zone}); len(items) <= maxSeries; {
			following, err := next.Eval(own)
			switch direction := value.Compare(following, own.Row[0]); {
			case err != nil:
				return value.Value{}, err
			case direction == 0:
				return value.Value{}, errNoStep
			case value.Compare(own.Row[0], args[1]) == direction:
				return env.nested(value.Array, items)
			}
			items, own.Row[0] = append(items, own.Row[0]), following
		}
		return value.Value{}, errLongSeries
	}))
}
