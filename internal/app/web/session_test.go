package web_test

import (
	"bufio"
	"encoding/base64"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/security/oauth/oauthtest"
)

// TestOtherSitesCannotUseTheConsole checks the protection against CSRF and DNS rebinding.
func TestOtherSitesCannotUseTheConsole(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t, "console.hosts=kafka.example.org")
	for _, other := range []*apptest.Browser{b.With("Sec-Fetch-Site", "cross-site"), b.With("Sec-Fetch-Site", "same-site"),
		b.With("Origin", "http://evil.example")} {
		other.Want("POST /v1/topics", `{"name":"t"}`, "403")
		other.Want("GET /v1/topics", "", "403")
	}
	b.With("Content-Type", "text/plain").Want("POST /v1/topics", `{"name":"t"}`, "415") // a form in an old browser
	b.With("Host", "rebound.example", "Sec-Fetch-Site", "same-origin").Want("GET /v1/topics", "", "421", "console.hosts")
	for _, path := range []string{"/v1/topics", "/registry/subjects"} {
		b.With("Host", "kafka.example.org:9464", "Sec-Fetch-Site", "same-origin").Want("GET "+path, "", "200")
	}
	b.Want("GET /v1/topics", "", `"total":0`)
}

func TestSessions(t *testing.T) {
	t.Parallel()
	stranger, admin := apptest.StartSecureConsole(t)
	stranger.Want("GET /v1/topics", "", "401", "login_required")
	stranger.Want("POST /v1/session", `{"user":"ann","password":"Secret"}`, "401")
	stranger.With("Sec-Fetch-Site", "cross-site").Want("POST /v1/session", `{"user":"ann","password":"secret"}`, "403")
	page := stranger.With("X-Requested-With", "console")
	if page.Open("GET /registry/subjects", "").Header.Get("WWW-Authenticate") != "" {
		t.Error("the response has a WWW-Authenticate header, so the browser would show its own login dialog")
	}
	ann := stranger.LogIn("ann", "secret")
	ann.Want("GET /v1/session", "", `"user":"ann"`, `"can_log_out":true`, `"may":[]`)
	ann.Want("GET /registry/subjects", "", "200")
	stranger.Want("GET /v1/session", "", "401") // on a connection that ann has used
	admin.Want("GET /v1/audit", "", "A login as ann from 127.0.0.1 failed", "admin created the user ann")

	access, encode := stranger.Daemon.Web, base64.RawURLEncoding.EncodeToString
	name, value, _ := strings.Cut(ann.Header[1], "=")
	parts := strings.SplitN(value, ".", 3)
	_, signature, _ := strings.Cut(parts[2], ".")
	for what, forged := range map[string]string{
		"another user":   encode([]byte(host.AdminUser)) + "." + parts[1] + "." + parts[2],
		"a later expiry": parts[0] + ".9" + parts[1] + "." + parts[2], "no signature": parts[0] + "." + parts[1] + ".",
		"another id": parts[0] + "." + parts[1] + ".1" + parts[2], "no id": parts[0] + "." + parts[1] + "." + signature,
		"an unknown user": encode([]byte("eve")) + "." + parts[1] + ".", "nothing": "",
		"a past expiry": access.Sign("ann", time.Now().Unix()-1, 1),
	} {
		if got := stranger.With("Cookie", name+"="+forged).Text("GET /v1/session", ""); !strings.HasPrefix(got, "401") {
			t.Errorf("a cookie with %s: %s", what, got)
		}
	}
	old := stranger.With("Cookie", name+"="+access.Sign("ann", time.Now().Unix()+60, 1))
	if cookies := old.Open("GET /v1/session", "").Cookies(); len(cookies) != 1 || cookies[0].MaxAge < 3600 {
		t.Errorf("an old session was not renewed: %v", cookies)
	}
	if cookies := ann.Open("DELETE /v1/session", "").Cookies(); len(cookies) != 1 || cookies[0].MaxAge >= 0 {
		t.Errorf("logging out did not delete the cookie: %v", cookies)
	}

	ann = stranger.LogIn("ann", "secret")
	admin.Want("POST /v1/topics", `{"name":"t"}`, "200")
	admin.Want("POST /v1/access/allow", `{"principal":"User:ann","consume":["t"]}`, "200")
	live, last := bufio.NewScanner(ann.Open("GET /v1/topics/t/records?order=live", "").Body), ""
	admin.Want("POST /v1/users", `{"name":"ann","password":"secret","replace":true}`, "200")
	for live.Scan() {
		last = live.Text()
	}
	if !strings.Contains(last, "login_required") {
		t.Errorf("after a password change, the stream ended with %s", last)
	}
	ann.Want("GET /v1/session", "", "401")
}

func TestLoginThroughProvider(t *testing.T) {
	t.Parallel()
	p, c, secret := oauthtest.StartProvider(t), apptest.Secure(t, ""), filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("hush\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	settings := p.Settings()
	delete(settings, "listeners")
	maps.Copy(c.Static, settings)
	c.Static["console.oidc.client.id"], c.Static["console.oidc.client.secret.file"] = "console", secret
	d := apptest.StartHTTP(t, c)
	newBrowser := func() *apptest.Browser {
		b := &apptest.Browser{T: t, Daemon: d, Client: apptest.WebClient(t, d)}
		b.Client.Jar, _ = cookiejar.New(nil)
		return b
	}
	alice := newBrowser()
	alice.Want("GET /v1/session", "", "401")
	if page := alice.Open("GET /login/start?page=/topics%3Fq=a", "").Request.URL.RequestURI(); page != "/topics?q=a" {
		t.Errorf("the login ended at %s", page)
	}
	alice.Want("GET /v1/session", "", `"user":"alice"`, `"can_log_out":true`, `"may":[]`)
	alice.Want("DELETE /v1/session", "", "204")
	alice.Want("GET /v1/session", "", "401")

	// An attacker must not be able to complete a login in the victim's browser (login CSRF), or to complete one with
	// an authorization code that was issued for a different login.
	attacker, victim := newBrowser(), newBrowser()
	attacker.Client.CheckRedirect = func(r *http.Request, _ []*http.Request) error {
		if r.URL.Path == "/login/callback" {
			return http.ErrUseLastResponse
		}
		return nil
	}
	callback := "GET " + strings.TrimPrefix(attacker.Open("GET /login/start", "").Header.Get("Location"), d.Web.URL())
	victim.Want(callback, "", "400", "log in again")
	attacker.Want(strings.Replace(callback, "code=", "code=x", 1), "", "403")
	attacker.Want("GET /v1/session", "", "401")

	victim.With("Authorization", "Bearer "+p.Token(t, "kafka", time.Minute)).Want("GET /v1/session", "", `"user":"alice"`)
	victim.With("Authorization", "Bearer "+p.Token(t, "console", time.Minute)).Want("GET /v1/session", "", "401")
}
