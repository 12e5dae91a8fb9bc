package browse

// One text has many spellings: Python writes Zürich as Z\u00fcrich, and PHP writes a/b as a\/b. Looking for each spelling
// would multiply the work by the number of characters. A search instead brings each record into one form, in a buffer that
// it reuses. Most records are ASCII without a backslash, and take one pass of eight bytes at a time.

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// maxEscapeDepth is how often a text is unescaped. JSON inside a JSON string has its escapes escaped again.
const maxEscapeDepth = 3

// words finds words in records, whatever their case and their JSON escapes.
type words struct {
	all [][]byte // folded

	missing       [][]byte // the words that the current record has not had so far
	folded, plain []byte   // buffers
}

func newWords(all ...[]byte) words {
	var w words
	for _, word := range all {
		w.all = append(w.all, appendFolded(nil, word))
	}
	return w
}

// match reports whether each word occurs in the key, the value or the headers.
func (w *words) match(r *Record, key, value content) bool {
	w.missing = append(w.missing[:0], w.all...)
	w.strike(value.data)
	w.strike(key.data)
	if len(w.missing) > 0 && w.mayBeInHeaders(r) {
		for _, h := range r.Headers() {
			w.strike([]byte(h.Key))
			w.strike(h.Value)
		}
	}
	for _, word := range w.missing {
		if !value.shows(word) && !key.shows(word) {
			return false
		}
	}
	return true
}

// mayBeInHeaders saves decoding the headers, which allocates.
func (w *words) mayBeInHeaders(r *Record) bool {
	if r.HeaderCount() == 0 {
		return false
	}
	encoded := r.EncodedHeaders()
	if r.headers != nil || bytes.IndexByte(encoded, '\\') >= 0 {
		return true
	}
	w.folded = appendFolded(w.folded[:0], encoded)
	for _, word := range w.missing {
		if bytes.Contains(w.folded, word) {
			return true
		}
	}
	return false
}

// strike removes the words that occur in text from w.missing. A backslash need not start an escape, so the text also
// counts as it is.
func (w *words) strike(text []byte) {
	for depth := 0; len(text) > 0 && len(w.missing) > 0; depth++ {
		w.folded = appendFolded(w.folded[:0], text)
		left := w.missing[:0]
		for _, word := range w.missing {
			if !bytes.Contains(w.folded, word) {
				left = append(left, word)
			}
		}
		w.missing = left
		if depth == maxEscapeDepth || len(left) == 0 || bytes.IndexByte(text, '\\') < 0 {
			return
		}
		w.plain = appendUnescaped(w.plain[:0], text) // may overwrite text, but only the part that it has read
		if len(w.plain) == len(text) {
			return
		}
		text = w.plain
	}
}

// appendFolded appends text in a form that is the same for upper and lower case. It keeps bytes that are not UTF-8.
func appendFolded(to, text []byte) []byte {
	const ones, highBits = 0x0101010101010101, 0x8080808080808080
	for len(text) > 0 {
		for len(text) >= 8 {
			eight := binary.LittleEndian.Uint64(text)
			if eight&highBits != 0 {
				break
			}
			// The first sum sets the high bit of each byte from A on, and the second that of each byte after Z.
			upper := (eight + (0x80-'A')*ones) &^ (eight + (0x7f-'Z')*ones) & highBits
			to, text = binary.LittleEndian.AppendUint64(to, eight|upper>>2), text[8:]
		}
		for len(text) > 0 && text[0] < utf8.RuneSelf {
			c := text[0]
			if 'A' <= c && c <= 'Z' {
				c += 'a' - 'A'
			}
			to, text = append(to, c), text[1:]
		}
		if r, size := utf8.DecodeRune(text); size > 1 {
			to, text = utf8.AppendRune(to, unicode.ToLower(unicode.ToUpper(r))), text[size:] // σ and ς share only Σ
		} else {
			to, text = append(to, text[:size]...), text[size:]
		}
	}
	return to
}

// appendUnescaped appends text with characters in place of its JSON escapes. It keeps any other backslash.
func appendUnescaped(to, text []byte) []byte {
	for {
		i := bytes.IndexByte(text, '\\')
		if i < 0 {
			return append(to, text...)
		}
		r, size := escaped(text[i:])
		to = utf8.AppendRune(append(to, text[:i]...), r)
		text = text[i+size:]
	}
}

// escaped returns the character at the start of a text that begins with a backslash, and the length of its escape.
func escaped(text []byte) (r rune, size int) {
	if len(text) > 1 {
		if i := strings.IndexByte(`"\/bfnrt`, text[1]); i >= 0 {
			return rune("\"\\/\b\f\n\r\t"[i]), 2
		}
	}
	first, ok := codeUnit(text)
	if !ok {
		return '\\', 1
	}
	if !utf16.IsSurrogate(first) {
		return first, 6
	}
	second, _ := codeUnit(text[6:])
	if r = utf16.DecodeRune(first, second); r == utf8.RuneError {
		return r, 6
	}
	return r, 12
}

// codeUnit reads \uXXXX at the start of a text.
func codeUnit(text []byte) (unit rune, ok bool) {
	var two [2]byte
	if len(text) < 6 || text[0] != '\\' || text[1] != 'u' {
		return 0, false
	}
	if _, err := hex.Decode(two[:], text[2:6]); err != nil {
		return 0, false
	}
	return rune(binary.BigEndian.Uint16(two[:])), true
}
