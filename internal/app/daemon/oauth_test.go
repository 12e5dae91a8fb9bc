package daemon

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

// provider is a small OAuth provider.
type provider struct {
	*httptest.Server
	mu                       sync.Mutex
	key                      jose.JSONWebKey // private
	down                     bool
	fetches, running, atOnce int
}

func startProvider(t *testing.T) *provider {
	p := &provider{}
	p.rotate("first")
	mux := http.NewServeMux()
	mux.HandleFunc("/.well-known/openid-configuration", func(w http.ResponseWriter, r *http.Request) {
		_ = json.NewEncoder(w).Encode(map[string]string{"issuer": p.URL, "jwks_uri": p.URL + "/keys",
			"authorization_endpoint": p.URL + "/authorize", "token_endpoint": p.URL + "/token"})
	})
	// The provider logs alice in without a form. It uses the PKCE challenge as the authorization code, so it does not
	// need to keep any state.
	mux.HandleFunc("/authorize", func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, r.FormValue("redirect_uri")+"?code="+r.FormValue("code_challenge")+"&state="+r.FormValue("state"), http.StatusFound)
	})
	mux.HandleFunc("POST /token", func(w http.ResponseWriter, r *http.Request) {
		if client, secret, _ := r.BasicAuth(); secret != "hush" || r.FormValue("code") != digest(r.FormValue("code_verifier")) {
			w.WriteHeader(http.StatusBadRequest)
		} else {
			_ = json.NewEncoder(w).Encode(map[string]string{"id_token": p.token(t, client, time.Minute)})
		}
	})
	mux.HandleFunc("/keys", func(w http.ResponseWriter, r *http.Request) {
		p.mu.Lock()
		p.fetches++
		p.running++
		p.atOnce = max(p.atOnce, p.running)
		keys, down := p.keys(), p.down
		p.mu.Unlock()
		if down {
			w.WriteHeader(http.StatusServiceUnavailable)
		} else {
			_, _ = w.Write(keys)
		}
		p.mu.Lock()
		p.running--
		p.mu.Unlock()
	})
	p.Server = httptest.NewServer(mux)
	t.Cleanup(p.Close)
	return p
}

// rotate replaces the provider's key.
func (p *provider) rotate(id string) {
	private, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.key = jose.JSONWebKey{Key: private, KeyID: id}
}

func (p *provider) keys() []byte {
	text, _ := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{p.key.Public()}})
	return text
}

func (p *provider) setDown(down bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down = down
}

// token returns a token for alice that expires after the given lifetime. A negative lifetime gives a token that has
// already expired.
func (p *provider) token(t *testing.T, audience string, lifetime time.Duration) string {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: p.key}, nil)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	token, err := jwt.Signed(signer).Claims(jwt.Claims{Issuer: p.URL, Audience: []string{audience}, Subject: "alice",
		IssuedAt: jwt.NewNumericDate(now), Expiry: jwt.NewNumericDate(now.Add(lifetime))}).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func (p *provider) settings() config.Static {
	return config.Static{"listeners": "SASL_PLAINTEXT://127.0.0.1:0", "sasl.oauthbearer.expected.issuer": p.URL,
		"sasl.oauthbearer.expected.audience": "kafka", "connection.failed.authentication.delay.ms": "1",
		"sasl.oauthbearer.jwks.endpoint.retry.backoff.ms": "1", "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms": "1"}
}

