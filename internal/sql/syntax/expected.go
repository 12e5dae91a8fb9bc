package syntax

// Completion asks the parser what may come next. The parser reads the text before the cursor, and notes what it looks for at the end.

import (
	"errors"
	"maps"
	"slices"
)

// Expected is what may follow the start of a script.
type Expected struct {
	// Words has keywords and symbols. It also has some that the parser looks for only to reject them.
	Words  []string
	Column bool // the name of one
	Value  bool // any expression
}

// maxRepairs limits the gaps that Expect fills, since it parses again for each.
const maxRepairs = 4

// Expect returns what may follow a text that ends between two tokens. It returns false if a mistake hides that.
func Expect(text string) (Expected, bool) {
	if e, isKnown := expectWithRepairs(text); isKnown {
		return e, true
	}
	return expectWithRepairs(text[lastStatement(text):])
}

// expectWithRepairs puts a name into each gap, since users often write FROM before the list of a SELECT.
func expectWithRepairs(text string) (Expected, bool) {
	for range maxRepairs {
		var e Expected
		_, err := parse(text, 0, &e)
		mistake, isMistake := errors.AsType[*Error](err)
		if !isMistake || e.Words != nil || e.Column || mistake.Start >= len(text) {
			return e, true
		}
		text = text[:mistake.Start] + " x " + text[mistake.Start:]
	}
	return Expected{}, false
}

// lastStatement returns the position after the last semicolon.
func lastStatement(text string) (start int) {
	for t, err := lex(text, 0); err == nil && t.kind != endOfScript; t, err = lex(text, t.End) {
		if t.key == ";" {
			start = t.End
		}
	}
	return start
}

// isAtCursor reports whether Expect has called the parser, and a token is the end of its text.
func (p *parser) isAtCursor(t token) bool {
	return p.expected != nil && t.kind == endOfScript && t.Start == len(p.script)
}

// offer notes the words that the parser would take in the place of a token.
func (p *parser) offer(t token, words ...string) {
	if !p.isAtCursor(t) {
		return
	}
	for _, word := range words {
		if !slices.Contains(p.expected.Words, word) {
			p.expected.Words = append(p.expected.Words, word)
		}
	}
}

// offerKeys is like offer, for the keys of a map and the next token.
func offerKeys[T any](p *parser, words map[string]T) {
	if p.isAtCursor(p.next) {
		p.offer(p.next, slices.Sorted(maps.Keys(words))...)
	}
}

// withoutOffers returns a copy of the parser that looks ahead for something to reject.
func (p *parser) withoutOffers() *parser {
	ahead := *p
	ahead.expected = nil
	return &ahead
}

func (p *parser) offerUnits() {
	offerKeys(p, Units)
	offerKeys(p, MonthsIn)
}
