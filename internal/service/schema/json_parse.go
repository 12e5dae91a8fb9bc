package schema

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// jsonParser parses JSON into values. Unlike encoding/json, it reports the line and the column of a mistake, and never
// replaces a character in data.
type jsonParser struct {
	// java accepts what the JSON library of Avro's Java implementation accepts: comments, and duplicate keys, of which
	// the last one counts.
	java bool
	// exact refuses strings that are not valid Unicode. Otherwise, the parser replaces what is invalid with U+FFFD.
	exact bool

	source string
	at     int
}

// parse parses source, which must contain exactly one JSON value.
func (p jsonParser) parse(source string) (*value, error) {
	p.source = strings.TrimPrefix(source, "\ufeff")
	v, err := p.value(0)
	if err == nil && (p.next() != 0 || p.at < len(p.source)) {
		err = p.unexpected("the end of the text")
	}
	return v, err
}

func (p *jsonParser) fail(format string, args ...any) error {
	before := p.source[:p.at]
	column := utf8.RuneCountInString(before[strings.LastIndexByte(before, '\n')+1:]) + 1
	return fmt.Errorf("invalid JSON at line %d, column %d: %s", strings.Count(before, "\n")+1, column, fmt.Sprintf(format, args...))
}

func (p *jsonParser) unexpected(want string) error {
	if p.at == len(p.source) {
		return p.fail("unexpected end of input; expected %s", want)
	}
	r, _ := utf8.DecodeRuneInString(p.source[p.at:])
	return p.fail("expected %s, got %q", want, r)
}

// next skips white space and comments. It returns the next byte, or 0 at the end.
func (p *jsonParser) next() byte {
	for p.at < len(p.source) {
		switch rest := p.source[p.at:]; {
		case rest[0] == ' ' || rest[0] == '\n' || rest[0] == '\t' || rest[0] == '\r':
			p.at++
		case p.java && strings.HasPrefix(rest, "//"):
			end := strings.IndexAny(rest, "\r\n")
			if end < 0 {
				end = len(rest)
			}
			p.at += end
		case p.java && strings.HasPrefix(rest, "/*") && strings.Contains(rest[2:], "*/"):
			p.at += strings.Index(rest[2:], "*/") + len("/**/")
		default:
			return rest[0]
		}
	}
	return 0
}

// skip skips prefix if the rest of the text begins with it.
func (p *jsonParser) skip(prefix string) bool {
	found := strings.HasPrefix(p.source[p.at:], prefix)
	if found {
		p.at += len(prefix)
	}
	return found
}

func (p *jsonParser) value(depth int) (*value, error) {
	if depth > maxDepth {
		return nil, fmt.Errorf("%w: it has more than %d levels", ErrTooLarge, maxDepth)
	}
	switch c := p.next(); {
	case c == '"':
		s, err := p.string()
		return &value{kind: text, text: s}, err
	case c == '-' || c >= '0' && c <= '9':
		return p.number()
	case p.skip("{"):
		return p.items(&value{kind: object, index: map[string]int{}}, "}", depth)
	case p.skip("["):
		return p.items(&value{kind: array}, "]", depth)
	case p.skip("true"):
		return &value{kind: yes}, nil
	case p.skip("false"):
		return &value{kind: no}, nil
	case p.skip("null"):
		return &value{}, nil
	}
	return nil, p.unexpected("a value")
}

// items parses the rest of an array or an object, up to the closing bracket.
func (p *jsonParser) items(v *value, closing string, depth int) (*value, error) {
	if p.next(); p.skip(closing) {
		return v, nil
	}
	for {
		i, err := len(v.items), error(nil)
		if v.kind == object {
			if i, err = p.key(v); err != nil {
				return nil, err
			}
		}
		if i == len(v.items) {
			v.items = append(v.items, nil)
		}
		if v.items[i], err = p.value(depth + 1); err != nil {
			return nil, err
		}
		if p.next(); p.skip(closing) {
			return v, nil
		} else if !p.skip(",") {
			return nil, p.unexpected("',' or '" + closing + "'")
		}
	}
}

