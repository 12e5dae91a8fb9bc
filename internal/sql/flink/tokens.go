package flink

// Flink parses JSON with Jackson, which differs from package jsonscan: it allows control characters in strings, ignores all that follows
// the first value, and reports a syntax error only to a caller that reads that far.

import (
	"bytes"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
)

// The kinds of tokens. Brackets, braces, true, false and null have their first byte.
const (
	brokenToken   = 0 // a syntax error, or the end
	stringToken   = '"'
	integerToken  = '0'
	fractionToken = '.' // a number with a point or an exponent
)

const maxDepth, maxNumberLength = 1000, 1000 // Jackson's limits

type token struct {
	kind       byte
	isPlain    bool  // a string without escapes and control characters
	start, end int32 // in the data
	last       int32 // the index of the last token of the value that begins here
}

func (t token) isContainer() bool { return t.kind == '{' || t.kind == '[' }
func (t token) isNumber() bool    { return t.kind == integerToken || t.kind == fractionToken }

// tokenizer splits the first value of some data.
type tokenizer struct {
	data   []byte
	next   int     // in the data
	tokens []token // the last one is always a brokenToken
}

// split reports whether the value is valid.
func (z *tokenizer) split(data []byte) (isValid bool) {
	z.data, z.next, z.tokens = bytes.TrimPrefix(data, []byte("\xef\xbb\xbf")), 0, z.tokens[:0]
	isValid = z.value(0)
	z.add(brokenToken, 0)
	return isValid
}

func (z *tokenizer) add(kind byte, length int) {
	z.tokens = append(z.tokens, token{kind: kind, start: int32(z.next), end: int32(z.next + length), last: int32(len(z.tokens))})
	z.next += length
}

// peek skips white space. It returns 0 at the end.
func (z *tokenizer) peek() byte {
	for ; z.next < len(z.data); z.next++ {
		if c := z.data[z.next]; c != ' ' && c != '\n' && c != '\t' && c != '\r' {
			return c
		}
	}
	return 0
}

func (z *tokenizer) accept(c byte) bool {
	if z.peek() != c {
		return false
	}
	z.next++
	return true
}

func (z *tokenizer) value(depth int) bool {
	switch z.peek() {
	case '{':
		return depth < maxDepth && z.container(depth, '}')
	case '[':
		return depth < maxDepth && z.container(depth, ']')
	case '"':
		return z.quoted()
	case 't':
		return z.word("true")
	case 'f':
		return z.word("false")
	case 'n':
		return z.word("null")
	}
	return z.number()
}

func (z *tokenizer) container(depth int, closing byte) bool {
	first, isValid := len(z.tokens), true
	z.add(z.peek(), 1)
	for hasMore := z.peek() != closing; hasMore; hasMore = isValid && z.accept(',') {
		isValid = (closing == ']' || z.quoted() && z.accept(':')) && z.value(depth+1)
	}
	z.tokens[first].last = int32(len(z.tokens))
	if !isValid || z.peek() != closing {
		return false
	}
	z.add(closing, 1)
	return true
}

func (z *tokenizer) word(text string) bool {
	if !bytes.HasPrefix(z.data[z.next:], []byte(text)) {
		return false
	}
	z.add(text[0], len(text))
	return true
}

func (z *tokenizer) number() bool {
	rest, length, kind := z.data[z.next:], 0, byte(integerToken)
	for ; length < len(rest); length++ {
		if c := rest[length]; c == '.' || c == 'e' || c == 'E' {
			kind = fractionToken
		} else if c != '-' && c != '+' && (c < '0' || c > '9') {
			break
		}
	}
	if length > maxNumberLength || !jsonscan.Valid(rest[:length]) {
		return false
	}
	z.add(kind, length)
	return true
}

func (z *tokenizer) quoted() bool {
	if z.peek() != '"' {
		return false
	}
	rest, isPlain, isASCII := z.data[z.next:], true, true
	for i := 1; i < len(rest); i++ {
		switch c := rest[i]; {
		case c > '"' && c < utf8.RuneSelf && c != '\\':
		case c >= utf8.RuneSelf:
			isASCII = false
		case c == '"' && !isASCII && !utf8.Valid(rest[:i]):
			return false
		case c == '"':
			z.add(stringToken, i+1)
			z.tokens[len(z.tokens)-1].isPlain = isPlain
			return true
		case c == '\\':
			_, length := escapeAt(rest[i:])
			if length == 0 {
				return false
			}
			i, isPlain = i+length-1, false
		case c < ' ':
			isPlain = false
		}
	}
	return false
}

const escapeLetters, escapedBytes = `"\bfnrt/`, "\"\\\b\f\n\r\t/"

// escapeAt returns the UTF-16 unit for the escape that some text begins with. The length is 0 if there is no valid one.
func escapeAt(text []byte) (unit rune, length int) {
	const long = len(`\u0000`)
	if len(text) < 2 || text[0] != '\\' {
		return 0, 0
	}
	if i := bytes.IndexByte([]byte(escapeLetters), text[1]); i >= 0 {
		return rune(escapedBytes[i]), 2
	}
	if text[1] != 'u' || len(text) < long {
		return 0, 0
	}
	n, err := strconv.ParseUint(string(text[2:long]), 16, 16)
	if err != nil {
		return 0, 0
	}
	return rune(n), long
}

// textOf returns the content of a string, and any other token as it is written. Java encodes half a surrogate pair as a question mark.
func (z *tokenizer) textOf(t token) (text []byte) {
	if t.kind != stringToken {
		return z.data[t.start:t.end]
	}
	rest := z.data[t.start+1 : t.end-1]
	if t.isPlain {
		return rest
	}
	for len(rest) > 0 {
		unit, length := escapeAt(rest)
		if length == 0 {
			text, rest = append(text, rest[0]), rest[1:]
			continue
		}
		rest = rest[length:]
		if utf16.IsSurrogate(unit) {
			low, length := escapeAt(rest)
			if unit = utf16.DecodeRune(unit, low); unit == utf8.RuneError {
				unit, length = '?', 0
			}
			rest = rest[length:]
		}
		text = utf8.AppendRune(text, unit)
	}
	return text
}

// members calls visit for each member of a valid object, with the index of its value.
func (z *tokenizer) members(object int, visit func(name []byte, at int)) {
	for at := object + 1; at < int(z.tokens[object].last); at = int(z.tokens[at+1].last) + 1 {
		visit(z.textOf(z.tokens[at]), at+1)
	}
}

// member returns the index of the last value with a name, or -1. The token must begin a valid value.
func (z *tokenizer) member(object int, name string) int {
	found := -1
	if z.tokens[object].kind == '{' {
		z.members(object, func(other []byte, at int) {
			if string(other) == name {
				found = at
			}
		})
	}
	return found
}
