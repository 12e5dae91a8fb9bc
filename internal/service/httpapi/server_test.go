package httpapi_test

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/service/httpapi"
)

// startHTTP starts an HTTP server with handler h and returns its address.
func startHTTP(t *testing.T, h http.HandlerFunc) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := httpapi.NewServer(h)
	go func() { _ = s.Serve(l) }()
	t.Cleanup(func() { _ = s.Close() })
	return l.Addr().String()
}

// TestIdleHTTPConnectionsAreClosed opens more connections than the server accepts, and closes none of them. To accept
// the later connections, the server has to close idle ones.
func TestIdleHTTPConnectionsAreClosed(t *testing.T) {
	address := startHTTP(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok") })
	for i := range 600 {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_, _ = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: h\r\n\r\n")
		answer := make([]byte, 12)
		if _, err := io.ReadFull(conn, answer); err != nil || string(answer) != "HTTP/1.1 200" {
			t.Fatalf("connection %d: %q, %v", i, answer, err)
		}
	}
}

func TestHTTPRefusesCrossOriginWrites(t *testing.T) {
	address := startHTTP(t, func(http.ResponseWriter, *http.Request) {})
	for _, c := range []struct {
		method, origin string
		want           int
	}{
		{"POST", "", 200},
		{"POST", "http://" + address, 200},
		{"POST", "https://example.org", 403},
		{"GET", "https://example.org", 200},
	} {
		r, err := http.NewRequestWithContext(t.Context(), c.method, "http://"+address, nil)
		if err != nil {
			t.Fatal(err)
		}
		if c.origin != "" {
			r.Header.Set("Origin", c.origin)
		}
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		_ = response.Body.Close()
		if response.StatusCode != c.want {
			t.Errorf("%s from %q: status %d, want %d", c.method, c.origin, response.StatusCode, c.want)
		}
	}
}

// TestBodies sends more large bodies at once than the server allows in memory at the same time.
func TestBodies(t *testing.T) {
	const most = 100_000
	bodies := httpapi.NewBodies(most)
	address := startHTTP(t, func(w http.ResponseWriter, r *http.Request) {
		body, release, err := bodies.Read(w, r)
		defer release()
		var large *http.MaxBytesError
		switch {
		case errors.As(err, &large):
			w.WriteHeader(http.StatusRequestEntityTooLarge)
		case err != nil:
			t.Error(err)
		}
		fmt.Fprint(w, len(body))
	})
	done := make(chan string)
	sizes := []int{0, 1, most, most + 1}
	for i := range 40 {
		go func() {
			response, err := http.Post("http://"+address, "text/plain", strings.NewReader(strings.Repeat("x", sizes[i%len(sizes)])))
			if err != nil {
				done <- err.Error()
				return
			}
			defer response.Body.Close()
			text, _ := io.ReadAll(response.Body)
			done <- fmt.Sprint(response.StatusCode, " ", string(text))
		}()
	}
	count := map[string]int{}
	for range 40 {
		count[<-done]++
	}
	for _, want := range []string{"200 0", "200 1", fmt.Sprint("200 ", most), "413 0"} {
		if count[want] != 10 {
			t.Errorf("got %v", count)
		}
	}
}

// deadlines is an http.ResponseWriter that records the request's most recent read deadline.
type deadlines struct {
	http.ResponseWriter
	last time.Time
}

func (d *deadlines) SetReadDeadline(t time.Time) error {
	d.last = t
	return nil
}

// TestLargePartsHaveOneDeadline covers request bodies that are streamed in parts. It checks that a client cannot tie up
// memory by sending one large part very slowly.
func TestLargePartsHaveOneDeadline(t *testing.T) {
	w := &deadlines{ResponseWriter: httptest.NewRecorder()}
	parts := httpapi.NewBodies(1<<20).Parts(w, httptest.NewRequest(http.MethodPost, "/", strings.NewReader(strings.Repeat("x", 1<<20))), time.Hour)
	defer parts.Next()
	read := func() time.Time {
		t.Helper()
		if _, err := parts.Read(make([]byte, 20<<10)); err != nil {
			t.Fatal(err)
		}
		return w.last
	}
	read()
	read()
	if large := read(); time.Until(large) > time.Minute || read() != large {
		t.Error("the deadline changed while reading a large part")
	}
	parts.Next()
	if time.Until(read()) < time.Minute {
		t.Error("the deadline of a large part applies to the next one")
	}
}
