package expr

import (
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// An aggregate is an Expr whose two arguments are its input and its filter. It cannot be evaluated. A plan feeds it the rows of
// a group, and replaces it with a column for its result. Some calls are expressions over several of them; see aggregate_calls.go.

var aggregates = slices.Concat(plainAggregates, pickingAggregates, listAggregates, percentileAggregates, varianceAggregates,
	booleanAggregates, pairAggregates)

const distinct = "DISTINCT"

// IsAggregate reports whether the expression itself is an aggregate.
func (e *Expr) IsAggregate() bool {
	return e.gathering != nil || slices.Contains(plainAggregates, e.Op)
}

// IsDistinct reports whether an aggregate counts the different values.
func (e *Expr) IsDistinct() bool { return e.Detail == distinct }

// IsAggregateName reports whether a function is an aggregate.
func IsAggregateName(name string) bool { return slices.Contains(aggregates, name) }

func (b *Binder) aggregate(e *syntax.Expr) *Expr {
	a := b.OverAggregate(e)
	a.Has(func(part *Expr) bool {
		for i := 0; part.IsAggregate() && i < len(part.Args); i++ {
			RejectAggregates(part.Args[i], "another aggregate", "compute the inner one in a subquery")
		}
		return false
	})
	return a
}

// OverAggregate binds a call that is not that of a group. Its arguments can have those. The result is an aggregate, or an expression
// over several.
func (b *Binder) OverAggregate(e *syntax.Expr) *Expr {
	if b.Postgres != nil {
		return b.aggregateAsPostgres(e)
	}
	return b.ownAggregate(e)
}

func (b *Binder) ownAggregate(e *syntax.Expr) *Expr {
	if !slices.Contains(plainAggregates, e.Name) {
		return b.everydayAggregate(e)
	}
	rejectAggregateOrder(e)
	if e.Name != "COUNT" {
		rejectAggregateDistinct(e)
	}
	always := newConstant(value.NewBoolean(true), boolean, e.Span)
	a := Expr{Op: e.Name, Args: []*Expr{always, always}, At: e.Span}
	switch {
	case e.IsStar && e.Name == "COUNT" && e.Names == nil:
	case len(e.Args) != 1:
		panic(syntax.Errorf(e.Span, "%s takes one argument", e.Name).Try("write COUNT(*) or %s(column)", e.Name))
	default:
		a.Args[0] = b.Bind(e.Args[0])
	}
	if e.Filter != nil {
		a.Args[1] = b.Condition(e.Filter, "FILTER")
	}
	switch input := a.Args[0]; e.Name {
	case "COUNT":
		if a.Type = value.Of(value.Bigint); e.IsDistinct {
			a.Detail, a.Args[0] = distinct, RequireScalar(b.keyOfRowValue(input), "COUNT(DISTINCT …)")
		}
	case "SUM":
		a.Type = sumType(require(input, e.Name, numbers...).Type)
	case "AVG":
		a.Type = value.Of(max(require(input, e.Name, numbers...).Type.Kind, value.Decimal))
		if input.Type.IsFloat { // its sum has 64 bits
			a.Args[0], a.Type = b.cast("CAST", input, a.Type, input.At), value.Float
		}
	default:
		a.Type = b.Ordered(input, e.Name).Type
	}
	return b.node(a)
}

// NewAggregate returns COUNT, SUM, MIN or MAX of an input that such an aggregate has accepted.
func NewAggregate(op string, input, filter *Expr) *Expr {
	a := &Expr{Op: op, Args: []*Expr{input, filter}, At: input.At, Type: input.Type}
	switch op {
	case "COUNT":
		a.Type = value.Of(value.Bigint)
	case "SUM":
		a.Type = sumType(input.Type)
	}
	return a
}

// WithArgs returns an aggregate with other arguments.
func (e *Expr) WithArgs(args []*Expr) *Expr {
	changed := *e
	changed.Args = args
	return &changed
}

// HasOrder reports whether an aggregate depends on the order of its rows.
func (e *Expr) HasOrder() bool { return len(e.Args) > 2 }

func sumType(input value.Type) value.Type {
	const usualDigits = 38
	if input.Precision > 0 && input.Precision <= usualDigits {
		return value.Type{Kind: value.Decimal, Precision: usualDigits, Scale: input.Scale}
	}
	return widerNumber(input, value.Of(value.Bigint))
}

// RejectAggregates fails if an expression, which may be nil, has one.
func RejectAggregates(e *Expr, place, remedy string) {
	e.Has(func(part *Expr) bool {
		if IsAggregateName(part.Op) && part.Has((*Expr).IsAggregate) {
			panic(syntax.Errorf(part.At, "%s cannot be used in %s", part.Op, place).Try("%s", remedy).WithCode(syntax.GroupingError))
		}
		return false
	})
}

func (e *Expr) aggregateText(args []string) string {
	switch {
	case e.gathering != nil:
		args[0] = e.gatheringText(args)
	case e.IsDistinct():
		args[0] = distinct + " " + args[0]
	case e.Op == "COUNT" && e.Args[0].Value.IsTrue():
		args[0] = "*"
	}
	if e.Args[1].Value.IsTrue() {
		return e.Op + "(" + args[0] + ")"
	}
	return e.Op + "(" + args[0] + ") FILTER (WHERE " + args[1] + ")"
}

// Input returns what an aggregate takes of a row. That is NULL if it takes nothing.
func (e *Expr) Input(env *Env) (value.Value, error) {
	if passes, err := e.Args[1].Holds(env); !passes {
		return value.Value{}, err
	}
	if e.gathering != nil {
		return e.itemOfRow(env)
	}
	return e.Args[0].Eval(env)
}

// State is what an aggregate keeps for one group. The zero value is that of no rows.
type State struct {
	count int64
	value value.Value      // the sum, the least or the greatest
	seen  map[string]int64 // distinct values with 0, or collected items with their counts
}

// StateSize is the size of an empty State, and seenSize what a distinct value needs beside its encoding.
const StateSize, seenSize = 48, 56

const emptyMapSize = 250

// Size estimates the bytes of a state that collects no values.
func (s *State) Size() int { return StateSize + s.value.Size() }

// CountsRows reports whether an aggregate is COUNT(*) without a filter.
func (e *Expr) CountsRows() bool {
	return e.Op == "COUNT" && !e.IsDistinct() && e.Args[0].Value.IsTrue() && e.Args[1].Value.IsTrue()
}

// Add takes an input. It returns by how many bytes the state has grown.
func (e *Expr) Add(s *State, input value.Value) (grown int, err error) {
	switch {
	case input.IsNull():
		return 0, nil
	case e.IsDistinct():
		var buffer [64]byte
		return s.see(value.AppendKey(buffer[:0], input)), nil
	case e.Collects():
		return e.Collect(s, input.Text(), 1), nil
	}
	s.count++
	return e.combine(s, input)
}

func (s *State) see(key []byte) (grown int) {
	if _, isSeen := s.seen[string(key)]; isSeen {
		return 0
	}
	if s.seen == nil {
		s.seen, grown = map[string]int64{}, emptyMapSize
	}
	s.seen[string(key)] = 0
	return grown + len(key) + seenSize
}

func (e *Expr) combine(s *State, v value.Value) (grown int, err error) {
	if e.Op == "COUNT" || v.IsNull() {
		return 0, nil
	}
	before := s.value
	switch {
	case before.IsNull():
		s.value = v
	case e.Op == "MIN" && value.Compare(v, before) < 0, e.Op == "MAX" && value.Compare(v, before) > 0:
		s.value = v
	case e.Op == "MIN" || e.Op == "MAX":
	case e.gathering != nil:
		if isGreater := value.Compare(v, before) > 0; isGreater == e.TakesGreatest() {
			s.value = v
		}
	case e.Type.IsFloat && e.Op == "SUM":
		s.value = value.NewDouble(before.Float() + v.Float()).AsFloat()
	case v.Kind() == value.Double:
		s.value, err = finite(before.Float()+v.Float(), before, v)
	default:
		s.value, err = value.Add(before, v)
	}
	if err != nil {
		s.value = before
		_, err = e.failed(err)
	}
	return s.value.Size() - before.Size(), err
}

// Merge adds the rows of another state.
func (e *Expr) Merge(s, other *State) (grown int, err error) {
	if e.Collects() {
		return e.mergeItems(s, other), nil
	}
	for key := range other.seen {
		grown += s.see([]byte(key))
	}
	s.count += other.count
	more, err := e.combine(s, other.value)
	return grown + more, err
}

// Result returns the aggregate's value. It does not depend on the order of the rows, except for sums of doubles.
func (e *Expr) Result(s *State) (result value.Value, err error) {
	switch {
	case e.Op == "COUNT":
		return value.NewBigint(s.count + int64(len(s.seen))), nil
	case e.gathering != nil:
		return e.gathered(s)
	case s.value.IsNull():
		return value.Value{}, nil
	case e.keepsScale:
		return plain(s.value), nil
	case e.Op == "MIN" || e.Op == "MAX":
		return s.value.Canonical(e.Type), nil
	case e.Op == "SUM" && e.Type.IsFloat:
		return s.value.AsFloat(), nil
	case e.Type.IsFloat:
		return value.NewDouble(s.value.Float() / float64(s.count)).AsFloat(), nil
	case e.Op == "SUM" && e.Type.Kind == value.Double:
		return value.NewDouble(s.value.Float()), nil
	case e.Op == "SUM":
		result, err = asKind(s.value.AsDecimal(), e.Type.Kind, nil)
	case e.Type.Kind == value.Double:
		return value.NewDouble(s.value.Float() / float64(s.count)), nil
	default:
		result, err = value.Divide(s.value, value.NewBigint(s.count))
	}
	if err != nil {
		return e.failed(err)
	}
	return result, nil
}

// Store returns the state as one value, for a store. Continuous queries keep this form, so it never changes.
func (s *State) Store() value.Value {
	items := []value.Value{value.NewBigint(s.count), s.value}
	for _, key := range slices.Sorted(maps.Keys(s.seen)) {
		item := value.NewBytes(key)
		if count := s.seen[key]; count > 0 {
			item = value.NewNested(value.Array, []value.Value{item, value.NewBigint(count)})
		}
		items = append(items, item)
	}
	return value.NewNested(value.Array, items)
}

// LoadState is the reverse of Store.
func LoadState(stored value.Value) (s State, err error) {
	if stored.Kind() != value.Array || len(stored.Items()) < 2 {
		return s, value.ErrCorrupt
	}
	items := stored.Items()
	s.count, s.value = items[0].Int(), items[1]
	for _, key := range items[2:] {
		switch {
		case key.Kind() != value.Array:
			s.see([]byte(key.Text()))
		case len(key.Items()) != 2:
			return s, value.ErrCorrupt
		case s.seen == nil:
			s.seen = make(map[string]int64, len(items))
			fallthrough
		default:
			s.seen[key.Items()[0].Text()] = key.Items()[1].Int()
		}
	}
	return s, nil
}
