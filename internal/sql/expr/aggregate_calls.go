package expr

// The executors know COUNT, SUM, AVG, MIN and MAX, and only two further things: an aggregate that picks one value by an order, and one
// that collects values. All other calls are ordinary expressions over these. So a variance works wherever SUM does, and the percentiles
// of one column share their state.

import (
	"slices"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// The aggregates that pick a value.
const (
	FirstValue = "FIRST_VALUE"
	LastValue  = "LAST_VALUE"
)

const arrayAggregate = "ARRAY_AGG"

var (
	plainAggregates      = []string{"COUNT", "SUM", "AVG", "MIN", "MAX"}
	pickingAggregates    = []string{FirstValue, LastValue}
	listAggregates       = []string{arrayAggregate, "LISTAGG", "STRING_AGG", "JSON_AGG", "JSONB_AGG"}
	percentileAggregates = []string{"PERCENTILE", "PERCENTILE_CONT", discretePercentile, "MEDIAN", modeAggregate}
	varianceAggregates   = []string{"VAR_POP", "VAR_SAMP", "VARIANCE", "STDDEV_POP", "STDDEV_SAMP", "STDDEV"}
	booleanAggregates    = []string{"BOOL_AND", "BOOL_OR", "EVERY"}
)

// IsPickingName reports whether a function is an aggregate that picks one value by an order.
func IsPickingName(name string) bool { return slices.Contains(pickingAggregates, name) }

// IsCollectingName reports whether a function is an aggregate that needs all values for its result.
func IsCollectingName(name string) bool {
	return slices.Contains(listAggregates, name) || slices.Contains(percentileAggregates, name)
}

// everydayAggregate binds one that is not among the plainAggregates.
func (b *Binder) everydayAggregate(e *syntax.Expr) *Expr {
	switch {
	case e.Name == "JSON_AGG" || e.Name == "JSONB_AGG": // an ARRAY is what the sample makes of JSON's arrays too
		renamed := *e
		renamed.Name = arrayAggregate
		return b.listAggregate(&renamed)
	case e.Name == modeAggregate:
		return b.mode(e)
	case slices.Contains(pairAggregates, e.Name):
		return b.pairAggregate(e)
	case IsPickingName(e.Name):
		return b.pickingAggregate(e)
	case slices.Contains(listAggregates, e.Name):
		return b.listAggregate(e)
	case slices.Contains(percentileAggregates, e.Name):
		return b.percentileAggregate(e)
	}
	requireAggregateForm(e, len(e.Args) == 1, "(column)")
	rejectAggregateDistinct(e)
	rejectAggregateOrder(e)
	input, filter := b.Bind(e.Args[0]), b.aggregateFilter(e)
	if slices.Contains(varianceAggregates, e.Name) {
		return b.varianceAggregate(e, input, filter)
	}
	return b.booleanAggregate(e, input, filter)
}

// booleanAggregate uses that FALSE is less than TRUE.
func (b *Binder) booleanAggregate(e *syntax.Expr, input, filter *Expr) *Expr {
	extreme := Expr{Op: "MIN", Args: []*Expr{RequireCondition(input, e.Name), filter}, Type: value.Of(value.Boolean), At: e.Span}
	if e.Name == "BOOL_OR" {
		extreme.Op = "MAX"
	}
	same := func(_ *Env, args []value.Value) (value.Value, error) { return args[0], nil }
	return b.strictNode(Expr{Op: e.Name, Args: []*Expr{b.node(extreme)}, At: e.Span}, value.Boolean, same)
}

// aggregateFilter returns TRUE for a call without FILTER.
func (b *Binder) aggregateFilter(e *syntax.Expr) *Expr {
	if e.Filter == nil {
		return newConstant(value.NewBoolean(true), value.Of(value.Boolean), e.Span)
	}
	return b.Condition(e.Filter, "FILTER")
}

// requireAggregateForm takes an example of what follows the name.
func requireAggregateForm(e *syntax.Expr, isRight bool, example string) {
	if !isRight {
		panic(syntax.Errorf(e.Span, "%s does not take these arguments", e.Name).Try("write it as %s%s", e.Name, example))
	}
}

func rejectAggregateDistinct(e *syntax.Expr) {
	if e.IsDistinct {
		panic(syntax.Errorf(e.Span, "%s(DISTINCT …) is not supported", e.Name).
			Try("only COUNT, ARRAY_AGG, LISTAGG and STRING_AGG take DISTINCT"))
	}
}

func rejectAggregateOrder(e *syntax.Expr) {
	if e.OrderBy != nil {
		panic(syntax.Errorf(e.Span, "%s takes neither ORDER BY nor WITHIN GROUP", e.Name).Try("remove that: the order has no effect on it"))
	}
}

// PassesInput reports whether the results of a call are values of its first argument, and whether they are in an array then.
func (e *Expr) PassesInput() (passes, isInArray bool) {
	switch e.Op {
	case FirstValue, LastValue, distributionAggregate, modeAggregate:
		return true, false
	case discretePercentile:
		return true, e.Type.Kind == value.Array
	}
	return e.Op == arrayAggregate, e.Op == arrayAggregate
}
