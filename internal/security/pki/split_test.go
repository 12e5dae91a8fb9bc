package pki

import (
	"errors"
	"net"
	"os"
	"testing"
	"time"
)

// TestSilentClientsGoToSecureListener connects without sending anything, after the cluster has become secure. The
// limits for TLS handshakes must then apply to these clients, so the port must not wait for their first bytes.
func TestSilentClientsGoToSecureListener(t *testing.T) {
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	secure, _ := Split(port, func() bool { return false })
	defer secure.Close()
	for range 3 {
		client, err := net.Dial("tcp", port.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		accepted, err := secure.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer accepted.Close()
	}
}

// TestSilentClientsDoNotKeepOthersOut connects with maxUndecided+1 clients that send nothing. When the last one
// connects, the port must stop waiting for the oldest and treat it as a plaintext client.
func TestSilentClientsDoNotKeepOthersOut(t *testing.T) {
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	_, plain := Split(port, func() bool { return true })
	defer plain.Close()
	var oldest string
	for range maxUndecided + 1 {
		client, err := net.Dial("tcp", port.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		if oldest == "" {
			oldest = client.LocalAddr().String()
		}
	}
	accepted, err := plain.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	if got := accepted.RemoteAddr().String(); got != oldest {
		t.Errorf("accepted %s, want %s", got, oldest)
	}
}

// TestWaitingHandshakesAreLimited opens maxWaiting+1 connections that wait for a TLS handshake, which is one more than
// the limit. One of the connections must be closed.
func TestWaitingHandshakesAreLimited(t *testing.T) {
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	secure, _ := Split(port, func() bool { return true })
	defer secure.Close()
	ended := make(chan error, maxWaiting+1)
	for range maxWaiting + 1 {
		client, err := net.Dial("tcp", port.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		_ = client.SetDeadline(time.Now().Add(time.Minute))
		if _, err := client.Write([]byte{0x16}); err != nil {
			t.Fatal(err)
		}
		go func() {
			_, err := client.Read(make([]byte, 1))
			ended <- err
		}()
	}
	if err := <-ended; errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("all %d clients are still waiting", maxWaiting+1)
	}
	if conn, err := secure.Accept(); err != nil {
		t.Error(err)
	} else {
		_ = conn.Close()
	}
}
