// Package textfiletest gives tests the forms in which editors and shells save text.
package textfiletest

import (
	"encoding/binary"
	"strings"
	"unicode/utf16"
)

// Variants returns the text in each usual encoding and with each usual line end, by the name of the form.
func Variants(text string) map[string][]byte {
	windows := strings.ReplaceAll(text, "\n", "\r\n")
	return map[string][]byte{
		"clean":              []byte(text),
		"CRLF":               []byte(windows),
		"UTF-8 with a mark":  []byte("\ufeff" + text),
		"Notepad":            []byte("\ufeff" + windows),
		"PowerShell":         encode("\ufeff"+windows, binary.LittleEndian),
		"UTF-16, big-endian": encode("\ufeff"+text, binary.BigEndian),
	}
}

// Unmarked returns the text in UTF-16 without a byte order mark, which readers reject.
func Unmarked(text string) []byte { return encode(text, binary.LittleEndian) }

func encode(text string, order binary.AppendByteOrder) (data []byte) {
	for _, unit := range utf16.Encode([]rune(text)) {
		data = order.AppendUint16(data, unit)
	}
	return data
}
