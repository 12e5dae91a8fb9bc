package records

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// formatHelp describes format strings in the help for produce and consume.
const formatHelp = `  %t  topic              %k  key                %T  timestamp, ms since 1970
  %p  partition          %v  value              %d  timestamp, RFC 3339
  %o  offset             %h  headers, a=b,c=d   %%  a percent sign
  %K  length of the key  %V  length of the value
  \n \t \r \0 \\ \xHH    a byte`

// verbs are the letters that can follow a percent sign.
const verbs = "tpokvhTdKV"

// otherNames contains verbs that other tools support but Gregor does not, each with a hint about what to use instead.
var otherNames = map[byte]string{'s': "use %v for the value", 'S': "use %V for the length of the value", 'H': "use %h for the headers"}

// piece is a part of a format: literal text or a verb.
type piece struct {
	verb    byte // 0 for text
	literal []byte
}

// parseFormat parses a format string.
func parseFormat(format string) ([]piece, error) {
	var pieces []piece
	text := func(b ...byte) {
		if n := len(pieces); n > 0 && pieces[n-1].verb == 0 {
			pieces[n-1].literal = append(pieces[n-1].literal, b...)
			return
		}
		pieces = append(pieces, piece{literal: b})
	}
	for i := 0; i < len(format); i++ {
		c := format[i]
		if c != '%' && c != '\\' {
			text(c)
			continue
		}
		if i++; i == len(format) {
			return nil, fmt.Errorf(`the format ends in a single "%c": write "%c%c" for that character`, c, c, c)
		}
		switch verb := format[i]; {
		case c == '%' && verb == '%':
			text('%')
		case c == '%' && strings.IndexByte(verbs, verb) >= 0:
			pieces = append(pieces, piece{verb: verb})
		case c == '%':
			hint := otherNames[verb]
			if hint == "" {
				hint = "use one of %" + strings.Join(strings.Split(verbs, ""), " %") + " %%"
			}
			return nil, fmt.Errorf("unknown %%%c in the format: %s", verb, hint)
		default:
			b, used, err := escape(format[i:])
			if err != nil {
				return nil, err
			}
			text(b)
			i += used - 1
		}
	}
	return pieces, nil
}

// escape parses the characters after a backslash and returns the byte they represent.
func escape(s string) (b byte, used int, err error) {
	switch s[0] {
	case 'n':
		return '\n', 1, nil
	case 't':
		return '\t', 1, nil
	case 'r':
		return '\r', 1, nil
	case '0':
		return 0, 1, nil
	case '\\':
		return '\\', 1, nil
	case 'x':
		if len(s) >= 3 {
			if n, err := strconv.ParseUint(s[1:3], 16, 8); err == nil {
				return byte(n), 3, nil
			}
		}
		return 0, 0, errors.New(`\x needs two hexadecimal digits`)
	}
	return 0, 0, fmt.Errorf(`unknown \%c in the format: use one of \n \t \r \0 \\ \xHH`, s[0])
}

// unescape parses a delimiter, which supports the same escape sequences as a format string.
func unescape(s string) ([]byte, error) {
	var out []byte
	for i := 0; i < len(s); i++ {
		if s[i] != '\\' || i+1 == len(s) {
			out = append(out, s[i])
			continue
		}
		b, used, err := escape(s[i+1:])
		if err != nil {
			return nil, err
		}
		out = append(out, b)
		i += used
	}
	return out, nil
}
