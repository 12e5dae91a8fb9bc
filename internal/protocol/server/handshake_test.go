package server

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http/httptest"
	"testing"
	"time"
)

type secureListener struct {
	net.Listener
	config *tls.Config
}

func (l secureListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return secureConn{tls.Server(nc, l.config)}, nil
}

type secureConn struct{ *tls.Conn }

func (c secureConn) Authenticate() (kind, user string, err error) { return "", "", c.Handshake() }

// startTLS starts a server with TLS, and returns the server and its address.
func startTLS(t *testing.T) (*Server, string) {
	t.Helper()
	certificate := httptest.NewTLSServer(nil)
	certificate.Close()
	s := New(Config{MaxRequestBytes: 8 << 20}, &echo{})
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Serve("SSL", secureListener{listener, &tls.Config{Certificates: certificate.TLS.Certificates}}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s, listener.Addr().String()
}

func dialTLS(t *testing.T, address string) *tls.Conn {
	t.Helper()
	c, err := tls.Dial("tcp", address, &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(20 * time.Second))
	return c
}

func TestRequestsWithTLS(t *testing.T) {
	s, address := startTLS(t)
	c := dialTLS(t, address)
	r := bufio.NewReader(c)
	for _, size := range []int{1, 3, 4, 1000, tlsRecordSize, 100_000, readBufferSize, 3 << 20} {
		body := bytes.Repeat([]byte("n"), size)
		request := frame(body)
		for _, parts := range [][][]byte{{request}, {request[:4], request[4:]}, {request[:2], request[2:]}} {
			for _, part := range parts {
				if _, err := c.Write(part); err != nil {
					t.Fatal(err)
				}
			}
			if got := readFrame(t, r); !bytes.Equal(got, body) {
				t.Fatalf("a request of %d bytes got a response of %d", size, len(got))
			}
		}
	}
	// A client may pause in the middle of a request until its buffer is taken away.
	request := frame(bytes.Repeat([]byte("n"), 50_000))
	for _, part := range [][]byte{request[:10], request[10:30_000], request[30_000:]} {
		if _, err := c.Write(part); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * fastSchedule.grace)
	}
	if got := readFrame(t, r); len(got) != 50_000 {
		t.Fatalf("got %d bytes", len(got))
	}
	// A client's last requests are handled, even if it closes the connection immediately.
	before := s.Stats.Requests.Load()
	last := dialTLS(t, address)
	_, _ = last.Write(frame([]byte("s")))
	_ = last.Close()
	for s.Stats.Requests.Load() == before {
		time.Sleep(time.Millisecond)
	}
}

// failingLogins is a listener on which all logins fail. It records what the server does with the connections.
type failingLogins struct {
	net.Listener
	calls chan string
}

func (l failingLogins) NewLogin(Peer) Login { return failingLogin{} }

func (l failingLogins) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	return recordedConn{nc, l.calls}, err
}

type failingLogin struct{ Login }

func (failingLogin) Request([]byte) (response []byte, done bool, err error) {
	return frame([]byte("wrong password")), false, errors.New("wrong password")
}

type recordedConn struct {
	net.Conn
	calls chan string
}

func (c recordedConn) Read(b []byte) (int, error)  { c.calls <- "read"; return c.Conn.Read(b) }
func (c recordedConn) Write(b []byte) (int, error) { c.calls <- "write"; return c.Conn.Write(b) }
func (c recordedConn) Close() error                { c.calls <- "close"; return c.Conn.Close() }

// TestClientsSeeWhyLoginFailed checks that after a failed login, the server lets the client close the connection.
// kafka-python ignores the response if the server closes the connection first.
func TestClientsSeeWhyLoginFailed(t *testing.T) {
	s := New(Config{MaxRequestBytes: 1 << 20}, &echo{})
	defer s.Close()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	calls := make(chan string, 10)
	if err := s.Serve("SASL", failingLogins{listener, calls}); err != nil {
		t.Fatal(err)
	}
	c, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Write(frame([]byte("login"))); err != nil {
		t.Fatal(err)
	}
	if got := readFrame(t, bufio.NewReader(c)); string(got) != "wrong password" {
		t.Errorf("got %q", got)
	}
	_ = c.Close()
	for i, want := range []string{"read", "read", "write", "read", "close"} {
		if got := <-calls; got != want {
			t.Errorf("call %d: the server called %s, want %s", i, got, want)
		}
	}
}

func TestUnfinishedHandshakesDoNotBlockClients(t *testing.T) {
	s, address := startTLS(t)
	for range maxHandshakes + 50 {
		c, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
	}
	c := dialTLS(t, address)
	if _, err := c.Write(frame([]byte("n"))); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(c, make([]byte, 5)); err != nil {
		t.Fatal(err)
	}
	if closed := s.Stats.ProtocolErrors.Load(); closed < 50 {
		t.Errorf("the server closed %d connections", closed)
	}
}
