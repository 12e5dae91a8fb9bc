package catalog

// This file rewrites casts, both those that a statement has and those that PostgreSQL adds.

import (
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/syntax"
)

// typeName reads one. A name that is no type gives a kind that the schema lacks.
func (in *input) typeName() (k kind, hasModifier bool) {
	_, name := in.qualifiedName()
	isQuoted := !in.peek(-1).Is(name)
	if in.seesAny("varying", "precision") {
		name += " " + in.take().Text
	}
	if hasModifier = in.accept("("); hasModifier {
		list(in, in.take)
		in.expect(")")
	}
	if in.accept("with", "time", "zone") || in.accept("without", "time", "zone") {
		name += " " + in.peek(-3).Text + " time zone"
	}
	k = kind(name)
	if spelled, isSpelled := builtin().typeBySQL[name]; isSpelled && !isQuoted {
		k, hasModifier = spelled, hasModifier || spelled == "bpchar" // which means char(1)
	}
	if in.accept("[", "]") {
		k = "_" + k
	}
	return k, hasModifier
}

// castTo reads the type of a cast.
func (w *rewriter) castTo(e expr) expr {
	at := w.peek(0)
	k, hasModifier := w.typeName()
	result := w.cast(e, k)
	if builtin().typeByName[k] == nil {
		result = w.failure(errorAt(at, syntax.UndefinedObject, "type %q does not exist", k), e)
	} else if hasModifier && e.sql != "NULL" {
		result = w.failure(unsupported(at, "a cast to a type with a length"), e)
	}
	result.name, result.isWeakName = e.name, e.isWeakName
	if e.name == "" || e.isWeakName {
		result.name, result.isWeakName = strings.TrimPrefix(string(k), "_"), true
	}
	return result
}

// cast gives an open parameter its type.
func (w *rewriter) cast(e expr, to kind) expr {
	from := e.kind
	if e.parameter > 0 {
		if w.parameters[e.parameter-1] == 0 {
			w.parameters[e.parameter-1] = to.oid()
		}
		from = kindOf(w.parameters[e.parameter-1])
	} else if from == unknown {
		from = "text"
	}
	keepsText := from.family() == "text" && to.family() == "text" && to != "char" && to != "regproc"
	if from == anything || from == to || keepsText {
		return expr{sql: e.sql, kind: to}
	}
	return w.call(to, "cast value", e, literal(string(from)), literal(string(to)))
}

// coerce converts an expression as far as PostgreSQL does without a cast.
func (w *rewriter) coerce(e expr, to kind) expr {
	if e.kind.isOpen() {
		converted := w.cast(e, to)
		converted.name = e.name
		return converted
	} else if e.kind.family() != to.family() {
		return w.failure(errorAt(w.peek(-1), syntax.DatatypeMismatch, "the types %s and %s do not match", e.kind, to), e)
	}
	return e
}

// unify coerces expressions to their common kind, and returns that.
func (w *rewriter) unify(all ...*expr) kind {
	k := anything
	for _, e := range all {
		k = wider(k, e.kind)
	}
	if k == anything {
		return k
	}
	k = k.orText()
	for _, e := range all {
		*e = w.coerce(*e, k)
	}
	return k
}

func wider(a, b kind) kind {
	order := []kind{"int2", "int4", "int8", "oid", "numeric", "float4", "float8", "char", "varchar", "text"}
	i, j := slices.Index(order, a), slices.Index(order, b)
	if a.isOpen() && b != anything || a.family() == b.family() && i >= 0 && (j > i || a == "char") {
		return b
	}
	return a
}

func pointers(all []expr) []*expr {
	each := make([]*expr, len(all))
	for i := range all {
		each[i] = &all[i]
	}
	return each
}
