// Package textfile reads the text that users hand in, however their editor or shell has saved it.
//
// It drops a byte order mark and decodes UTF-16. It never replaces a byte that it cannot decode: it returns an error
// that names the line, or, where the caller allows that, passes the byte on.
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

// Decode returns UTF-8 or UTF-16 text as UTF-8, with "\n" for each line end.
func Decode(data []byte) (string, error) { return decode(data, Strict) }

// DecodeLatin1 is like Decode, but reads each line that is not UTF-8 as ISO 8859-1. Use it for formats that define
// that encoding, such as Java's properties files.
func DecodeLatin1(data []byte) (string, error) {
	text, err := decode(data, 0)
	if err != nil || utf8.ValidString(text) {
		return text, err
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

func decode(data []byte, mode Mode) (string, error) {
	text, err := io.ReadAll(NewReader(bytes.NewReader(data), mode))
	if err != nil {
		return "", err
	}
	return lineEnds.Replace(string(text)), nil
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

// Unchanged is like Decode, but keeps the line ends, and bytes that are not UTF-8. Use it for secrets.
func Unchanged(data []byte) (string, error) {
	text, err := io.ReadAll(NewReader(bytes.NewReader(data), 0))
	return string(text), err
}

// Password is like Unchanged, but drops the line ends after the text. Spaces are part of a password.
func Password(data []byte) (string, error) {
	text, err := Unchanged(data)
	return strings.TrimRight(text, "\r\n"), err
}
