package main

import (
	"net"
	"syscall"
	"testing"
	"time"
)

func TestNonReaderNoticesCloseBehindUnreadResponse(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	for _, closes := range []bool{false, true} {
		client, err := withBuffer(syscall.SO_RCVBUF, 4<<10)(t.Context(), "tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		server, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer server.Close()
		allow(server, 100*time.Millisecond)
		_, _ = server.Write(make([]byte, largeRecord)) // times out if the buffers are smaller
		if closes {
			server.Close()
		}
		if got := newNonReaders("unread", 1).(*nonReaders).isClosed(client); got != closes {
			t.Errorf("isClosed is %t, want %t", got, closes)
		}
	}
}
