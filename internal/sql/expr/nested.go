package expr

// The constructors of arrays, maps and rows, the functions of maps, and the conversions between nested types.

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

var nestedFunctions = map[string]function{
	"ARRAY":           {0, anyNumber, constructArray},
	"MAP":             {0, anyNumber, constructMap},
	"ROW":             {1, anyNumber, constructRow},
	"MAP_KEYS":        {1, 1, mapColumn(0)},
	"MAP_VALUES":      {1, 1, mapColumn(1)},
	"MAP_ENTRIES":     {1, 1, mapEntries},
	"MAP_FROM_ARRAYS": {2, 2, mapFromArrays},
}

// The limits of a constructed type. Each subquery could otherwise double it, as with ROW(r, r).
const maxTypeParts, maxTypeDepth = 10_000, 100

func arrayOf(item value.Type) value.Type { return value.Type{Kind: value.Array, Item: &item} }
func mapOf(item value.Type) value.Type   { return value.Type{Kind: value.Map, Item: &item} }
func isNested(t value.Type) bool         { return t.Item != nil || t.Kind == value.Row }

// fieldName returns the name of a field of ROW(…). Avro accepts it, unlike Flink's EXPR$0.
func fieldName(position int) string { return "f" + strconv.Itoa(position) }

// typedNode completes a function whose result may be nested.
func (b *Binder) typedNode(e Expr, t value.Type, eval func(*Expr, *Env) (value.Value, error)) *Expr {
	if partsLeft := maxTypeParts; !fitsLimits(t, maxTypeDepth, &partsLeft) {
		panic(syntax.Errorf(e.At, "the type has more than %d parts or %d levels", maxTypeParts, maxTypeDepth).Try("nest fewer values"))
	}
	e.Type, e.eval = t, eval
	return b.node(e)
}

func fitsLimits(t value.Type, levelsLeft int, partsLeft *int) bool {
	if *partsLeft--; *partsLeft < 0 || levelsLeft < 0 {
		return false
	}
	if t.Item != nil {
		return fitsLimits(*t.Item, levelsLeft-1, partsLeft)
	}
	return !slices.ContainsFunc(t.Fields, func(f value.Field) bool { return !fitsLimits(f.Type, levelsLeft-1, partsLeft) })
}

// plain returns a value without the JSON that it was read from, which it has only if the query also selects it.
func plain(v value.Value) value.Value { return v.Copied(nil) }

func plainCopies(values []value.Value) []value.Value {
	copies := make([]value.Value, len(values))
	for i, v := range values {
		copies[i] = plain(v)
	}
	return copies
}

func construct(kind value.Kind) func(*Expr, *Env) (value.Value, error) {
	return strictIn(0, func(env *Env, args []value.Value) (value.Value, error) { return env.nested(kind, plainCopies(args)) })
}

func constructArray(b *Binder, e Expr) *Expr {
	var item value.Type
	if len(e.Args) > 0 {
		item = b.Unify("ARRAY[…]", e.Args)
	}
	return b.typedNode(e, arrayOf(item), construct(value.Array))
}

func constructRow(b *Binder, e Expr) *Expr {
	t := value.Of(value.Row)
	for i, arg := range e.Args {
		t.Fields = append(t.Fields, value.Field{Name: fieldName(i), Type: arg.Type})
	}
	return b.typedNode(e, t, construct(value.Row))
}

func constructMap(b *Binder, e Expr) *Expr {
	if len(e.Args)%2 != 0 {
		panic(syntax.Errorf(e.At, "the last key of the MAP has no value").Try("list each key before its value"))
	}
	var contents []*Expr
	for entry := range slices.Chunk(e.Args, 2) {
		require(entry[0], "a MAP's key", value.String)
		contents = append(contents, entry[1])
	}
	var item value.Type
	if contents != nil {
		item = b.Unify("MAP[…]", contents)
	}
	for i, content := range contents {
		e.Args[2*i+1] = content
	}
	return b.typedNode(e, mapOf(item), strictIn(0, func(env *Env, args []value.Value) (value.Value, error) {
		if err := env.create(value.SizeOf(args)); err != nil {
			return value.Value{}, err
		}
		return newMap(plainCopies(args))
	}))
}

// newMap takes keys and values in turn, and keeps the slice. A key that repeats has its first place and its last value.
func newMap(items []value.Value) (value.Value, error) {
	places, kept := map[string]int{}, items[:0]
	for entry := range slices.Chunk(items, 2) {
		key, content := entry[0], entry[1]
		if key.IsNull() {
			return value.Value{}, errors.New("a key is NULL")
		}
		if place, isKnown := places[key.Text()]; isKnown {
			kept[place+1] = content
			continue
		}
		places[key.Text()] = len(kept)
		kept = append(kept, key, content)
	}
	return value.NewNested(value.Map, kept), nil
}

