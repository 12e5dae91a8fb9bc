package expr

// PostgreSQL's operators @>, <@, && and ?, and || of arrays.

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

var containmentOperators = map[string]function{
	"@>": {2, 2, contains},
	"<@": {2, 2, func(b *Binder, e Expr) *Expr {
		e.Op, e.Args = "@>", []*Expr{e.Args[1], e.Args[0]}
		return contains(b, e)
	}},
	"&&": {2, 2, overlaps},
	"?":  {2, 2, hasKey},
}

// bracedItems reads PostgreSQL's text for an array, such as {a,"b c"}. It knows no escapes, no NULL and no nesting.
func bracedItems(text string) (items []string, isValid bool) {
	text, hasStart := strings.CutPrefix(text, "{")
	text, hasEnd := strings.CutSuffix(text, "}")
	if !hasStart || !hasEnd || text == "" {
		return nil, hasStart && hasEnd
	}
	for item := range strings.SplitSeq(text, ",") {
		item = strings.TrimSpace(item)
		if item == "" || strings.EqualFold(item, "NULL") {
			return nil, false
		}
		if isQuoted := len(item) > 1 && item[0] == '"' && item[len(item)-1] == '"'; isQuoted {
			item = item[1 : len(item)-1]
		}
		if strings.ContainsAny(item, `{}"\`) {
			return nil, false
		}
		items = append(items, item)
	}
	return items, true
}

// readAsArray reads constant text such as '{a,b}' as an array with some items. It leaves other expressions alone.
func (b *Binder) readAsArray(e *Expr, item *value.Type) *Expr {
	if e.Value.Kind() != value.String || item == nil || !item.Kind.IsScalar() {
		return e
	}
	texts, isValid := bracedItems(e.Value.Text())
	if !isValid {
		return e
	}
	items := make([]value.Value, len(texts))
	for i, text := range texts {
		items[i] = value.NewString(text)
	}
	array, to := newConstant(value.NewNested(value.Array, items), arrayOf(value.Of(value.String)), e.At), item.Kind
	if to.IsNumber() {
		to = value.Decimal // 2.5 must not be cut off to equal 2
	}
	return b.withItems(array, value.Of(to))
}

// readAsArrays reports whether both operands are arrays, once it has read a constant beside one.
func (b *Binder) readAsArrays(args []*Expr) bool {
	for i, other := range []*Expr{args[1], args[0]} {
		if other.Type.Kind == value.Array {
			args[i] = b.readAsArray(args[i], other.Type.Item)
		}
	}
	return args[0].Type.Kind == value.Array && args[1].Type.Kind == value.Array
}

// compareArrays gives holds the number of the second array's elements that the first has, and that of all. NULL equals nothing.
func (b *Binder) compareArrays(e Expr, holds func(shared, all int) bool) *Expr {
	item := b.comparable(e.Op, []*Expr{elementOf(e.Args[0], e.Op), elementOf(e.Args[1], e.Op)})[0].Type
	e.Args = []*Expr{b.withItems(e.Args[0], item), b.withItems(e.Args[1], item)}
	return b.strictNode(e, value.Boolean, func(_ *Env, args []value.Value) (value.Value, error) {
		sorted, shared := slices.SortedFunc(slices.Values(args[0].Items()), value.Compare), 0
		for _, sought := range args[1].Items() {
			if _, isFound := slices.BinarySearchFunc(sorted, sought, value.Compare); isFound && !sought.IsNull() {
				shared++
			}
		}
		return value.NewBoolean(holds(shared, len(args[1].Items()))), nil
	})
}

func overlaps(b *Binder, e Expr) *Expr {
	if !b.readAsArrays(e.Args) {
		panic(syntax.Errorf(e.At, "&& needs two arrays").Try("between conditions, write AND"))
	}
	return b.compareArrays(e, func(shared, _ int) bool { return shared > 0 })
}

func contains(b *Binder, e Expr) *Expr {
	if b.readAsArrays(e.Args) {
		return b.compareArrays(e, func(shared, all int) bool { return shared == all })
	}
	whole, part := e.Args[0], e.Args[1]
	if part.Op != Constant || part.Type.Kind != value.String && part.Type.Kind != value.JSON {
		panic(syntax.Errorf(part.At, "containment needs two arrays, or constant JSON as the part").Try(`write it as in a @> '{"b": 1}'`))
	}
	sought, err := decodeJSON(part.Value)
	if err != nil {
		panic(syntax.Errorf(part.At, "%s is not valid JSON", part.brief()).Try(`write it as in a @> '{"b": 1}'`))
	}
	requireKnownParts(whole, sought, part.At)
	if !isNested(whole.Type) {
		require(whole, e.Op, value.String, value.JSON)
	}
	return b.strictNode(e, value.Boolean, func(env *Env, args []value.Value) (_ value.Value, err error) {
		text := args[0]
		if isNested(whole.Type) {
			text = value.NewJSON(string(value.AppendJSON(nil, plain(text), whole.Type, env.Zone)))
		}
		found, err := decodeJSON(text)
		if err != nil {
			return value.Value{}, err
		}
		c, sought := containment{env: env}, sought
		if _, isArray := found.([]any); isArray && !isContainer(jsonscan.Trim([]byte(args[1].Text()))) {
			sought = []any{sought} // only at the top does an array contain a bare value
		}
		return value.NewBoolean(c.holds(found, sought)), c.err
	})
}

// requireKnownParts rejects a search that would silently find nothing: a ROW has only the sampled fields, and no spelling of its times.
func requireKnownParts(whole *Expr, sought any, at syntax.Span) {
	switch t := whole.Type; sought := sought.(type) {
	case []any:
		for i := 0; t.Kind == value.Array && i < len(sought); i++ {
			requireKnownParts(NewPart(whole, *t.Item), sought[i], at)
		}
	case map[string]any:
		for key, member := range sought {
			if t.Kind == value.Row {
				field := t.Fields[FieldIndex(whole, syntax.Name{Span: at, Text: key, IsQuoted: true})]
				requireKnownParts(NewPart(whole, field.Type), member, at)
			} else if t.Kind == value.Map {
				requireKnownParts(NewPart(whole, *t.Item), member, at)
			}
		}
	case string:
		if t.Kind.IsTime() && t.Kind != value.Date {
			panic(syntax.Errorf(at, "containment cannot search for a time").Try("compare that field by itself"))
		}
	}
}

func decodeJSON(v value.Value) (decoded any, err error) {
	if _, err := validJSON(v); err != nil {
		return nil, err
	}
	decoder := json.NewDecoder(strings.NewReader(v.Text()))
	if decoder.UseNumber(); decoder.Decode(&decoded) != nil {
		return nil, errNoJSON
	}
	return decoded, nil
}

// containment can take the product of two sizes in steps, so it lets the query pause and end.
type containment struct {
	env *Env
	err error
}

func (c *containment) holds(whole, part any) bool {
	const workPerStep = 16
	if c.err != nil {
		return false
	} else if err := c.env.Spend(workPerStep); err != nil {
		c.err = stopped{err}
	}
	switch part := part.(type) {
	case map[string]any:
		object, isObject := whole.(map[string]any)
		for key, sought := range part {
			if member, exists := object[key]; !exists || !c.holds(member, sought) {
				return false
			}
		}
		return isObject
	case []any:
		array, isArray := whole.([]any)
		isMissing := func(sought any) bool {
			return !slices.ContainsFunc(array, func(element any) bool { return c.holds(element, sought) })
		}
		return isArray && !slices.ContainsFunc(part, isMissing)
	case json.Number:
		number, _ := whole.(json.Number)
		x, errOfWhole := value.ParseDecimal(string(number))
		y, errOfPart := value.ParseDecimal(string(part))
		return number == part || errOfWhole == nil && errOfPart == nil && value.Compare(x, y) == 0
	}
	return whole == part
}

// hasKey binds a ? key, which also finds text among the elements of an array.
func hasKey(b *Binder, e Expr) *Expr {
	of := e.Args[0]
	if require(e.Args[1], e.Op, value.String); of.Type.Kind == value.Row {
		return b.hasField(e)
	} else if !isNested(of.Type) {
		require(of, e.Op, value.String, value.JSON)
	}
	return b.strictNode(e, value.Boolean, func(env *Env, args []value.Value) (value.Value, error) {
		text, key := args[0], args[1].Text()
		if isNested(of.Type) {
			text = value.NewJSON(string(value.AppendJSON(nil, plain(text), of.Type, env.Zone)))
		}
		decoded, err := decodeJSON(text)
		object, _ := decoded.(map[string]any)
		array, _ := decoded.([]any)
		_, isKey := object[key]
		return value.NewBoolean(isKey || decoded == key || slices.Contains(array, any(key))), err
	})
}

func (b *Binder) hasField(e Expr) *Expr {
	i := FieldIndex(e.Args[0], syntax.Name{Span: e.Args[1].At, Text: constantText(e.Args[1], "key"), IsQuoted: true})
	return b.strictNode(e, value.Boolean, func(_ *Env, args []value.Value) (value.Value, error) {
		return value.NewBoolean(!args[0].Items()[i].IsNull()), nil
	})
}

// concatAny binds ||. For arrays, NULL counts as an empty one, and another value as an element.
func concatAny(b *Binder, e Expr) *Expr {
	isArray := func(arg *Expr) bool { return arg.Type.Kind == value.Array }
	if !slices.ContainsFunc(e.Args, isArray) {
		return concat(b, e)
	}
	b.readAsArrays(e.Args)
	for i, arg := range e.Args {
		if !isArray(arg) && arg.Type.Kind != value.Null {
			e.Args[i] = constructArray(b, Expr{Op: "ARRAY", Args: []*Expr{arg}, At: arg.At})
		}
	}
	return b.typedNode(e, b.Unify(e.Op, e.Args), strictIn(0, func(env *Env, args []value.Value) (value.Value, error) {
		switch {
		case args[0].IsNull():
			return plain(args[1]), nil
		case args[1].IsNull():
			return plain(args[0]), nil
		}
		return env.nested(value.Array, slices.Concat(args[0].Items(), args[1].Items()))
	}))
}
