package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sync"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const (
	markUTF8    = "\xef\xbb\xbf"
	markUTF16LE = "\xff\xfe"
	markUTF16BE = "\xfe\xff"
	markUTF32LE = "\xff\xfe\x00\x00"
	markUTF32BE = "\x00\x00\xfe\xff"
)

// ErrZeroByte means that the input has a NUL, which no text has.
var ErrZeroByte = errors.New("found a zero byte, so the input is UTF-16 without a byte order mark, or is not text; save it as UTF-8")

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

// mayBecomeMark reports whether the start of a text is too short to tell which mark it has.
func mayBecomeMark(start []byte) bool {
	for _, mark := range []string{markUTF8, markUTF16BE, markUTF32LE, markUTF32BE} {
		if bytes.HasPrefix([]byte(mark), start) {
			return true
		}
	}
	return false
}

// decoder converts a text to UTF-8, piece by piece, and checks the result. The library replaces what it cannot decode,
// and reports no error.
type decoder struct {
	strict  bool                  // see Strict
	library transform.Transformer // nil before the first piece
	order   binary.ByteOrder      // nil unless the text is UTF-16
}

// decode appends the text of raw to out. The next piece must begin with the bytes that it has not used. After an error,
// the result holds the text before the invalid character.
func (d *decoder) decode(out, raw []byte, isLast bool) (_ []byte, used int, err error) {
	mark := 0
	if d.library == nil {
		if !isLast && mayBecomeMark(raw) {
			return out, 0, nil
		}
		if err := checkStart(raw); err != nil {
			return out, 0, err
		}
		d.order, mark = Mark(raw)
		d.library = unicode.BOMOverride(transform.Nop)
	}
	room := len(raw)
	if d.order != nil {
		room = (len(raw) + 1) / 2 * 3
	}
	out = slices.Grow(out, room)
	text := out[len(out):cap(out)]
	// Only UTF-16 may wait for more bytes, or a first line of two bytes would. With enough room, that wait is the only error.
	n, used, _ := d.library.Transform(text, raw, isLast || d.order == nil)
	if d.order != nil {
		n, err = checkReplacements(text[:n], raw[mark:used], d.order)
	} else if d.strict {
		size := n
		n, err = checkUTF8(text[:size], isLast)
		used -= size - n
	}
	if d.strict {
		if zero := bytes.IndexByte(text[:n], 0); zero >= 0 {
			n, err = zero, ErrZeroByte
		}
	}
	return out[:len(out)+n], used, err
}

var spacedASCII = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?:[\t\n\r -~]\x00){3}[\t\n\r -~]`) })

// checkStart rejects the encodings that the library does not decode. Without Strict, they would pass as binary data.
// Unlike such data, UTF-16 has a zero byte between any two ASCII characters, and never three in a row.
func checkStart(start []byte) error {
	start = start[:min(len(start), 256)]
	_, mark := Mark(start)
	switch {
	case bytes.HasPrefix(start, []byte(markUTF32LE)), bytes.HasPrefix(start, []byte(markUTF32BE)):
		return errUTF32
	case mark == 0 && bytes.IndexByte(start, 0) >= 0 && !bytes.Contains(start, []byte("\x00\x00\x00")) && spacedASCII().Match(start):
		return ErrZeroByte
	}
	return nil
}

// checkReplacements returns the length of text up to the first U+FFFD that its source, in UTF-16, does not have.
func checkReplacements(text, source []byte, order binary.ByteOrder) (int, error) {
	if !bytes.Contains(text, []byte("\ufffd")) {
		return len(text), nil
	}
	for i, c := range string(text) {
		if c == utf8.RuneError && (len(source) < 2 || order.Uint16(source) != utf8.RuneError) {
			return i, errUTF16
		}
		source = source[2*utf16.RuneLen(c):]
	}
	return len(text), nil
}

// checkUTF8 returns the length of the valid UTF-8 at the start of text. Only the last piece must end with a whole character.
func checkUTF8(text []byte, isLast bool) (n int, _ error) {
	last := max(len(text)-utf8.UTFMax, 0)
	for last > 0 && !utf8.RuneStart(text[last]) {
		last--
	}
	if utf8.Valid(text[:last]) {
		n = last
	}
	for n < len(text) && (isLast || utf8.FullRune(text[n:])) {
		c, size := utf8.DecodeRune(text[n:])
		if c == utf8.RuneError && size == 1 {
			return n, fmt.Errorf("the byte 0x%02X is not UTF-8; save the text as UTF-8", text[n])
		}
		n += size
	}
	return n, nil
}
