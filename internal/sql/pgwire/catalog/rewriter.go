package catalog

// The rewriter turns one of PostgreSQL's queries into one of SQLite's.
//
// Replacing tokens is not enough. SQLite has no booleans, arrays or casts that fail, it ignores the case of names, and it reads an unknown
// quoted name as text. A client must also learn the types of columns and parameters before the statement runs. So the rewriter parses by
// recursive descent, resolves each name, and derives the type of each expression. It builds no tree: each rule returns SQLite's text.
// It reads FROM before the select list, so the scope is complete when a name needs it.
//
// No name of the client reaches SQLite. Tables are t1, t2 and so on, and their columns c1, c2 and so on. Booleans are 0 and 1, arrays are
// JSON, times are microseconds, and a regclass is its OID. Whatever SQLite would do differently is a call of a function in Go.
//
// Tools ask about indexes, triggers and sequences with functions that the catalog lacks. Those tables are empty, so no answer depends
// on such a call. Hence an unsupported expression becomes a call of failure(), which fails only if a row reaches it.
//
// The rewriter reads each token twice at most. Copying text into enclosing rules, views and searches for names cost more, so they
// draw on a fixed budget.

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/pglex"
	"github.com/gregorhq/gregor/internal/sql/pgvalue"
	"github.com/gregorhq/gregor/internal/sql/syntax"
)

const (
	maxTokens = 50_000
	maxDepth  = 100
	maxWork   = 16 << 20 // bytes copied, and names compared
)

// rewriter panics with a *syntax.Error at a mistake.
type rewriter struct {
	input
	scope      *scope
	with       *commonTable
	parameters []pgvalue.OID
	failures   []*syntax.Error // by the first argument of failure()

	aliases, depth, work int
}

// input is a statement, or the query of a view.
type input struct {
	tokens  []pglex.Token
	at      int
	closing map[int]int // the position of the bracket that closes each open one
}

func inputOf(tokens []pglex.Token) input {
	in := input{tokens: tokens, closing: map[int]int{}}
	var open []int
	for i, t := range tokens {
		if t.Is("(") || t.Is("[") {
			open = append(open, i)
		} else if (t.Is(")") || t.Is("]")) && len(open) > 0 {
			in.closing[open[len(open)-1]] = i
			open = open[:len(open)-1]
		}
	}
	return in
}

func (in *input) peek(ahead int) pglex.Token { return tokenAt(in.tokens, in.at+ahead) }

func (in *input) sees(words ...string) bool {
	for i, word := range words {
		if !in.peek(i).Is(word) {
			return false
		}
	}
	return true
}

func (in *input) seesAny(words ...string) bool { return slices.ContainsFunc(words, in.peek(0).Is) }

func (in *input) accept(words ...string) bool {
	isSeen := in.sees(words...)
	if isSeen {
		in.at += len(words)
	}
	return isSeen
}

func (in *input) expect(words ...string) {
	if !in.accept(words...) {
		in.unexpected()
	}
}

func (in *input) expectEnd() {
	if in.at < len(in.tokens) {
		in.unexpected()
	}
}

func (in *input) take() pglex.Token {
	if in.at >= len(in.tokens) {
		in.unexpected()
	}
	in.at++
	return in.peek(-1)
}

func (in *input) name() string {
	if !in.peek(0).IsName() {
		in.unexpected()
	}
	return in.take().Text
}

// qualifiedName returns an empty schema if the name has none.
func (in *input) qualifiedName() (schema, name string) {
	if in.peek(0).Text == syntax.Database && in.peek(1).Is(".") && in.peek(3).Is(".") {
		in.at += 2
	}
	if name = in.name(); in.accept(".") {
		return name, in.name()
	}
	return "", name
}

// list reads items with commas between them.
func list[T any](in *input, item func() T) []T {
	items := []T{item()}
	for in.accept(",") {
		items = append(items, item())
	}
	return items
}

// names reads a list in parentheses, if there is one.
func (in *input) names() []string {
	if !in.accept("(") {
		return nil
	}
	names := list(in, in.name)
	in.expect(")")
	return names
}

func (in *input) unexpected() {
	if t := in.peek(0); t.Kind != pglex.End {
		panic(errorAt(t, syntax.SyntaxError, "syntax error, or syntax that the catalog does not support, at or near %q", t.Text))
	}
	panic(failf(syntax.SyntaxError, "syntax error at end of input"))
}

func errorAt(t pglex.Token, code, format string, args ...any) *syntax.Error {
	return syntax.Errorf(syntax.Span{Start: t.Start, End: t.End}, format, args...).WithCode(code)
}

func failf(code, format string, args ...any) *syntax.Error {
	return errorAt(pglex.Token{}, code, format, args...)
}

func unsupported(at pglex.Token, what string) *syntax.Error {
	return errorAt(at, syntax.FeatureNotSupported, "%s is not supported in a query of the catalog", what)
}

// descend bounds the recursion. The caller defers its result.
func (w *rewriter) descend() (ascend func()) {
	if w.depth++; w.depth > maxDepth {
		panic(errorAt(w.peek(0), syntax.StatementTooComplex, "the statement has more than %d levels", maxDepth))
	}
	return func() { w.depth-- }
}

func (w *rewriter) spend(work int) {
	if w.work += work; w.work > maxWork {
		panic(failf(syntax.StatementTooComplex, "the statement is too complex for the catalog"))
	}
}

// sprintf makes SQLite's text.
func (w *rewriter) sprintf(format string, args ...any) string {
	text := fmt.Sprintf(format, args...)
	w.spend(len(text))
	return text
}

func (w *rewriter) newAlias() string {
	w.aliases++
	return fmt.Sprint("t", w.aliases)
}

// expr is a rewritten expression, or a column.
type expr struct {
	sql        string
	kind       kind
	name       string // of the output column; empty for ?column?
	isWeakName bool   // a cast replaces it
	parameter  int    // its number, if the expression is an open parameter
}

func (e expr) String() string { return e.sql }

func (w *rewriter) exprf(k kind, format string, args ...any) expr {
	return expr{sql: w.sprintf(format, args...), kind: k}
}

func (w *rewriter) joined(all []expr) string {
	texts := make([]string, len(all))
	for i, e := range all {
		texts[i] = e.sql
		w.spend(len(e.sql))
	}
	return strings.Join(texts, ", ")
}

func literal(text string) expr {
	return expr{sql: "'" + strings.ReplaceAll(text, "'", "''") + "'", kind: unknown}
}

// failure returns an expression that fails when a row reaches it. The operands keep SQLite from running it before their tables.
func (w *rewriter) failure(err *syntax.Error, operands ...expr) expr {
	w.failures = append(w.failures, err)
	number := w.exprf("int4", "%d", len(w.failures)-1)
	return w.exprf(anything, "failure(%s)", w.joined(append([]expr{number}, operands...)))
}

// call returns a call of a function in Go.
func (w *rewriter) call(result kind, name string, arguments ...expr) expr {
	entry := "stable"
	if builtin().functions[name].hasEffect {
		entry = "volatile"
	}
	return w.exprf(result, "%s(%s)", entry, w.joined(append([]expr{literal(name)}, arguments...)))
}
