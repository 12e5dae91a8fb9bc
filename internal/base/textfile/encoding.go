package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"unicode/utf16"
	"unicode/utf8"
)

const (
	markUTF8    = "\xef\xbb\xbf"
	markUTF16LE = "\xff\xfe"
	markUTF16BE = "\xfe\xff"
	markUTF32LE = "\xff\xfe\x00\x00"
	markUTF32BE = "\x00\x00\xfe\xff"
)

var (
	errUTF16  = errors.New("the text starts like UTF-16, but is not valid UTF-16; save it as UTF-8")
	errOnlyCR = errors.New(`the lines end with CR alone; convert them with tr '\r' '\n', or use --whole for one record`)
	errUTF32  = errors.New("the text is in UTF-32; save it as UTF-8")
)

// Mark returns the size of the byte order mark at the start of a text. The order is nil unless the text is UTF-16.
func Mark(start []byte) (order binary.ByteOrder, size int) {
	switch {
	case bytes.HasPrefix(start, []byte(markUTF8)):
		return nil, len(markUTF8)
	case bytes.HasPrefix(start, []byte(markUTF16LE)):
		return binary.LittleEndian, len(markUTF16LE)
	case bytes.HasPrefix(start, []byte(markUTF16BE)):
		return binary.BigEndian, len(markUTF16BE)
	}
	return nil, 0
}

// mayBecomeMark reports whether more bytes could complete a mark.
func mayBecomeMark(start []byte) bool {
	for _, mark := range []string{markUTF8, markUTF16BE, markUTF32LE, markUTF32BE} {
		if len(start) < len(mark) && mark[:len(start)] == string(start) {
			return true
		}
	}
	return false
}

// unmarkedOrder returns the byte order of UTF-16 text that has no mark, or nil. To keep binary data from being taken
// for text, it requires a start of at least four units, none a control character and most of them ASCII.
func unmarkedOrder(start []byte) binary.ByteOrder {
	start = start[:min(len(start), 256)&^1]
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		ascii, controls := 0, 0
		for i := 0; i < len(start); i += 2 {
			switch unit := order.Uint16(start[i:]); {
			case unit < ' ' && unit != '\t' && unit != '\n' && unit != '\r':
				controls++
			case unit < utf8.RuneSelf:
				ascii++
			}
		}
		if controls == 0 && ascii >= 4 && ascii > len(start)/4 {
			return order
		}
	}
	return nil
}

// AppendUTF16 appends UTF-16 text to out as UTF-8. After an error, the result holds the text before the invalid unit.
func AppendUTF16(out, text []byte, order binary.ByteOrder) ([]byte, error) {
	for len(text) >= 2 {
		r := rune(order.Uint16(text))
		text = text[2:]
		if utf16.IsSurrogate(r) {
			if len(text) < 2 {
				return out, errUTF16
			}
			if r = utf16.DecodeRune(r, rune(order.Uint16(text))); r == utf8.RuneError {
				return out, errUTF16
			}
			text = text[2:]
		}
		out = utf8.AppendRune(out, r)
	}
	if len(text) > 0 {
		return out, errUTF16
	}
	return out, nil
}

// wholeCharacters returns the length of text without a character at its end that is cut off.
func wholeCharacters(text []byte, order binary.ByteOrder) int {
	n := len(text)
	if order != nil {
		if n &^= 1; n > 0 && order.Uint16(text[n-2:])&0xfc00 == 0xd800 {
			n -= 2
		}
		return n
	}
	for i := n - 1; i >= 0 && i > n-utf8.UTFMax; i-- {
		if !utf8.RuneStart(text[i]) {
			continue
		}
		if !utf8.FullRune(text[i:]) {
			return i
		}
		break
	}
	return n
}

// validPrefix returns the length of the valid UTF-8 at the start of text.
func validPrefix(text []byte) int {
	if utf8.Valid(text) {
		return len(text)
	}
	n := 0
	for {
		r, size := utf8.DecodeRune(text[n:])
		if r == utf8.RuneError && size < 2 {
			return n
		}
		n += size
	}
}
