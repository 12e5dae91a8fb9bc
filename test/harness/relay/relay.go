// Package relay stands between a client and a server on loopback. It adds distance, limits the bandwidth, and makes connections
// go silent without closing them. The kernel goes on acknowledging, as it does for a proxy or a frozen server, so only a limit
// above TCP notices.
package relay

import (
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// A relay reads chunks of one of these sizes, and stops reading a direction while so many are on their way. Large chunks cost a
// benchmark less CPU time.
const (
	smallChunk, maxSmallChunks = 32 << 10, 256
	largeChunk, maxLargeChunks = 256 << 10, 64
)

// A Relay forwards TCP connections until its test ends. It is safe for concurrent use.
type Relay struct {
	Address string
	Port    int

	roundTrip atomic.Int64
	turns     atomic.Int64
	cutAfter  atomic.Int64
	up, down  line

	buffers   sync.Pool // of *[]byte
	maxChunks int

	mu      sync.Mutex
	targets []string
	dials   int
	isGone  bool
	open    map[*connection]bool
}

func newRelay(listener net.Listener, target string, chunkSize, maxChunks int) *Relay {
	r := &Relay{Address: listener.Addr().String(), Port: listener.Addr().(*net.TCPAddr).Port,
		maxChunks: maxChunks, targets: []string{target}, open: map[*connection]bool{}}
	r.buffers.New = func() any { return new(make([]byte, chunkSize)) }
	return r
}

// Start starts a relay to an address.
func Start(t testing.TB, target string) *Relay {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r := newRelay(listener, target, smallChunk, maxSmallChunks)
	t.Cleanup(func() {
		_ = listener.Close()
		r.each((*connection).close)
	})
	go r.accept(listener)
	return r
}

// Serve is a relay for a program that is not a test. It forwards each connection of a TCP listener to target, until the listener
// is closed. A connection lasts until one of its ends closes it.
func Serve(listener net.Listener, target string, roundTrip time.Duration) {
	r := newRelay(listener, target, largeChunk, maxLargeChunks)
	r.SetRoundTrip(roundTrip)
	r.accept(listener)
}

func (r *Relay) accept(listener net.Listener) {
	for {
		client, err := listener.Accept()
		if err != nil {
			return
		}
		go r.serve(client)
	}
}

// SetRoundTrip delays all data, without limiting how much is on its way.
func (r *Relay) SetRoundTrip(d time.Duration) { r.roundTrip.Store(int64(d)) }

// RoundTrips counts how often a client has sent data after it had received some.
func (r *Relay) RoundTrips() int64 { return r.turns.Load() }

// CutAfter closes each connection on which the server has sent more than so many bytes. 0 ends that.
func (r *Relay) CutAfter(bytes int64) { r.cutAfter.Store(bytes) }

// Silence drops all further data of the open connections. Both ends stay open, so the server keeps their sessions.
func (r *Relay) Silence() { r.each(func(c *connection) { c.isSilent.Store(true) }) }

// FailOver is like Silence, but ends the server's sessions.
func (r *Relay) FailOver() {
	r.each(func(c *connection) {
		c.isSilent.Store(true)
		_ = c.server.Close()
	})
}

// Vanish is like FailOver, but new connections are silent too, until Redirect.
func (r *Relay) Vanish() {
	r.mu.Lock()
	r.isGone = true
	r.mu.Unlock()
	r.FailOver()
}

// Redirect sends new connections to an address.
func (r *Relay) Redirect(target string) { r.Balance(target) }

// Balance sends new connections to several addresses in turn.
func (r *Relay) Balance(targets ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.targets, r.dials, r.isGone = targets, 0, false
}

func (r *Relay) each(visit func(*connection)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for c := range r.open {
		visit(c)
	}
}

type connection struct {
	client, server       net.Conn
	isSilent, isAnswered atomic.Bool
}

func (c *connection) close() { _, _ = c.client.Close(), c.server.Close() }

func (r *Relay) connect(client net.Conn) (c *connection, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c = &connection{client: client}
	target := r.targets[r.dials%len(r.targets)]
	r.dials++
	if r.isGone {
		c.isSilent.Store(true)
		c.server, _ = net.Pipe()
	} else if c.server, err = net.Dial("tcp", target); err != nil {
		return nil, err
	}
	r.open[c] = true
	return c, nil
}

func (r *Relay) serve(client net.Conn) {
	c, err := r.connect(client)
	if err != nil {
		_ = client.Close()
		return
	}
	if r.up.rate.Load() > 0 {
		_ = client.(*net.TCPConn).SetReadBuffer(thinBuffer)
		time.Sleep(time.Duration(r.roundTrip.Load())) // TCP's handshake
	}
	var directions sync.WaitGroup
	directions.Go(func() { r.forward(c, c.client, c.server) })
	directions.Go(func() { r.forward(c, c.server, c.client) })
	directions.Wait()
	c.close()
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.open, c)
}

// chunk is data on its way.
type chunk struct {
	buffer *[]byte
	size   int
	due    time.Time
}

func (r *Relay) forward(c *connection, from, to net.Conn) {
	chunks := make(chan chunk, r.maxChunks)
	go r.read(c, from, chunks)
	var alarm alarm
	defer alarm.close()
	for next := range chunks {
		alarm.sleepUntil(next.due)
		if !c.isSilent.Load() {
			if to == c.client {
				c.isAnswered.Store(true)
			}
			_, _ = to.Write((*next.buffer)[:next.size]) // the other direction notices a closed connection
		}
		r.buffers.Put(next.buffer)
	}
	if !c.isSilent.Load() {
		c.close()
	}
}

func (r *Relay) read(c *connection, from net.Conn, chunks chan<- chunk) {
	defer close(chunks)
	line := &r.down
	if from == c.client {
		line = &r.up
	}
	for total := int64(0); ; {
		buffer := r.buffers.Get().(*[]byte)
		n, err := from.Read((*buffer)[:line.turnSize(len(*buffer))])
		if err != nil {
			return
		}
		total += int64(n)
		if limit := r.cutAfter.Load(); from == c.server && limit > 0 && total > limit {
			return
		}
		if from == c.client && c.isAnswered.Swap(false) {
			r.turns.Add(1)
		}
		sent := line.reserve(n)
		chunks <- chunk{buffer, n, sent.Add(time.Duration(r.roundTrip.Load() / 2))}
		time.Sleep(time.Until(sent) - queueTime)
	}
}
