package pki

import (
	"encoding/binary"
	"io"
)

// Go's TLS connection reads ahead. Whenever the start of the next record is in its buffer and the rest does not fit behind it, it
// doubles the buffer, and it never makes it smaller. A connection that has carried one large request thus keeps up to 80 KiB, which
// adds up with thousands of producers. If its reads end where records end, the buffer is empty between records, and room for one
// record is enough.

const (
	// A record's header has its type, its version and, in the last two bytes, the size of the rest.
	recordHeaderSize = 5
	// blindReadSize limits a read that begins with a record of unknown size. That is enough for most requests but those with records.
	blindReadSize = 1 << 10
)

// recordReader passes on a stream of TLS records, and ends its reads where large records end. To learn the size of the next record
// without a further system call, it reads that record's header along, and holds it back.
type recordReader struct {
	left   int // bytes of the current record's body that have not been passed on
	header [recordHeaderSize]byte
	known  int // bytes in header
	passed int // how many of those have been passed on
}

func (r *recordReader) read(source io.Reader, data []byte) (int, error) {
	if r.passed < r.known {
		return r.passHeader(data), nil
	}
	if r.left == 0 {
		n, err := source.Read(data[:min(len(data), blindReadSize)])
		r.follow(data[:n])
		return n, err
	}
	n, err := source.Read(data[:min(len(data), r.left+recordHeaderSize)])
	body := min(n, r.left)
	r.left -= body
	r.known, r.passed = copy(r.header[:], data[body:n]), 0
	if r.known > 0 {
		return body, nil // the source repeats any error
	}
	return body, err
}

// passHeader passes on the header that has been held back. The caller then makes room for the body, and asks again.
func (r *recordReader) passHeader(data []byte) int {
	n := copy(data, r.header[r.passed:r.known])
	r.passed += n
	r.endHeader()
	return n
}

// follow finds the ends of the records in bytes that are passed on.
func (r *recordReader) follow(data []byte) {
	for len(data) > 0 {
		n := min(r.left, len(data))
		if r.left -= n; n == 0 {
			n = copy(r.header[r.known:], data)
			r.known += n
			r.passed = r.known
			r.endHeader()
		}
		data = data[n:]
	}
}

// endHeader begins the body, once the whole header has been passed on.
func (r *recordReader) endHeader() {
	if r.passed == recordHeaderSize {
		r.left = int(binary.BigEndian.Uint16(r.header[recordHeaderSize-2:]))
		r.known, r.passed = 0, 0
	}
}
