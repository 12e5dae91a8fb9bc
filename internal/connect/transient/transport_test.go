package transient

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/kit/transfer"
	"github.com/gregorhq/gregor/test/harness/bubble"
)

// The server takes the request and sends four bytes of its answer slowly, and then goes silent.
func TestOnlySilenceEndsATransfer(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const limit = time.Minute
		client, server := net.Pipe()
		defer server.Close()
		go func() {
			request, err := http.ReadRequest(bufio.NewReader(server))
			for ; err == nil; time.Sleep(limit / 8) {
				_, err = io.CopyN(io.Discard, request.Body, 32<<10)
			}
			_, _ = io.WriteString(server, "HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n")
			for range 4 {
				time.Sleep(limit / 2)
				_, _ = io.WriteString(server, "x")
			}
		}()
		base := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return client, nil }}
		upload := strings.NewReader(strings.Repeat("x", 1<<20))
		response, err := (&http.Client{Transport: NewTransport(host.Host{}, base, limit)}).Post("http://store.test", "", upload)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		time.Sleep(3 * limit) // the reader is busy
		if got, err := io.ReadAll(response.Body); string(got) != "xxxx" || !errors.Is(err, transfer.ErrSilent) {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

func TestClosedConnectionIsNoAnswer(t *testing.T) {
	client, server := net.Pipe()
	go func() {
		_, _ = http.ReadRequest(bufio.NewReader(server))
		server.Close()
	}()
	waits := 0
	h := host.Host{OnWait: func(string) func() {
		waits++
		return func() { waits-- }
	}}
	base := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return client, nil }}
	_, err := (&http.Client{Transport: NewTransport(h, base, time.Minute)}).Get("http://store.test")
	if !errors.Is(err, io.EOF) || waits != 1 {
		t.Errorf("got %v and %d open waits, want an EOF and a wait that goes on", err, waits)
	}
}

// A sink needs only the status. It sends nothing more on a quiet topic, so nothing would end a wait that outlasted the request.
func TestStalledBodyLeavesNoWait(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		defer server.Close()
		go func() {
			_, _ = http.ReadRequest(bufio.NewReader(server))
			_, _ = io.WriteString(server, "HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n")
		}()
		waits := 0
		h := host.Host{OnWait: func(string) func() {
			waits++
			return func() { waits-- }
		}}
		base := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return client, nil }}
		response, err := (&http.Client{Transport: NewTransport(h, base, time.Minute)}).Get("http://store.test")
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if _, err := io.ReadAll(response.Body); !errors.Is(err, transfer.ErrSilent) || waits != 0 {
			t.Errorf("got %v and %d open waits, want silence and none", err, waits)
		}
	})
}
