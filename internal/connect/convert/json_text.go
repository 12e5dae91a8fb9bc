package convert

// Connectors spend most of their time reading and writing JSON. Package encoding/json passes each byte through a state
// machine several times, and takes about 30 µs for a 1 KB record, so this file implements a faster parser. That parser
// does not explain why it rejects an input. In that case, parseJSON falls back to encoding/json, which also produces
// the error messages.

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"
)

// plainPrefix returns the length of the longest prefix of s that is ASCII and needs no escaping in a JSON string.
func plainPrefix[T string | []byte](s T) int {
	const ones, high = 0x0101010101010101, 0x8080808080808080
	i := 0
	for ; i+8 <= len(s); i += 8 {
		b := s[i : i+8]
		w := uint64(b[0]) | uint64(b[1])<<8 | uint64(b[2])<<16 | uint64(b[3])<<24 | uint64(b[4])<<32 | uint64(b[5])<<40 | uint64(b[6])<<48 | uint64(b[7])<<56
		// A high bit is set if any byte is non-ASCII, a control character, a quotation mark or a backslash.
		if (w|(w-ones*' ')|((w^ones*'"')-ones)|((w^ones*'\\')-ones))&high != 0 {
			break
		}
	}
	for i < len(s) && s[i] >= ' ' && s[i] < utf8.RuneSelf && s[i] != '"' && s[i] != '\\' {
		i++
	}
	return i
}

// appendString appends a name or a description. Invalid UTF-8 becomes U+FFFD.
func appendString(b []byte, s string) []byte {
	b, _ = appendData(b, s)
	return b
}

// appendData appends a string like appendString, but also returns an error if it is not valid UTF-8.
func appendData(b []byte, s string) (_ []byte, err error) {
	whole := s
	b = append(b, '"')
	for {
		n := plainPrefix(s)
		if b, s = append(b, s[:n]...), s[n:]; s == "" {
			return append(b, '"'), err
		}
		r, size := utf8.DecodeRuneInString(s)
		switch s = s[size:]; {
		case r == '"' || r == '\\':
			b = append(b, '\\', byte(r))
		case r == '\n':
			b = append(b, `\n`...)
		case r == '\r':
			b = append(b, `\r`...)
		case r == '\t':
			b = append(b, `\t`...)
		case r < ' ':
			b = fmt.Appendf(b, `\u%04X`, r)
		default:
			if b = utf8.AppendRune(b, r); size == 1 && err == nil {
				err = CheckUTF8(whole)
			}
		}
	}
}

// parseJSON returns a value as json.Unmarshal does, but with numbers as json.Number.
func parseJSON(data []byte) (any, error) {
	if value, ok := parseQuickly(data); ok {
		return value, nil
	}
	return parseWithLibrary(data)
}

func parseWithLibrary(data []byte) (value any, err error) {
	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	if err = d.Decode(&value); err == nil {
		if _, end := d.Token(); end != io.EOF {
			err = errors.New("unexpected text after the value")
		}
	}
	if err != nil {
		return nil, fmt.Errorf("invalid JSON: %w", err)
	}
	return value, nil
}

// parseQuickly is like parseWithLibrary, but returns false instead of an error. It fails if data is invalid or is
// nested more than maxNesting levels deep.
func parseQuickly(data []byte) (value any, ok bool) {
	p := jsonParser{data}
	value, ok = p.value(maxNesting)
	p.skipSpace()
	return value, ok && len(p.rest) == 0
}

// jsonParser reads values from the start of rest.
type jsonParser struct{ rest []byte }

func (p *jsonParser) skipSpace() {
	for len(p.rest) > 0 && (p.rest[0] == ' ' || p.rest[0] == '\n' || p.rest[0] == '\t' || p.rest[0] == '\r') {
		p.rest = p.rest[1:]
	}
}

// accept skips white space, then consumes token if it comes next. It reports whether it did.
func (p *jsonParser) accept(token string) bool {
	p.skipSpace()
	found := len(p.rest) >= len(token) && string(p.rest[:len(token)]) == token
	if found {
		p.rest = p.rest[len(token):]
	}
	return found
}

func (p *jsonParser) value(levels int) (value any, ok bool) {
	if p.skipSpace(); len(p.rest) == 0 || levels == 0 {
		return nil, false
	}
	switch p.rest[0] {
	case '"':
		return p.string()
	case '{':
		return p.object(levels)
	case '[':
		return p.array(levels)
	case 't':
		return true, p.accept("true")
	case 'f':
		return false, p.accept("false")
	case 'n':
		return nil, p.accept("null")
	}
	return p.number()
}

func (p *jsonParser) object(levels int) (map[string]any, bool) {
	object := map[string]any{}
	for p.accept("{"); !p.accept("}"); {
		if len(object) > 0 && !p.accept(",") {
			return nil, false
		}
		p.skipSpace()
		key, ok := p.string()
		if !ok || !p.accept(":") {
			return nil, false
		}
		if object[key], ok = p.value(levels - 1); !ok {
			return nil, false
		}
	}
	return object, true
}

func (p *jsonParser) array(levels int) ([]any, bool) {
	items := []any{}
	for p.accept("["); !p.accept("]"); {
		if len(items) > 0 && !p.accept(",") {
			return nil, false
		}
		item, ok := p.value(levels - 1)
		if !ok {
			return nil, false
		}
		items = append(items, item)
	}
	return items, true
}

func (p *jsonParser) string() (string, bool) {
	text := p.rest
	if len(text) == 0 || text[0] != '"' {
		return "", false
	}
	ascii, escaped := true, false
	for i := 1; i < len(text); i++ {
		switch i += plainPrefix(text[i:]); {
		case i == len(text) || text[i] < ' ':
			return "", false
		case text[i] == '\\':
			escaped = true
			i++
		case text[i] == '"':
			p.rest = text[i+1:]
			if !escaped && (ascii || utf8.Valid(text[1:i])) {
				return string(text[1:i]), true
			}
			var s string
			err := json.Unmarshal(text[:i+1], &s)
			return s, err == nil
		default:
			ascii = false
		}
	}
	return "", false
}

func (p *jsonParser) number() (json.Number, bool) {
	text, i := p.rest, 0
	skip := func(characters string) bool {
		found := i < len(text) && strings.IndexByte(characters, text[i]) >= 0
		if found {
			i++
		}
		return found
	}
	digits := func() bool {
		from := i
		for i < len(text) && text[i] >= '0' && text[i] <= '9' {
			i++
		}
		return i > from
	}
	skip("-")
	ok := (skip("0") || digits()) && (!skip(".") || digits())
	if ok && skip("eE") {
		skip("+-")
		ok = digits()
	}
	p.rest = text[i:]
	return json.Number(text[:i]), ok
}