// itemType returns the type of the elements of an ARRAY, or of the values of a MAP. It panics unless the expression has that kind.
func itemType(e *Expr, user string, kind value.Kind) value.Type {
	switch e.Type.Kind {
	case kind:
		return *e.Type.Item
	case value.Null:
		return value.Type{}
	}
	wanted, example := "an ARRAY", "ARRAY<STRING>"
	if kind == value.Map {
		wanted, example = "a MAP", "MAP<STRING, STRING>"
	}
	err := syntax.Errorf(e.At, "%s needs %s, but %s", user, wanted, describe(e))
	if e.Sample.Retype == "" {
		panic(err.Try("use a column with such a type"))
	}
	panic(err.Try("to read it as one, start with %s", fmt.Sprintf(e.Sample.Retype, example)))
}

// mapColumn returns a function for the keys of a map, which have the place 0 in each entry, or for its values.
func mapColumn(place int) func(*Binder, Expr) *Expr {
	return func(b *Binder, e Expr) *Expr {
		types := []value.Type{value.Of(value.String), itemType(e.Args[0], e.Op, value.Map)}
		return b.typedNode(e, arrayOf(types[place]), strict(func(env *Env, args []value.Value) (value.Value, error) {
			var items []value.Value
			for entry := range slices.Chunk(args[0].Items(), 2) {
				items = append(items, entry[place])
			}
			return env.nested(value.Array, items)
		}))
	}
}

func mapEntries(b *Binder, e Expr) *Expr {
	fields := []value.Field{{Name: "key", Type: value.Of(value.String)}, {Name: "value", Type: itemType(e.Args[0], e.Op, value.Map)}}
	t := arrayOf(value.Type{Kind: value.Row, Fields: fields})
	return b.typedNode(e, t, strict(func(env *Env, args []value.Value) (value.Value, error) {
		var items []value.Value
		for entry := range slices.Chunk(args[0].Items(), 2) {
			if err := env.add(&items, value.NewNested(value.Row, slices.Clone(entry))); err != nil {
				return value.Value{}, err
			}
		}
		return value.NewNested(value.Array, items), nil
	}))
}

func mapFromArrays(b *Binder, e Expr) *Expr {
	require(elementOf(e.Args[0], e.Op), "a MAP's key", value.String)
	return b.typedNode(e, mapOf(itemType(e.Args[1], e.Op, value.Array)), strict(func(env *Env, args []value.Value) (value.Value, error) {
		keys, contents := args[0].Items(), args[1].Items()
		if len(keys) != len(contents) {
			return value.Value{}, errors.New("the arrays of keys and values differ in length")
		}
		if err := env.create(value.SizeOf(args)); err != nil {
			return value.Value{}, err
		}
		items := make([]value.Value, 0, 2*len(keys))
		for i, key := range keys {
			items = append(items, key, contents[i])
		}
		return newMap(items)
	}))
}

// commonType returns the type that holds the values of two others. Only numbers convert, at any depth.
func commonType(a, b value.Type) (_ value.Type, exists bool) {
	switch {
	case b.Kind == value.Null || !isNested(a) && a.Equal(b):
		return a, true
	case a.Kind == value.Null:
		return b, true
	case a.Kind.IsNumber() && b.Kind.IsNumber():
		return widerNumber(a, b), true
	case a.Kind != b.Kind || !slices.Equal(value.Names(a.Fields), value.Names(b.Fields)):
		return value.Type{}, false
	case a.Item != nil:
		item, exists := commonType(*a.Item, *b.Item)
		return value.Type{Kind: a.Kind, Item: &item}, exists
	}
	a.Fields = slices.Clone(a.Fields)
	for i, f := range b.Fields {
		if a.Fields[i].Type, exists = commonType(a.Fields[i].Type, f.Type); !exists {
			return value.Type{}, false
		}
	}
	return a, true
}

// nestedConverter casts each part of an ARRAY, a MAP or a ROW. Fields match by position. It returns nil if a part has no cast.
func nestedConverter(from, to value.Type) convertFunc {
	var converts []convertFunc // for the items, in turn
	switch {
	case len(from.Fields) != len(to.Fields):
		return nil
	case to.Kind == value.Map:
		converts = append(converts, converter(value.Of(value.String), value.Of(value.String)))
		fallthrough
	case to.Kind == value.Array:
		converts = append(converts, converter(*from.Item, *to.Item))
	}
	for i, f := range to.Fields {
		converts = append(converts, converter(from.Fields[i].Type, f.Type))
	}
	if slices.ContainsFunc(converts, func(convert convertFunc) bool { return convert == nil }) {
		return nil
	}
	return func(env *Env, v value.Value) (_ value.Value, err error) {
		items := slices.Clone(v.Items())
		for i, item := range items {
			if item.IsNull() {
				continue
			}
			if items[i], err = converts[i%len(converts)](env, item); err != nil {
				return value.Value{}, err
			}
		}
		return env.nested(to.Kind, items)
	}
}
