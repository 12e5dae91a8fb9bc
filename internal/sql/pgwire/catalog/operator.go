package catalog

// This file rewrites operators.

import (
	"strings"

	"github.com/gregorhq/gregor/internal/sql/pglex"
)

// The precedences, from the weakest.
const (
	orLevel = iota + 1
	andLevel
	notLevel
	isLevel
	comparisonLevel
	inLevel
	otherLevel
	sumLevel
	productLevel
	signLevel
)

// level returns the precedence of the operator that comes next, or 0.
func (w *rewriter) level() int {
	t := w.peek(0)
	if t.Is("not") {
		t = w.peek(1)
	}
	switch {
	case t.Is("in"), t.Is("like"), t.Is("ilike"), t.Is("between"):
		return inLevel
	case w.sees("or"):
		return orLevel
	case w.sees("and"):
		return andLevel
	case w.seesAny("is", "isnull", "notnull"):
		return isLevel
	case w.seesAny("=", "<>", "!=", "<", "<=", ">", ">="):
		return comparisonLevel
	case w.seesAny("+", "-"):
		return sumLevel
	case w.seesAny("*", "/", "%"):
		return productLevel
	case w.sees("operator", "("), w.peek(0).Kind == pglex.Symbol && strings.ContainsAny(t.Text, "+-*/<>=~!@#%^&|?"):
		return otherLevel
	}
	return 0
}

// binary reads an expression whose operators are all stronger than a level.
func (w *rewriter) binary(above int) expr {
	defer w.descend()()
	e := w.unary()
	for level := w.level(); level > above; level = w.level() {
		switch at := w.peek(0); level {
		case orLevel, andLevel:
			w.take()
			e = w.exprf("bool", "(%s %s %s)", w.coerce(e, "bool"), at.Text, w.coerce(w.binary(level), "bool"))
		case isLevel:
			e = w.is(e)
		case inLevel:
			e = w.membership(e)
		default:
			e = w.rightSide(at, w.operatorName(), e, level)
		}
	}
	return e
}

func (w *rewriter) unary() expr {
	switch at := w.peek(0); {
	case w.accept("not"):
		return w.not(w.coerce(w.binary(notLevel), "bool"))
	case w.accept("-"), w.accept("+"):
		return w.operator(at, at.Text, expr{sql: "0", kind: "int2"}, w.binary(signLevel))
	}
	return w.operand()
}

func (w *rewriter) not(e expr) expr { return w.exprf("bool", "(NOT %s)", e) }

func (w *rewriter) operatorName() string {
	if !w.accept("operator", "(") {
		return w.take().Text
	}
	w.accept("pg_catalog", ".")
	name := w.take().Text
	w.expect(")")
	return name
}

func (w *rewriter) is(e expr) expr {
	at := w.take()
	isNegated := at.Is("notnull") || at.Is("is") && w.accept("not")
	switch {
	case !at.Is("is"), w.accept("null"), w.accept("unknown"):
		e = w.exprf("bool", "(%s IS NULL)", e)
	case w.accept("true"), w.accept("false"):
		e = w.exprf("bool", "(%s IS %s)", w.coerce(e, "bool"), w.peek(-1).Text)
	default:
		w.expect("distinct", "from")
		e = w.compare(at, "IS NOT", e, w.binary(isLevel))
	}
	if isNegated {
		return w.not(e)
	}
	return e
}

// membership reads IN, BETWEEN or LIKE.
func (w *rewriter) membership(e expr) expr {
	isNegated := w.accept("not")
	switch at := w.take(); {
	case at.Is("between"):
		low := w.compare(at, ">=", e, w.binary(inLevel))
		w.expect("and")
		e = w.exprf("bool", "(%s AND %s)", low, w.compare(at, "<=", e, w.binary(inLevel)))
	case at.Is("in") && w.seesSubquery():
		e = w.quantified(at, "=", e, false)
	case at.Is("in"):
		items := w.parenthesizedList()
		w.unify(append([]*expr{&e}, pointers(items)...)...)
		e = w.exprf("bool", "(%s IN (%s))", e, w.joined(items))
	default:
		name := "~~"
		if at.Is("ilike") {
			name += "*"
		}
		if isNegated { // which ANY and ALL apply to each item
			name = "!" + name
		}
		return w.rightSide(at, name, e, inLevel)
	}
	if isNegated {
		return w.not(e)
	}
	return e
}

