// Package textfile reads the text that users hand in, however their editor or shell has saved it.
//
// A byte order mark selects UTF-16, and all other text is UTF-8. The package never replaces a byte that it cannot decode:
// it returns an error that names the line, or, where the caller allows that, passes the byte on.
package textfile

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"
)

// MaxBytes is the size limit of Read and ReadAll. Settings, passwords and certificates are far smaller.
const MaxBytes = 1 << 20

var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// Decode returns text as UTF-8, without a byte order mark, and with "\n" for each line end.
func Decode(data []byte) (string, error) {
	text, err := decodeAll(data, decoder{strict: true})
	return lineEnds.Replace(text), err
}

// DecodeLatin1 is like Decode, but reads each line that is not UTF-8 as ISO 8859-1. Use it for formats that define
// that encoding, such as Java's properties files.
func DecodeLatin1(data []byte) (string, error) {
	text, err := Unchanged(data)
	if err != nil {
		return "", err
	}
	text = lineEnds.Replace(text)
	if before, _, found := strings.Cut(text, "\x00"); found {
		return "", &Error{Line: strings.Count(before, "\n") + 1, Err: ErrZeroByte}
	}
	var b strings.Builder
	for line := range strings.Lines(text) {
		if utf8.ValidString(line) {
			b.WriteString(line)
			continue
		}
		for i := range len(line) {
			b.WriteRune(rune(line[i]))
		}
	}
	return b.String(), nil
}

func decodeAll(data []byte, d decoder) (string, error) {
	text, _, err := d.decode(nil, data, true)
	if err != nil {
		return "", &Error{Line: bytes.Count(text, []byte("\n")) + 1, Err: err}
	}
	return string(text), nil
}

// ReadAll returns the bytes of in, which may be at most MaxBytes.
func ReadAll(in io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(in, MaxBytes+1))
	if err == nil && len(data) > MaxBytes {
		return nil, fmt.Errorf("the text is larger than %d bytes", MaxBytes)
	}
	return data, err
}

// Read reads a file of at most MaxBytes and parses it, for example with Decode. Errors name the file.
func Read[T any](name string, parse func([]byte) (T, error)) (parsed T, err error) {
	file, err := os.Open(name)
	if err != nil {
		return parsed, err
	}
	defer file.Close()
	data, err := ReadAll(file)
	if _, named := err.(*os.PathError); named {
		return parsed, err
	}
	if err == nil {
		parsed, err = parse(data)
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", name, err)
	}
	return parsed, err
}

// Unchanged is like Decode, but keeps the line ends, zero bytes, and bytes that are not UTF-8. Use it for secrets.
func Unchanged(data []byte) (string, error) { return decodeAll(data, decoder{}) }

// Password is like Unchanged, but drops the line ends after the text. Spaces are part of a password.
func Password(data []byte) (string, error) {
	text, err := Unchanged(data)
	return strings.TrimRight(text, "\r\n"), err
}
