package catalog

// This file rewrites queries: WITH, SELECT, VALUES, set operations, and their order and limits.

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/pglex"
	"github.com/gregorhq/gregor/internal/sql/syntax"
)

const maxColumns = 1664 // as in PostgreSQL

// relation is a rewritten query, or an item of FROM.
type relation struct {
	sql     string
	columns []expr
	isEmpty bool   // it is known to have no rows
	scope   *scope // only of a plain SELECT
}

// commonTable is a query of WITH, in a list of those that are visible.
type commonTable struct {
	relation // whose text is its alias
	name     string
	earlier  *commonTable
}

func (w *rewriter) seesQuery() bool { return w.seesAny("select", "with", "values") }

// subquery reads a query in parentheses.
func (w *rewriter) subquery() relation {
	w.expect("(")
	q := w.query(nil)
	w.expect(")")
	return q
}

// query gives the columns of its first SELECT to started, unless that is nil. A recursive query needs them for its second.
func (w *rewriter) query(started func([]expr)) relation {
	defer w.descend()()
	defer func(with *commonTable) { w.with = with }(w.with)
	prefix := w.withClause()
	q := w.intersection()
	if started != nil {
		started(q.columns)
	}
	for w.seesAny("union", "except") {
		q = w.setOperation(q, w.intersection)
	}
	order := ""
	if w.accept("order", "by") {
		order = w.orderBy(func() string { return w.sortKey(q) })
	}
	w.checkGrouping(q.scope)
	q.sql = w.sprintf("%s%s%s%s", prefix, q.sql, order, w.limits())
	return q
}

func (w *rewriter) withClause() string {
	if !w.accept("with") {
		return ""
	}
	isRecursive := w.accept("recursive")
	return "WITH RECURSIVE " + strings.Join(list(&w.input, func() string { return w.commonTable(isRecursive) }), ", ") + " "
}

func (w *rewriter) commonTable(isRecursive bool) string {
	t := &commonTable{name: w.name(), earlier: w.with}
	t.sql = w.newAlias()
	names := w.names()
	w.expect("as")
	_ = w.accept("materialized") || w.accept("not", "materialized")
	w.expect("(")
	q := w.query(func(columns []expr) {
		if isRecursive {
			for i, c := range columns { // the second SELECT relies on these kinds
				columns[i].kind = c.kind.orText()
			}
			t.columns = w.renamed(columns, names)
			w.with = &commonTable{relation: t.relation, name: t.name, earlier: w.with}
		}
	})
	w.expect(")")
	t.columns, t.isEmpty = w.renamed(q.columns, names), q.isEmpty
	w.with = t
	return w.sprintf("%s AS (%s)", t.sql, q.sql)
}

// renamed returns a copy of the columns, of which the first have the given names.
func (w *rewriter) renamed(columns []expr, names []string) []expr {
	if len(names) > len(columns) {
		panic(errorAt(w.peek(-1), syntax.InvalidColumnReference, "%d columns available but %d columns specified", len(columns), len(names)))
	}
	w.spend(len(columns))
	columns = slices.Clone(columns)
	for i, name := range names {
		columns[i].name = name
	}
	return columns
}

func (w *rewriter) intersection() relation {
	q := w.simpleQuery()
	if !w.sees("intersect") {
		return q
	}
	for w.sees("intersect") {
		q = w.setOperation(q, w.simpleQuery)
	}
	return w.enclosed(q) // SQLite gives all set operations the same precedence
}

func (w *rewriter) enclosed(q relation) relation {
	return relation{sql: w.sprintf("SELECT * FROM (%s)", q.sql), columns: q.columns, isEmpty: q.isEmpty}
}

func (w *rewriter) setOperation(left relation, operand func() relation) relation {
	at := w.take()
	operator := at.Text
	if w.accept("all") {
		if operator += " all"; !at.Is("union") {
			panic(unsupported(at, strings.ToUpper(operator)))
		}
	}
	w.accept("distinct")
	right := operand()
	if len(left.columns) != len(right.columns) {
		panic(errorAt(at, syntax.SyntaxError, "each %s query must have the same number of columns", strings.ToUpper(at.Text)))
	}
	w.checkGrouping(left.scope)
	w.checkGrouping(right.scope)
	columns := w.renamed(left.columns, nil)
	for i, other := range right.columns {
		own := columns[i].kind
		if own != anything && other.kind != anything && own.family() != other.kind.family() {
			panic(errorAt(at, syntax.DatatypeMismatch, "%s types %s and %s cannot be matched", strings.ToUpper(at.Text), own, other.kind))
		}
		columns[i].kind = wider(own, other.kind)
	}
	return relation{sql: w.sprintf("%s %s %s", left.sql, operator, right.sql), columns: columns, isEmpty: left.isEmpty && right.isEmpty}
}

