package child

import (
	"bufio"
	"encoding/json"
	"errors"
	"io"
	"net"
	"sync"
)

// maxMessage limits what a child can make its parent read at once.
const maxMessage = 64 << 20

// Lines exchanges JSON values, one per line. Only Send can be called concurrently.
type Lines struct {
	conn net.Conn
	in   *bufio.Scanner
	mu   sync.Mutex
}

// NewLines may read ahead, so other bytes can follow a line only after an answer to it.
func NewLines(conn net.Conn) *Lines {
	l := &Lines{conn: conn, in: bufio.NewScanner(conn)}
	l.in.Buffer(nil, maxMessage)
	return l
}

// Send writes a value.
func (l *Lines) Send(v any) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return json.NewEncoder(l.conn).Encode(v)
}

// Receive reads the next value.
func (l *Lines) Receive(into any) error {
	if !l.in.Scan() {
		return errors.Join(io.ErrUnexpectedEOF, l.in.Err())
	}
	return json.Unmarshal(l.in.Bytes(), into)
}
