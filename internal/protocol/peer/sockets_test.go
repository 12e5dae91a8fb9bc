package peer

import (
	"bytes"
	"errors"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/server/porttest"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/test/harness/bubble"
)

// node is a server that answers a ForwardRequest by echoing its frame. The request's Listener field selects a different
// behavior: "large" repeats the frame many times, and "close" closes the connection without an answer.
type node struct {
	listener net.Listener
	mu       sync.Mutex
	conns    int
	open     []net.Conn
}

func listen(t *testing.T, address string) *node {
	t.Helper()
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	n := &node{listener: l}
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			n.mu.Lock()
			n.conns++
			n.open = append(n.open, c)
			n.mu.Unlock()
			go n.serve(c)
		}
	}()
	t.Cleanup(n.close)
	return n
}

func (n *node) close() {
	_ = n.listener.Close()
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, c := range n.open {
		_ = c.Close()
	}
}

func (n *node) serve(c net.Conn) {
	defer c.Close()
	in := wire.NewFrameReader(c)
	for {
		frame, err := in.Next()
		if err != nil {
			return
		}
		h, err := wire.ParseHeader(frame)
		if err != nil {
			return
		}
		request, err := wire.Decode(h.Key, h.Version, h.Body)
		if err != nil {
			return
		}
		forward := request.(*wire.ForwardRequest)
		response := &wire.ForwardResponse{Frame: forward.Frame}
		switch forward.Listener {
		case "close":
			return
		case "large":
			response.Frame = bytes.Repeat(forward.Frame, 3<<20)
		}
		if _, err := c.Write(wire.AppendResponse(nil, h.Correlation, response)); err != nil {
			return
		}
	}
}

func (n *node) address() Address {
	a := n.listener.Addr().(*net.TCPAddr)
	return Address{a.IP.String(), uint16(a.Port)}
}

// ask sends a request and waits for the answer.
func ask(s *Sockets, to Address, class Class, listener, text string) (string, error) {
	var done sync.WaitGroup
	var answer string
	var failure error
	done.Add(1)
	s.Call(to, class, &wire.ForwardRequest{Listener: listener, Frame: []byte(text)}, func(r kmsg.Response, err error) {
		if failure = err; err == nil {
			answer = string(r.(*wire.ForwardResponse).Frame)
		}
		done.Done()
	})
	done.Wait()
	return answer, failure
}

func TestResponsesArriveInOrderWithinClass(t *testing.T) {
	n := listen(t, "127.0.0.1:0")
	s := New("gregor-1")
	defer s.Close()
	var all sync.WaitGroup
	var mu sync.Mutex
	last := map[Class]int{}
	for i := 1; i <= 500; i++ {
		for _, class := range []Class{Quorum, Control} {
			all.Add(1)
			request := &wire.ForwardRequest{Frame: []byte(strconv.Itoa(i))}
			s.Call(n.address(), class, request, func(r kmsg.Response, err error) {
				defer all.Done()
				if err != nil {
					t.Error(err)
					return
				}
				got, _ := strconv.Atoi(string(r.(*wire.ForwardResponse).Frame))
				mu.Lock()
				defer mu.Unlock()
				if got != last[class]+1 {
					t.Errorf("class %d: response %d follows response %d", class, got, last[class])
				}
				last[class] = got
			})
		}
	}
	all.Wait()
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.conns != 2 {
		t.Errorf("%d connections for two classes", n.conns)
	}
}

// The clock is simulated, because the race detector can need longer than the call's timeout to build the response.
func TestLargeResponse(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := New("gregor-1")
		defer s.Close()
		s.dial = func(string, time.Duration) (net.Conn, error) {
			client, server := net.Pipe()
			go new(node).serve(server)
			return client, nil
		}
		answer, err := ask(s, Address{"large", 1}, Metadata, "large", "twenty bytes of text")
		if err != nil || len(answer) != 60<<20 {
			t.Fatalf("%d bytes, %v", len(answer), err)
		}
	})
}

// TestLargeRequestOverSlowNetwork sends a request that takes a minute.
func TestLargeRequestOverSlowNetwork(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		if size, err := sendSlowly(60<<20, nil); err != nil || size != 60<<20 {
			t.Errorf("%d bytes, %v", size, err)
		}
	})
}

func TestLargeRequestFailsIfNodeStopsReading(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		exit := make(chan struct{})
		defer close(exit)
		if _, err := sendSlowly(60<<20, exit); !errors.Is(err, ErrUnreachable) {
			t.Errorf("failed with %v", err)
		}
	})
}

