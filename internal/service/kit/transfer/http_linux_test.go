package transfer

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"syscall"
	"testing"
	"time"
)

// The whole request fits into the kernel's queue, and the server takes longer than the limit to read it from there.
func TestUnsentRequestIsNotSilence(t *testing.T) {
	const size, piece, limit = 200 << 10, 2 << 10, 2 * time.Second
	smallWindow := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, piece) })
	}}
	listener, err := smallWindow.Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go func() {
		server, err := listener.Accept()
		if err != nil {
			return
		}
		defer server.Close()
		request, err := http.ReadRequest(bufio.NewReader(server))
		for ; err == nil; time.Sleep(limit * 3 / 2 / (size / piece)) {
			_, err = io.CopyN(io.Discard, request.Body, piece)
		}
		_, _ = io.WriteString(server, "HTTP/1.1 204 No Content\r\n\r\n")
	}()
	largeQueue := func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, address)
		if err == nil {
			err = c.(*net.TCPConn).SetWriteBuffer(2 * size)
		}
		return c, err
	}
	client := &http.Client{Transport: NewTransport(&http.Transport{DialContext: largeQueue}, limit)}
	response, err := client.Post("http://"+listener.Addr().String(), "", bytes.NewReader(make([]byte, size)))
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
}
