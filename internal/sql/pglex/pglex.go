// Package pglex splits text into tokens by PostgreSQL's rules. The parser's PostgreSQL dialect, the catalog and the sessions of the
// PostgreSQL port all use it, so they agree on where a text, a comment or a statement ends.
package pglex

import (
	"regexp"
	"strings"
)

// Kind says what a token is.
type Kind int

// The kinds.
const (
	End        Kind = iota
	Word            // a keyword, or a name without quotes; Text is in lower case
	QuotedName      // Text has no quotes
	Text            // '…', E'…' or $$…$$; Text has no quotes or escapes
	Number
	Parameter // Text has the digits after the $
	Symbol    // an operator, or punctuation
)

// Token is a range of bytes, and what it says.
type Token struct {
	Kind       Kind
	Start, End int
	Text       string
}

// Is reports whether the token is a keyword, given in lower case, or a symbol.
func (t Token) Is(text string) bool { return (t.Kind == Word || t.Kind == Symbol) && t.Text == text }

// IsName reports whether the token can be a name.
func (t Token) IsName() bool { return t.Kind == Word || t.Kind == QuotedName }

// Error is text that forms no token.
type Error struct {
	Start, End int
	Message    string
}

func (e *Error) Error() string { return e.Message }

// All returns the tokens of a text, without the End. The error is an *Error.
func All(text string) (all []Token, _ error) {
	for at := 0; ; {
		next, err := Next(text, at)
		if err != nil || next.Kind == End {
			return all, err
		}
		all, at = append(all, next), next.End
	}
}

// Split returns the statements that are not empty, without their semicolons.
func Split(tokens []Token) (statements [][]Token) {
	start := 0
	for i := 0; i <= len(tokens); i++ {
		if i < len(tokens) && !tokens[i].Is(";") {
			continue
		}
		if i > start {
			statements = append(statements, tokens[start:i:i])
		}
		start = i + 1
	}
	return statements
}

var (
	numberForm = regexp.MustCompile(`^(\d+\.?\d*|\.\d+)([eE][-+]?\d+)?`)
	dollarTag  = regexp.MustCompile(`^\$([\pL_][\pL\d_]*)?\$`)
)

// Next returns the token at or after a position. The error is an *Error.
func Next(text string, at int) (Token, error) {
	at, err := skipSpace(text, at)
	if err != nil {
		return Token{}, err
	}
	rest := text[at:]
	plain := func(kind Kind, length int) Token { return Token{kind, at, at + length, rest[:length]} }
	switch {
	case rest == "":
		return plain(End, 0), nil
	case rest[0] == '\'':
		return quotedText(text, at, at+1, false)
	case strings.HasPrefix(rest, "E'"), strings.HasPrefix(rest, "e'"):
		return quotedText(text, at, at+2, true)
	case rest[0] == '"':
		return quotedName(text, at)
	case isLetter(rest[0]):
		word := plain(Word, lengthOf(rest, isWordPart))
		word.Text = fold(word.Text)
		return word, nil
	case isDigit(rest[0]), len(rest) > 1 && rest[0] == '.' && isDigit(rest[1]):
		return withoutJunk(text, plain(Number, len(numberForm.FindString(rest))))
	case len(rest) > 1 && rest[0] == '$' && isDigit(rest[1]):
		length := 1 + lengthOf(rest[1:], isDigit)
		return withoutJunk(text, Token{Parameter, at, at + length, rest[1:length]})
	case rest[0] == '$' && dollarTag.MatchString(rest):
		return dollarText(text, at, dollarTag.FindString(rest))
	case strings.HasPrefix(rest, "::"):
		return plain(Symbol, 2), nil
	case isOperatorPart(rest[0]):
		return plain(Symbol, operatorLength(rest)), nil
	}
	return plain(Symbol, 1), nil
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

// isLetter is true for each byte of a character beyond ASCII.
func isLetter(c byte) bool { return c == '_' || c|' ' >= 'a' && c|' ' <= 'z' || c >= 0x80 }

func isWordPart(c byte) bool { return isLetter(c) || isDigit(c) || c == '$' }

func isSpace(c byte) bool { return strings.IndexByte(" \t\n\r\f", c) >= 0 }

func isOperatorPart(c byte) bool { return strings.IndexByte("+-*/<>=~!@#%^&|`?", c) >= 0 }

func lengthOf(s string, belongs func(byte) bool) (n int) {
	for n < len(s) && belongs(s[n]) {
		n++
	}
	return n
}

// fold leaves the letters beyond ASCII as they are, as PostgreSQL does.
func fold(word string) string {
	return strings.Map(func(r rune) rune {
		if r >= 'A' && r <= 'Z' {
			return r | ' '
		}
		return r
	}, word)
}

// withoutJunk refuses letters that touch a number, so that 1x is not 1 with the alias x.
func withoutJunk(text string, t Token) (Token, error) {
	if t.End < len(text) && isLetter(text[t.End]) {
		return Token{}, &Error{t.Start, t.End + 1, "trailing junk after a number"}
	}
	return t, nil
}

// maxOperator is the longest that PostgreSQL allows. It also keeps a long run of signs from being read again for each of them.
const maxOperator = 63

// operatorLength follows two rules: a comment ends an operator, and only one with an unusual character can end in a sign. So a<-1
// compares with -1.
func operatorLength(s string) int {
	operator := s[:lengthOf(s[:min(len(s), maxOperator)], isOperatorPart)]
	operator, _, _ = strings.Cut(operator, "--")
	operator, _, _ = strings.Cut(operator, "/*")
	if !strings.ContainsAny(operator, "~!@#%^&|`?") {
		operator = strings.TrimRight(operator, "+-")
	}
	return max(len(operator), 1)
}

func skipSpace(text string, at int) (_ int, err error) {
	for err == nil {
		at += lengthOf(text[at:], isSpace)
		switch rest := text[at:]; {
		case strings.HasPrefix(rest, "--"):
			at += lengthOf(rest, func(c byte) bool { return c != '\n' && c != '\r' })
		case strings.HasPrefix(rest, "/*"):
			at, err = skipComment(text, at)
		default:
			return at, nil
		}
	}
	return 0, err
}

// skipComment skips the comments inside it too.
func skipComment(text string, start int) (int, error) {
	for at, depth := start, 0; at+1 < len(text); {
		switch text[at : at+2] {
		case "/*":
			at, depth = at+2, depth+1
		case "*/":
			if at, depth = at+2, depth-1; depth == 0 {
				return at, nil
			}
		default:
			at++
		}
	}
	return 0, &Error{start, len(text), "unterminated /* comment"}
}
