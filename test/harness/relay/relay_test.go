package relay

import (
	"bytes"
	"crypto/rand"
	"io"
	"net"
	"testing"
	"time"
)

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

func TestRelayDelaysAllBytesAndPassesOnTheClose(t *testing.T) {
	const roundTrip = 20 * time.Millisecond
	sent := make([]byte, 5*largeChunk+1)
	_, _ = rand.Read(sent)
	server, front := listen(t), listen(t)
	go Serve(front, server.Addr().String(), roundTrip)
	go func() {
		if conn, err := server.Accept(); err == nil {
			_, _ = io.CopyN(conn, conn, int64(len(sent)))
			_ = conn.Close()
		}
	}()
	client, err := net.Dial("tcp", front.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	began := time.Now()
	go func() { _, _ = client.Write(sent) }()
	first := make([]byte, 1)
	if _, err := client.Read(first); err != nil || time.Since(began) < roundTrip {
		t.Fatalf("the first byte came back after %v: %v", time.Since(began), err)
	}
	if rest, err := io.ReadAll(client); err != nil || !bytes.Equal(append(first, rest...), sent) {
		t.Errorf("%d of %d bytes came back, or others than were sent: %v", 1+len(rest), len(sent), err)
	}
}
