package catalog

// This file rewrites the operands of expressions.

import (
	"cmp"
	"math"
	"strconv"

	"github.com/gregorhq/gregor/internal/sql/pglex"
	"github.com/gregorhq/gregor/internal/sql/syntax"
)

func (w *rewriter) expression() expr { return w.binary(0) }

func (w *rewriter) condition() expr { return w.coerce(w.expression(), "bool") }

func (w *rewriter) parenthesizedList() []expr {
	w.expect("(")
	all := list(&w.input, w.expression)
	w.expect(")")
	return all
}

// operand reads a primary expression with its casts, subscripts and collation.
func (w *rewriter) operand() expr {
	for e := w.primary(); ; {
		switch at := w.peek(0); {
		case w.accept("::"):
			e = w.castTo(e)
		case w.accept("["):
			item := w.call(e.kind.item(), "subscript", e, w.coerce(w.expression(), "int4"))
			if w.expect("]"); !e.kind.isArray() {
				item = w.failure(errorAt(at, syntax.DatatypeMismatch, "cannot subscript type %s", e.kind), e)
			}
			item.name = e.name
			e = item
		case w.accept("."):
			e = w.failure(unsupported(at, "a field of a record"), e)
			e.name = w.name()
		case w.accept("collate"):
			if _, name := w.qualifiedName(); name != "default" && name != "C" && name != "POSIX" {
				panic(errorAt(at, syntax.UndefinedObject, "collation %q does not exist", name))
			}
		default:
			return e
		}
	}
}

func (w *rewriter) primary() expr {
	switch t := w.peek(0); {
	case t.Kind == pglex.Text:
		return literal(w.take().Text)
	case t.Kind == pglex.Number:
		return w.number(w.take())
	case t.Kind == pglex.Parameter:
		return w.parameter(w.take())
	case w.seesSubquery():
		return w.scalarSubquery()
	case w.sees("("):
		inner := w.parenthesizedList()
		if len(inner) > 1 {
			return w.failure(unsupported(t, "a row"), inner...)
		}
		return inner[0]
	case w.accept("null"):
		return expr{sql: "NULL"}
	case w.accept("true"):
		return expr{sql: "1", kind: "bool"}
	case w.accept("false"):
		return expr{sql: "0", kind: "bool"}
	case w.accept("case"):
		return w.caseExpression()
	case w.accept("cast", "("):
		e := w.expression()
		w.expect("as")
		e = w.castTo(e)
		w.expect(")")
		return e
	case w.accept("array"):
		return w.array()
	case w.sees("exists", "("):
		w.take()
		return expr{sql: w.sprintf("EXISTS (%s)", w.subquery().sql), kind: "bool", name: "exists"}
	case isBareFunction(t) && !w.peek(1).Is("("):
		return w.apply(t, w.take().Text, nil)
	case t.IsName() && w.peek(1).Kind == pglex.Text: // as in name 'x'
		k, _ := w.typeName()
		return w.cast(literal(w.take().Text), k)
	case isReserved(t) && !w.peek(1).Is("("):
		w.unexpected()
	}
	return w.columnOrCall()
}

// isBareFunction reports whether a token is a call that needs no parentheses, such as current_user.
func isBareFunction(t pglex.Token) bool {
	f := builtin().functions[t.Text]
	return isReserved(t) && f != nil && f.parameters == ""
}

func (w *rewriter) columnOrCall() expr {
	at := w.peek(0)
	qualifier, name := w.qualifiedName()
	if w.sees("(") {
		return w.functionCall(at, name)
	} else if isSystemSchema(qualifier) && w.accept(".") {
		qualifier, name = name, w.name()
	}
	return w.column(at, qualifier, name)
}

func (w *rewriter) number(t pglex.Token) expr {
	switch n, err := strconv.ParseInt(t.Text, 10, 64); {
	case err != nil:
		return w.failure(unsupported(t, "a decimal number"))
	case n > math.MaxInt32:
		return w.exprf("int8", "%d", n)
	default:
		return w.exprf("int4", "%d", n)
	}
}

func (w *rewriter) parameter(t pglex.Token) expr {
	n, err := strconv.Atoi(t.Text)
	if err != nil || n < 1 || n > len(w.parameters) {
		panic(errorAt(t, syntax.UndefinedParameter, "there is no parameter $%s", t.Text))
	}
	e := w.call(kindOf(w.parameters[n-1]), "parameter value", w.exprf("int4", "%d", n-1))
	if w.parameters[n-1] == 0 {
		e.kind, e.parameter = unknown, n
	} else if e.kind.oid() != w.parameters[n-1] {
		panic(unsupported(t, "the type of this parameter"))
	}
	return e
}

// oneColumn reads a subquery that must have a single column.
func (w *rewriter) oneColumn() (sql string, column expr) {
	q := w.subquery()
	if len(q.columns) != 1 {
		panic(errorAt(w.peek(-1), syntax.SyntaxError, "subquery must return only one column"))
	}
	return q.sql, q.columns[0]
}

// scalarSubquery fails at a second row, which SQLite would ignore.
func (w *rewriter) scalarSubquery() expr {
	tooMany := w.failure(errorAt(w.peek(0), syntax.CardinalityViolation, "more than one row returned by a subquery used as an expression"))
	sql, c := w.oneColumn()
	return expr{sql: w.sprintf("(SELECT iif(count(*) > 1, %s, max(c1)) FROM (%s))", tooMany, sql), kind: c.kind, name: c.name}
}

func (w *rewriter) array() expr {
	if w.sees("(") {
		sql, c := w.oneColumn()
		return w.arrayOf(c.kind, w.sprintf("(SELECT json_group_array(c1) FROM (%s))", sql))
	}
	w.expect("[")
	var items []expr
	if !w.sees("]") {
		items = list(&w.input, w.expression)
	}
	w.expect("]")
	k := w.unify(pointers(items)...)
	return w.arrayOf(k, w.sprintf("json_array(%s)", w.joined(items)))
}

func (w *rewriter) arrayOf(item kind, sql string) expr {
	e := expr{sql: sql, kind: "_" + item.orText(), name: "array"}
	if item.isArray() {
		return w.failure(unsupported(w.peek(-1), "an array of arrays"), e)
	}
	return e
}

func (w *rewriter) caseExpression() expr {
	var subject *expr
	if !w.sees("when") {
		subject = new(w.expression())
	}
	var conditions, results []expr
	for at := w.peek(0); len(results) == 0 || w.sees("when"); at = w.peek(0) {
		w.expect("when")
		condition := w.expression()
		if subject != nil {
			condition = w.operator(at, "=", *subject, condition)
		}
		conditions = append(conditions, w.coerce(condition, "bool"))
		w.expect("then")
		results = append(results, w.expression())
	}
	otherwise := expr{sql: "NULL"}
	if w.accept("else") {
		otherwise = w.expression()
	}
	w.expect("end")
	name := otherwise.name
	if otherwise.isWeakName {
		name = ""
	}
	k := w.unify(append([]*expr{&otherwise}, pointers(results)...)...)
	sql := "CASE"
	for i, condition := range conditions {
		sql = w.sprintf("%s WHEN %s THEN %s", sql, condition, results[i])
	}
	return expr{sql: w.sprintf("%s ELSE %s END", sql, otherwise), kind: k, name: cmp.Or(name, "case"), isWeakName: name == ""}
}
