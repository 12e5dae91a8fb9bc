package catalog

// This file rewrites calls of functions and aggregates.

import (
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/pglex"
	"github.com/gregorhq/gregor/internal/sql/syntax"
)

func (w *rewriter) arguments() []expr {
	if w.accept("(", ")") {
		return nil
	}
	return w.parenthesizedList()
}

// functionCall reads what follows the name.
func (w *rewriter) functionCall(at pglex.Token, name string) (e expr) {
	if a, isAggregate := aggregateNamed(name); isAggregate {
		e = w.aggregate(at, name, a)
	} else if name == "trim" || name == "substring" || name == "position" {
		return w.callWithKeywords(at, name)
	} else if e = w.apply(at, name, w.arguments()); w.sees("over", "(") {
		e = w.failure(unsupported(at, "the window function "+name), w.exprf("int8", "count(%s)%s", e, w.over()))
	} else if f := builtin().functions[name]; f != nil && f.isSet {
		e = w.failure(unsupported(at, name+" outside of FROM"), e)
	}
	e.name, e.isWeakName = name, false
	return e
}

// callWithKeywords reads a call such as trim(LEADING 'x' FROM y), which can also have plain arguments.
func (w *rewriter) callWithKeywords(at pglex.Token, name string) expr {
	w.expect("(")
	if name == "trim" {
		if name = "btrim"; w.accept("leading") {
			name = "ltrim"
		} else if !w.accept("both") && w.accept("trailing") {
			name = "rtrim"
		}
		w.accept("from")
	}
	arguments := []expr{w.binary(inLevel)}
	isReversed := w.sees("in") || w.sees("from") && name != "substring"
	if w.sees("for") {
		arguments = append(arguments, expr{sql: "1", kind: "int4"})
	}
	for w.accept(",") || w.accept("from") || w.accept("for") || w.accept("in") {
		arguments = append(arguments, w.expression())
	}
	if w.expect(")"); isReversed {
		slices.Reverse(arguments)
	}
	return w.apply(at, name, arguments)
}

func (w *rewriter) apply(at pglex.Token, name string, arguments []expr) (e expr) {
	defer func() { e.name = name }()
	switch f, n := builtin().functions[name], len(arguments); {
	case name == "coalesce" && n > 0:
		k := w.unify(pointers(arguments)...)
		return w.exprf(k, "coalesce(%s, NULL)", w.joined(arguments))
	case name == "nullif" && n == 2:
		w.unify(pointers(arguments)...)
		return w.exprf(arguments[0].kind, "nullif(%s)", w.joined(arguments))
	case name == "pg_typeof" && n == 1 && arguments[0].kind != anything:
		return w.cast(literal(`"`+string(arguments[0].kind)+`"`), "regtype")
	case f != nil && f.result != anything && n >= f.required() && n <= len(strings.Fields(f.parameters)):
		return w.applyKnown(name, f, arguments)
	}
	return w.failure(errorAt(at, syntax.UndefinedFunction, "the catalog has no function %s with %d arguments", name, len(arguments)), arguments...)
}

func (w *rewriter) applyKnown(name string, f *function, arguments []expr) expr {
	result := f.result
	for i, parameter := range strings.Fields(f.parameters)[:len(arguments)] {
		switch k, e := kind(strings.TrimSuffix(parameter, "?")), arguments[i]; {
		case k == "any" && e.kind == "bool" && (name == "concat" || name == "format"): // which print it, and do not cast it
			arguments[i] = w.exprf("text", "substr('ft', %s + 1, 1)", e)
		case k == "any":
			arguments[i] = w.cast(e, "text")
		case k == "_text" && e.kind.isArray() && e.kind != "_bool": // whose items print in another way than their casts
			arguments[i] = w.cast(e, k)
		case k == "anyarray" && !e.kind.isArray():
			arguments[i] = w.coerce(e, "_text")
		case k == "anyarray":
			if result == "anyarray" {
				result = e.kind
			}
		default:
			arguments[i] = w.coerce(e, k)
		}
	}
	if result == "anyarray" {
		result = "_text"
	}
	return w.call(result, name, arguments...)
}

