package readahead

import (
	"encoding/binary"
	"net"
)

// drainedError says that all records that were read ahead have been passed on. A TLS connection keeps an incomplete record after a
// temporary error, as it must after a deadline, and continues with the next Read.
type drainedError struct{}

func (drainedError) Error() string   { return "no more input has been read ahead" }
func (drainedError) Timeout() bool   { return false }
func (drainedError) Temporary() bool { return true }

// input is the socket as the TLS connection sees it. Its reads end where records end, if they can. The TLS connection's buffer is
// then empty between records, and does not grow.
type input struct {
	net.Conn
	record      record
	ahead       []byte // what has been read ahead, and not been passed on
	mustNotWait bool
	largestRead int
}

func (in *input) Read(data []byte) (int, error) {
	in.largestRead = max(in.largestRead, len(data))
	switch {
	case len(in.ahead) > 0:
		return in.passAhead(data), nil
	case in.mustNotWait:
		return 0, drainedError{}
	}
	limit := smallRead
	if in.record.hasHeader() {
		limit = in.record.missing()
	}
	n, err := in.Conn.Read(data[:min(len(data), limit)])
	in.record.follow(data[:n])
	return n, err
}

// passAhead copies as many complete records as fit, or else a part of one.
func (in *input) passAhead(data []byte) int {
	n := min(len(data), len(in.ahead))
	if end := in.record.follow(in.ahead[:n]); end > 0 {
		n, in.record = end, record{}
	}
	copy(data, in.ahead[:n])
	in.ahead = in.ahead[n:]
	return n
}

// A record's header has its type, its version and, in the last two bytes, the size of the rest.
const headerSize = 5

// record is the TLS record that is being passed on.
type record struct {
	header [headerSize]byte
	passed int // bytes, with those of the header
}

func (r *record) hasHeader() bool { return r.passed >= headerSize }

// missing returns how many bytes have yet to be passed on. It needs the header.
func (r *record) missing() int {
	return headerSize + int(binary.BigEndian.Uint16(r.header[headerSize-2:])) - r.passed
}

// follow moves on through the next bytes of the stream. It returns where in them the last complete record ends, or 0.
func (r *record) follow(data []byte) (end int) {
	for at := 0; at < len(data); {
		var n int
		if r.hasHeader() {
			n = min(r.missing(), len(data)-at)
		} else {
			n = copy(r.header[r.passed:], data[at:])
		}
		at += n
		r.passed += n
		if r.hasHeader() && r.missing() == 0 {
			r.passed, end = 0, at
		}
	}
	return end
}
