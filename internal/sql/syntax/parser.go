package syntax

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/sql/value"
)

// The limits of a script.
const (
	MaxScriptBytes    = 1 << 20
	maxStatementBytes = 256 << 10
	maxExpressions    = 20_000 // in one statement
	maxDepth          = 200
)

// parser descends recursively. At a mistake, it panics with an *Error, which Parse returns.
type parser struct {
	script      string
	next        token
	end         int // of the last token that was taken
	start       int // of the statement
	depth       int
	expressions int
	objections  []Objection // to the query that is being parsed
	overs       []*Over     // of that query
	// onlyInFlink is the first mistake that a statement has unless it turns out to have the option 'connector'.
	onlyInFlink    *Error
	hasFlinkTables func() bool
	isPostgres     bool      // see postgres_dialect.go
	expected       *Expected // nil unless Expect has called the parser
}

// Parse parses statements that are separated by semicolons. The error is an *Error.
func Parse(script string) ([]Statement, error) { return ParseFrom(script, 0) }

// ParseFrom parses the end of a script, so that a prompt's statements have positions in all that was typed.
func ParseFrom(script string, start int) ([]Statement, error) { return parse(script, start, nil) }

func parse(script string, start int, expected *Expected) (_ []Statement, err error) {
	if len(script)-start > MaxScriptBytes {
		return nil, Errorf(Span{start, start}, "the script is longer than 1 MiB").Try("split it")
	}
	if !utf8.ValidString(script[start:]) {
		return nil, Errorf(Span{start, start}, "the script is not valid UTF-8").Try("save it as UTF-8")
	}
	defer Catch(&err)
	var all []Statement
	p := &parser{script: script, start: start, hasFlinkTables: sync.OnceValue(func() bool { return connectorOption.MatchString(script) })}
	p.expected = expected
	isAfterSemicolon := true
	for p.continueAt(start); p.next.kind != endOfScript || isAfterSemicolon && p.isAtCursor(p.next); {
		p.start, p.expressions, p.onlyInFlink = p.next.Start, 0, nil
		if p.next.key != ";" {
			all = append(all, p.statement())
		}
		if p.next.kind != endOfScript && p.next.key != ";" {
			p.unexpected("the end of the statement")
		}
		p.start = p.next.End
		isAfterSemicolon = p.take().key == ";"
	}
	return all, nil
}

func (p *parser) lex(at int) (token, *Error) {
	if p.isPostgres {
		return lexPostgres(p.script, at)
	}
	return lex(p.script, at)
}

// continueAt makes the first token from a position the next one.
func (p *parser) continueAt(at int) {
	next, err := p.lex(at)
	if err != nil {
		panic(err)
	}
	if at-p.start > maxStatementBytes {
		panic(Errorf(Span{p.start, p.start}, "the statement is longer than 256 KiB").Try("put long lists into a topic, and join it"))
	}
	p.end, p.next = at, next
}

func (p *parser) take() token {
	taken := p.next
	p.continueAt(taken.End)
	return taken
}

// from returns the span from a position to the end of the last token.
func (p *parser) from(start int) Span { return Span{start, p.end} }

// sees reports whether these words or symbols come next.
func (p *parser) sees(keys ...string) bool {
	t := p.next
	for i, key := range keys {
		if i > 0 {
			t, _ = p.lex(t.End) // an error gives no key, and is reported when the token is taken
		}
		if t.key != key {
			p.offer(t, key)
			return false
		}
	}
	return true
}

// afterNext returns the token after the next one.
func (p *parser) afterNext() token {
	t, _ := p.lex(p.next.End) // as in sees
	return t
}

// accept takes words or symbols if all of them come next.
func (p *parser) accept(keys ...string) bool {
	if !p.sees(keys...) {
		return false
	}
	for range keys {
		p.take()
	}
	return true
}

func (p *parser) expect(keys ...string) {
	for _, key := range keys {
		if !p.accept(key) {
			p.unexpected(key)
		}
	}
}

// oneOf takes one of some words.
func (p *parser) oneOf(keys ...string) string {
	if !slices.Contains(keys, p.next.key) {
		p.offer(p.next, keys...)
		p.unexpected(strings.Join(keys[:len(keys)-1], ", ") + " or " + keys[len(keys)-1])
	}
	return p.take().key
}

// list calls item for each entry of a list with commas.
func (p *parser) list(item func()) {
	for item(); p.accept(","); {
		item()
	}
}

// unexpected fails at the next token.
func (p *parser) unexpected(wanted string) {
	p.rejectLeftOut()
	if slices.Contains(patternSymbols, p.next.key) {
		panic(unexpectedCharacter(p.next.Span, rune(p.next.key[0])))
	}
	found := "the end"
	if p.next.kind != endOfScript {
		found = fmt.Sprintf("%.40s", p.script[p.next.Start:p.next.End])
	}
	panic(Errorf(p.next.Span, "expected %s, but found %s", wanted, found))
}

// nest guards the recursion. Call its result when the nested part ends.
func (p *parser) nest() (leave func()) {
	if p.depth++; p.depth > maxDepth {
		panic(tooDeep(p.next.Span))
	}
	return func() { p.depth-- }
}

func tooDeep(at Span) *Error {
	return Errorf(at, "the statement is nested more than %d levels deep", maxDepth).Try("write a long chain of OR as IN (…)")
}

// name takes a word that is not reserved, or a name in quotes.
func (p *parser) name(what string) Name {
	if p.next.kind == word && value.IsReserved(p.next.text) {
		panic(Errorf(p.next.Span, "expected %s, but found %s", what, p.next.key).Try(`if that is a name, write "%s"`, p.next.text))
	}
	return p.anyName(what)
}

// anyName also takes reserved words, for places where they mean nothing else.
func (p *parser) anyName(what string) Name {
	if p.next.kind != word && p.next.kind != quotedName {
		p.unexpected(what)
	}
	t := p.take()
	return Name{Span: t.Span, Text: t.text, IsQuoted: t.kind == quotedName, IsPostgres: p.isPostgres}
}

// column is like name, for one that a table has already.
func (p *parser) column(what string) Name {
	if p.isAtCursor(p.next) {
		p.expected.Column = true
	}
	return p.name(what)
}

func (p *parser) names() (all []Name) {
	p.expect("(")
	p.list(func() { all = append(all, p.column("a column")) })
	p.expect(")")
	return all
}

// topic takes a name that can have dots and dashes without quotes.
func (p *parser) topic(what string) Name {
	if p.isPostgres {
		return p.relation()
	}
	start := p.next.Start
	bare, _, _ := strings.Cut(p.script[start:start+lengthOf(p.script[start:], isTopicPart)], "--")
	if p.next.kind == text {
		panic(Errorf(p.next.Span, "expected %s, but found text", what).Try("remove the single quotes"))
	}
	if bare == "" || value.IsReserved(bare) {
		return p.name(what)
	}
	p.continueAt(start + len(bare))
	return Name{Span: p.from(start), Text: bare}
}

func (p *parser) text(what string) string {
	if p.next.kind != text {
		p.unexpected(what + " in single quotes")
	}
	return p.take().text
}
