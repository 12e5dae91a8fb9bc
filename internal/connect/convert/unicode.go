package convert

import (
	"bytes"
	"fmt"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// CheckUTF8 returns an error if s is not valid UTF-8. Formats that contain Unicode text would change such a string, or
// their readers would reject it.
func CheckUTF8(s string) error {
	if utf8.ValidString(s) {
		return nil
	}
	return fmt.Errorf("the string %.40q is not valid UTF-8; use the type bytes for binary data", s)
}

// CheckJSONText returns an error if parsing would replace a part of the JSON text with U+FFFD: invalid UTF-8, or an
// escaped surrogate without its other half. The error quotes the text before that part, which ends with the field.
func CheckJSONText(data []byte) error {
	invalid := func(at int) error {
		return fmt.Errorf("the JSON text has invalid Unicode after %q", data[max(at-60, 0):at])
	}
	if !utf8.Valid(data) {
		for i := 0; ; {
			r, size := utf8.DecodeRune(data[i:])
			if r == utf8.RuneError && size == 1 {
				return invalid(i)
			}
			i += size
		}
	}
	for i := 0; i < len(data); i += 2 {
		n := bytes.IndexByte(data[i:], '\\')
		if n < 0 {
			break
		}
		i += n
		if first := escapedRune(data[i:]); utf16.IsSurrogate(first) {
			if utf16.DecodeRune(first, escapedRune(data[i+6:])) == utf8.RuneError {
				return invalid(i)
			}
			i += 6
		}
	}
	return nil
}

// escapedRune returns the value of the \uXXXX escape at the start of text, or 0 if there is none.
func escapedRune(text []byte) rune {
	if len(text) < 6 || text[0] != '\\' || text[1] != 'u' {
		return 0
	}
	n, _ := strconv.ParseUint(string(text[2:6]), 16, 16)
	return rune(n)
}
