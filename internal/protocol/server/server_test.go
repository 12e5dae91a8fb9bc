package server

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// echo responds to each request with the request's own bytes, unless the request's first byte selects a different
// behavior.
type echo struct {
	mu     sync.Mutex
	drains int
}

func (e *echo) Open(Peer) Session { return &echoSession{echo: e} }

// largeResponse is the size of the response to a request that starts with 'b'.
const largeResponse = 64 << 10

// holdTime is how long a request that starts with 'h' waits for its response, like a JoinGroup or Fetch request.
const holdTime = 200 * time.Millisecond

type echoSession struct {
	echo  *echo
	early int // how many times a request got ErrNotReady
}

func (s *echoSession) Request(frame []byte, slot Slot) error {
	if len(frame) == 0 {
		return errors.New("empty request")
	}
	switch frame[0] {
	case 'b':
		slot.Send(echoFrame(slot, make([]byte, largeResponse)), nil)
	case 'l':
		kept := bytes.Clone(frame)
		time.AfterFunc(time.Duration(rand.IntN(3000))*time.Microsecond, func() { slot.Send(echoFrame(slot, kept), nil) })
	case 'h':
		if !slot.Reserve(2 * smallRequest) {
			return errors.New("no memory")
		}
		kept := bytes.Clone(frame)
		time.AfterFunc(holdTime, func() { slot.Send(echoFrame(slot, kept), nil) })
	case 'e':
		if s.early++; s.early < 5 {
			return fmt.Errorf("%w: attempt %d", ErrNotReady, s.early)
		}
		slot.Send(echoFrame(slot, frame), nil)
	case 'p': // a request from another node
		slot.Exempt()
		slot.Send(echoFrame(slot, frame), nil)
	case 's':
		slot.Skip()
	case 'a':
		slot.Abort()
	default:
		slot.Send(echoFrame(slot, frame), nil)
	}
	return nil
}

// CheckSize rejects large requests that start with 'x'.
func (s *echoSession) CheckSize(start []byte, size int) error {
	if start[0] == 'x' {
		return fmt.Errorf("a request of %d bytes", size)
	}
	return nil
}

func echoFrame(slot Slot, frame []byte) []byte {
	return wire.EndFrame(append(append(slot.Buffer(), 0, 0, 0, 0), frame...), 0)
}

func (s *echoSession) Drained() {
	s.echo.mu.Lock()
	s.echo.drains++
	s.echo.mu.Unlock()
}
func (s *echoSession) Closed() {}

func start(t *testing.T, config Config) (*Server, net.Conn) {
	t.Helper()
	return startWith(t, config, &echo{})
}

func startWith(t *testing.T, config Config, protocol Protocol) (*Server, net.Conn) {
	t.Helper()
	if config.MaxRequestBytes == 0 {
		config.MaxRequestBytes = 8 << 20
	}
	s := New(config, protocol)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Serve("PLAINTEXT", listener); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	c, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(20 * time.Second))
	return s, c
}

func frame(body []byte) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...)
}

func readFrame(t *testing.T, r io.Reader) []byte {
	t.Helper()
	var size [4]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		t.Fatal(err)
	}
	body := make([]byte, binary.BigEndian.Uint32(size[:]))
	if _, err := io.ReadFull(r, body); err != nil {
		t.Fatal(err)
	}
	return body
}

func TestResponsesKeepRequestOrder(t *testing.T) {
	_, c := start(t, Config{})
	const n = 3000
	go func() {
		w := bufio.NewWriter(c)
		for i := range n {
			body := []byte{"nlls"[i%4]}
			body = binary.BigEndian.AppendUint32(body, uint32(i))
			_, _ = w.Write(frame(append(body, make([]byte, i%700)...)))
		}
		_ = w.Flush()
	}()
	r := bufio.NewReader(c)
	for i := range n {
		if i%4 == 3 {
			continue // this request has no response, and later ones do not wait for it
		}
		if got := binary.BigEndian.Uint32(readFrame(t, r)[1:]); got != uint32(i) {
			t.Fatalf("response %d arrived instead of %d", got, i)
		}
	}
}