// aggregate describes an aggregate or a window function.
type aggregate struct {
	sqlite    string // empty if it is not supported
	arguments int
	takes     kind // or anything
	result    kind // anything if it depends on the argument
}

func aggregateNamed(name string) (_ aggregate, isAggregate bool) {
	switch name {
	case "count":
		return aggregate{name, 1, anything, "int8"}, true
	case "row_number", "rank", "dense_rank":
		return aggregate{name, 0, anything, "int8"}, true
	case "min", "max":
		return aggregate{name, 1, anything, anything}, true
	case "sum":
		return aggregate{name, 1, "int8", anything}, true
	case "bool_and", "every":
		return aggregate{"min", 1, "bool", "bool"}, true
	case "bool_or":
		return aggregate{"max", 1, "bool", "bool"}, true
	case "string_agg":
		return aggregate{"group_concat", 2, "text", "text"}, true
	case "array_agg":
		return aggregate{"json_group_array", 1, anything, anything}, true
	}
	// These must still make one row of none.
	return aggregate{}, name == "avg" || strings.HasSuffix(name, "_agg") || strings.HasPrefix(name, "stddev") || name == "variance"
}

func (w *rewriter) aggregate(at pglex.Token, name string, a aggregate) expr {
	s := w.scope
	if s == nil {
		panic(errorAt(at, syntax.GroupingError, "aggregate functions are not allowed here"))
	}
	outside := len(s.ungrouped)
	call, k := w.aggregateArguments(at, name, a)
	if w.accept("filter", "(", "where") {
		call = w.sprintf("%s FILTER (WHERE %s)", call, w.condition())
		w.expect(")")
	}
	if w.sees("over") {
		call += w.over()
	} else {
		s.isAggregate, s.ungrouped = true, s.ungrouped[:outside]
	}
	switch {
	case a.result != anything:
		k = a.result
	case name == "array_agg":
		return w.arrayOf(k, w.sprintf("nullif(%s, '[]')", call))
	case name == "sum" && k == "int8":
		k = "numeric"
	case name == "sum" && k.isInteger():
		k = "int8"
	}
	return expr{sql: call, kind: k}
}

// aggregateArguments returns the call, and the kind of its first argument.
func (w *rewriter) aggregateArguments(at pglex.Token, name string, a aggregate) (call string, first kind) {
	if name == "count" && w.accept("(", "*", ")") || a.sqlite != "" && a.arguments == 0 && w.accept("(", ")") {
		return a.sqlite + "()", anything
	}
	w.expect("(")
	distinct, order := "", ""
	if w.accept("distinct") {
		distinct = "DISTINCT "
	}
	arguments := list(&w.input, w.expression)
	if w.accept("order", "by") {
		order = w.orderBy(w.sortExpression)
	}
	w.expect(")")
	isSupported := len(arguments) == a.arguments && (distinct == "" || a.arguments == 1)
	if !isSupported || a.sqlite != "count" && arguments[0].kind.isArray() {
		return w.sprintf("max(%s)", w.failure(unsupported(at, "this call of "+name), arguments...)), anything
	}
	for i, e := range arguments {
		if a.takes != anything || e.kind == unknown {
			arguments[i] = w.coerce(e, a.takes.orText())
		}
	}
	if name == "array_agg" && distinct != "" && order == "" { // PostgreSQL sorts to find the duplicates
		order = w.sprintf(" ORDER BY %s NULLS LAST", w.asKey(arguments[0]))
	}
	return w.sprintf("%s(%s%s%s)", a.sqlite, distinct, w.joined(arguments), order), arguments[0].kind
}

func (w *rewriter) over() string {
	w.expect("over", "(")
	window := ""
	if w.accept("partition", "by") {
		window = "PARTITION BY " + w.joined(list(&w.input, w.expression))
	}
	if w.accept("order", "by") {
		window += w.orderBy(w.sortExpression)
	}
	w.expect(")")
	return " OVER (" + window + ")"
}
