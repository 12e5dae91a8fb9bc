package web

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/pki/pkitest"
)

// everywhere stands for a socket that listens on all interfaces, which tests do not open.
type everywhere struct{ net.Listener }

func (everywhere) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4zero} }

// startExposed starts a node whose HTTP port appears to listen on all interfaces.
func startExposed(t *testing.T, c host.Config, guarded bool) (*host.Host, *Server, error) {
	s, err := New(Config{Address: "127.0.0.1:0", Guarded: guarded}, c.Static)
	if err != nil {
		t.Fatal(err)
	}
	s.http.bind = func(network, address string) (net.Listener, error) {
		l, err := net.Listen(network, address)
		return everywhere{l}, err
	}
	c.Attach = s.Attach
	h, err := host.Start(t.Context(), c)
	return h, s, err
}

// The image passes --insecure by default, which must not turn the HTTP port into a way around a block's logins. The node
// takes LOCALHOST for an address that other machines can reach.
func TestBlockWithLoginsDoesNotOpenTheHTTPPort(t *testing.T) {
	t.Parallel()
	for listens, want := range map[string]bool{
		"SASL_PLAINTEXT://LOCALHOST:0,PLAINTEXT://127.0.0.1:0": true,
		"SSL://LOCALHOST:0": true,
		"SASL_PLAINTEXT://LOCALHOST:0,PLAINTEXT://LOCALHOST:0": false,
	} {
		static := config.Static{"listeners": listens}
		if strings.HasPrefix(listens, "SSL") {
			static["ssl.keystore.certificate.chain"] = pkitest.NewAuthority(t).PEM
		}
		h, s, err := startExposed(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: static, Insecure: true}, true)
		if err != nil {
			t.Fatal(err)
		}
		if _ = h.Close(); s.gate.ownMachineOnly != want {
			t.Errorf("%v: only this machine may use the port: %v", listens, s.gate.ownMachineOnly)
		}
	}
}

func TestOpenHTTPPortNeedsInsecure(t *testing.T) {
	t.Parallel()
	c := host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0"}}
	if _, _, err := startExposed(t, c, false); err == nil || !strings.Contains(err.Error(), "could use http://") {
		t.Fatalf("a new cluster with an open HTTP port: %v", err)
	}
	// The first start creates the cluster. The second start, without Insecure, imitates a node that has been upgraded.
	for _, c.Insecure = range []bool{true, false} {
		d, s, err := startExposed(t, c, false)
		if err != nil {
			t.Fatal(err)
		}
		for client, allowed := range map[string]bool{"127.0.0.1:1": true, "192.0.2.1:1": c.Insecure} {
			r, w := httptest.NewRequest(http.MethodGet, "http://localhost/v1/session", nil), httptest.NewRecorder()
			r = r.WithContext(context.WithValue(t.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.IPv6loopback}))
			r.RemoteAddr = client
			if s.http.ServeHTTP(w, r); allowed != (w.Code == http.StatusOK) {
				t.Errorf("insecure %v, client %s: %d %s", c.Insecure, client, w.Code, w.Body)
			}
		}
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