func TestServerReadsFramesOfAnySize(t *testing.T) {
	s, c := start(t, Config{})
	sizes := []int{1, 3, 100, 70_000, readBufferSize - 4, readBufferSize - 3, readBufferSize, 300_000, 5 << 20, 10, 1 << 20, 2}
	go func() {
		var all []byte
		for i, size := range sizes {
			all = append(all, frame(bytes.Repeat([]byte{'0' + byte(i)}, size))...)
		}
		for len(all) > 0 {
			n := min(len(all), 1+rand.IntN(200_000))
			_, _ = c.Write(all[:n])
			all = all[n:]
		}
	}()
	r := bufio.NewReader(c)
	for i, size := range sizes {
		if got := readFrame(t, r); !bytes.Equal(got, bytes.Repeat([]byte{'0' + byte(i)}, size)) {
			t.Fatalf("frame %d of %d bytes was returned as %d bytes", i, size, len(got))
		}
	}
	for deadline := time.Now().Add(time.Minute); s.config.Memory.Used() != 0; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%d bytes of the pool were not released", s.config.Memory.Used())
		}
	}
}

func TestInvalidFramesCloseConnection(t *testing.T) {
	for name, bad := range map[string][]byte{
		"HTTP":          []byte("GET / HTTP/1.1\r\n\r\n"),
		"TLS":           {0x16, 3, 1, 2, 0, 1, 0, 1},
		"negative size": {0xff, 0xff, 0xff, 0xff},
		"too large":     {0x7f, 0, 0, 0},
		"empty frame":   {0, 0, 0, 0},
		// The rest of this request never arrives, so the server must reject it without reading all of it.
		"too large for its API": frame(bytes.Repeat([]byte("x"), 4<<20))[:readBufferSize],
	} {
		t.Run(name, func(t *testing.T) {
			s, c := start(t, Config{})
			_, _ = c.Write(append(frame([]byte("late")), bad...))
			if got := readFrame(t, c); string(got) != "late" {
				t.Fatalf("response to the request before the invalid frame: %q", got)
			}
			if n, err := c.Read(make([]byte, 1)); n != 0 || err == nil {
				t.Fatalf("the connection is still open: %d, %v", n, err)
			}
			for deadline := time.Now().Add(time.Minute); s.Stats.ProtocolErrors.Load() == 0; time.Sleep(time.Millisecond) {
				if time.Now().After(deadline) {
					t.Fatal("the connection was not counted")
				}
			}
		})
	}
}

func TestAbortSendsEarlierResponses(t *testing.T) {
	_, c := start(t, Config{})
	_, _ = c.Write(append(append(frame([]byte("l1")), frame([]byte("a"))...), frame([]byte("never"))...))
	all, err := io.ReadAll(c)
	if err != nil && !isReset(err) {
		t.Fatal(err)
	}
	if string(all) != string(frame([]byte("l1"))) {
		t.Fatalf("got %q, want only the response to the first request", all)
	}
}

// The test supplies the time, because a busy machine can pause a client for longer than a short limit.
func TestIdleConnectionsAreClosed(t *testing.T) {
	session := &stuckSession{waiting: make(chan Slot, 2), disk: make(chan struct{})}
	close(session.disk)
	s, c := startWith(t, Config{MaxIdle: time.Hour}, session)
	later := time.Now().Add(2 * time.Hour)
	_, _ = c.Write(frame([]byte("held")))
	slot := <-session.waiting
	s.closeIdle(later) // a client that waits for a response is not idle
	slot.Send(echoFrame(slot, []byte("held")), nil)
	if got := readFrame(t, c); string(got) != "held" {
		t.Fatalf("got response %q", got)
	}
	s.closeIdle(later)
	if _, err := c.Read(make([]byte, 1)); err != io.EOF {
		t.Fatalf("want EOF, got %v", err)
	}
	for deadline := time.Now().Add(time.Minute); s.Stats.Connections.Load() != 0; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the closed connection is still counted")
		}
	}
}

// TestRequestsWaitUntilReady checks that a request that arrives while the node is starting, and any that follow it, are
// delayed rather than rejected.
func TestRequestsWaitUntilReady(t *testing.T) {
	s, c := start(t, Config{})
	_, _ = c.Write(append(append(frame([]byte("x1")), frame([]byte("early"))...), frame([]byte("x2"))...))
	for _, want := range []string{"x1", "early", "x2"} {
		if got := readFrame(t, c); string(got) != want {
			t.Fatalf("got response %q, want %q", got, want)
		}
	}
	if n := s.Stats.Requests.Load(); n != 3 {
		t.Fatalf("counted %d requests, want 3", n)
	}
}

// TestShutdownAnswersNewConnections checks that a connection which was accepted just before the shutdown still gets a
// response. Clients interpret a connection that closes without any response as a security protocol mismatch.
func TestShutdownAnswersNewConnections(t *testing.T) {
	s, c := start(t, Config{})
	_, _ = c.Write(frame([]byte("held")))
	for s.Stats.Requests.Load() == 0 {
		time.Sleep(time.Millisecond)
	}
	s.StopAccepting()
	if late, err := net.Dial("tcp", c.RemoteAddr().String()); err == nil {
		late.Close()
		t.Error("accepted a connection after StopAccepting")
	}
	s.AwaitFirstResponses(time.Minute)
	s.Close()
	if got := readFrame(t, c); string(got) != "held" {
		t.Fatalf("got response %q", got)
	}
}

