package pglex

import (
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

func quotedName(text string, start int) (Token, error) {
	for at := start + 1; ; at++ {
		length := strings.IndexByte(text[at:], '"')
		if length < 0 {
			return Token{}, &Error{start, len(text), "unterminated quoted identifier"}
		}
		if at += length + 1; strings.HasPrefix(text[at:], `"`) {
			continue
		}
		if at == start+2 {
			return Token{}, &Error{start, at, "zero-length delimited identifier"}
		}
		return Token{QuotedName, start, at, strings.ReplaceAll(text[start+1:at-1], `""`, `"`)}, nil
	}
}

func dollarText(text string, start int, tag string) (Token, error) {
	content, _, isClosed := strings.Cut(text[start+len(tag):], tag)
	if !isClosed {
		return Token{}, &Error{start, len(text), "unterminated dollar-quoted string"}
	}
	return Token{Text, start, start + len(content) + 2*len(tag), content}, nil
}

// continuation joins two texts that have a line break between them.
var continuation = regexp.MustCompile(`^'[ \t\f]*(--[^\n\r]*)?[\n\r](\s|--[^\n\r]*[\n\r])*'`)

// quotedText reads from the first byte inside the quotes.
func quotedText(text string, start, at int, hasEscapes bool) (Token, error) {
	var content []byte
	for at < len(text) {
		switch rest := text[at:]; {
		case rest[0] == '\\' && hasEscapes && len(rest) > 1:
			unescaped, length := unescape(rest)
			if length == 0 {
				return Token{}, &Error{at, at + 2, "invalid Unicode escape"}
			}
			content, at = append(content, unescaped...), at+length
		case rest[0] != '\'':
			content, at = append(content, rest[0]), at+1
		case strings.HasPrefix(rest, "''"):
			content, at = append(content, '\''), at+2
		case continuation.MatchString(rest):
			at += len(continuation.FindString(rest))
		case !utf8.Valid(content) || strings.ContainsRune(string(content), 0):
			return Token{}, &Error{start, at + 1, `invalid byte sequence for encoding "UTF8"`}
		default:
			return Token{Text, start, at + 1, string(content)}, nil
		}
	}
	return Token{}, &Error{start, len(text), "unterminated quoted string"}
}

var (
	byteEscape    = regexp.MustCompile(`^\\(?:([0-7]{1,3})|x([[:xdigit:]]{1,2}))`)
	unicodeEscape = regexp.MustCompile(`^\\(?:u([[:xdigit:]]{4})|U([[:xdigit:]]{8}))`)
)

// unescape reads the escape that s starts with. Its length is 0 if it is invalid.
func unescape(s string) (_ string, length int) {
	if i := strings.IndexByte("bfnrt", s[1]); i >= 0 {
		return "\b\f\n\r\t"[i : i+1], 2
	}
	if s[1] == 'u' || s[1] == 'U' {
		return unescapeUnicode(s)
	}
	match := byteEscape.FindStringSubmatch(s)
	if match == nil {
		return s[1:2], 2
	}
	base := 8
	if match[2] != "" {
		base = 16
	}
	n, _ := strconv.ParseUint(match[1]+match[2], base, 16) // the pattern allows no error
	return string([]byte{byte(n)}), len(match[0])
}

func unescapeUnicode(s string) (_ string, length int) {
	r, length := codePoint(s)
	if utf16.IsSurrogate(r) {
		second, more := codePoint(s[length:])
		if r, length = utf16.DecodeRune(r, second), length+more; r == utf8.RuneError {
			return "", 0
		}
	}
	if !utf8.ValidRune(r) {
		return "", 0
	}
	return string(r), length
}

func codePoint(s string) (_ rune, length int) {
	match := unicodeEscape.FindStringSubmatch(s)
	if match == nil {
		return -1, 0
	}
	n, _ := strconv.ParseUint(match[1]+match[2], 16, 32) // the pattern allows no error
	return rune(n), len(match[0])
}
