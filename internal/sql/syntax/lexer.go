package syntax

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

type tokenKind int

const (
	endOfScript tokenKind = iota
	word
	quotedName
	text
	number
	symbol
	parameter // only in the dialect of the PostgreSQL port
)

type token struct {
	Span
	kind tokenKind
	text string // without its quotes
	key  string // a word in upper case, or a symbol; empty for other kinds
}

// foreignSymbols are what other languages have, with the remedy for each.
var foreignSymbols = []struct{ symbol, remedy string }{
	{"==", "compare with ="},
	{"#", "start a comment with --"},
	{"‘", "use straight quotes: '"}, {"’", "use straight quotes: '"},
	{"“", "use straight quotes: '"}, {"”", "use straight quotes: '"},
}

// patternSymbols are those of MATCH_RECOGNIZE. Elsewhere, only ? and ^ mean something, between two operands.
var patternSymbols = strings.Fields("{ } ? | ^ $")

var symbols = append(strings.Fields("->> -> #>> #> @> <@ && :: !~* !~ ~* ~ <> <= >= != || => ( ) [ ] , ; . + - * / % = < >"),
	patternSymbols...)

// lex returns the token at or after a position. The parser asks for one at a time, because topic names have rules of their own.
func lex(script string, at int) (token, *Error) {
	at, err := skipSpace(script, at)
	if err != nil {
		return token{}, err
	}
	rest := script[at:]
	first, size := utf8.DecodeRuneInString(rest)
	plain := func(kind tokenKind, length int) token {
		return token{Span: Span{at, at + length}, kind: kind, text: rest[:length], key: strings.ToUpper(rest[:length])}
	}
	switch {
	case rest == "":
		return plain(endOfScript, 0), nil
	case first == '\'':
		return lexQuoted(script, at, text)
	case first == '"' || first == '`':
		return lexQuoted(script, at, quotedName)
	case first == '_' || unicode.IsLetter(first):
		return plain(word, lengthOf(rest, isWordPart)), nil
	case isDigit(first) || first == '.' && len(rest) > 1 && isDigit(rune(rest[1])):
		return plain(number, numberLength(rest)), nil
	}
	for _, f := range foreignSymbols {
		if strings.HasPrefix(rest, f.symbol) && !strings.HasPrefix(rest, "#>") {
			return token{}, Errorf(Span{at, at + len(f.symbol)}, "SQL has no %s", f.symbol).Try("%s", f.remedy)
		}
	}
	for _, s := range symbols {
		if strings.HasPrefix(rest, s) {
			return plain(symbol, len(s)), nil
		}
	}
	return token{}, unexpectedCharacter(Span{at, at + size}, first)
}

func unexpectedCharacter(at Span, c rune) *Error {
	return Errorf(at, "unexpected character %q", c).Try("put text in single quotes, and names in double quotes")
}

func isDigit(r rune) bool { return r >= '0' && r <= '9' }

func isWordPart(r rune) bool {
	return r == '_' || r == '$' || unicode.IsLetter(r) || unicode.IsDigit(r) || unicode.IsMark(r)
}

func isTopicPart(r rune) bool { return isWordPart(r) || r == '.' || r == '-' }

func lengthOf(s string, belongs func(rune) bool) int {
	return len(s) - len(strings.TrimLeftFunc(s, belongs))
}

// numberLength includes letters that touch the number, so that 1x is an error rather than 1 with the alias x.
func numberLength(s string) int {
	n := lengthOf(s, func(r rune) bool { return isDigit(r) || r == '.' })
	if rest := s[n:]; len(rest) > 2 && rest[0]|' ' == 'e' && (rest[1] == '+' || rest[1] == '-') {
		n += 2
	}
	return n + lengthOf(s[n:], isWordPart)
}

func skipSpace(script string, at int) (int, *Error) {
	for {
		at += lengthOf(script[at:], func(r rune) bool { return unicode.IsSpace(r) || r == '\ufeff' || r == '\u200b' })
		switch rest := script[at:]; {
		case strings.HasPrefix(rest, "--"):
			at += lengthOf(rest, func(r rune) bool { return r != '\n' && r != '\r' })
		case strings.HasPrefix(rest, "/*+"):
			return 0, Errorf(Span{at, at + 3}, "hints are not supported").Try("set a table's options with CREATE TEMPORARY TABLE … WITH (…)")
		case strings.HasPrefix(rest, "/*"):
			length := strings.Index(rest[2:], "*/")
			if length < 0 {
				return 0, Errorf(Span{at, len(script)}, "the comment has no end").Try("close it with */")
			}
			at += length + len("/**/")
		default:
			return at, nil
		}
	}
}

// lexQuoted reads a text or a name, in which the quote is doubled.
func lexQuoted(script string, start int, kind tokenKind) (token, *Error) {
	quote := script[start : start+1]
	for at := start + 1; ; at++ {
		length := strings.Index(script[at:], quote)
		if length < 0 {
			return token{}, Errorf(Span{start, len(script)}, "the quote %s is not closed", quote).Try("inside quotes, write it twice")
		}
		if at += length + 1; !strings.HasPrefix(script[at:], quote) {
			content := strings.ReplaceAll(script[start+1:at-1], quote+quote, quote)
			return token{Span: Span{start, at}, kind: kind, text: content}, nil
		}
	}
}

// IsComplete reports whether a prompt has all of a statement: its last token is a semicolon, or it has none. Text with a
// mistake is complete too, unless more text can mend that.
func IsComplete(script string) bool {
	last, isInSet := token{key: ";"}, false
	for {
		next, err := lex(script, last.End)
		if err != nil {
			return err.End < len(script)
		}
		if next.kind == endOfScript {
			return last.key == ";" && !isInSet
		}
		isInSet = last.key == "STATEMENT" && next.key == "SET" || isInSet && (last.key != ";" || next.key != "END")
		last = next
	}
}
