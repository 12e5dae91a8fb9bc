// Package readahead provides TLS connections that take many records from the socket with one system call, and keep no buffer for
// that.
//
// librdkafka sends a TLS record for each message, so a request can have thousands. A system call for each would cost more than
// their decryption. Go's TLS connection does read ahead, but into a buffer that it doubles whenever the start of a record does not
// leave room for its rest, and never makes smaller. A connection that has carried one large request then keeps up to 80 KiB, which
// adds up with thousands of producers.
//
// So Read borrows its caller's buffer, as io.Reader permits. It fills the buffer with encrypted records, and hands them to the TLS
// connection, which writes their contents to the front of the same buffer. Contents are shorter than their records, so they never
// reach a byte that is still unread. Only the start of a record that an earlier Read has left in the TLS connection needs extra
// room:
//
//	before:  | room for that start | records from the socket ...................... |
//	after:   | contents of the complete records .............. |
//
// The start of the last record stays in the TLS connection, so nothing is left in the buffer when Read returns. Whoever budgets the
// caller's buffer has thus budgeted the reading ahead, and a connection that waits without a buffer holds room for one record.
package readahead

import (
	"crypto/tls"
	"io"
	"net"
	"sync"
)

// smallRead is the least room that is worth reading ahead into. It also limits a direct read that begins with a record of unknown
// size, which is enough for most requests but those with messages.
const smallRead = 1 << 10

// Conn is a TLS connection that reads ahead.
type Conn struct {
	*tls.Conn
	reading sync.Mutex
	input   input
}

// Server is like tls.Server.
func Server(socket net.Conn, config *tls.Config) *Conn {
	c := &Conn{input: input{Conn: socket}}
	c.Conn = tls.Server(&c.input, config)
	return c
}

// Client is like tls.Client.
func Client(socket net.Conn, config *tls.Config) *Conn {
	c := &Conn{input: input{Conn: socket}}
	c.Conn = tls.Client(&c.input, config)
	return c
}

// NetConn returns the socket.
func (c *Conn) NetConn() net.Conn { return c.input.Conn }

// BufferSize returns the size of the buffer that the connection keeps for its input. Only the reading goroutine may call it.
func (c *Conn) BufferSize() int { return c.input.largestRead }

// Read returns the contents of the records that have arrived, and waits only if there are none. It may overwrite all of data.
func (c *Conn) Read(data []byte) (int, error) {
	if err := c.Handshake(); err != nil || len(data) == 0 {
		return 0, err
	}
	c.reading.Lock()
	defer c.reading.Unlock()
	var records []byte
	for {
		if n, err := c.decrypt(data, records); n > 0 || err != nil {
			return n, err
		}
		started := c.input.record.passed
		if len(data)-started < smallRead {
			return c.Conn.Read(data)
		}
		n, err := c.input.Conn.Read(data[started:])
		switch {
		case n > 0: // the socket repeats any error
			records = data[started : started+n]
		case err == io.EOF:
			return c.Conn.Read(data) // it tells a stream that has ended from one that is cut off
		default:
			return 0, err
		}
	}
}

// decrypt fills data from what the TLS connection holds, and then from records. It does not use the socket.
func (c *Conn) decrypt(data, records []byte) (n int, err error) {
	c.input.ahead, c.input.mustNotWait = records, true
	for n < len(data) && err == nil {
		var more int
		more, err = c.Conn.Read(data[n:])
		n += more
	}
	c.input.ahead, c.input.mustNotWait = nil, false
	if _, isDrained := err.(drainedError); isDrained {
		return n, nil
	}
	return n, err
}
