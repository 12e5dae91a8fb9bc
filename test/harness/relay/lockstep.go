package relay

// What distance costs a client is the number of its round trips in a row. Relay.RoundTrips also counts those that overlap,
// and a clock also counts the work in between. A Lockstep holds all responses back until the server has answered every
// request and the client sends no more. Then it delivers them together, which is one round trip.

import (
	"encoding/binary"
	"io"
	"net"
	"sync"
	"testing"
	"time"
)

// A Lockstep relays Kafka's protocol without TLS. Each request must get a response. It is safe for concurrent use.
type Lockstep struct {
	Address string

	mu         sync.Mutex
	target     string
	open       map[*exchange]bool
	quietTicks int // since the last request or response
	roundTrips int
}

// exchange is a connection through a Lockstep.
type exchange struct {
	client     net.Conn
	unanswered int
	held       []byte
}

// StartLockstep starts a relay. It has no target until Redirect, so that the server can advertise its address.
func StartLockstep(t testing.TB) *Lockstep {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	l := &Lockstep{Address: listener.Addr().String(), open: map[*exchange]bool{}}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go l.serve(client)
		}
	}()
	go func() {
		for ctx := t.Context(); ctx.Err() == nil; time.Sleep(time.Millisecond) {
			for client, responses := range l.tick() {
				_, _ = client.Write(responses) // serve notices a closed connection
			}
		}
	}()
	return l
}

// Redirect sends new connections to an address.
func (l *Lockstep) Redirect(target string) { l.update(func() { l.target = target }) }

// RoundTrips counts the round trips in a row. A client that pauses between two requests can add one.
func (l *Lockstep) RoundTrips() (n int) {
	l.update(func() { n = l.roundTrips })
	return n
}

func (l *Lockstep) update(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.quietTicks = 0
	change()
}

func (l *Lockstep) serve(client net.Conn) {
	defer client.Close()
	var target string
	e := &exchange{client: client}
	l.update(func() { target, l.open[e] = l.target, true })
	defer l.update(func() { delete(l.open, e) })
	server, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	defer server.Close()
	go func() {
		defer client.Close()
		eachFrame(server, func(response []byte) {
			l.update(func() { e.unanswered, e.held = e.unanswered-1, append(e.held, response...) })
		})
	}()
	eachFrame(client, func(request []byte) {
		l.update(func() { e.unanswered++ })
		_, _ = server.Write(request) // the other direction notices a closed connection
	})
}

// tick returns the responses that are due.
func (l *Lockstep) tick() map[net.Conn][]byte {
	const enoughTicks = 4
	l.mu.Lock()
	defer l.mu.Unlock()
	l.quietTicks++
	for e := range l.open {
		if e.unanswered > 0 || l.quietTicks < enoughTicks {
			return nil
		}
	}
	due := map[net.Conn][]byte{}
	for e := range l.open {
		if len(e.held) > 0 {
			due[e.client], e.held = e.held, nil
		}
	}
	if len(due) > 0 {
		l.roundTrips++
	}
	return due
}

func eachFrame(from io.Reader, visit func([]byte)) {
	for {
		size := make([]byte, 4)
		if _, err := io.ReadFull(from, size); err != nil {
			return
		}
		frame := append(size, make([]byte, binary.BigEndian.Uint32(size))...)
		if _, err := io.ReadFull(from, frame[len(size):]); err != nil {
			return
		}
		visit(frame)
	}
}
