package daemon

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

// startHTTP starts a node with an HTTP port.
func startHTTP(t *testing.T, c Config) *Daemon {
	t.Helper()
	c.HTTP = "127.0.0.1:0"
	d, err := Start(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Close() })
	return d
}

// get requests a page, logging in if user is not empty.
func get(t *testing.T, c *http.Client, url, user, password string) (status int, page string) {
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

// webClient returns a client that trusts the cluster's certificates. The client optionally presents its own
// certificate.
func webClient(t *testing.T, d *Daemon, own ...tls.Certificate) *http.Client {
	ca, err := os.ReadFile(filepath.Join(d.secrets.dir, authorityFile))
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(ca)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: pool, Certificates: own}}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

// TestOtherSitesCannotChangeSchemas checks the CSRF protection. It sends the requests that a browser would send on
// behalf of a cross-site page and a same-origin page.
func TestOtherSitesCannotChangeSchemas(t *testing.T) {
	d := startHTTP(t, Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0"}})
	for site, want := range map[string]int{"cross-site": http.StatusForbidden, "same-origin": http.StatusOK} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, d.http.url()+registryPath+"/subjects/orders-value/versions", strings.NewReader(`{"schema":"\"int\""}`))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Sec-Fetch-Site", site)
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("%s: %s", site, resp.Status)
		}
	}
}

func TestHTTPOnSecureNode(t *testing.T) {
	d := startHTTP(t, secure(t, ""))
	client, err := kgo.NewClient(append(asAdmin(t, d), kgo.SeedBrokers(d.Addresses()[0].String()))...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	for _, user := range []string{"monitor", "carol", "eve"} {
		if altered, err := admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha512, Password: "secret"}}); err != nil || altered.Error() != nil {
			t.Fatal(altered, err)
		}
	}
	for user, operation := range map[string]kadm.ACLOperation{"monitor": kadm.OpDescribe, "carol": kadm.OpAlter} {
		if results, err := admin.CreateACLs(t.Context(), kadm.NewACLs().Clusters().Allow("User:"+user).AllowHosts().Operations(operation)); err != nil || results[0].Err != nil {
			t.Fatal(results, err)
		}
	}
	password, err := d.secrets.adminPassword()
	if err != nil {
		t.Fatal(err)
	}
	web := webClient(t, d)
	for _, c := range []struct {
		user, password                           string
		index, health, metrics, profile, missing int
	}{
		{"", "", 200, 200, 401, 401, 404},
		{"monitor", "secret", 200, 200, 200, 403, 404},
		{"carol", "secret", 200, 200, 200, 200, 404},
		{AdminUser, password, 200, 200, 200, 200, 404},
		{"eve", "secret", 200, 200, 403, 403, 404},
		{"monitor", "Secret", 200, 200, 401, 401, 404},
		{"mallory", "secret", 200, 200, 401, 401, 404},
		{"monitor", "", 200, 200, 401, 401, 404},
	} {
		for path, want := range map[string]int{"/": c.index, "/healthz": c.health, "/readyz": c.health, "/metrics": c.metrics,
			"/debug/pprof/cmdline": c.profile, "/debug/pprof/": c.profile, "/debug/pprof/heap": c.profile, "/console": c.missing} {
			status, page := get(t, web, d.HTTPURL()+path, c.user, c.password)
			if status != want {
				t.Errorf("%s as %q with password %q: got status %d, want %d", path, c.user, c.password, status, want)
			}
			if path == "/metrics" && strings.Contains(page, "gregor_") != (want == 200) {
				t.Errorf("%s as %q shows %.100q", path, c.user, page)
			}
		}
	}
	plain := "http" + strings.TrimPrefix(d.HTTPURL(), "https")
	if status, page := get(t, new(http.Client), plain+"/healthz", "", ""); status != 400 || !strings.Contains(page, "https://") {
		t.Errorf("without TLS: %d %s", status, page)
	}
	node, err := tls.LoadX509KeyPair(filepath.Join(d.secrets.dir, nodeFile), filepath.Join(d.secrets.dir, nodeFile))
	if err != nil {
		t.Fatal(err)
	}
	if status, _ := get(t, webClient(t, d, node), d.HTTPURL()+"/metrics", "", ""); status != 200 {
		t.Errorf("as a node: got status %d", status)
	}
}