func TestLoginWithToken(t *testing.T) {
	t.Parallel()
	p := startProvider(t)
	d := start(t, Config{FS: vfs.NewMemory(), Dir: "/data", Static: p.settings()})
	try := func(a oauth.Auth) error {
		return ping(t, d.Addresses()[0].String(), kgo.SASL(a.AsMechanism()))
	}
	if err := try(oauth.Auth{Token: p.token(t, "kafka", time.Hour), Extensions: map[string]string{"traceId": "1"}}); err != nil {
		t.Error(err)
	}
	for name, a := range map[string]oauth.Auth{
		"other audience": {Token: p.token(t, "other", time.Hour)}, "expired": {Token: p.token(t, "kafka", -time.Hour)},
		"not a token": {Token: "x"}, "other user": {Token: p.token(t, "kafka", time.Hour), Zid: "bob"},
	} {
		if err := try(a); err == nil {
			t.Errorf("%s: the node accepted the token", name)
		}
	}
	old := p.token(t, "kafka", time.Hour)
	p.rotate("second")
	if err := try(oauth.Auth{Token: p.token(t, "kafka", time.Hour)}); err != nil {
		t.Errorf("with a new key: %v", err)
	}
	if err := try(oauth.Auth{Token: old}); err == nil {
		t.Error("the node accepted a token signed with a key that the provider has removed")
	}
	p.setDown(true)
	if err := try(oauth.Auth{Token: p.token(t, "kafka", time.Hour)}); err != nil {
		t.Errorf("while the provider is down: %v", err)
	}
	p.rotate("third")
	if err := try(oauth.Auth{Token: p.token(t, "kafka", time.Hour)}); err == nil {
		t.Error("the node accepted a token signed with an unknown key")
	}
	p.setDown(false)
	if err := try(oauth.Auth{Token: p.token(t, "kafka", time.Hour)}); err != nil {
		t.Errorf("when the provider is back: %v", err)
	}
}

// Clients that send tokens signed with unknown keys must not make the node flood the provider with requests.
func TestUnknownKeysCauseFewFetches(t *testing.T) {
	p := startProvider(t)
	static := p.settings()
	static["sasl.oauthbearer.jwks.endpoint.retry.backoff.ms"] = "3600000"
	issuer, err := newTokenIssuer(config.Layers{Static: static.Layer()})
	if err != nil {
		t.Fatal(err)
	}
	closing := make(chan struct{})
	defer close(closing)
	go issuer.watch(closing, slog.New(slog.DiscardHandler))
	if _, _, err := issuer.check(p.token(t, "kafka", time.Hour)); err != nil {
		t.Fatal(err)
	}
	p.rotate("unknown")
	token := p.token(t, "kafka", time.Hour)
	var logins sync.WaitGroup
	for range 2000 {
		logins.Go(func() {
			if _, _, err := issuer.check(token); err == nil {
				t.Error("accepted a token signed with an unknown key")
			}
		})
	}
	logins.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.fetches != 1 || p.atOnce != 1 {
		t.Errorf("got %d fetches, up to %d at a time; want a single fetch", p.fetches, p.atOnce)
	}
}

func TestOAuthSettings(t *testing.T) {
	p := startProvider(t)
	file := filepath.Join(t.TempDir(), "keys.json")
	if err := os.WriteFile(file, p.keys(), 0o600); err != nil {
		t.Fatal(err)
	}
	const prefix = "listener.name.sasl_ssl.oauthbearer."
	for _, c := range []struct {
		key, value, want string
	}{
		{"", "", ""},
		{"sasl.oauthbearer.jwks.endpoint.url", "file://" + file, ""},
		{"sasl.oauthbearer.jwks.endpoint.url", "file:///missing", "no such file"},
		{"sasl.oauthbearer.jwks.endpoint.url", "http://example.com/keys", "https://"},
		{"sasl.oauthbearer.expected.issuer", "example.com", "https://"},
		{"sasl.oauthbearer.expected.audience", "", "needs"},
		{"sasl.oauthbearer.expected.issuer", "", "needs"},
		{prefix + "sasl.oauthbearer.expected.audience", "", "needs"},
		{prefix + "sasl.server.callback.handler.class", "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler", ""},
		{prefix + "sasl.server.callback.handler.class", "org.apache.kafka.common.security.oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler", "not supported"},
		{prefix + "sasl.jaas.config", "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;", ""},
		{"sasl.oauthbearer.clock.skew.seconds", "3601", "from 0 to 3600"},
		{prefix + "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", "0", "at least 1"},
		{"sasl.oauthbearer.allow.unverified.audience", "true", "not supported"},
	} {
		static := p.settings()
		static["listeners"], static["sasl.enabled.mechanisms"] = "SASL_SSL://0.0.0.0:0", "OAUTHBEARER"
		if c.key != "" {
			static[c.key] = c.value
		}
		listens, err := listeners(config.Layers{Static: static.Layer()})
		if err != nil {
			t.Fatal(err)
		}
		if _, err = static.Check(); err == nil {
			_, err = loadSASL(static, listens)
		}
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s=%s: %v", c.key, c.value, err)
		}
	}
}
