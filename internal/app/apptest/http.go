package apptest

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/security/pki"
)

// WebClient returns a client that trusts the cluster's certificates. The client optionally presents its own
// certificate.
func WebClient(t *testing.T, d *daemon.Daemon, own ...tls.Certificate) *http.Client {
	ca, err := os.ReadFile(filepath.Join(d.Keys.Secrets.Dir, pki.AuthorityFile))
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(ca)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: pool, Certificates: own}}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

// Get requests a page, logging in if user is not empty.
func Get(t *testing.T, c *http.Client, url, user, password string) (status int, page string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	if user != "" {
		r.SetBasicAuth(user, password)
	}
	resp, err := c.Do(r)
	if err != nil {
		t.Fatalf("%s: %v", url, err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatalf("%s: %v", url, err)
	}
	return resp.StatusCode, string(text)
}

// Send sends a request such as "GET /subjects" to a service, and returns the status and the body.
func Send(t *testing.T, web *http.Client, url, user, request, body string) string {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(t.Context(), method, url+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if user != "" {
		r.SetBasicAuth(user, "secret")
	}
	resp, err := web.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(resp.StatusCode, " ", string(text))
}

// Schemas sends a request to a node's schema registry, and returns the status and the body.
func Schemas(t *testing.T, web *http.Client, d *daemon.Daemon, user, request, body string) string {
	t.Helper()
	return Send(t, web, d.Web.URL()+"/registry", user, request, body)
}
