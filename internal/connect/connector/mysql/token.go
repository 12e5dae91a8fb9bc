package mysql

import (
	"encoding/binary"
	"slices"
	"strings"
)

// token is a part of a statement.
type token struct {
	kind  tokenKind
	text  string // without quotes and escapes
	inner tokens // of a group
}

type tokenKind int

const (
	endToken    tokenKind = iota
	wordToken             // a keyword, a number, or a name without quotes
	quotedToken           // a name in quotes
	stringToken
	signToken
	groupToken // all that is between two parentheses
)

// sqlMode is the sql_mode of the session that ran a statement.
type sqlMode uint64

const (
	realAsFloat        sqlMode = 1 << 0
	ansiQuotes         sqlMode = 1 << 2
	noBackslashEscapes sqlMode = 1 << 20
	strictModes        sqlMode = 1<<21 | 1<<22 // STRICT_TRANS_TABLES and STRICT_ALL_TABLES
)

// sessionOf returns the sql_mode and the client's collation from the status variables of a QUERY_EVENT. Each variable has a
// code and a size that depends on it. Both servers write these two among the first.
func sessionOf(variables []byte) (mode sqlMode, collation uint64) {
	const flags, modeCode, autoIncrement, charsets, catalogName = 0, 1, 3, 4, 6
	for len(variables) > 2 {
		code, value := variables[0], variables[1:]
		size := map[byte]int{flags: 4, modeCode: 8, autoIncrement: 4, charsets: 6, catalogName: 1 + int(value[0])}[code]
		if size == 0 || size > len(value) {
			break
		}
		switch code {
		case modeCode:
			mode = sqlMode(binary.LittleEndian.Uint64(value))
		case charsets:
			collation = uint64(binary.LittleEndian.Uint16(value))
		}
		variables = value[size:]
	}
	return mode, collation
}

// maxTokens limits the memory for a statement. A table's definition has fewer, and an INSERT names its table at the start.
const maxTokens = 1 << 18

// tokenize splits a statement. It drops comments, but keeps the text of those that the server executes, such as /*!80000 … */.
func tokenize(text string, mode sqlMode) tokens {
	open := []tokens{nil} // the statement, and the groups that have not ended
	add := func(t token) { open[len(open)-1] = append(open[len(open)-1], t) }
	closeGroup := func() {
		inner := open[len(open)-1]
		open = open[:len(open)-1]
		add(token{kind: groupToken, inner: inner})
	}
	for count := 0; count < maxTokens; count++ {
		if text = skipSpace(text); text == "" {
			break
		}
		var t token
		t, text = cutToken(text, mode)
		switch {
		case t.isSign("("):
			open = append(open, nil)
		case t.isSign(")") && len(open) > 1:
			closeGroup()
		default:
			add(t)
		}
	}
	for len(open) > 1 {
		closeGroup()
	}
	return open[0]
}

func skipSpace(text string) string {
	for {
		text = strings.TrimLeft(text, " \t\r\n\f\v")
		switch {
		case strings.HasPrefix(text, "/*!") || strings.HasPrefix(text, "/*M!"): // the server logs one that it has skipped without the "!"
			_, text, _ = strings.Cut(text, "!")
			text = strings.TrimLeft(text, "0123456789")
		case strings.HasPrefix(text, "*/"):
			text = text[2:]
		case strings.HasPrefix(text, "/*"):
			_, text, _ = strings.Cut(text[2:], "*/")
		case strings.HasPrefix(text, "#") || strings.HasPrefix(text, "--") && (len(text) == 2 || text[2] <= ' '):
			_, text, _ = strings.Cut(text, "\n")
		default:
			return text
		}
	}
}

