package expr

// PostgreSQL's arrays and JSON. A ROW or a MAP is a jsonb there, so its operators work on the JSON of the record, where null is a value.

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/sql/pgvalue"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

var nestedOverloads = map[string][]overload{
	"->":  define(followAsPostgres, "jsonb text: jsonb", "jsonb int4: jsonb", "json text: json", "json int4: json"),
	"->>": define(followAsPostgres, "jsonb text: text", "jsonb int4: text", "json text: text", "json int4: text"),
	"#>":  define(followAsPostgres, "jsonb text[]: jsonb", "json text[]: json"),
	"#>>": define(followAsPostgres, "jsonb text[]: text", "json text[]: text"),
	"?":   shared("?", "jsonb text: bool"),

	"JSONB_TYPEOF":              shared("JSONB_TYPEOF", "jsonb: text"),
	"JSONB_ARRAY_LENGTH":        computed(lengthOfJSONB, "jsonb: int4"),
	"JSONB_ARRAY_ELEMENTS":      define(elementsOfJSONB, "jsonb: jsonb[]"),
	"JSONB_ARRAY_ELEMENTS_TEXT": define(elementsOfJSONB, "jsonb: text[]"),
	"JSONB_OBJECT_KEYS":         computed(keysOfJSONB, "jsonb: text[]"),
}

func jsonOf(v value.Value) []byte { return jsonscan.Trim([]byte(v.Text())) }

// followAsPostgres binds an arrow or a path.
func followAsPostgres(b *Binder, e Expr) *Expr {
	of, isPath := e.Args[0].Type, e.Op[0] == '#'
	return b.typedNode(e, e.Type, strict(func(env *Env, args []value.Value) (value.Value, error) {
		text, steps := jsonOf(args[0]), args[1:]
		if isPath {
			steps = args[1].Items()
		}
		for _, step := range steps {
			if err := env.Spend(len(text)); err != nil {
				return value.Value{}, stopped{err}
			}
			if text = partOfJSONB(text, step, isPath, of); text == nil {
				return value.Value{}, nil
			}
		}
		return env.jsonOrText(text, of, e.Type)
	}))
}

// partOfJSONB returns nil if there is no such part. In a path, text can also be an index.
func partOfJSONB(text []byte, step value.Value, isPath bool, of value.Type) []byte {
	var members map[string]json.RawMessage
	if step.Kind() == value.String && text[0] == '{' && json.Unmarshal(text, &members) == nil {
		return members[step.Text()]
	}
	index, isIndex := step.Int(), step.Kind() == value.Bigint
	if parsed, err := strconv.ParseInt(step.Text(), 10, 32); isPath && err == nil {
		index, isIndex = parsed, true
	}
	elements, err := elementsOf(text)
	if err != nil && text[0] != '{' && !isPath && of.Equal(jsonbType) { // a jsonb stores a scalar as an array of one
		elements = []json.RawMessage{text}
	}
	if place, exists := fromEitherEnd(index, int64(len(elements))); exists && isIndex {
		return elements[place]
	}
	return nil
}

func elementsOf(text []byte) (elements []json.RawMessage, _ error) {
	if text[0] != '[' || json.Unmarshal(text, &elements) != nil {
		return nil, coded(syntax.InvalidParameterValue, "the jsonb is no array")
	}
	return elements, nil
}

// jsonOrText returns a part of a json or a jsonb as the same, or as text.
func (env *Env) jsonOrText(text []byte, of, result value.Type) (value.Value, error) {
	switch {
	case result.Kind == value.JSON:
		return env.json(text)
	case text[0] == 'n':
		return value.Value{}, nil
	case text[0] != '"':
		return env.textOf(value.String, value.NewJSON(string(text)), of)
	}
	content, err := scalarText(text)
	if err != nil {
		return value.Value{}, err
	}
	return env.text(content)
}

func lengthOfJSONB(_ *Env, args []value.Value) (value.Value, error) {
	elements, err := elementsOf(jsonOf(args[0]))
	return value.NewBigint(int64(len(elements))), err
}

func elementsOfJSONB(b *Binder, e Expr) *Expr {
	return b.typedNode(e, e.Type, strict(func(env *Env, args []value.Value) (value.Value, error) {
		elements, err := elementsOf(jsonOf(args[0]))
		var items []value.Value
		for i := 0; i < len(elements) && err == nil; i++ {
			var item value.Value
			if item, err = env.jsonOrText(elements[i], jsonbType, *e.Type.Item); err == nil {
				err = env.add(&items, item)
			}
		}
		return value.NewNested(value.Array, items), err
	}))
}

