package plan

// With grouping sets, each row is repeated for each set. The number of the set is a further key, and the keys that it lacks are NULL.
// So the input is read once, and all that follows the grouping sees the groups of all sets.

import (
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const groupingFunction = "GROUPING"

// addSetKey takes the place that each entry of GROUP BY has among the keys.
func (b *binder) addSetKey(places []int) {
	s, g, number := b.Syntax, b.Grouping, value.Of(value.Bigint)
	if s.Sets == nil {
		return
	}
	b.requireOneOff(s.Span, "GROUP BY with ROLLUP, CUBE or GROUPING SETS")
	if b.Window != nil {
		panic(syntax.Errorf(s.Span, "grouping sets cannot follow a window").Try("put the window into a subquery"))
	}
	var numbers []value.Value
	for i, entries := range s.Sets {
		var set []int
		for _, entry := range entries {
			set = append(set, places[entry])
		}
		if b.sets, numbers = append(b.sets, set), append(numbers, value.NewBigint(int64(i+1))); set == nil {
			g.Totals = append(g.Totals, int64(i+1))
		}
	}
	all := expr.NewConstant(value.NewNested(value.Array, numbers), value.Type{Kind: value.Array, Item: &number})
	u := &Unnest{Of: all, Position: b.NewColumn("_set", number, s.Span)}
	b.Repeats, g.Keys = append(b.Repeats, u), append(g.Keys, u.Position)
}

// blankKeys makes each key NULL for the sets that lack it. The expressions on the groups must have been lifted.
func (b *binder) blankKeys() {
	g, sets := b.Grouping, b.sets
	for i := 0; sets != nil && i < len(g.Keys)-1; i++ {
		key, set := g.Keys[i], g.Keys[len(g.Keys)-1]
		eval := func(e *expr.Expr, env *expr.Env) (value.Value, error) {
			if number, err := e.Args[1].Eval(env); err != nil || !slices.Contains(sets[number.Int()-1], i) {
				return value.Value{}, err
			}
			return e.Args[0].Eval(env)
		}
		g.Keys[i] = expr.NewOperation("IN_SET", "", key.Type, key.At, []*expr.Expr{key, set}, eval)
	}
}

// groupingCall binds GROUPING(…), which gets its value only in liftGroupingCall.
func (b *binder) groupingCall(e *syntax.Expr) *expr.Expr {
	const mostArguments = 31
	b.requireOneOff(e.Span, groupingFunction)
	if !b.isPastWhere || b.Syntax.GroupBy == nil || len(e.Args) == 0 || len(e.Args) > mostArguments {
		panic(misusedGrouping(e.Span))
	}
	var args []*expr.Expr
	for _, arg := range e.Args {
		args = append(args, b.exprs.Bind(arg))
	}
	return expr.NewOperation(groupingFunction, "", b.smallInteger(), e.Span, args, func(*expr.Expr, *expr.Env) (value.Value, error) {
		return value.Value{}, misusedGrouping(e.Span)
	})
}

func misusedGrouping(at syntax.Span) *syntax.Error {
	return syntax.Errorf(at, "GROUPING takes 1 to 31 entries of GROUP BY, and tells of a group").Try("use it where an aggregate can be")
}

// liftGroupingCall returns a number with a bit for each argument, which is 1 if the group's set lacks that key.
func (b *binder) liftGroupingCall(call *expr.Expr) *expr.Expr {
	g, bits := b.Grouping, make([]int64, len(b.sets))
	for _, arg := range call.Args {
		key := slices.IndexFunc(g.Keys, arg.Equal)
		if key < 0 {
			panic(misusedGrouping(arg.At))
		}
		for i, set := range b.sets {
			if bits[i] *= 2; !slices.Contains(set, key) {
				bits[i]++
			}
		}
	}
	if b.sets == nil {
		return expr.NewConstant(value.NewBigint(0), call.Type)
	}
	set := expr.NewColumn("_set", g.KeySlots[len(g.Keys)-1], call.Type, call.At)
	eval := func(e *expr.Expr, env *expr.Env) (value.Value, error) {
		number, err := e.Args[0].Eval(env)
		return value.NewBigint(bits[number.Int()-1]), err
	}
	return expr.NewOperation("OF_SET", fmt.Sprint(bits), call.Type, call.At, []*expr.Expr{set}, eval)
}
