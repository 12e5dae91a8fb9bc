package catalog

// This file rewrites FROM and WHERE.

import (
	"cmp"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/pglex"
	"github.com/gregorhq/gregor/internal/sql/syntax"
)

const keywordsFunction = "pg_get_keywords"

// fromAndWhere adds the tables to the scope.
func (w *rewriter) fromAndWhere() (source relation) {
	if w.accept("from") {
		var texts []string
		for _, item := range list(&w.input, w.joins) {
			texts = append(texts, item.sql)
			source.isEmpty = source.isEmpty || item.isEmpty
		}
		source.sql = " FROM " + strings.Join(texts, ", ")
	}
	filter := "1"
	if w.accept("where") {
		filter = w.condition().sql
	}
	if source.isEmpty { // so no order of the joins can take a sample, or reach a failure
		filter = "0"
	}
	source.sql += " WHERE " + filter
	return source
}

func (w *rewriter) joins() relation {
	first := len(w.scope.columns)
	left := w.fromItem()
	for w.seesAny("join", "inner", "cross", "left", "right", "full") {
		side := ""
		if !w.sees("join") {
			side = w.take().Text
		}
		w.accept("outer")
		w.expect("join")
		left = w.join(left, side, first)
	}
	return left
}

// join reads the right side and the condition. The columns of the left side start at first.
func (w *rewriter) join(left relation, side string, first int) relation {
	middle := len(w.scope.columns)
	right := w.fromItem()
	condition := "1"
	if side != "cross" && w.accept("using") {
		condition = w.using(side, first, middle)
	} else if side != "cross" {
		w.expect("on")
		condition = w.condition().sql
	}
	switch side {
	case "left":
		return relation{sql: w.sprintf("%s LEFT JOIN %s ON %s", left.sql, right.sql, condition), isEmpty: left.isEmpty}
	case "right", "full": // the parentheses keep out the tables before a comma
		sql := w.sprintf("(%s %s JOIN %s ON %s)", left.sql, side, right.sql, condition)
		return relation{sql: sql, isEmpty: left.isEmpty && right.isEmpty}
	}
	return relation{sql: w.sprintf("%s JOIN %s ON %s", left.sql, right.sql, condition), isEmpty: left.isEmpty || right.isEmpty}
}

// using returns the condition, and leaves one of each pair of columns in the scope, before the others.
func (w *rewriter) using(side string, first, middle int) string {
	s, at := w.scope, w.peek(-1)
	if side == "right" || side == "full" {
		panic(unsupported(at, "USING in a right or full join"))
	}
	names, condition := w.names(), "1"
	var shared []expr
	for _, name := range names {
		left, right := w.named(s.columns[first:middle], name), w.named(s.columns[middle:], name)
		if len(left) != 1 || len(right) != 1 {
			panic(errorAt(at, syntax.UndefinedColumn, "column %q specified in USING clause must exist once in each table", name))
		}
		shared = append(shared, left[0])
		condition = w.sprintf("%s AND %s", condition, w.operator(at, "=", left[0], right[0]))
	}
	if shared == nil {
		w.unexpected()
	}
	others := slices.DeleteFunc(s.columns[first:], func(c expr) bool { return slices.Contains(names, c.name) })
	s.columns = slices.Concat(s.columns[:first], shared, others)
	return condition
}

func (w *rewriter) fromItem() relation {
	defer w.descend()()
	if at := w.peek(0); (w.accept("lateral") || w.accept("only")) && w.sees("(") {
		panic(unsupported(at, "a subquery after "+strings.ToUpper(at.Text)))
	}
	if w.seesSubquery() {
		leave := w.enter(w.scope.outer)
		q := w.subquery()
		leave()
		q.sql = w.sprintf("(%s)", q.sql)
		return w.bind(q, "")
	} else if w.accept("(") {
		inner := w.joins()
		w.expect(")")
		inner.sql = w.sprintf("(%s)", inner.sql)
		return inner
	}
	at := w.peek(0)
	schema, name := w.qualifiedName()
	if name == keywordsFunction && w.accept("(", ")") {
		return w.bind(w.table(builtin().tableNamed[[2]string{"", name}]), name)
	} else if w.sees("(") {
		return w.tableFunction(at, name)
	}
	return w.bind(w.namedTable(at, schema, name), name)
}

