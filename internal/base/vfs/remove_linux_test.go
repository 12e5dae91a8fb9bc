package vfs

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// TestRemovalKeepsQueuedPages removes a file after sendfile has put some of its pages in a socket's send queue. The
// receiver must still get the original data.
func TestRemovalKeepsQueuedPages(t *testing.T) {
	fs := OS(false).(*osFS)
	name := filepath.Join(t.TempDir(), "file")
	content := make([]byte, largeFile)
	rand.NewChaCha8([32]byte{}).Read(content)
	if err := os.WriteFile(name, content, 0o600); err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	sender, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	receiver, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer receiver.Close()

	from := min(freedPiece, largeFile) / 2 // the queued pages must span two of the pieces in which a file is freed
	sent := sendQueued(t, sender.(*net.TCPConn), name, from)
	if err := fs.Remove(name); err != nil {
		t.Fatal(err)
	}
	waitForRemovals(fs)
	sender.Close()
	got, err := io.ReadAll(receiver)
	if err != nil || !bytes.Equal(got, content[from:][:sent]) {
		t.Errorf("the receiver got %d bytes, which differ from the %d bytes that were sent: %v", len(got), sent, err)
	}
}

// sendQueued sends as much of a file as fits in the connection's buffers, and returns the number of bytes sent.
func sendQueued(t *testing.T, conn *net.TCPConn, name string, at int64) int {
	t.Helper()
	f, err := os.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := conn.SetWriteBuffer(4 << 20); err != nil {
		t.Fatal(err)
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	sent := 0
	if err := raw.Control(func(fd uintptr) {
		for {
			n, err := unix.Sendfile(int(fd), int(f.Fd()), &at, 1<<20)
			if n <= 0 || err != nil {
				return
			}
			sent += n
		}
	}); err != nil {
		t.Fatal(err)
	}
	if sent == 0 {
		t.Fatal("nothing was sent")
	}
	return sent
}
