package daemon

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/config"
)

// TestSilentClientsGoToSecureListener connects without sending anything, after the cluster has become secure. The
// limits for TLS handshakes must then apply to these clients, so the port must not wait for their first bytes.
func TestSilentClientsGoToSecureListener(t *testing.T) {
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	secure, _ := split(port, func() bool { return false })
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

// TestWaitingHandshakesAreLimited opens maxWaiting+1 connections that wait for a TLS handshake, which is one more than
// the limit. One of the connections must be closed.
func TestWaitingHandshakesAreLimited(t *testing.T) {
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	secure, _ := split(port, func() bool { return true })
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

// TestSilentClientsDoNotKeepOthersOut connects with maxUndecided+1 clients that send nothing. When the last one
// connects, the port must stop waiting for the oldest and treat it as a plaintext client.
func TestSilentClientsDoNotKeepOthersOut(t *testing.T) {
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	_, plain := split(port, func() bool { return true })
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

// TestSecondStartKeepsPreparedSecrets starts a second node on the same data directory, as an operator might by mistake.
// The secrets prepared for the first node's next start must be left alone.
func TestSecondStartKeepsPreparedSecrets(t *testing.T) {
	c := Config{Dir: t.TempDir(), HTTP: "off", Static: config.Static{"listeners": "PLAINTEXT://127.0.0.1:0"}}
	d, err := Start(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	prepared := filepath.Join(c.Dir, secretsName+preparedSuffix)
	if err := os.Mkdir(prepared, 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := Start(t.Context(), c); err == nil || !strings.Contains(err.Error(), "another gregor process") {
		t.Errorf("the second start returned %v", err)
	}
	if !exists(prepared) {
		t.Error("the second start adopted the prepared secrets")
	}
}