func keysOfJSONB(env *Env, args []value.Value) (value.Value, error) {
	var members map[string]json.RawMessage
	if json.Unmarshal([]byte(args[0].Text()), &members) != nil || members == nil {
		return value.Value{}, coded(syntax.InvalidParameterValue, "the jsonb is no object")
	}
	var keys []value.Value
	for _, key := range slices.SortedFunc(maps.Keys(members), pgvalue.CompareKeys) {
		keys = append(keys, value.NewString(key))
	}
	return env.nested(value.Array, keys)
}

func toJSONB(b *Binder, e Expr) *Expr {
	e.Args[0] = b.settle(e.Args[0], textType)
	t := e.Args[0].Type
	return b.typedNode(e, jsonbType, strict(func(env *Env, args []value.Value) (value.Value, error) {
		return env.json(pgvalue.AppendAsJSON(nil, args[0], t, env.Zone))
	}))
}

func buildJSONB(b *Binder, e Expr) *Expr {
	types := make([]value.Type, len(e.Args))
	for i, arg := range e.Args {
		if e.Args[i] = b.settle(arg, textType); i%2 == 0 {
			require(e.Args[i], e.Op, value.String)
		}
		types[i] = e.Args[i].Type
	}
	return b.typedNode(e, jsonbType, strictIn(0, func(env *Env, args []value.Value) (value.Value, error) {
		text := []byte("{")
		for i := 0; i < len(args); i += 2 {
			if args[i].IsNull() || i+1 == len(args) {
				return value.Value{}, coded(syntax.InvalidParameterValue, "each key of an object needs a value, and none can be NULL")
			}
			before := len(text)
			text = append(value.AppendQuoted(text, args[i].Text()), ':')
			text = append(pgvalue.AppendAsJSON(text, args[i+1], types[i+1], env.Zone), ',')
			if err := env.create(len(text) - before); err != nil {
				return value.Value{}, err
			}
		}
		return value.NewJSON(strings.TrimSuffix(string(text), ",") + "}"), nil
	}))
}

// containsAsPostgres binds @>, <@ and &&.
func containsAsPostgres(b *Binder, e Expr) *Expr {
	t := b.Unify(e.Op, e.Args)
	if seenType(t).Equal(jsonbType) && e.Op != "&&" {
		e.Args = []*Expr{b.coerce(e.Args[0], jsonbType), b.coerce(e.Args[1], jsonbType)}
	} else {
		requireArray(e, e.Args[0])
	}
	if slices.ContainsFunc(e.Args, (*Expr).isNull) {
		return b.typedNode(e, boolean, strict(nil))
	}
	return containmentOperators[e.Op].bind(b, e)
}

// requireArray returns the type of the items.
func requireArray(call Expr, arg *Expr) value.Type {
	if !isPlainArray(arg.Type) {
		panic(syntax.Errorf(arg.At, "%s needs an array, but got %s", strings.ToLower(call.Op), pgvalue.NameOf(arg.Type)).
			Try("add a cast, as in $1::text[]").WithCode(syntax.UndefinedFunction))
	}
	return *arg.Type.Item
}

func collectItems(env *Env, args []value.Value) (value.Value, error) {
	return env.nested(value.Array, plainCopies(args))
}

func arrayAsPostgres(b *Binder, e Expr) *Expr {
	item := b.Unify(e.Op, e.Args)
	if !item.Kind.IsScalar() {
		panic(unsupported(e.At, "an array of arrays or of JSON"))
	}
	return b.typedNode(e, arrayOf(item), strictIn(0, collectItems))
}

// subscript also serves the key of a jsonb, such as _headers['trace'].
func subscript(b *Binder, e Expr) *Expr {
	if of := e.Args[0].Type; seenType(of).Equal(jsonbType) {
		e.Args, e.Type = []*Expr{b.coerce(e.Args[0], jsonbType), b.settle(e.Args[1], textType)}, jsonbType
		require(e.Args[1], "a subscript", value.String, value.Bigint)
		e.Op, e.Args[1] = "#>", arrayAsPostgres(b, Expr{Op: "ARRAY", Args: []*Expr{b.castAsPostgres(e.Args[1], textType, e.At)}, At: e.At})
		return followAsPostgres(b, e)
	}
	e.Args[1] = b.castAsPostgres(require(b.settle(e.Args[1], value.Int4), "a subscript", numbers...), value.Int4, e.At)
	return b.typedNode(e, requireArray(e, e.Args[0]), strict(arrayElement))
}