// sendSlowly sends a request to a node that reads one MiB per second. If exit is not nil, the node stops reading
// after half a minute. sendSlowly returns the size of the answer, which echoes the request.
func sendSlowly(size int, exit chan struct{}) (int, error) {
	s := New("gregor-1")
	defer s.Close()
	s.dial = func(string, time.Duration) (net.Conn, error) {
		client, server := net.Pipe()
		go new(node).serve(&slowConn{Conn: server, exit: exit})
		return client, nil
	}
	answer, err := ask(s, Address{"slow", 1}, Metadata, "", strings.Repeat("x", size))
	return len(answer), err
}

type slowConn struct {
	net.Conn
	read int
	exit chan struct{}
}

func (c *slowConn) Read(p []byte) (int, error) {
	if c.exit != nil && c.read >= 30<<20 {
		<-c.exit
	}
	n, err := c.Conn.Read(p)
	c.read += n
	time.Sleep(time.Duration(n) * time.Second >> 20)
	return n, err
}

func TestLostConnectionFailsPendingCalls(t *testing.T) {
	n := listen(t, "127.0.0.1:0")
	s := New("gregor-1")
	defer s.Close()
	var all sync.WaitGroup
	failed := make(chan error, 10)
	for _, listener := range []string{"", "close", "", ""} {
		all.Add(1)
		request := &wire.ForwardRequest{Listener: listener, Frame: []byte("x")}
		s.Call(n.address(), Control, request, func(_ kmsg.Response, err error) {
			if err != nil {
				failed <- err
			}
			all.Done()
		})
	}
	all.Wait()
	if len(failed) < 3 {
		t.Fatalf("%d calls failed", len(failed))
	}
	for range len(failed) {
		if err := <-failed; !errors.Is(err, ErrUnreachable) {
			t.Errorf("failed with %v", err)
		}
	}
	// Calls fail immediately until the backoff is over. The next call opens a new connection.
	for tries := 0; ; tries++ {
		if _, err := ask(s, n.address(), Control, "", "again"); err == nil {
			break
		} else if !errors.Is(err, ErrUnreachable) || tries > 1_000_000 {
			t.Fatal(err)
		}
	}
}

func TestCallsFailDuringBackoff(t *testing.T) {
	gone := listen(t, porttest.Address())
	to := gone.address()
	gone.close()
	s := New("gregor-1")
	defer s.Close()
	if _, err := ask(s, to, Quorum, "", "x"); !errors.Is(err, ErrUnreachable) {
		t.Fatal(err)
	}
	n := listen(t, to.String())
	c := s.connections[target{to, Quorum}]
	extendBackoff := func(d time.Duration) {
		c.mu.Lock()
		c.retryAt = c.retryAt.Add(d)
		c.mu.Unlock()
	}
	extendBackoff(time.Hour)
	if _, err := ask(s, to, Quorum, "", "x"); !errors.Is(err, ErrUnreachable) {
		t.Fatalf("a call during the backoff returned %v", err)
	}
	extendBackoff(-2 * time.Hour)
	if answer, err := ask(s, n.address(), Quorum, "", "back"); err != nil || answer != "back" {
		t.Fatalf("%q, %v", answer, err)
	}
}

// TestQuorumClassTimesOutFirst calls a server that never answers.
func TestQuorumClassTimesOutFirst(t *testing.T) {
	t.Parallel() // the test waits for timeouts
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close() // also closes the connections, which were not accepted
	a := l.Addr().(*net.TCPAddr)
	s := New("gregor-1")
	first := make(chan Class, 2)
	for _, class := range []Class{Control, Quorum} {
		s.Call(Address{"127.0.0.1", uint16(a.Port)}, class, &wire.ForwardRequest{}, func(_ kmsg.Response, err error) {
			if !errors.Is(err, ErrUnreachable) {
				t.Errorf("class %d: %v", class, err)
			}
			first <- class
		})
	}
	if class := <-first; class != Quorum {
		t.Errorf("class %d timed out first", class)
	}
	s.Close()
	<-first
}

func TestCloseFailsPendingCalls(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	arrived := make(chan struct{})
	go func() {
		if c, err := l.Accept(); err == nil {
			_, _ = io.ReadFull(c, make([]byte, 1))
			close(arrived)
		}
	}()
	s := New("gregor-1")
	answered := make(chan error, 1)
	a := l.Addr().(*net.TCPAddr)
	to, result := Address{"127.0.0.1", uint16(a.Port)}, func(_ kmsg.Response, err error) { answered <- err }
	s.Call(to, Records, &wire.ForwardRequest{}, result)
	<-arrived
	s.Close()
	if err := <-answered; !errors.Is(err, ErrUnreachable) {
		t.Fatal(err)
	}
	s.Call(to, Records, &wire.ForwardRequest{}, result)
	if err := <-answered; !errors.Is(err, ErrUnreachable) {
		t.Fatal(err)
	}
}
