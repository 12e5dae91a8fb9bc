package expr

import (
	"cmp"
	"errors"
	"slices"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

var arrayFunctions = map[string]function{
	"ARRAY_CONTAINS":  {2, 2, arrayContains},
	"ARRAY_POSITION":  {2, 2, arrayPosition},
	"ARRAY_REMOVE":    {2, 2, arrayRemove},
	"ARRAY_APPEND":    {2, 2, arrayExtend},
	"ARRAY_PREPEND":   {2, 2, arrayExtend},
	"ARRAY_DISTINCT":  {1, 1, arrayDistinct},
	"ARRAY_REVERSE":   {1, 1, arrayReverse},
	"ARRAY_CONCAT":    {1, anyNumber, arrayConcat},
	"ARRAY_SLICE":     {2, 3, arraySlice},
	"ARRAY_SORT":      {1, 3, arraySort},
	"ARRAY_MIN":       {1, 1, arrayExtreme(-1)},
	"ARRAY_MAX":       {1, 1, arrayExtreme(1)},
	"ARRAY_JOIN":      {2, 3, arrayJoin},
	"ARRAY_TO_STRING": {2, 3, arrayJoin},
	"ARRAY_LENGTH":    {1, 2, arrayLength},
	"ELEMENT":         {1, 1, soleElement},
}

// elementOf describes the elements of an array, for the checks of their type.
func elementOf(array *Expr, user string) *Expr {
	return NewPart(array, itemType(array, user, value.Array))
}

// withItems casts the elements of an array, unless they have the type.
func (b *Binder) withItems(array *Expr, item value.Type) *Expr {
	if array.Type.Kind == value.Null || array.Type.Item.Equal(item) {
		return array
	}
	return b.cast("CAST", array, arrayOf(item), array.At)
}

// searchable lets the elements of an array be compared with a value. Numbers of any kinds can be, so their array stays as it is.
func (b *Binder) searchable(user string, array, sought *Expr) []*Expr {
	element := elementOf(array, user)
	both := b.comparable(user, []*Expr{element, sought})
	if !element.Type.Kind.IsNumber() {
		array = b.withItems(array, both[0].Type)
	}
	return []*Expr{array, both[1]}
}

// equalTo also takes NULL as equal to NULL.
func equalTo(v value.Value) func(value.Value) bool {
	return func(other value.Value) bool { return value.Compare(v, other) == 0 }
}

func arrayContains(b *Binder, e Expr) *Expr {
	e.Args = b.searchable(e.Op, e.Args[0], e.Args[1])
	return b.typedNode(e, boolean, strictIn(1, func(_ *Env, args []value.Value) (value.Value, error) {
		return value.NewBoolean(slices.ContainsFunc(args[0].Items(), equalTo(args[1]))), nil
	}))
}

func arrayPosition(b *Binder, e Expr) *Expr {
	e.Args = b.searchable(e.Op, e.Args[0], e.Args[1])
	return b.strictNode(e, value.Bigint, func(_ *Env, args []value.Value) (value.Value, error) {
		i := slices.IndexFunc(args[0].Items(), equalTo(args[1]))
		return value.NewBigint(int64(i + 1)), nil
	})
}

// quantified binds a comparison with ANY or ALL of an array. It is like OR or AND of the comparisons with each element.
func (b *Binder) quantified(e *syntax.Expr) *Expr {
	left := b.Bind(e.Args[0])
	args := b.searchable(e.Word+" "+e.Name, b.readAsArray(b.Bind(e.Args[1]), &left.Type), left)
	return b.compareWithItems(e, args[1], args[0])
}

func (b *Binder) compareWithItems(e *syntax.Expr, left, array *Expr) *Expr {
	holds, decisive := comparisons[e.Word], e.Name == "ANY"
	bound := Expr{Op: e.Name, Args: []*Expr{left, array}, At: e.Span, Detail: e.Word}
	return b.typedNode(bound, boolean, strictIn(0, func(_ *Env, args []value.Value) (value.Value, error) {
		if args[1].IsNull() {
			return value.Value{}, nil
		}
		result := value.NewBoolean(!decisive)
		for _, item := range args[1].Items() {
			if args[0].IsNull() || item.IsNull() {
				result = value.Value{}
			} else if holds[value.Compare(args[0], item)+1] == decisive {
				return value.NewBoolean(decisive), nil
			}
		}
		return result, nil
	}))
}

// rearrange completes a function whose result has the type of its first argument. f gets a copy of the elements, and all arguments.
func (b *Binder) rearrange(e Expr, strictArgs int, f func(items, args []value.Value) []value.Value) *Expr {
	t := arrayOf(itemType(e.Args[0], e.Op, value.Array))
	return b.typedNode(e, t, strictIn(strictArgs, func(env *Env, args []value.Value) (value.Value, error) {
		return env.nested(value.Array, slices.Clone(f(slices.Clone(args[0].Items()), args))) // a part would keep the whole in memory
	}))
}

func arrayRemove(b *Binder, e Expr) *Expr {
	e.Args = b.searchable(e.Op, e.Args[0], e.Args[1])
	return b.rearrange(e, 1, func(items, args []value.Value) []value.Value { return slices.DeleteFunc(items, equalTo(args[1])) })
}

func arrayExtend(b *Binder, e Expr) *Expr {
	both := []*Expr{elementOf(e.Args[0], e.Op), e.Args[1]}
	item := b.Unify(e.Op, both)
	e.Args = []*Expr{b.withItems(e.Args[0], item), both[1]}
	return b.rearrange(e, 1, func(items, args []value.Value) []value.Value {
		if e.Op == "ARRAY_PREPEND" {
			return slices.Insert(items, 0, plain(args[1]))
		}
		return append(items, plain(args[1]))
	})
}

func arrayDistinct(b *Binder, e Expr) *Expr {
	RequireScalar(elementOf(e.Args[0], e.Op), e.Op)
	return b.rearrange(e, 1, func(items, _ []value.Value) []value.Value {
		seen, kept := map[string]bool{}, items[:0]
		for _, item := range items {
			if key := string(value.AppendKey(nil, item)); !seen[key] {
				seen[key], kept = true, append(kept, item)
			}
		}
		return kept
	})
}

func arrayReverse(b *Binder, e Expr) *Expr {
	return b.rearrange(e, 1, func(items, _ []value.Value) []value.Value {
		slices.Reverse(items)
		return items
	})
}

func arrayConcat(b *Binder, e Expr) *Expr {
	for _, arg := range e.Args {
		itemType(arg, e.Op, value.Array)
	}
	return b.typedNode(e, b.Unify(e.Op, e.Args), strict(func(env *Env, args []value.Value) (value.Value, error) {
		var items []value.Value
		for _, arg := range args {
			if err := env.create(value.SizeOf(arg.Items())); err != nil {
				return value.Value{}, err
			}
			items = append(items, arg.Items()...)
		}
		return value.NewNested(value.Array, items), nil
	}))
}

// arraySlice includes both bounds. They count from 1, or from the end if they are negative. The place 0 stands for 1, as in Flink.
func arraySlice(b *Binder, e Expr) *Expr {
	for i := 1; i < len(e.Args); i++ {
		e.Args[i] = b.wholeNumber(e.Args[i], e.Op)
	}
	return b.rearrange(e, anyNumber, func(items, args []value.Value) []value.Value {
		count := int64(len(items))
		bounds := [2]int64{1, count}
		for i, arg := range args[1:] {
			if bounds[i] = arg.Int(); bounds[i] < 0 {
				bounds[i] += count + 1
			}
			bounds[i] = cmp.Or(bounds[i], 1)
		}
		if first, last := max(bounds[0], 1), min(bounds[1], count); first <= last {
			return items[first-1 : last]
		}
		return nil
	})
}

// arraySort takes whether the order is ascending, and whether NULL comes first. By default, NULL is the least value.
func arraySort(b *Binder, e Expr) *Expr {
	RequireScalar(elementOf(e.Args[0], e.Op), e.Op)
	for _, arg := range e.Args[1:] {
		require(arg, e.Op, value.Boolean)
	}
	return b.rearrange(e, anyNumber, func(items, args []value.Value) []value.Value {
		isAscending := len(args) < 2 || args[1].IsTrue()
		nullsFirst := len(args) < 3 && isAscending || len(args) == 3 && args[2].IsTrue()
		slices.SortStableFunc(items, func(x, y value.Value) int {
			if hasNull := x.IsNull() || y.IsNull(); hasNull && nullsFirst || !hasNull && isAscending {
				return value.Compare(x, y)
			}
			return value.Compare(y, x)
		})
		return items
	})
}

// arrayExtreme returns a function for the least element with the sign -1, or for the greatest. It ignores NULL.
func arrayExtreme(sign int) func(*Binder, Expr) *Expr {
	return func(b *Binder, e Expr) *Expr {
		t := RequireScalar(elementOf(e.Args[0], e.Op), e.Op).Type
		return b.typedNode(e, t, strict(func(_ *Env, args []value.Value) (found value.Value, _ error) {
			for _, item := range args[0].Items() {
				if !item.IsNull() && (found.IsNull() || sign*value.Compare(item, found) > 0) {
					found = item
				}
			}
			return found, nil
		}))
	}
}

func arrayJoin(b *Binder, e Expr) *Expr {
	RequireScalar(elementOf(e.Args[0], e.Op), e.Op)
	e.Args[0] = b.withItems(e.Args[0], value.Of(value.String))
	for _, arg := range e.Args[1:] {
		require(arg, e.Op, value.String)
	}
	strictArgs := anyNumber
	if e.Op == "ARRAY_TO_STRING" { // for PostgreSQL, a replacement that is NULL is none
		strictArgs = 2
	}
	return b.typedNode(e, value.Of(value.String), strictIn(strictArgs, func(env *Env, args []value.Value) (value.Value, error) {
		var replacement value.Value
		if len(args) > 2 {
			replacement = args[2]
		}
		return env.join(args[0].Items(), args[1].Text(), replacement)
	}))
}

// arrayLength is PostgreSQL's with a dimension, for which an empty array has no length. Without one, it is ksqlDB's.
func arrayLength(b *Binder, e Expr) *Expr {
	itemType(e.Args[0], e.Op, value.Array)
	if len(e.Args) == 1 {
		return alias("CARDINALITY", 1, 1).bind(b, e)
	}
	if dimension := e.Args[1].Value; dimension.Kind() != value.Bigint || dimension.Int() != 1 {
		panic(syntax.Errorf(e.Args[1].At, "an array has one dimension").Try("write 1"))
	}
	return b.strictNode(e, value.Bigint, func(_ *Env, args []value.Value) (value.Value, error) {
		if count := len(args[0].Items()); count > 0 {
			return value.NewBigint(int64(count)), nil
		}
		return value.Value{}, nil
	})
}

func soleElement(b *Binder, e Expr) *Expr {
	return b.typedNode(e, itemType(e.Args[0], e.Op, value.Array), strict(func(_ *Env, args []value.Value) (value.Value, error) {
		switch items := args[0].Items(); len(items) {
		case 0:
			return value.Value{}, nil
		case 1:
			return items[0], nil
		}
		return value.Value{}, errors.New("the array has more than one element; for the first, write [1] after it")
	}))
}
