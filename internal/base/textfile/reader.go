package textfile

import (
	"bytes"
	"fmt"
	"io"
	"slices"
)

// Mode is a set of options for NewReader.
type Mode int

const (
	// Strict makes zero bytes, and bytes that are not UTF-8, an error. Without it, they are passed on unchanged.
	Strict Mode = 1 << iota
	// Lines ends each line with "\n": it replaces "\r\n", and completes the last line. A "\r" alone may be
	// part of a line, so text that has several of them and no "\n" is an error. Input without "\n" that has
	// other control characters is not text, and keeps each "\r".
	Lines
)

// Error reports bytes that cannot be decoded.
type Error struct {
	Line int // starting at 1
	Err  error
}

func (e *Error) Error() string { return fmt.Sprintf("line %d: %v", e.Line, e.Err) }

// Most texts are short, so the buffer starts small.
const firstChunk, largestChunk = 1 << 10, 64 << 10

type reader struct {
	in      io.Reader
	mode    Mode
	decoder decoder

	raw     []byte // read, but not yet decoded
	decoded []byte // the buffer of out
	out     []byte // decoded, but not yet returned
	lines   int    // complete lines so far
	returns int    // how many "\r" the first line has
	binary  bool   // the first line has control characters that text does not have
	inLine  bool   // the text so far does not end with a line end
	heldCR  bool   // the text so far ends with a "\r" that is not in out yet
	err     error
}

// NewReader returns a reader of the text of in as UTF-8, without a byte order mark. It returns each line as soon as in
// does, so it suits terminals and pipes. It returns the text before an invalid byte, and then the error.
func NewReader(in io.Reader, mode Mode) io.Reader {
	return &reader{in: in, mode: mode, decoder: decoder{strict: mode&Strict != 0}, raw: make([]byte, 0, firstChunk)}
}

func (r *reader) Read(p []byte) (int, error) {
	for len(r.out) == 0 {
		if r.err != nil {
			return 0, r.err
		}
		r.fill()
	}
	n := copy(p, r.out)
	r.out = r.out[n:]
	return n, nil
}

func (r *reader) fill() {
	n, err := r.in.Read(r.raw[len(r.raw):cap(r.raw)])
	r.raw, r.err = r.raw[:len(r.raw)+n], err
	if r.decoded = r.decoded[:0]; r.heldCR {
		r.decoded = append(r.decoded, '\r')
	}
	decoded, used, invalid := r.decoder.decode(r.decoded, r.raw, err == io.EOF)
	r.decoded = decoded
	if rest := r.raw[used:]; n > cap(r.raw)/2 && cap(r.raw) < largestChunk {
		r.raw = append(make([]byte, 0, 4*cap(r.raw)), rest...)
	} else {
		r.raw = r.raw[:copy(r.raw, rest)]
	}
	r.lines += bytes.Count(r.decoded, []byte("\n"))
	if invalid != nil {
		r.err = &Error{Line: r.lines + 1, Err: invalid}
	}
	if r.mode&Lines != 0 {
		r.endLines()
	}
	r.out = r.decoded
}

func (r *reader) endLines() {
	if len(r.decoded) > 0 {
		r.inLine = r.decoded[len(r.decoded)-1] != '\n'
	}
	if r.lines == 0 {
		r.returns += bytes.Count(r.decoded, []byte("\r"))
		r.binary = r.binary || slices.ContainsFunc(r.decoded, func(c byte) bool { return c < ' ' && c != '\t' && c != '\r' })
		if r.heldCR {
			r.returns-- // it has been counted before
		}
	}
	if r.err == io.EOF && r.lines == 0 && r.binary {
		r.decoded = append(r.decoded, '\n')
		return
	}
	if r.err == io.EOF && r.lines == 0 && r.returns > 1 {
		r.err = &Error{Line: 1, Err: errOnlyCR}
	} else if r.err == io.EOF && r.inLine {
		r.decoded = append(r.decoded, '\n')
	}
	r.decoded, r.heldCR = bytes.CutSuffix(r.decoded, []byte("\r"))
	if bytes.IndexByte(r.decoded, '\r') >= 0 {
		r.decoded = replaceCRLF(r.decoded)
	}
}

// replaceCRLF replaces each "\r\n" with "\n", in place.
func replaceCRLF(text []byte) []byte {
	out := text[:0]
	for {
		line, rest, found := bytes.Cut(text, []byte("\r\n"))
		out = append(out, line...)
		if !found {
			return out
		}
		out, text = append(out, '\n'), rest
	}
}
