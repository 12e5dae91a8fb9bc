// Package jsonscan walks JSON text without decoding it. Except in Parts, it rejects all invalid syntax that it passes. It
// allocates only for names and strings with escapes, so a query or a filter pays only for the fields that it uses.
package jsonscan

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"math/bits"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/base/textfile"
)

// maxDepth limits the nesting of objects and arrays.
const maxDepth = 1000

// The errors of this package quote nothing of the text.
var (
	ErrSyntax  = errors.New("invalid JSON")
	ErrUnicode = errors.New("text that is not valid Unicode")
)

// invalid is the position after a syntax error.
const invalid = -1

// Trim removes a byte order mark, and the white space around a value.
func Trim(text []byte) []byte {
	if len(text) > 1 && text[0] == '{' && text[len(text)-1] == '}' {
		return text
	}
	return bytes.Trim(bytes.TrimPrefix(text, []byte("\xef\xbb\xbf")), " \t\r\n")
}

// Valid reports whether text is one value, without white space around it.
func Valid(text []byte) bool { return skipValue(text, 0, 0) == len(text) }

// Members calls visit for each member of an object, in order. The name has no escapes. An error of visit ends the walk.
func Members(object []byte, visit func(name, value []byte) error) error {
	if len(object) < 2 || object[0] != '{' {
		return ErrSyntax
	}
	at := skipSpace(object, 1)
	for isDone := peek(object, at) == '}'; !isDone; {
		nameEnd, hasEscapes := skipString(object, at)
		start := skipColon(object, nameEnd)
		var end int
		if peek(object, start) == '"' { // the usual value, without the call of skipValue
			end, _ = skipString(object, start)
		} else {
			end = skipValue(object, start, 1)
		}
		if end == invalid {
			return ErrSyntax
		}
		name := object[at+1 : nameEnd-1]
		if hasEscapes {
			text, err := Unquote(object[at:nameEnd])
			if err != nil {
				return err
			}
			name = []byte(text)
		}
		if err := visit(name, object[start:end]); err != nil {
			return err
		}
		at, isDone = skipComma(object, end)
	}
	return checkEnd(object, at, '}')
}

// Elements calls visit for each element of an array. An error of visit ends the walk.
func Elements(array []byte, visit func(value []byte) error) error {
	if len(array) < 2 || array[0] != '[' {
		return ErrSyntax
	}
	at := skipSpace(array, 1)
	for isDone := peek(array, at) == ']'; !isDone; {
		end := skipValue(array, at, 1)
		if end == invalid {
			return ErrSyntax
		}
		if err := visit(array[at:end]); err != nil {
			return err
		}
		at, isDone = skipComma(array, end)
	}
	return checkEnd(array, at, ']')
}

// Member returns the last member of an object with that name, or nil if there is none or the text is no object.
func Member(object []byte, name string) (found []byte) {
	err := Members(object, func(other, value []byte) error {
		if string(other) == name {
			found = value
		}
		return nil
	})
	if err != nil {
		return nil
	}
	return found
}

// Unquote returns the content of a string that the walk has found. It replaces nothing that it cannot decode.
func Unquote(quoted []byte) (text string, err error) {
	if isShortASCII(quoted) {
		return string(quoted[1 : len(quoted)-1]), nil
	}
	if !utf8.Valid(quoted) {
		return "", ErrUnicode
	}
	if bytes.IndexByte(quoted, '\\') < 0 {
		return string(quoted[1 : len(quoted)-1]), nil
	}
	return unescape(quoted)
}

// isShortASCII reports false for text with escapes. For most fields, one loop is faster than the two searches of Unquote.
func isShortASCII(text []byte) bool {
	const short = 24
	if len(text) > short {
		return false
	}
	for _, c := range text {
		if c >= utf8.RuneSelf || c == '\\' {
			return false
		}
	}
	return true
}

func unescape(quoted []byte) (text string, err error) {
	if textfile.CheckEscapes(quoted) != nil {
		return "", ErrUnicode
	}
	if json.Unmarshal(quoted, &text) != nil {
		return "", ErrSyntax
	}
	return text, nil
}

func checkEnd(text []byte, at int, closing byte) error {
	if at != len(text)-1 || text[at] != closing {
		return ErrSyntax
	}
	return nil
}

// peek returns 0 outside the text.
func peek(text []byte, at int) byte {
	if uint(at) < uint(len(text)) {
		return text[at]
	}
	return 0
}

func skipSpace(text []byte, at int) int {
	for c := peek(text, at); c <= ' ' && (c == ' ' || c == '\n' || c == '\t' || c == '\r'); c = peek(text, at) {
		at++
	}
	return at
}