// key parses a member's name and the colon. It returns the position of the member in v.
func (p *jsonParser) key(v *value) (int, error) {
	if p.next() != '"' {
		return 0, p.unexpected("a name in double quotes")
	}
	start := p.at
	key, err := p.string()
	if err != nil {
		return 0, err
	}
	i, twice := v.index[key]
	if twice && !p.java {
		p.at = start
		return 0, p.fail("duplicate key %.100q", key)
	} else if !twice {
		i, v.index[key], v.keys = len(v.keys), len(v.keys), append(v.keys, key)
	}
	if p.next(); !p.skip(":") {
		return 0, p.unexpected("':'")
	}
	return i, nil
}

func (p *jsonParser) number() (*value, error) {
	start := p.at
	digits := func() bool {
		first := p.at
		for p.at < len(p.source) && p.source[p.at] >= '0' && p.source[p.at] <= '9' {
			p.at++
		}
		return p.at > first
	}
	p.skip("-")
	ok := p.skip("0") || digits()
	if ok && p.skip(".") {
		ok = digits()
	}
	if ok && (p.skip("e") || p.skip("E")) {
		_ = p.skip("+") || p.skip("-")
		ok = digits()
	}
	if !ok {
		return nil, p.unexpected("a digit")
	}
	return &value{kind: number, text: p.source[start:p.at]}, nil
}

func (p *jsonParser) string() (string, error) {
	var unescaped []byte // the content before start
	p.at++
	for start := p.at; p.at < len(p.source); {
		r, size := utf8.DecodeRuneInString(p.source[p.at:])
		switch invalid := r == utf8.RuneError && size == 1; {
		case r == '"':
			s := p.source[start:p.at]
			if p.at++; unescaped != nil {
				s = string(append(unescaped, s...))
			}
			return s, nil
		case r < ' ':
			return "", p.fail("a string contains the control character %q: close the string, or escape the character", r)
		case invalid && p.exact:
			return "", p.fail("the byte 0x%02X is not valid UTF-8", p.source[p.at])
		case invalid || r == '\\':
			unescaped = append(unescaped, p.source[start:p.at]...)
			if p.at++; !invalid {
				var err error
				if r, err = p.escape(); err != nil {
					return "", err
				}
			}
			unescaped, start = utf8.AppendRune(unescaped, r), p.at
		default:
			p.at += size
		}
	}
	return "", p.unexpected(`'"'`)
}

// escape parses what follows a backslash.
func (p *jsonParser) escape() (rune, error) {
	if p.at < len(p.source) {
		if i := strings.IndexByte(`"\/bfnrt`, p.source[p.at]); i >= 0 {
			p.at++
			return rune("\"\\/\b\f\n\r\t"[i]), nil
		}
	}
	r, ok := p.unit("u")
	if !ok {
		return 0, p.unexpected(`an escape such as \n, \\ or \u00e9`)
	} else if !utf16.IsSurrogate(r) {
		return r, nil
	}
	end := p.at
	second, _ := p.unit(`\u`)
	if r = utf16.DecodeRune(r, second); r == utf8.RuneError {
		if p.at = end; p.exact {
			return 0, p.fail("%s is half of a surrogate pair, not a character", p.source[end-len(`\u0000`):end])
		}
	}
	return r, nil
}

// unit parses the prefix and four hexadecimal digits.
func (p *jsonParser) unit(prefix string) (rune, bool) {
	digits, ok := strings.CutPrefix(p.source[p.at:], prefix)
	if !ok || len(digits) < 4 {
		return 0, false
	}
	n, err := strconv.ParseUint(digits[:4], 16, 16)
	if err != nil {
		return 0, false
	}
	p.at += len(prefix) + 4
	return rune(n), true
}