// lengthOfArray binds CARDINALITY, and ARRAY_LENGTH, for which an empty array has no dimension.
func lengthOfArray(b *Binder, e Expr) *Expr {
	if requireArray(e, e.Args[0]); len(e.Args) > 1 {
		e.Args[1] = require(b.settle(e.Args[1], value.Int4), e.Op, value.Bigint)
	}
	return b.typedNode(e, value.Int4, strict(func(_ *Env, args []value.Value) (value.Value, error) {
		count := len(args[0].Items())
		if len(args) > 1 && (count == 0 || args[1].Int() != 1) {
			return value.Value{}, nil
		}
		return value.NewBigint(int64(count)), nil
	}))
}

// asArray makes an array of one item, or gives an item that lacks a type that of another array's items.
func (b *Binder) asArray(item, beside *Expr) *Expr {
	if isPlainArray(beside.Type) {
		item = b.settle(item, *beside.Type.Item)
	}
	return arrayAsPostgres(b, Expr{Op: "ARRAY", Args: []*Expr{item}, At: item.At})
}

func positionInArray(b *Binder, e Expr) *Expr {
	e.Args[1] = b.asArray(e.Args[1], e.Args[0])
	b.Unify(e.Op, e.Args)
	return b.typedNode(e, value.Int4, strict(func(_ *Env, args []value.Value) (value.Value, error) {
		if i := slices.IndexFunc(args[0].Items(), equalTo(args[1].Items()[0])); i >= 0 {
			return value.NewBigint(int64(i + 1)), nil
		}
		return value.Value{}, nil
	}))
}

// joinArrays binds ||, ARRAY_CAT, ARRAY_APPEND and ARRAY_PREPEND.
func joinArrays(b *Binder, e Expr) *Expr {
	for i, arg := range e.Args {
		isItem := e.Op == "||" && !arg.lacksType() && arg.Type.Kind != value.Array
		if isItem || e.Op == "ARRAY_PREPEND" && i == 0 || e.Op == "ARRAY_APPEND" && i == 1 {
			e.Args[i] = b.asArray(arg, e.Args[1-i])
		}
	}
	t := b.Unify(e.Op, e.Args)
	requireArray(e, e.Args[0])
	return retyped(concatAny(b, e), t.Bare())
}

func arrayToString(b *Binder, e Expr) *Expr {
	item := requireArray(e, e.Args[0])
	e.Args[1] = require(b.settle(e.Args[1], textType), e.Op, value.String)
	return b.typedNode(e, textType, strict(func(env *Env, args []value.Value) (value.Value, error) {
		return env.joinTexts(args[0].Items(), func(int) value.Type { return item }, args[1].Text())
	}))
}

// quantifiedAsPostgres binds a comparison with ANY or ALL of an array. = ANY of a constant is IN, which can serve a seek.
func (b *Binder) quantifiedAsPostgres(e *syntax.Expr) *Expr {
	left, array := b.Bind(e.Args[0]), b.Bind(e.Args[1])
	if array.lacksType() {
		array = b.settle(array, arrayOf(comparedType(e.Word, []*Expr{RequireScalar(left, e.Name)})))
	}
	item := NewPart(array, requireArray(Expr{Op: e.Name}, array))
	common := comparedType(e.Word, []*Expr{left, item})
	if common.Equal(value.Interval) {
		panic(unsupported(e.Span, e.Name+" of intervals"))
	}
	left, array = b.coerce(left, common), b.coerce(array, arrayOf(common))
	const mostListed = 1000 // a seek takes no more
	var items []value.Value
	if !array.Value.IsNull() {
		items = array.Value.Items()
	}
	if e.Word != "=" || e.Name != "ANY" || len(items) == 0 {
		return b.compareWithItems(e, left, array)
	} else if len(items) > mostListed {
		return b.amongMany(left, array, e.Span)
	}
	args := []*Expr{left}
	for _, v := range items {
		args = append(args, newConstant(v, common, array.At))
	}
	return b.among(args, e.Span)
}

// amongMany is = ANY of a large constant, which it searches in its order.
func (b *Binder) amongMany(left, array *Expr, at syntax.Span) *Expr {
	sorted := slices.SortedFunc(slices.Values(array.Value.Items()), value.Compare)
	e := Expr{Op: "ANY", Args: []*Expr{left, array}, At: at, Detail: "="}
	return b.typedNode(e, boolean, func(e *Expr, env *Env) (value.Value, error) {
		v, err := e.Args[0].Eval(env)
		_, isFound := slices.BinarySearchFunc(sorted, v, value.Compare)
		if err != nil || v.IsNull() || !isFound && sorted[0].IsNull() {
			return value.Value{}, err
		}
		return value.NewBoolean(isFound), nil
	})
}