func TestHTTPWithClientCertificates(t *testing.T) {
	ca := newAuthority(t)
	dir := t.TempDir()
	writeFile(t, filepath.Join(dir, "server.pem"), ca.issue(t, certificateFor("server", time.Now().Add(time.Hour))))
	writeFile(t, filepath.Join(dir, "ca.pem"), ca.pem)
	d := startHTTP(t, Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0",
		"ssl.keystore.location": filepath.Join(dir, "server.pem"), "ssl.truststore.location": filepath.Join(dir, "ca.pem"), "ssl.client.auth": "required",
		"authorizer.class.name": standardAuthorizer, "super.users": "User:ANONYMOUS;User:CN=carol,O=Acme"}})
	for name, want := range map[string]int{"carol": 200, "eve": 403} {
		web := &http.Client{Transport: &http.Transport{TLSClientConfig: ca.client(t, ca.issue(t, certificateFor(name, time.Now().Add(time.Hour))))}}
		if status, _ := get(t, web, d.HTTPURL()+"/metrics", "", ""); status != want {
			t.Errorf("as %s: got status %d", name, status)
		}
	}
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: ca.client(t, "")}}
	if resp, err := web.Get(d.HTTPURL() + "/healthz"); err == nil {
		_ = resp.Body.Close()
		t.Error("the node accepted a client without a certificate")
	}
}

// TestHTTPSharesLimitsForLogins opens many idle connections to the Kafka port and the HTTP port. These connections must
// not lock out other clients.
func TestHTTPSharesLimitsForLogins(t *testing.T) {
	d := startHTTP(t, secure(t, ""))
	for i := range 400 {
		address := d.Addresses()[0].String()
		if i%2 == 0 {
			address = strings.TrimPrefix(d.HTTPURL(), "https://")
		}
		c, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
	}
	if err := ping(t, d.Addresses()[0].String(), asAdmin(t, d)...); err != nil {
		t.Error(err)
	}
	if status, _ := get(t, webClient(t, d), d.HTTPURL()+"/healthz", "", ""); status != 200 {
		t.Errorf("status %d", status)
	}
	if closed := d.server.Stats.ProtocolErrors.Load(); closed < 100 {
		t.Errorf("the node closed only %d connections", closed)
	}
}

func TestHTTPWhileClusterBecomesSecure(t *testing.T) {
	c := secure(t, "")
	if err := start(t, c).Close(); err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(c.Secrets, openFile), "")
	d := startHTTP(t, c)
	plain := "http" + strings.TrimPrefix(d.HTTPURL(), "https")
	for url, want := range map[string]int{plain + "/metrics": 200, plain + "/debug/pprof/heap": 403, d.HTTPURL() + "/metrics": 401} {
		if status, _ := get(t, webClient(t, d), url, "", ""); status != want {
			t.Errorf("%s: status %d", url, status)
		}
	}
	d.open.Store(false) // as if logins had become mandatory
	if status, page := get(t, http.DefaultClient, plain+"/metrics", "", ""); status != 400 || !strings.Contains(page, "https://") {
		t.Errorf("metrics without a login: status %d, %s", status, page)
	}
}

func TestOpenHTTPPortNeedsInsecure(t *testing.T) {
	c := Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0"}, HTTP: "0.0.0.0:0"}
	if _, err := Start(t.Context(), c); err == nil || !strings.Contains(err.Error(), "could use http://") {
		t.Fatalf("a new cluster with an open HTTP port: %v", err)
	}
	// The first start creates the cluster. The second start, without Insecure, imitates a node that has been upgraded.
	for _, c.Insecure = range []bool{true, false} {
		d, err := Start(t.Context(), c)
		if err != nil {
			t.Fatal(err)
		}
		for client, allowed := range map[string]bool{"127.0.0.1:1": true, "192.0.2.1:1": c.Insecure} {
			r, w := httptest.NewRequest(http.MethodGet, "http://localhost/v1/session", nil), httptest.NewRecorder()
			r.RemoteAddr = client
			if d.http.ServeHTTP(w, r); allowed != (w.Code == http.StatusOK) {
				t.Errorf("insecure %v, client %s: %d %s", c.Insecure, client, w.Code, w.Body)
			}
		}
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