func skipColon(text []byte, at int) int {
	if at = skipSpace(text, at); peek(text, at) != ':' {
		return invalid
	}
	return skipSpace(text, at+1)
}

// skipComma reports isLast if no comma follows.
func skipComma(text []byte, at int) (next int, isLast bool) {
	if at = skipSpace(text, at); peek(text, at) != ',' {
		return at, true
	}
	return skipSpace(text, at+1), false
}

func skipValue(text []byte, at, depth int) int {
	switch peek(text, at) {
	case '"':
		end, _ := skipString(text, at)
		return end
	case '{':
		return skipNested(text, at, depth, '}')
	case '[':
		return skipNested(text, at, depth, ']')
	case 't':
		return skipWord(text, at, "true")
	case 'f':
		return skipWord(text, at, "false")
	case 'n':
		return skipWord(text, at, "null")
	}
	return skipNumber(text, at)
}

func skipNested(text []byte, at, depth int, closing byte) int {
	if depth >= maxDepth {
		return invalid
	}
	at = skipSpace(text, at+1)
	for isDone := peek(text, at) == closing; !isDone; {
		if closing == '}' {
			at, _ = skipString(text, at)
			at = skipColon(text, at)
		}
		at, isDone = skipComma(text, skipValue(text, at, depth+1))
	}
	if peek(text, at) != closing {
		return invalid
	}
	return at + 1
}

func skipWord(text []byte, at int, word string) int {
	if end := at + len(word); end <= len(text) && string(text[at:end]) == word {
		return end
	}
	return invalid
}

// The scan of a string tests eight bytes at once.
const wordSize, eachByte, highBits = 8, 0x0101010101010101, 0x8080808080808080

// plainBytes returns how many bytes of a word precede its first quote, backslash or control character. Subtracting n from each
// byte sets the high bit of those below n. A borrow can also mark a later byte, but never an earlier one.
func plainBytes(word uint64) int {
	controls, quotes, backslashes := word-eachByte*' ', (word^eachByte*'"')-eachByte, (word^eachByte*'\\')-eachByte
	return bits.TrailingZeros64((controls|quotes|backslashes)&^word&highBits) / 8
}

// PlainLength returns how many bytes at the start of a text can stand in a string as they are.
func PlainLength(text string) (n int) {
	for ; n+wordSize <= len(text); n += wordSize {
		if plain := plainBytes(binary.LittleEndian.Uint64([]byte(text[n : n+wordSize]))); plain < wordSize {
			return n + plain
		}
	}
	for n < len(text) && text[n] >= ' ' && text[n] != '"' && text[n] != '\\' {
		n++
	}
	return n
}

func skipString(text []byte, at int) (end int, hasEscapes bool) {
	if peek(text, at) != '"' {
		return invalid, false
	}
	for at++; at != invalid; {
		if at+wordSize <= len(text) {
			n := plainBytes(binary.LittleEndian.Uint64(text[at : at+wordSize]))
			if n == wordSize {
				at += wordSize
				continue
			}
			at += n
		}
		switch c := peek(text, at); {
		case c == '"':
			return at + 1, hasEscapes
		case c == '\\':
			at, hasEscapes = skipEscape(text, at), true
		case c < ' ':
			return invalid, false
		default:
			at++
		}
	}
	return invalid, false
}

func skipEscape(text []byte, at int) int {
	switch peek(text, at+1) {
	case '"', '\\', '/', 'b', 'f', 'n', 'r', 't':
		return at + 2
	case 'u':
		for i := at + 2; i < at+6; i++ {
			if c := peek(text, i); !isDigit(c) && (c|' ' < 'a' || c|' ' > 'f') {
				return invalid
			}
		}
		return at + 6
	}
	return invalid
}

func skipNumber(text []byte, at int) int {
	if peek(text, at) == '-' {
		at++
	}
	if peek(text, at) == '0' {
		at++
	} else {
		at = skipDigits(text, at)
	}
	if peek(text, at) == '.' {
		at = skipDigits(text, at+1)
	}
	if peek(text, at)|' ' == 'e' {
		if at++; peek(text, at) == '+' || peek(text, at) == '-' {
			at++
		}
		at = skipDigits(text, at)
	}
	return at
}

func skipDigits(text []byte, at int) int {
	if !isDigit(peek(text, at)) {
		return invalid
	}
	for isDigit(peek(text, at)) {
		at++
	}
	return at
}

func isDigit(c byte) bool { return c-'0' <= 9 }
