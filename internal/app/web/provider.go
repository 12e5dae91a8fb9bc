package web

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/oauth"
	"github.com/gregorhq/gregor/internal/service/console"
)

// providerLogin logs browser users in through an OAuth provider whose tokens the Kafka listener accepts. It uses
// OpenID Connect's authorization code flow with PKCE. A login in progress is stored only in a cookie, so it costs the
// node no memory.
type providerLogin struct {
	*httpAccess
	issuer *oauth.Issuer
	logger *slog.Logger
	client string
	secret string
	scope  string
	urls   atomic.Pointer[oauth.URLs] // nil until they are needed
	asking chan struct{}              // limits requests to the provider, which any client can trigger
}

// loginSeconds is how long a user has to fill in the provider's forms.
const loginSeconds = 600

// newProviderLogin returns nil if logins through the issuer with this name are not configured. The argument a may be nil.
func newProviderLogin(a *httpAccess, name string, l config.Layers, logger *slog.Logger) (*providerLogin, error) {
	p := &providerLogin{httpAccess: a, logger: logger, client: l.String("console.oidc.client.id"), asking: make(chan struct{}, 4)}
	if p.client == "" {
		return nil, nil
	}
	key := func(key string) string { return config.IssuerKey(name, key) }
	if a != nil {
		p.issuer = a.Issuers.Provider(name)
	}
	if p.issuer == nil {
		return nil, fmt.Errorf("%s needs a SASL_SSL listener that accepts OAUTHBEARER: set %s",
			key("console.oidc.client.id"), key("sasl.oauthbearer.expected.issuer"))
	}
	if p.scope = l.String("console.oidc.scope"); !slices.Contains(strings.Fields(p.scope), "openid") {
		return nil, fmt.Errorf("invalid %s %q: separate the scopes with spaces, and include openid", key("console.oidc.scope"), p.scope)
	}
	secret, err := textfile.Read(l.String("console.oidc.client.secret.file"), textfile.Password)
	if p.secret = strings.TrimSpace(secret); p.secret == "" {
		return nil, errors.Join(fmt.Errorf("%s must name a file with the client's secret", key("console.oidc.client.secret.file")), err)
	}
	return p, nil
}

// ask runs a request to the provider, as soon as the limit on concurrent requests allows.
func (p *providerLogin) ask(ctx context.Context, request func() error) error {
	select {
	case p.asking <- struct{}{}:
		defer func() { <-p.asking }()
		return request()
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (p *providerLogin) discover(ctx context.Context) (*oauth.URLs, error) {
	if urls := p.urls.Load(); urls != nil {
		return urls, nil
	}
	err := p.ask(ctx, func() error {
		urls, err := p.issuer.Discover(ctx)
		if err == nil {
			if err = oauth.CheckURL(urls.AuthorizeURL); err == nil {
				p.urls.Store(&urls)
			}
		}
		return err
	})
	return p.urls.Load(), err
}

// loginCookie returns the cookie for a login in progress. Its value is the PKCE verifier, a dot, and the page to return
// to.
func (p *providerLogin) loginCookie(value string, seconds int) *http.Cookie {
	return newCookie(p.cookieName()+"-login", value, seconds)
}

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return base64.RawURLEncoding.EncodeToString(sum[:])
}

// callbackURL and state differ between providers, so that none of them can get a code that another has issued
// (RFC 9700, section 4.4).
func (p *providerLogin) callbackURL(r *http.Request) string {
	return "https://" + r.Host + console.BasePath(r) + path.Join("login/callback", p.issuer.Name)
}

func (p *providerLogin) state(verifier string) string {
	return digest("state" + p.issuer.Name + " " + verifier)
}

// start sends the browser to the provider.
func (p *providerLogin) start(w http.ResponseWriter, r *http.Request) {
	urls, err := p.discover(r.Context())
	if err != nil {
		p.logger.Warn("cannot reach the OAuth provider", "error", err)
		refuseHTTP(w, r, http.StatusBadGateway, "the node cannot reach the login provider: see the node's log")
		return
	}
	verifier, separator := rand.Text()+rand.Text(), "?"
	http.SetCookie(w, p.loginCookie(verifier+"."+url.QueryEscape(r.URL.Query().Get("page")), loginSeconds))
	if strings.Contains(urls.AuthorizeURL, "?") {
		separator = "&"
	}
	http.Redirect(w, r, urls.AuthorizeURL+separator+url.Values{
		"response_type": {"code"}, "client_id": {p.client}, "redirect_uri": {p.callbackURL(r)}, "scope": {p.scope},
		"state": {p.state(verifier)}, "code_challenge": {digest(verifier)}, "code_challenge_method": {"S256"},
	}.Encode(), http.StatusSeeOther)
}

// finish starts a session when the browser comes back from the provider.
func (p *providerLogin) finish(w http.ResponseWriter, r *http.Request) {
	c, secure := r.Context().Value(httpConnKey{}).(*httpConn)
	var verifier, page string
	if cookie, err := r.Cookie(p.loginCookie("", 0).Name); err == nil {
		verifier, page, _ = strings.Cut(cookie.Value, ".")
	}
	if !secure || verifier == "" || r.URL.Query().Get("state") != p.state(verifier) {
		refuseHTTP(w, r, http.StatusBadRequest, "this login has expired, or another browser started it: open the console, and log in again")
		return
	}
	http.SetCookie(w, p.loginCookie("", -1))
	user, err := p.userOf(r, verifier)
	if err != nil {
		p.logger.Info("a login through the OAuth provider failed", "error", err)
		p.node.API.NewLogin(c.peer, nil).RejectToken(err)
		c.attempt.Fail(err)
		if !c.attempt.Refuse(func() { refuseHTTP(w, r, http.StatusForbidden, "the login failed: see the node's log") }) {
			panic(http.ErrAbortHandler) // closes the connection
		}
		return
	}
	c.attempt.End()
	p.setCookie(w, session{user, byProvider, newSessionID()})
	page, _ = url.QueryUnescape(page)
	http.Redirect(w, r, "https://"+r.Host+console.BasePath(r)+strings.TrimPrefix(page, "/"), http.StatusSeeOther)
}

// userOf exchanges the code in a request for an ID token, and returns the user that the token names.
func (p *providerLogin) userOf(r *http.Request, verifier string) (auth.Bearer, error) {
	if refusal := r.URL.Query().Get("error"); refusal != "" {
		return auth.Bearer{}, fmt.Errorf("the provider rejected the login: %.100q", refusal)
	}
	urls, err := p.discover(r.Context())
	if err != nil {
		return auth.Bearer{}, err
	}
	form := url.Values{"grant_type": {"authorization_code"}, "code": {r.URL.Query().Get("code")},
		"redirect_uri": {p.callbackURL(r)}, "code_verifier": {verifier}}
	request, err := http.NewRequestWithContext(r.Context(), http.MethodPost, urls.TokenURL, strings.NewReader(form.Encode()))
	if err != nil {
		return auth.Bearer{}, err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.SetBasicAuth(url.QueryEscape(p.client), url.QueryEscape(p.secret))
	var tokens struct {
		ID string `json:"id_token"`
	}
	if err := p.ask(r.Context(), func() error {
		text, err := p.issuer.Ask(request)
		if err != nil {
			return err
		}
		return json.Unmarshal(text, &tokens)
	}); err != nil {
		return auth.Bearer{}, err
	}
	rules := p.issuer.Rules
	rules.Audience = []string{p.client}
	return p.issuer.CheckWith(rules, tokens.ID)
}