func (w *rewriter) simpleQuery() relation {
	switch {
	case w.sees("("):
		return w.enclosed(w.subquery())
	case w.accept("values"):
		return w.values()
	}
	w.expect("select")
	return w.selection()
}

func (w *rewriter) values() relation {
	rows := list(&w.input, w.parenthesizedList)
	if slices.ContainsFunc(rows, func(row []expr) bool { return len(row) != len(rows[0]) }) {
		panic(errorAt(w.peek(-1), syntax.SyntaxError, "VALUES lists must all be the same length"))
	}
	var columns []expr
	for i := range rows[0] {
		var cells []*expr
		for _, row := range rows {
			cells = append(cells, &row[i])
		}
		name := fmt.Sprint("column", i+1) // in SQLite too
		columns = append(columns, expr{sql: name, name: name, kind: w.unify(cells...)})
	}
	var texts []string
	for _, row := range rows {
		texts = append(texts, w.joined(row))
	}
	return relation{sql: w.sprintf("SELECT %s FROM (VALUES (%s))", w.outputs(columns), strings.Join(texts, "), (")), columns: columns}
}

// outputs returns a select list.
func (w *rewriter) outputs(columns []expr) string {
	named := make([]expr, len(columns))
	for i, c := range columns {
		named[i] = w.exprf(c.kind, "%s AS c%d", c, i+1)
	}
	return w.joined(named)
}

// selection reads what follows SELECT.
func (w *rewriter) selection() relation {
	s := &scope{outer: w.scope}
	defer w.enter(s)()
	keyword := "SELECT"
	if w.sees("distinct", "on") {
		panic(unsupported(w.peek(0), "DISTINCT ON"))
	} else if !w.accept("all") && w.accept("distinct") {
		keyword = "SELECT DISTINCT"
	}
	listStart := w.at
	w.skipSelectList()
	listEnd := w.at
	source := w.fromAndWhere()
	rest := w.at

	w.at, s.ungrouped = listStart, nil
	columns := w.selectList()
	if w.at != listEnd {
		w.unexpected()
	}
	w.at = rest
	grouping := w.groupBy(columns)
	if w.accept("having") {
		s.isAggregate = true
		grouping += " HAVING " + w.condition().sql
	}
	return relation{sql: w.sprintf("%s %s%s%s", keyword, w.outputs(columns), source.sql, grouping), columns: columns,
		isEmpty: source.isEmpty && (!s.isAggregate || s.keys != ""), scope: s}
}

func (w *rewriter) skipSelectList() {
	for ; w.at < len(w.tokens) && !w.sees(")"); w.at = max(w.at, w.closing[w.at]) + 1 {
		isLabel := w.peek(-1).Is("as") || w.peek(-1).Is(".")
		if !isLabel && (w.sees("from") && !w.peek(-1).Is("distinct") || endsFrom(w.peek(0))) {
			return
		}
	}
}

func (w *rewriter) selectList() (columns []expr) {
	for more := true; more; more = w.accept(",") {
		if columns = append(columns, w.selectItem()...); len(columns) > maxColumns {
			panic(errorAt(w.peek(-1), syntax.ProgramLimitExceeded, "target lists can have at most %d entries", maxColumns))
		}
	}
	return columns
}

func (w *rewriter) selectItem() []expr {
	if at := w.peek(0); at.Is("*") || at.IsName() && w.peek(1).Is(".") && w.peek(2).Is("*") {
		return w.star()
	}
	e := w.expression()
	if e.kind == unknown {
		e = w.coerce(e, "text")
	}
	return []expr{{sql: e.sql, kind: e.kind, name: cmp.Or(w.alias(), e.name, "?column?")}}
}

// alias returns "" if there is none.
func (w *rewriter) alias() string {
	if w.accept("as") || w.peek(0).IsName() && !isReserved(w.peek(0)) {
		return w.name()
	}
	return ""
}