// seesSubquery tells a query in parentheses from a join or an expression in them.
func (w *rewriter) seesSubquery() bool {
	at := w.at
	defer func() { w.at = at }()
	for w.accept("(") && w.at-at < maxDepth {
		end, isClosed := w.closing[w.at]
		if w.seesQuery() {
			return true
		} else if after := tokenAt(w.tokens, end+1); isClosed && !after.Is(")") && !endsFrom(after) {
			return false
		}
	}
	return false
}

func (w *rewriter) namedTable(at pglex.Token, schema, name string) relation {
	for t := w.with; t != nil && schema == ""; t = t.earlier {
		if w.spend(1); t.name == name {
			return t.relation
		}
	}
	if t := systemTable(schema, name); t != nil {
		return w.table(t)
	} else if schema != "" && schema != "public" {
		panic(errorAt(at, syntax.UndefinedTable, "relation %q does not exist", schema+"."+name))
	}
	panic(errorAt(at, syntax.FeatureNotSupported, "%q is no table of the catalog, and a statement cannot read both the catalog and topics", name).
		Try("read the topic in a statement of its own"))
}

func (w *rewriter) table(t *table) relation {
	var view relation
	if t.view != nil {
		view = w.view(t.view)
	}
	r := relation{sql: t.name}
	for _, c := range t.columns {
		e := expr{sql: "NULL", name: c.name, kind: c.kind}
		if i := slices.IndexFunc(view.columns, func(defined expr) bool { return defined.name == c.name }); i >= 0 {
			e.sql = w.sprintf("c%d", i+1)
		}
		r.columns = append(r.columns, e)
	}
	if t.view != nil {
		r.sql = w.sprintf("(SELECT %s FROM (%s))", w.outputs(r.columns), view.sql)
	} else if t.rows == nil {
		r.sql, r.isEmpty = w.sprintf("(SELECT %s WHERE 0)", w.outputs(r.columns)), true
	}
	return r
}

func (w *rewriter) view(tokens []pglex.Token) relation {
	defer func(in input, with *commonTable) { w.input, w.with = in, with }(w.input, w.with)
	defer w.enter(nil)()
	w.input, w.with = inputOf(tokens), nil
	return w.query(nil)
}

// bind reads the alias of a table, and adds the table to the scope.
func (w *rewriter) bind(r relation, name string) relation {
	name, alias := cmp.Or(w.alias(), name), w.newAlias()
	columns := w.renamed(r.columns, w.names())
	for i := range columns {
		columns[i].sql = w.sprintf("%s.c%d", alias, i+1)
	}
	w.declare(cmp.Or(name, alias), columns)
	return relation{sql: w.sprintf("%s AS %s", r.sql, alias), isEmpty: r.isEmpty}
}

func (w *rewriter) declare(name string, columns []expr) {
	s := w.scope
	if s.columns = append(s.columns, columns...); len(s.columns) > maxColumns {
		panic(errorAt(w.peek(-1), syntax.ProgramLimitExceeded, "the tables of a query can have at most %d columns", maxColumns))
	}
	s.tables = append(s.tables, relationName{name, columns})
}

// tableFunction reads the rows of a call as the items of an array. SQLite lets json_each refer to the tables before it.
func (w *rewriter) tableFunction(at pglex.Token, name string) relation {
	items := w.apply(at, name, w.arguments())
	k, isUnknown := items.kind, items.kind == anything
	if f := builtin().functions[name]; f != nil && f.isSet {
		k = k.item()
	} else {
		items = w.exprf(k, "json_array(%s)", items)
	}
	isNumbered := w.accept("with", "ordinality")
	name, alias := cmp.Or(w.alias(), name), w.newAlias()
	columns := []expr{{sql: alias + ".value", name: name, kind: k}}
	if isNumbered {
		columns = append(columns, expr{sql: alias + ".key+1", name: "ordinality", kind: "int8"})
	}
	names := w.names()
	for isUnknown && len(columns) < len(names) {
		columns = append(columns, expr{sql: "NULL"})
	}
	w.scope.isOpen = w.scope.isOpen || isUnknown
	w.declare(name, w.renamed(columns, names))
	return relation{sql: w.sprintf("json_each(%s) AS %s", items, alias)}
}