func (w *rewriter) rightSide(at pglex.Token, name string, left expr, level int) expr {
	if w.seesAny("any", "some", "all") {
		return w.quantified(at, name, left, w.take().Is("all"))
	}
	right := w.binary(level)
	if level == inLevel && w.accept("escape") {
		right = w.call("text", "like_escape", w.coerce(right, "text"), w.coerce(w.binary(level), "text"))
	}
	return w.operator(at, name, left, right)
}

// quantified reads the subquery or the array of ANY or ALL.
func (w *rewriter) quantified(at pglex.Token, name string, left expr, isAll bool) expr {
	alias := w.newAlias()
	source, item := w.candidates(left.kind)
	item.sql = alias + ".c1"
	isIn := name == "=" && !isAll || (name == "<>" || name == "!=") && isAll
	var found expr
	if isIn { // this form lets SQLite look up each item
		w.unify(&left, &item)
		found = w.exprf("bool", "(%s IN (SELECT %s FROM (%s) AS %s))", left, item, source, alias)
	} else {
		test := w.operator(at, name, left, item)
		if isAll {
			test = w.not(test)
		}
		found = w.exprf("bool", "(SELECT CASE max(ifnull(2 * %s, 1)) WHEN 2 THEN 1 WHEN 1 THEN NULL ELSE 0 END FROM (%s) AS %s)",
			test, source, alias)
	}
	if isAll {
		return w.not(found)
	}
	return found
}

func (w *rewriter) candidates(expected kind) (sql string, item expr) {
	if w.seesSubquery() {
		return w.oneColumn()
	}
	w.expect("(")
	array := w.expression()
	if w.expect(")"); !array.kind.isArray() {
		array = w.coerce(array, "_"+expected.orText())
	}
	// A comparison with the items of NULL is NULL.
	return w.sprintf("SELECT value AS c1 FROM json_each(ifnull(%s, '[null]'))", array), expr{kind: array.kind.item()}
}

func (w *rewriter) operator(at pglex.Token, name string, left, right expr) expr {
	switch name {
	case "=", "<>", "!=", "<", "<=", ">", ">=":
		return w.compare(at, name, left, right)
	case "~", "~*", "~~", "~~*":
		return w.call("bool", "matches pattern", w.coerce(left, "text"), w.coerce(right, "text"), literal(name))
	case "!~", "!~*", "!~~", "!~~*":
		return w.not(w.operator(at, name[1:], left, right))
	case "||":
		return w.concatenate(left, right)
	case "+", "-", "*", "/", "%", "&", "|":
		if k := w.unify(&left, &right); k.isInteger() {
			return w.call(k, "arithmetic result", left, right, literal(name), literal(string(k)))
		}
	}
	return w.failure(unsupported(at, "the operator "+string(left.kind)+" "+name+" "+string(right.kind)), left, right)
}

func (w *rewriter) compare(at pglex.Token, name string, left, right expr) expr {
	if w.unify(&left, &right).isArray() {
		return w.failure(unsupported(at, "comparing arrays"), left, right)
	}
	return w.exprf("bool", "(%s %s %s)", left, name, right)
}

func (w *rewriter) concatenate(left, right expr) expr {
	if !left.kind.isArray() && !right.kind.isArray() {
		return w.exprf("text", "(%s || %s)", w.cast(left, "text"), w.cast(right, "text"))
	}
	for _, e := range []*expr{&left, &right} {
		if !e.kind.isArray() && !e.kind.isOpen() {
			*e = w.arrayOf(e.kind, w.sprintf("json_array(%s)", e))
		}
	}
	k := w.unify(&left, &right)
	return w.call(k, "array_cat", left, right)
}
