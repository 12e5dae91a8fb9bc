package plan

import (
	"fmt"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// The functions with OVER that are no aggregates, apart from ROW_NUMBER.
const (
	Lag         = "LAG"
	Lead        = "LEAD"
	RankName    = "RANK"
	DenseRank   = "DENSE_RANK"
	Ntile       = "NTILE"
	PercentRank = "PERCENT_RANK"
	CumeDist    = "CUME_DIST"
)

// maxOvers limits the different partitions and orders of one SELECT, and maxFunctions the calls for each.
const maxOvers, maxFunctions = 8, 100

// Over has the functions of a query that share a partition and an order. They see the rows after HAVING.
type Over struct {
	At          syntax.Span
	PartitionBy []*expr.Expr
	OrderBy     []SortKey
	Functions   []*Function
}

// Function is a call with OVER.
type Function struct {
	Name   string
	Column *expr.Expr // has its result
	// Args are those of the Aggregate, or else the value and the default of LAG or LEAD.
	Args      []*expr.Expr
	Aggregate *expr.Expr // may be nil
	Offset    int64      // of LAG and LEAD; for NTILE, the number of parts
	Frame
}

// Frame says which rows an aggregate has. They end at the current row, or with IsRange at the last that ties with it.
type Frame struct {
	IsRange, IsWhole, IsUnbounded bool
	Rows                          int64 // before the current one
	// Only a one-off query can end a frame elsewhere. Its Rows and RowsAfter can be negative.
	RowsAfter int64
	IsEndless bool
	// From is the first value of a range's order, or nil if the range has no offset. Span is that offset if it is an interval.
	From *expr.Expr
	Span time.Duration
}

func (f Frame) String() string {
	switch {
	case f.IsEndless:
		return f.start() + " to UNBOUNDED FOLLOWING"
	case f.RowsAfter < 0:
		return fmt.Sprintf("%s to %d PRECEDING", f.start(), -f.RowsAfter)
	case f.RowsAfter > 0:
		return fmt.Sprintf("%s to %d FOLLOWING", f.start(), f.RowsAfter)
	}
	return f.start()
}

func (f Frame) start() string {
	kind := map[bool]string{false: "ROWS", true: "RANGE"}[f.IsRange]
	switch {
	case f.IsWhole:
		return "all rows"
	case f.IsUnbounded:
		return kind + " UNBOUNDED PRECEDING"
	case f.From != nil:
		return "RANGE from " + f.From.String()
	case f.IsRange:
		return "RANGE CURRENT ROW"
	case f.Rows < 0:
		return fmt.Sprintf("ROWS %d FOLLOWING", -f.Rows)
	}
	return fmt.Sprintf("ROWS %d PRECEDING", f.Rows)
}

func (f *Function) String() string {
	switch {
	case f.Aggregate != nil:
		return fmt.Sprintf("%s over %s", f.Aggregate, f.Frame)
	case f.Name == Ntile:
		return fmt.Sprintf("%s(%d)", f.Name, f.Offset)
	case f.Args == nil:
		return f.Name + "()"
	}
	return fmt.Sprintf("%s(%s, %d, %s)", f.Name, f.Args[0], f.Offset, f.Args[1])
}

// AppendInputs appends the two values that a function takes of a row: its input, and then its default or the start of its range.
func (f *Function) AppendInputs(inputs []value.Value, env *expr.Env) (_ []value.Value, err error) {
	var input, from value.Value
	if f.Aggregate == nil && f.Args != nil {
		return expr.EvalAll(inputs, f.Args, env)
	}
	if f.Aggregate != nil {
		input, err = f.Aggregate.Input(env)
	}
	if f.From != nil && err == nil {
		from, err = f.From.Eval(env)
	}
	return append(inputs, input, from), err
}

func needsOver(name string) bool {
	return slices.Contains([]string{Lag, Lead, RankName, DenseRank, Ntile, PercentRank, CumeDist}, name)
}

func (b *binder) overFunction(e *syntax.Expr) *expr.Expr {
	switch {
	case e.Over == nil:
		panic(syntax.Errorf(e.Span, "%s needs OVER", e.Name).Try("add OVER (PARTITION BY a ORDER BY b)"))
	case !b.allowsRanks || len(b.pending) > 0:
		panic(misplacedOver(e.Span, "OVER", "here"))
	}
	b.allowsRanks = false
	defer func() { b.allowsRanks = true }()
	o, f := b.overOf(e), &Function{Name: e.Name}
	switch {
	case expr.IsCollectingName(e.Name):
		panic(syntax.Errorf(e.Span, "%s is not supported with OVER", e.Name).Try("compute it with GROUP BY in a subquery, and join that"))
	case expr.IsAggregateName(e.Name):
		return b.overAggregate(e, o)
	case !needsOver(e.Name):
		panic(syntax.Errorf(e.Span, "%s is not supported with OVER", e.Name).
			Try("the functions are COUNT, SUM, AVG, MIN, MAX, LAG, LEAD, ROW_NUMBER, RANK, FIRST_VALUE, STDDEV and their like"))
	case e.IsStar || e.IsDistinct || e.Filter != nil || e.OrderBy != nil:
		panic(syntax.Errorf(e.Span, "%s is no aggregate", e.Name).Try("remove *, DISTINCT, FILTER and ORDER BY"))
	case e.Name == Lag || e.Name == Lead:
		b.bindNeighbor(e, f)
	case e.Name == Ntile:
		b.bindNtile(e, f)
	case e.Args != nil:
		panic(syntax.Errorf(e.Span, "%s takes no arguments", e.Name).Try("remove them"))
	case e.Name == PercentRank || e.Name == CumeDist:
		b.requireOneOff(e.Span, e.Name)
		f.Column = b.NewColumn(f.String(), value.Of(value.Double), e.Span)
	default:
		f.Column = b.NewColumn(f.String(), value.Of(value.Bigint), e.Span)
	}
	return o.add(f)
}

// add returns the function's column.
func (o *Over) add(f *Function) *expr.Expr {
	if len(o.Functions) == maxFunctions {
		panic(syntax.Errorf(f.Column.At, "a window has at most %d functions", maxFunctions).Try("use fewer"))
	}
	o.Functions = append(o.Functions, f)
	return f.Column
}

// overAggregate adds a function for each aggregate that a call is made of.
func (b *binder) overAggregate(e *syntax.Expr, o *Over) *expr.Expr {
	if e.OrderBy != nil {
		panic(syntax.Errorf(e.Span, "with OVER, %s takes no order of its own", e.Name).Try("put the order in the window"))
	}
	call, frame := b.exprs.OverAggregate(e), b.bindFrame(e.Over, o)
	return call.Rewrite(func(part *expr.Expr) *expr.Expr {
		if !part.IsAggregate() {
			return nil
		}
		f := &Function{Name: part.Op, Args: part.Args, Aggregate: part, Frame: frame}
		f.Column = b.NewColumn(f.String(), part.Type, e.Span, part)
		return o.add(f)
	})
}

// overOf returns the Over with the partition and the order of a call.
func (b *binder) overOf(e *syntax.Expr) *Over {
	o := &Over{At: e.Span}
	o.PartitionBy, o.OrderBy = b.partitionAndOrder(e.Span, e.Over.PartitionBy, e.Over.OrderBy)
	for _, other := range b.Overs {
		if slices.EqualFunc(o.PartitionBy, other.PartitionBy, (*expr.Expr).Equal) && slices.EqualFunc(o.OrderBy, other.OrderBy, SortKey.equal) {
			return other
		}
	}
	if len(b.Overs) == maxOvers {
		panic(syntax.Errorf(e.Span, "a SELECT has at most %d different partitions and orders", maxOvers).Try("use fewer"))
	}
	b.Overs = append(b.Overs, o)
	return o
}

func (b *binder) partitionAndOrder(at syntax.Span, partitionBy []*syntax.Expr, orderBy []syntax.Order) (partition []*expr.Expr, order []SortKey) {
	if len(partitionBy)+len(orderBy) > maxKeys {
		panic(syntax.Errorf(at, "PARTITION BY and ORDER BY have more than %d entries", maxKeys).Try("use fewer"))
	}
	for _, written := range partitionBy {
		partition = append(partition, expr.RequireScalar(b.exprs.Bind(written), "PARTITION BY"))
	}
	for _, o := range orderBy {
		key := b.exprs.Ordered(b.exprs.Bind(o.Expr), "ORDER BY")
		order = append(order, SortKey{key, o.IsDescending, o.NullsFirst})
	}
	return partition, order
}

// bindNeighbor takes LAG or LEAD.
func (b *binder) bindNeighbor(e *syntax.Expr, f *Function) {
	if len(e.Args) < 1 || len(e.Args) > 3 {
		panic(syntax.Errorf(e.Span, "%s takes a value, and then may take an offset and a default", e.Name).Try("see the reference of SQL"))
	}
	f.Offset, f.Args = 1, []*expr.Expr{b.exprs.Bind(e.Args[0]), expr.NewConstant(value.Value{}, value.Type{})}
	if len(e.Args) > 1 {
		f.Offset = b.numberOfRows(e.Args[1])
	}
	if len(e.Args) > 2 {
		f.Args[1] = b.exprs.Bind(e.Args[2])
	}
	t := b.exprs.Unify(e.Name, f.Args)
	f.Column = b.NewColumn(f.String(), t, e.Span, f.Args...)
}

func (b *binder) bindNtile(e *syntax.Expr, f *Function) {
	b.requireOneOff(e.Span, e.Name)
	if len(e.Args) != 1 || e.Args[0].Value.Kind() != value.Bigint || e.Args[0].Value.Int() < 1 {
		panic(syntax.Errorf(e.Span, "NTILE takes the number of parts").Try("write a whole number above 0"))
	}
	f.Offset = e.Args[0].Value.Int()
	f.Column = b.NewColumn(f.String(), b.smallInteger(), e.Span)
}

func (b *binder) numberOfRows(e *syntax.Expr) int64 {
	const most = 1_000_000_000
	e = b.exprs.AsLiteral(e, value.Int4, value.NewBigint(0))
	if n := e.Value.Int(); e.Kind == syntax.Literal && e.Value.Kind() == value.Bigint && n >= 0 && n <= most {
		return n
	}
	panic(syntax.Errorf(e.Span, "this is no number of rows").Try("write a whole number from 0 to %d", most))
}

func (b *binder) bindFrame(over *syntax.Over, o *Over) Frame {
	written := over.Frame
	if written == nil {
		return Frame{IsRange: true, IsUnbounded: true}
	}
	f := Frame{IsRange: written.IsRange, IsWhole: written.IsWhole, IsUnbounded: written.IsUnbounded}
	switch offset := written.Preceding; {
	case offset == nil:
	case !f.IsRange:
		f.Rows = b.numberOfRows(offset)
	case len(o.OrderBy) != 1:
		panic(syntax.Errorf(written.Span, "RANGE with an offset needs one entry in ORDER BY").Try("order by the time or the number alone"))
	default:
		f.From, f.Span = b.rangeStart(over.OrderBy[0], o.OrderBy[0].Expr.Type.Kind, offset), offset.Duration
	}
	if written.StartsAfter || written.IsEndless || written.End != nil {
		b.bindFrameEnd(written, &f)
	}
	return f
}

func (b *binder) bindFrameEnd(written *syntax.Frame, f *Frame) {
	b.requireOneOff(written.Span, "a frame that does not end at CURRENT ROW")
	if f.IsEndless = written.IsEndless; written.End != nil {
		f.RowsAfter = b.numberOfRows(written.End)
	}
	if written.StartsAfter {
		f.Rows = -f.Rows
	}
	if written.EndsBefore {
		f.RowsAfter = -f.RowsAfter
	}
	if !f.IsUnbounded && !f.IsEndless && -f.Rows > f.RowsAfter {
		panic(syntax.Errorf(written.Span, "the frame ends before it begins").Try("write its earlier bound first"))
	}
}

func (b *binder) rangeStart(order syntax.Order, kind value.Kind, offset *syntax.Expr) *expr.Expr {
	isNumber := offset.Kind == syntax.Literal && offset.Value.Kind().IsNumber() && kind.IsNumber()
	isInterval := offset.Kind == syntax.Interval && offset.Months == 0 && offset.Duration >= 0 && kind.IsTime() && kind != value.Time
	if !isNumber && !isInterval {
		panic(syntax.Errorf(offset.Span, "the offset of RANGE does not fit its order").
			Try("use an interval of up to days or weeks for a date or a timestamp, and a number for a number"))
	}
	operator := map[bool]string{false: "-", true: "+"}[order.IsDescending]
	from := b.exprs.Bind(&syntax.Expr{Span: offset.Span, Kind: syntax.Call, Name: operator, Args: []*syntax.Expr{order.Expr, offset}})
	if isInterval && from.Type.Kind != kind {
		panic(syntax.Errorf(offset.Span, "the offset of RANGE does not fit its order").Try("use whole days for a date"))
	}
	return from
}

func misplacedOver(at syntax.Span, what, place string) *syntax.Error {
	return syntax.Errorf(at, "%s cannot be used %s", what, place).Try("use it after SELECT or QUALIFY, or in a subquery")
}

func (b *binder) isOverFunction(e *expr.Expr) bool {
	return slices.ContainsFunc(b.Overs, func(o *Over) bool {
		return slices.ContainsFunc(o.Functions, func(f *Function) bool { return f.Column.Equal(e) })
	})
}

// expressions returns the places of all that an Over computes.
func (o *Over) expressions() (all []**expr.Expr) {
	all = placesOf(o.PartitionBy, o.OrderBy)
	for _, f := range o.Functions {
		all = append(all, placesOf(f.Args, nil)...)
		if f.From != nil {
			all = append(all, &f.From)
		}
	}
	return all
}

func placesOf(list []*expr.Expr, order []SortKey) (all []**expr.Expr) {
	for i := range list {
		all = append(all, &list[i])
	}
	for i := range order {
		all = append(all, &order[i].Expr)
	}
	return all
}
