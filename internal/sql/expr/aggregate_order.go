package expr

// Rows reach an aggregate in any order, and its partial states merge in any order. So one that depends on an order takes each value as
// an item: BYTES that begin with the value's place in that order. FIRST_VALUE is then the least item, and a list has its items sorted.
// Stores have items, so their encoding never changes:
//
//	the keys as value.AppendOrdered writes them, the value as value.Append does, and the length of the keys in four bytes

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const itemTrailerSize = 4

// Direction says how a key of an order sorts.
type Direction struct{ IsDescending, NullsFirst bool }

// Ascending is the direction of a key for which ORDER BY names none.
var Ascending = Direction{NullsFirst: true}

func (d Direction) String() (text string) {
	if d.IsDescending {
		text = " DESC"
	}
	switch {
	case d.IsDescending && d.NullsFirst:
		text += " NULLS FIRST"
	case !d.IsDescending && !d.NullsFirst:
		text += " NULLS LAST"
	}
	return text
}

// gathering describes an aggregate that takes items. The keys of its order are its arguments after the filter.
type gathering struct {
	directions []Direction
	// isByValue means that the value is its own and only key, so equal values are one item.
	isByValue  bool
	collects   bool // it keeps all items, instead of picking one
	keepsNulls bool
	nulls      string // the word with which the call has chosen that, if any
	separator  string
	limit      ValueLimit
}

// Picks reports whether an aggregate keeps its least or its greatest item.
func (e *Expr) Picks() bool { return e.gathering != nil && !e.gathering.collects }

// TakesGreatest reports whether an aggregate keeps its greatest input.
func (e *Expr) TakesGreatest() bool { return e.Op == "MAX" || e.Op == LastValue }

// NeedsRowOrder reports whether an aggregate's result depends on the order of the rows that tie in its own ORDER BY, if it has one.
func (e *Expr) NeedsRowOrder() bool { return e.gathering != nil && !e.gathering.isByValue }

// ThenBy adds a key to the order of an aggregate that NeedsRowOrder. It changes the expression, so it is only for planning.
func (e *Expr) ThenBy(key *Expr, d Direction) {
	g := *e.gathering
	g.directions = append(slices.Clip(g.directions), d)
	e.gathering, e.Args, e.size = &g, append(slices.Clip(e.Args), key), e.size+key.size
}

// NewOrderKey returns an expression for BYTES that have the order of some keys.
func NewOrderKey(keys []*Expr, directions []Direction) *Expr {
	e := &Expr{Op: "ORDER_KEY", Args: keys, Type: value.Of(value.Bytes), Detail: fmt.Sprintf("%q", directions), size: 1}
	for _, key := range keys {
		e.size += key.size
	}
	e.eval = func(e *Expr, env *Env) (value.Value, error) {
		b, err := appendOrderKeys(nil, e.Args, directions, env)
		return value.NewBytes(string(b)), err
	}
	return e
}

func appendOrderKeys(b []byte, keys []*Expr, directions []Direction, env *Env) ([]byte, error) {
	for i, key := range keys {
		v, err := key.Eval(env)
		if err != nil {
			return nil, err
		}
		b = value.AppendOrdered(b, v, key.Type.Kind, directions[i].IsDescending, directions[i].NullsFirst)
	}
	return b, nil
}

func (b *Binder) pickingAggregate(e *syntax.Expr) *Expr {
	requireAggregateForm(e, len(e.Args) == 1, "(column)")
	rejectAggregateDistinct(e)
	input := b.Bind(e.Args[0])
	return b.gatheringAggregate(e, input, input.Type, gathering{keepsNulls: e.Word == syntax.RespectNulls, nulls: e.Word})
}

// gatheringAggregate completes one with the filter and the order of its call.
func (b *Binder) gatheringAggregate(e *syntax.Expr, input *Expr, result value.Type, g gathering) *Expr {
	a := Expr{Op: e.Name, Args: []*Expr{input, b.aggregateFilter(e)}, Type: result, At: e.Span, gathering: &g}
	for _, o := range e.OrderBy {
		key := b.Ordered(b.Bind(o.Expr), "ORDER BY")
		switch {
		case g.isByValue && (len(e.OrderBy) > 1 || !key.Equal(input)):
			panic(syntax.Errorf(key.At, "with DISTINCT, %s can be ordered only by its own value", e.Name).
				Try("order it by %s, or remove the repeats in a subquery", input.brief()))
		case key.Op == Constant:
			panic(syntax.Errorf(key.At, "a constant in the ORDER BY of %s has no effect", e.Name).Try("write a column, not its position"))
		case !g.isByValue:
			a.Args = append(a.Args, key)
		}
		g.directions = append(g.directions, Direction{o.IsDescending, o.NullsFirst})
	}
	if g.isByValue && g.directions == nil {
		g.directions = []Direction{Ascending}
	}
	a.Detail = fmt.Sprintf("%q %t %t %q", g.directions, g.isByValue, g.keepsNulls, g.separator)
	return b.node(a)
}

// gatheringText returns what stands between the parentheses of a call. It has all that the state depends on.
func (e *Expr) gatheringText(args []string) string {
	g, text, keys := e.gathering, args[0], slices.Clone(args[2:])
	if e.Op == distributionAggregate {
		return text
	}
	if g.isByValue {
		text, keys = distinct+" "+text, []string{text}
	}
	if g.collects && e.Op != arrayAggregate {
		text += ", " + value.QuoteText(g.separator)
	}
	for i, d := range g.directions {
		keys[i] += d.String()
	}
	if len(keys) > 0 {
		text += " ORDER BY " + strings.Join(keys, ", ")
	}
	switch {
	case e.Picks() && g.keepsNulls:
		text += " RESPECT NULLS"
	case e.Op == arrayAggregate && !g.keepsNulls:
		text += " IGNORE NULLS"
	}
	return text
}

// itemOfRow returns NULL if the aggregate skips the row's value.
func (e *Expr) itemOfRow(env *Env) (value.Value, error) {
	g, input := e.gathering, e.Args[0]
	v, err := input.Eval(env)
	if err != nil || v.IsNull() && !g.keepsNulls {
		return value.Value{}, err
	}
	var buffer [96]byte
	b := buffer[:0]
	if g.isByValue {
		v = v.Canonical(input.Type)
		b = value.AppendOrdered(b, v, input.Type.Kind, g.directions[0].IsDescending, g.directions[0].NullsFirst)
	} else if b, err = appendOrderKeys(b, e.Args[2:], g.directions, env); err != nil {
		return value.Value{}, err
	}
	keyBytes := len(b)
	b = value.Append(b, v.Copied(nil)) // whether a value has its JSON depends on the rest of the statement
	b = binary.BigEndian.AppendUint32(b, uint32(keyBytes))
	if err := env.create(len(b)); err != nil {
		return e.failed(err)
	}
	return value.NewBytes(string(b)), nil
}

// encodingInItem returns that of the value. It is empty for a corrupt item.
func encodingInItem(item string) string {
	end := len(item) - itemTrailerSize
	if end < 0 {
		return ""
	}
	start := binary.BigEndian.Uint32([]byte(item[end:]))
	return item[min(int64(start), int64(end)):end]
}

func valueInItem(item string) (value.Value, error) {
	v, _, err := value.Decode([]byte(encodingInItem(item)))
	return v, err
}

// gathered returns the result of an aggregate that takes items.
func (e *Expr) gathered(s *State) (value.Value, error) {
	switch {
	case e.Collects():
		return e.collected(s)
	case s.value.IsNull():
		return value.Value{}, nil
	}
	return valueInItem(s.value.Text())
}