func cutToken(text string, mode sqlMode) (t token, rest string) {
	switch first := text[0]; {
	case first == '`' || first == '"' && mode&ansiQuotes != 0:
		t.kind = quotedToken
		t.text, rest = cutQuoted(text, false)
		return t, rest
	case first == '\'' || first == '"':
		t.kind = stringToken
		t.text, rest = cutQuoted(text, mode&noBackslashEscapes == 0)
		return t, rest
	}
	endsWord := func(r rune) bool {
		return r < 0x80 && r != '_' && r != '$' && (r < '0' || r > '9') && (r|0x20 < 'a' || r|0x20 > 'z')
	}
	switch end := strings.IndexFunc(text, endsWord); end {
	case 0:
		return token{kind: signToken, text: text[:1]}, text[1:]
	case -1:
		return token{kind: wordToken, text: text}, ""
	default:
		return token{kind: wordToken, text: text[:end]}, text[end:]
	}
}

var escapes = map[byte]string{'0': "\x00", 'b': "\b", 'n': "\n", 'r': "\r", 't': "\t", 'Z': "\x1a", '%': `\%`, '_': `\_`}

// cutQuoted returns the text between the quote at the start and its partner.
func cutQuoted(text string, hasEscapes bool) (inner, rest string) {
	var b strings.Builder
	for i := 1; i < len(text); i++ {
		hasNext := i+1 < len(text)
		switch {
		case text[i] == '\\' && hasEscapes && hasNext:
			i++
			if escaped, ok := escapes[text[i]]; ok {
				b.WriteString(escaped)
				continue
			}
		case text[i] == text[0] && hasNext && text[i+1] == text[0]:
			i++
		case text[i] == text[0]:
			return b.String(), text[i+1:]
		}
		b.WriteByte(text[i])
	}
	return b.String(), ""
}

// is reports whether the token is one of some keywords.
func (t token) is(keywords ...string) bool {
	return t.kind == wordToken && slices.ContainsFunc(keywords, func(k string) bool { return strings.EqualFold(k, t.text) })
}

func (t token) isSign(sign string) bool { return t.kind == signToken && t.text == sign }
func (t token) isName() bool            { return t.kind == wordToken || t.kind == quotedToken }

// tokens is the rest of a statement. Its pointer methods consume what they return or match.
type tokens []token

func (s tokens) peek() token {
	if len(s) == 0 {
		return token{}
	}
	return s[0]
}

func (s *tokens) next() token {
	t := s.peek()
	*s = (*s)[min(1, len(*s)):]
	return t
}

// take consumes the first of some phrases that comes next, such as "IF EXISTS".
func (s *tokens) take(phrases ...string) bool {
	for _, phrase := range phrases {
		rest, matches := *s, true
		for keyword := range strings.FieldsSeq(phrase) {
			matches = matches && rest.next().is(keyword)
		}
		if matches {
			*s = rest
			return true
		}
	}
	return false
}

// skip consumes keywords, in any order.
func (s *tokens) skip(keywords ...string) {
	for s.peek().is(keywords...) {
		s.next()
	}
}

func (s *tokens) takeSign(sign string) bool {
	found := s.peek().isSign(sign)
	if found {
		s.next()
	}
	return found
}

// until consumes all before the first of some keywords.
func (s *tokens) until(keywords ...string) tokens {
	at := slices.IndexFunc(*s, func(t token) bool { return t.is(keywords...) })
	if at < 0 {
		at = len(*s)
	}
	before := (*s)[:at]
	*s = (*s)[at:]
	return before
}

// has reports whether a phrase occurs outside of groups.
func (s tokens) has(phrases ...string) bool {
	for ; len(s) > 0; s.next() {
		if s.take(phrases...) {
			return true
		}
	}
	return false
}

// list splits the tokens at commas.
func (s tokens) list() (items []tokens) {
	for len(s) > 0 {
		end := slices.IndexFunc(s, func(t token) bool { return t.isSign(",") })
		if end < 0 {
			return append(items, s)
		}
		items, s = append(items, s[:end]), s[end+1:]
	}
	return items
}
