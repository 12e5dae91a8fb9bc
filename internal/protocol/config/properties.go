package config

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/base/textfile"
)

// blanks are the white space of a properties file.
const blanks = " \t\f"

// ParseProperties parses a file with the grammar of java.util.Properties. Like Kafka, it drops the white space around a
// value. The file may be in UTF-8, in UTF-16 with a byte order mark, or in Java's ISO 8859-1.
func ParseProperties(data []byte) (Static, error) {
	if len(data) > textfile.MaxBytes {
		return nil, fmt.Errorf("the file is larger than %d bytes", textfile.MaxBytes)
	}
	text, err := textfile.DecodeLatin1(data)
	if err != nil {
		return nil, err
	}
	values := Static{}
	var entry strings.Builder
	for line := range strings.SplitSeq(text+"\n", "\n") { // the empty line ends a last line that is continued
		line = strings.TrimLeft(line, blanks)
		if entry.Len() == 0 && (line == "" || line[0] == '#' || line[0] == '!') {
			continue
		}
		if endsInEscape(line) {
			entry.WriteString(line[:len(line)-1])
			continue
		}
		key, value := splitProperty(entry.String() + line)
		values[key] = value
		entry.Reset()
	}
	return values, nil
}

// endsInEscape reports whether text ends with a backslash that is not one of a pair.
func endsInEscape(text string) bool { return (len(text)-len(strings.TrimRight(text, `\`)))%2 == 1 }

func splitProperty(entry string) (key, value string) {
	end := 0
	for ; end < len(entry) && !strings.Contains("=:"+blanks, entry[end:end+1]); end++ {
		if entry[end] == '\\' && end+1 < len(entry) {
			end++
		}
	}
	rest := strings.TrimLeft(entry[end:], blanks)
	if rest != "" && (rest[0] == '=' || rest[0] == ':') {
		rest = strings.TrimLeft(rest[1:], blanks)
	}
	if value = strings.TrimRight(rest, blanks); endsInEscape(value) {
		value = rest[:len(value)+1]
	}
	return unescape(entry[:end]), unescape(value)
}

// unescape replaces Java's escape sequences. A backslash before any other character is removed.
func unescape(s string) string {
	var units []uint16 // UTF-16 code units, because that is what \u encodes
	for i := 0; i < len(s); {
		r, size := utf8.DecodeRuneInString(s[i:])
		i += size
		if r != '\\' || i == len(s) {
			units = utf16.AppendRune(units, r)
			continue
		}
		r, size = utf8.DecodeRuneInString(s[i:])
		i += size
		if r == 'u' && i+4 <= len(s) {
			if unit, err := strconv.ParseUint(s[i:i+4], 16, 16); err == nil {
				units = append(units, uint16(unit))
				i += 4
				continue
			}
		}
		if control, ok := controls[r]; ok {
			r = control
		}
		units = utf16.AppendRune(units, r)
	}
	return string(utf16.Decode(units))
}

var controls = map[rune]rune{'t': '\t', 'n': '\n', 'r': '\r', 'f': '\f'}

// EscapeProperty escapes a value for use in a Java properties file. Java reads such files as ISO 8859-1, so all
// non-ASCII characters are escaped.
func EscapeProperty(value string) string {
	var b strings.Builder
	for _, unit := range utf16.Encode([]rune(value)) {
		switch {
		case unit == '\\':
			b.WriteString(`\\`)
		case unit < ' ' || unit > '~':
			fmt.Fprintf(&b, `\u%04x`, unit)
		default:
			b.WriteByte(byte(unit))
		}
	}
	return b.String()
}
