package textfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// UnmarshalJSON is like json.Unmarshal, but reads text as Decode does, and names the line and column of a syntax error.
func UnmarshalJSON(data []byte, into any) error {
	text, err := Decode(data)
	if err != nil {
		return err
	}
	data = []byte(text)
	var syntax *json.SyntaxError
	if err = json.Unmarshal(data, into); errors.As(err, &syntax) {
		before := data[:max(syntax.Offset-1, 0)]
		line := before[bytes.LastIndexByte(before, '\n')+1:]
		return fmt.Errorf("line %d, column %d: %w", bytes.Count(before, []byte("\n"))+1, utf8.RuneCount(line)+1, err)
	} else if err != nil {
		return err
	}
	return CheckEscapes(data)
}

// CheckEscapes returns an error if valid JSON text escapes half of a surrogate pair. Package json replaces that with
// U+FFFD.
func CheckEscapes(text []byte) error {
	unit := func(text []byte) rune {
		if len(text) < 6 || text[0] != '\\' || text[1] != 'u' {
			return 0
		}
		n, _ := strconv.ParseUint(string(text[2:6]), 16, 16)
		return rune(n)
	}
	for {
		at := bytes.IndexByte(text, '\\')
		if at < 0 || at+1 == len(text) {
			return nil
		}
		size := 2
		if first := unit(text[at:]); utf16.IsSurrogate(first) {
			if size = 12; utf16.DecodeRune(first, unit(text[at+6:])) == utf8.RuneError {
				return fmt.Errorf("%s is only half of a character", text[at:at+6])
			}
		}
		text = text[at+size:]
	}
}