// TestStalledClientIsDisconnected checks that a client which sends requests but reads no responses does not keep its
// connection and memory.
func TestStalledClientIsDisconnected(t *testing.T) {
	s, c := start(t, Config{MaxIdle: 50 * time.Millisecond})
	_ = c.SetWriteDeadline(time.Now().Add(10 * time.Second))
	for request := bytes.Repeat(frame([]byte("big")), 100); ; {
		if _, err := c.Write(request); err != nil {
			break // the server closed the connection
		}
	}
	for deadline := time.Now().Add(time.Minute); s.Stats.Connections.Load() != 0; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the connection is still open")
		}
	}
}

func TestConnectionsAboveLimitAreRefused(t *testing.T) {
	s, c := start(t, limitedTo(Limits{Connections: map[string]int{AllListeners: 1}}, 0))
	_, _ = c.Write(frame([]byte("x")))
	readFrame(t, c)
	second, err := net.Dial("tcp", c.RemoteAddr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer second.Close()
	_ = second.SetDeadline(time.Now().Add(time.Minute))
	if _, err := second.Read(make([]byte, 1)); err == nil {
		t.Fatal("accepted a connection above the limit")
	}
	if s.Stats.Refused.Load() != 1 {
		t.Fatal("the connection was not counted")
	}
}

func TestSizePrefixDoesNotAllocate(t *testing.T) {
	s, c := start(t, Config{MaxRequestBytes: 100 << 20})
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range 3 {
		more, err := net.Dial("tcp", c.RemoteAddr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer more.Close()
		_, _ = more.Write([]byte{5, 0, 0, 0, 'x'}) // an 80 MiB request begins
	}
	for s.Stats.BytesIn.Load() < 15 {
		time.Sleep(time.Millisecond)
	}
	runtime.ReadMemStats(&after)
	if n := after.TotalAlloc - before.TotalAlloc; n > 4<<20 {
		t.Fatalf("allocated %d bytes, although only the first byte of each frame has arrived", n)
	}
}

// TestClientThatDoesNotReadIsThrottled checks that the server stops reading requests if their responses are not read.
func TestClientThatDoesNotReadIsThrottled(t *testing.T) {
	s, c := start(t, Config{})
	request := frame(bytes.Repeat([]byte("n"), 1<<20))
	sent := 0
	for range 200 {
		_ = c.SetWriteDeadline(time.Now().Add(300 * time.Millisecond))
		n, err := c.Write(request)
		sent += n
		if err != nil {
			break
		}
	}
	if sent > 100<<20 {
		t.Fatalf("read %d bytes from a client that reads no responses", sent)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for conn := range s.conns {
		conn.mu.Lock()
		if conn.queued > maxPending+2<<20 {
			t.Errorf("%d bytes of responses are queued", conn.queued)
		}
		conn.mu.Unlock()
	}
}

// TestAllRequestsAreAnsweredAfterPause sends small requests with large responses. The server reads many requests at
// once. Their responses exceed maxPending, so it has to pause partway through.
func TestAllRequestsAreAnsweredAfterPause(t *testing.T) {
	s, c := start(t, Config{})
	const n = 3000
	go func() { _, _ = c.Write(bytes.Repeat(frame([]byte("big")), n)) }()
	r := bufio.NewReaderSize(c, 1<<20)
	for range n {
		_ = c.SetDeadline(time.Now().Add(20 * time.Second)) // only a stall fails, however long all responses take
		if got := readFrame(t, r); len(got) != largeResponse {
			t.Fatalf("got a response of %d bytes", len(got))
		}
	}
	s.Close() // BytesOut is updated after sending, perhaps after this test has read the data
	if sent := s.Stats.BytesOut.Load(); sent < n*largeResponse {
		t.Fatalf("counted %d sent bytes, want at least %d", sent, n*largeResponse)
	}
}

func TestRespondingDoesNotAllocate(t *testing.T) {
	_, c := start(t, Config{})
	request := bytes.Repeat(frame([]byte(strings.Repeat("n", 100))), 64)
	answer := make([]byte, len(request))
	round := func() {
		_, _ = c.Write(request)
		if _, err := io.ReadFull(c, answer); err != nil {
			t.Fatal(err)
		}
	}
	for range 50 {
		round()
	}
	if n := testing.AllocsPerRun(200, round); n > 2 {
		t.Fatalf("%v allocations for 64 requests", n)
	}
}
