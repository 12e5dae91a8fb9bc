package web_test

import (
	"net/http"
	"net/http/cookiejar"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/oauth/oauthtest"
)

func TestLoginThroughSeveralProviders(t *testing.T) {
	t.Parallel()
	company, partner := oauthtest.StartProvider(t), oauthtest.StartProvider(t)
	c, secret := apptest.Secure(t, ""), filepath.Join(t.TempDir(), "secret")
	apptest.WriteFile(t, secret, "hush")
	for name, url := range map[string]string{"": company.URL, "partner": partner.URL} {
		for key, value := range map[string]string{"sasl.oauthbearer.expected.issuer": url, "sasl.oauthbearer.expected.audience": "kafka",
			"console.oidc.client.id": "console", "console.oidc.client.secret.file": secret} {
			c.Static[config.IssuerKey(name, key)] = value
		}
	}
	c.Static["issuer.partner.sasl.oauthbearer.groups.claim.name"], c.Static["super.users"] = "groups", "User:alice"
	partner.SetClaims(map[string]any{"groups": []string{"ops"}})
	d := apptest.StartHTTP(t, c)
	newBrowser := func() *apptest.Browser {
		b := &apptest.Browser{T: t, Daemon: d, Client: apptest.WebClient(t, d)}
		b.Client.Jar, _ = cookiejar.New(nil)
		return b
	}
	ours, theirs := newBrowser(), newBrowser()
	ours.Want("GET /login/provider", "", `{"issuer":"`+company.URL+`",`, `{"issuer":"`+partner.URL+`","name":"partner"}`)
	ours.Want("GET /login/start/other", "", "404")
	ours.Open("GET /login/start", "")
	ours.Want("POST /v1/topics", `{"name":"t"}`, "200")
	theirs.Open("GET /login/start/partner", "")
	for _, b := range []*apptest.Browser{theirs, newBrowser().With("Authorization", "Bearer "+partner.Token(t, "kafka", time.Hour))} {
		b.Want("GET /v1/session", "", `"user":"issuer:partner:alice"`, `"issuer:partner:ops"`, `"may":[]`)
		b.Want("POST /v1/topics", `{"name":"u"}`, "403")
	}

	// A login that began with one provider must not end with another, which would get the code and the verifier.
	confused := newBrowser()
	confused.Client.CheckRedirect = func(r *http.Request, _ []*http.Request) error {
		if r.URL.Path == "/login/callback" {
			return http.ErrUseLastResponse
		}
		return nil
	}
	callback := strings.TrimPrefix(confused.Open("GET /login/start", "").Header.Get("Location"), d.Web.URL())
	confused.Want("GET "+strings.Replace(callback, "/callback", "/callback/partner", 1), "", "400", "log in again")
}
