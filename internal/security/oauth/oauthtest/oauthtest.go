// Package oauthtest runs an OAuth provider for tests.
package oauthtest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/gregorhq/gregor/internal/protocol/config"
)

// provider is a small OAuth provider.
type provider struct {
	*httptest.Server
	mu                       sync.Mutex
	key                      jose.JSONWebKey // private
	claims                   map[string]any
	down                     bool
	fetches, running, atOnce int
}

// StartProvider starts a provider for the duration of a test.
func StartProvider(t *testing.T) *provider {
	p := &provider{claims: map[string]any{}}
	p.Rotate("first")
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
		sum := sha256.Sum256([]byte(r.FormValue("code_verifier")))
		if client, secret, _ := r.BasicAuth(); secret != "hush" || r.FormValue("code") != base64.RawURLEncoding.EncodeToString(sum[:]) {
			w.WriteHeader(http.StatusBadRequest)
		} else {
			_ = json.NewEncoder(w).Encode(map[string]string{"id_token": p.Token(t, client, time.Minute)})
		}
	})
	mux.HandleFunc("/keys", func(w http.ResponseWriter, r *http.Request) {
		p.mu.Lock()
		p.fetches++
		p.running++
		p.atOnce = max(p.atOnce, p.running)
		keys, down := p.Keys(), p.down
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

// Rotate replaces the provider's key.
func (p *provider) Rotate(id string) {
	private, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.key = jose.JSONWebKey{Key: private, KeyID: id}
}

// Keys returns the public keys as JSON.
func (p *provider) Keys() []byte {
	text, _ := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{p.key.Public()}})
	return text
}

// SetDown sets whether requests for the keys fail.
func (p *provider) SetDown(down bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down = down
}

// SetClaims adds claims to all later access tokens and ID tokens, or replaces their usual ones.
func (p *provider) SetClaims(claims map[string]any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.claims)
	maps.Copy(p.claims, claims)
}

// Token returns a token for alice that expires after the given lifetime. A negative lifetime gives a token that has
// already expired.
func (p *provider) Token(t *testing.T, audience string, lifetime time.Duration) string {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: p.key}, nil)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	token, err := jwt.Signed(signer).Claims(jwt.Claims{Issuer: p.URL, Audience: []string{audience}, Subject: "alice",
		IssuedAt: jwt.NewNumericDate(now), Expiry: jwt.NewNumericDate(now.Add(lifetime))}).Claims(p.claims).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// Settings returns the settings of a node that accepts the provider's tokens.
func (p *provider) Settings() config.Static {
	return config.Static{"listeners": "SASL_PLAINTEXT://127.0.0.1:0", "sasl.oauthbearer.expected.issuer": p.URL,
		"sasl.oauthbearer.expected.audience": "kafka", "connection.failed.authentication.delay.ms": "1",
		"sasl.oauthbearer.jwks.endpoint.retry.backoff.ms": "1", "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms": "1"}
}

// Fetches returns how often the keys have been fetched, and the most fetches that have run at once.
func (p *provider) Fetches() (total, atOnce int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.fetches, p.atOnce
}