func isReserved(t pglex.Token) bool {
	category := builtin().keywords[t.Text]
	return t.Kind == pglex.Word && (category == "R" || category == "T")
}

func (w *rewriter) groupBy(columns []expr) string {
	if !w.accept("group", "by") {
		return ""
	}
	s := w.scope
	keys := list(&w.input, func() expr {
		isInput := w.peek(0).IsName() && len(w.named(s.columns, w.peek(0).Text)) > 0
		if !isInput {
			if i := w.outputReference(columns); i >= 0 {
				return w.asKey(columns[i])
			}
		}
		return w.asKey(w.expression())
	})
	s.isAggregate, s.keys = true, w.joined(keys)
	return " GROUP BY " + s.keys
}

// asKey keeps SQLite from reading a constant as the position of a column.
func (w *rewriter) asKey(e expr) expr { return w.exprf(e.kind, "ifnull(%s, NULL)", e) }

// outputReference reads the position or the name of an output column, and returns its index. At anything else it returns -1.
func (w *rewriter) outputReference(columns []expr) int {
	t, next := w.peek(0), w.peek(1)
	if next.Kind != pglex.End && !endsFrom(next) && !slices.ContainsFunc([]string{",", ")", "asc", "desc", "nulls"}, next.Is) {
		return -1
	}
	if position, err := strconv.Atoi(t.Text); t.Kind == pglex.Number && err == nil {
		if w.take(); position < 1 || position > len(columns) {
			panic(errorAt(t, syntax.InvalidColumnReference, "position %d is not in select list", position))
		}
		return position - 1
	}
	matches := w.named(columns, t.Text)
	if !t.IsName() || len(matches) == 0 {
		return -1
	} else if slices.ContainsFunc(matches, func(e expr) bool { return e != matches[0] }) {
		panic(errorAt(t, syntax.AmbiguousColumn, "%q is ambiguous", t.Text))
	}
	w.take()
	return slices.Index(columns, matches[0])
}

func (w *rewriter) sortKey(q relation) string {
	if i := w.outputReference(q.columns); i >= 0 {
		if isSortable(q.columns[i].kind) || q.isEmpty {
			return strconv.Itoa(i + 1)
		}
		panic(unsupported(w.peek(-1), "sorting arrays"))
	} else if q.scope == nil {
		panic(unsupported(w.peek(0), "sorting a set operation by an expression"))
	}
	defer w.enter(q.scope)()
	return w.sortExpression()
}

func isSortable(k kind) bool { return !k.isArray() }

func (w *rewriter) sortExpression() string {
	e := w.expression()
	if !isSortable(e.kind) {
		e = w.failure(unsupported(w.peek(-1), "sorting arrays"), e)
	}
	return w.asKey(e).sql
}

// orderBy sorts NULL as the highest value, where SQLite has it as the lowest.
func (w *rewriter) orderBy(key func() string) string {
	return " ORDER BY " + strings.Join(list(&w.input, func() string {
		text, nulls := key(), " NULLS LAST"
		if !w.accept("asc") && w.accept("desc") {
			text, nulls = text+" DESC", " NULLS FIRST"
		}
		if w.accept("nulls", "first") || w.accept("nulls", "last") {
			nulls = " NULLS " + w.peek(-1).Text
		}
		return text + nulls
	}), ", ")
}

func (w *rewriter) limits() string {
	count := func() string { return w.call("int8", "row count", w.coerce(w.expression(), "int8")).sql }
	limit, offset := "", ""
	for {
		switch {
		case w.accept("limit", "all"):
		case limit == "" && w.accept("limit"):
			limit = count()
		case limit == "" && (w.accept("fetch", "first") || w.accept("fetch", "next")):
			if limit = "1"; !w.seesAny("row", "rows") {
				limit = count()
			}
			_ = w.accept("row") || w.accept("rows")
			w.expect("only")
		case offset == "" && w.accept("offset"):
			offset = count()
			_ = w.accept("row") || w.accept("rows")
		case limit == "" && offset == "":
			return ""
		default:
			return w.sprintf(" LIMIT ifnull(%s, -1) OFFSET ifnull(%s, 0)", cmp.Or(limit, "NULL"), cmp.Or(offset, "NULL"))
		}
	}
}
