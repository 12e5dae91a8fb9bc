package web_test

import (
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/web"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/pki"
	"github.com/gregorhq/gregor/internal/security/pki/pkitest"
)

// TestOtherSitesCannotChangeSchemas checks the CSRF protection. It sends the requests that a browser would send on
// behalf of a cross-site page and a same-origin page.
func TestOtherSitesCannotChangeSchemas(t *testing.T) {
	t.Parallel()
	d := apptest.StartHTTP(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0"}})
	for site, want := range map[string]int{"cross-site": http.StatusForbidden, "same-origin": http.StatusOK} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, d.Web.URL()+"/registry/subjects/orders-value/versions", strings.NewReader(`{"schema":"\"int\""}`))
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
	t.Parallel()
	d := apptest.StartHTTP(t, apptest.Secure(t, ""))
	client, err := kgo.NewClient(append(apptest.AsAdmin(t, d), kgo.SeedBrokers(d.Addresses()[0].String()))...)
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
	password := apptest.AdminLogin(t, d).SASL.Password
	web := apptest.WebClient(t, d)
	for _, c := range []struct {
		user, password                           string
		index, health, metrics, profile, missing int
	}{
		{"", "", 200, 200, 401, 401, 404},
		{"monitor", "secret", 200, 200, 200, 403, 404},
		{"carol", "secret", 200, 200, 200, 200, 404},
		{host.AdminUser, password, 200, 200, 200, 200, 404},
		{"eve", "secret", 200, 200, 403, 403, 404},
		{"monitor", "Secret", 200, 200, 401, 401, 404},
		{"mallory", "secret", 200, 200, 401, 401, 404},
		{"monitor", "", 200, 200, 401, 401, 404},
	} {
		for path, want := range map[string]int{"/": c.index, "/healthz": c.health, "/readyz": c.health, "/metrics": c.metrics,
			"/debug/pprof/cmdline": c.profile, "/debug/pprof/": c.profile, "/debug/pprof/heap": c.profile, "/console": c.missing} {
			status, page := apptest.Get(t, web, d.Web.URL()+path, c.user, c.password)
			if status != want {
				t.Errorf("%s as %q with password %q: got status %d, want %d", path, c.user, c.password, status, want)
			}
			if path == "/metrics" && strings.Contains(page, "gregor_") != (want == 200) {
				t.Errorf("%s as %q shows %.100q", path, c.user, page)
			}
		}
	}
	plain := "http" + strings.TrimPrefix(d.Web.URL(), "https")
	if status, page := apptest.Get(t, new(http.Client), plain+"/healthz", "", ""); status != 400 || !strings.Contains(page, "https://") {
		t.Errorf("without TLS: %d %s", status, page)
	}
	node, err := tls.LoadX509KeyPair(filepath.Join(d.Keys.Secrets.Dir, pki.NodeFile), filepath.Join(d.Keys.Secrets.Dir, pki.NodeFile))
	if err != nil {
		t.Fatal(err)
	}
	if status, _ := apptest.Get(t, apptest.WebClient(t, d, node), d.Web.URL()+"/metrics", "", ""); status != 200 {
		t.Errorf("as a node: got status %d", status)
	}
}

func TestHTTPWithClientCertificates(t *testing.T) {
	t.Parallel()
	ca := pkitest.NewAuthority(t)
	dir := t.TempDir()
	apptest.WriteFile(t, filepath.Join(dir, "server.pem"), ca.Issue(t, pkitest.CertificateFor("server", time.Now().Add(time.Hour))))
	apptest.WriteFile(t, filepath.Join(dir, "ca.pem"), ca.PEM)
	d := apptest.StartHTTP(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0",
		"ssl.keystore.location": filepath.Join(dir, "server.pem"), "ssl.truststore.location": filepath.Join(dir, "ca.pem"), "ssl.client.auth": "required",
		"authorizer.class.name": apptest.StandardAuthorizer, "super.users": "User:ANONYMOUS;User:CN=carol,O=Acme"}})
	for name, want := range map[string]int{"carol": 200, "eve": 403} {
		web := &http.Client{Transport: &http.Transport{TLSClientConfig: ca.Client(t, ca.Issue(t, pkitest.CertificateFor(name, time.Now().Add(time.Hour))))}}
		if status, _ := apptest.Get(t, web, d.Web.URL()+"/metrics", "", ""); status != want {
			t.Errorf("as %s: got status %d", name, status)
		}
	}
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: ca.Client(t, "")}}
	if resp, err := web.Get(d.Web.URL() + "/healthz"); err == nil {
		_ = resp.Body.Close()
		t.Error("the node accepted a client without a certificate")
	}
}

// TestHTTPSharesLimitsForLogins opens many idle connections to the Kafka port and the HTTP port. These connections must
// not lock out other clients.
func TestHTTPSharesLimitsForLogins(t *testing.T) {
	t.Parallel()
	small := apptest.Secure(t, "")
	small.Static["memory.budget.bytes"] = "67108864"
	d := apptest.StartHTTP(t, small)
	for i := range 400 {
		address := d.Addresses()[0].String()
		if i%2 == 0 {
			address = strings.TrimPrefix(d.Web.URL(), "https://")
		}
		c, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
	}
	if err := apptest.Ping(t, d.Addresses()[0].String(), apptest.AsAdmin(t, d)...); err != nil {
		t.Error(err)
	}
	if status, _ := apptest.Get(t, apptest.WebClient(t, d), d.Web.URL()+"/healthz", "", ""); status != 200 {
		t.Errorf("status %d", status)
	}
	if closed := d.Server.Stats.ProtocolErrors.Load(); closed < 100 {
		t.Errorf("the node closed only %d connections", closed)
	}
}

func TestOpenPortIsNoWayAroundProtectedListeners(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	b.Fill("orders", 1)
	b.Daemon.Web.ServeOwnMachineOnly() // as if the port listened on all interfaces
	for _, path := range []string{"/v1/topics", "/rest/v1/topics/orders/records?until=end", "/registry/subjects"} {
		w := httptest.NewRecorder()
		b.Daemon.Web.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://192.0.2.7:9464"+path, nil))
		if w.Code != http.StatusForbidden || !strings.Contains(w.Body.String(), "own machine") {
			t.Errorf("%s from another machine: %d %s", path, w.Code, w.Body)
		}
	}
	b.Want("GET /rest/v3/clusters", "", "200")
}

func TestPortInUseLeavesDataDirectoryUntouched(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	disk := vfs.NewMemory()
	_, err = daemon.Start(t.Context(), host.Config{FS: disk, Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0"}}, web.Config{Address: taken.Addr().String()})
	if err == nil || !strings.Contains(err.Error(), "--http") {
		t.Errorf("%v", err)
	}
	if names, err := disk.List("/data"); err == nil {
		t.Errorf("the data directory was created: %q", names)
	}
}
