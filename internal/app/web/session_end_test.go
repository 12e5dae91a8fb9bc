package web_test

import (
	"io"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/security/oauth/oauthtest"
)

func browserWithJar(t *testing.T, d *daemon.Daemon) *apptest.Browser {
	b := &apptest.Browser{T: t, Daemon: d, Client: apptest.WebClient(t, d)}
	b.Client.Jar, _ = cookiejar.New(nil)
	return b
}

// withCookieOf returns a browser that sends the only cookie that a response has set.
func withCookieOf(b *apptest.Browser, response *http.Response) *apptest.Browser {
	b.T.Helper()
	cookies := response.Cookies()
	if len(cookies) != 1 {
		b.T.Fatalf("%s with the cookies %v", response.Status, cookies)
	}
	return b.With("Cookie", cookies[0].Name+"="+cookies[0].Value)
}

func TestLogoutEndsItsSessionOnAllNodes(t *testing.T) {
	t.Parallel()
	stranger, operator := apptest.StartSecureConsole(t)
	first := stranger.Daemon
	invitation, err := host.Invite(first.Keys.Secrets.Dir, []string{first.Addresses()[0].String()})
	if err != nil {
		t.Fatal(err)
	}
	second := apptest.StartHTTP(t, apptest.Secure(t, invitation))
	ann, otherDevice := stranger.LogIn("ann", "secret"), stranger.LogIn("ann", "secret")
	copied := (&apptest.Browser{T: t, Daemon: second, Client: apptest.WebClient(t, second)}).With(ann.Header...)
	copied.Want("GET /v1/session", "", `"user":"ann"`)
	operator.Want("POST /v1/topics", `{"name":"t"}`, "200")
	operator.Want("POST /v1/access/allow", `{"principal":"User:ann","consume":["t"]}`, "200")
	live := ann.Open("GET /v1/topics/t/records?order=live", "")

	ann.Want("DELETE /v1/session", "", "204")
	if !strings.HasPrefix(ann.Text("GET /v1/session", ""), "401") {
		t.Fatal("a copy of the cookie is valid after the logout")
	}
	ann.Want("GET /registry/subjects", "", "401")
	apptest.CatchUp(t, apptest.AsAdmin(t, first), second.Addresses()[0].String())
	copied.Want("GET /v1/session", "", "401")
	if text, _ := io.ReadAll(live.Body); !strings.Contains(string(text), "login_required") {
		t.Errorf("the stream ended with %s", text)
	}
	otherDevice.Want("GET /v1/session", "", `"user":"ann"`)
	stranger.LogIn("ann", "secret").Want("GET /v1/session", "", `"user":"ann"`)
}

func TestLogoutEndsTheEarlierCookiesOfItsSession(t *testing.T) {
	t.Parallel()
	stranger, operator := apptest.StartSecureConsole(t)
	name, _, _ := strings.Cut(operator.Header[1], "=")
	for _, id := range []int64{0, 1} { // a cookie from version 0.9 has no id
		earlier := stranger.With("Cookie", name+"="+stranger.Daemon.Web.Sign("ann", time.Now().Unix()+600, id))
		renewed := withCookieOf(stranger, earlier.Open("GET /v1/session", ""))
		renewed.Want("DELETE /v1/session", "", "204")
		earlier.Want("GET /v1/session", "", "401")
	}
}

func TestManyLogoutsEndOnlyTheirUsersSessions(t *testing.T) {
	t.Parallel()
	stranger, operator := apptest.StartSecureConsole(t)
	var ended []*apptest.Browser
	for range 40 {
		ann := stranger.LogIn("ann", "secret")
		ann.Want("DELETE /v1/session", "", "204")
		ended = append(ended, ann)
	}
	for _, ann := range ended {
		ann.Want("GET /v1/session", "", "401")
	}
	operator.Want("GET /v1/session", "", `"user":"admin"`)
}

func TestOwnNewPasswordKeepsTheSession(t *testing.T) {
	t.Parallel()
	stranger, operator := apptest.StartSecureConsole(t)
	operator.Want("PUT /v1/roles/admin/members/ann", "", "200")
	ann, otherDevice := stranger.LogIn("ann", "secret"), stranger.LogIn("ann", "secret")
	renewed := withCookieOf(stranger, ann.Open("POST /v1/users", `{"name":"ann","replace":true}`))
	renewed.Want("GET /v1/session", "", `"user":"ann"`)
	ann.Want("GET /v1/session", "", "401")
	otherDevice.Want("GET /v1/session", "", "401")
}

// startWithProvider starts a secure node whose console logs users in through a provider. claims sets the claims of the tokens.
func startWithProvider(t *testing.T) (d *daemon.Daemon, claims func(map[string]any), token func(time.Duration) string) {
	p, c, secret := oauthtest.StartProvider(t), apptest.Secure(t, ""), filepath.Join(t.TempDir(), "secret")
	apptest.WriteFile(t, secret, "hush\n")
	settings := p.Settings()
	delete(settings, "listeners")
	maps.Copy(c.Static, settings)
	c.Static["console.oidc.client.id"], c.Static["console.oidc.client.secret.file"] = "console", secret
	c.Static["sasl.oauthbearer.groups.claim.name"] = "groups"
	c.Static["connection.failed.authentication.delay.ms"] = "0"
	return apptest.StartHTTP(t, c), p.SetClaims, func(lifetime time.Duration) string { return p.Token(t, "kafka", lifetime) }
}

func TestLogoutEndsASessionFromAProvider(t *testing.T) {
	t.Parallel()
	d, _, _ := startWithProvider(t)
	alice, copied := browserWithJar(t, d), browserWithJar(t, d)
	address := alice.Open("GET /login/start", "").Request.URL
	copied.Client.Jar.SetCookies(address, alice.Client.Jar.Cookies(address))
	copied.Want("GET /v1/session", "", `"user":"alice"`)
	alice.Want("DELETE /v1/session", "", "204")
	copied.Want("GET /v1/session", "", "401")
}
