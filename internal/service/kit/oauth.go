package kit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	bearer "github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/oauth"
)

// BearerMechanism is the SASL mechanism for OAuth tokens.
const BearerMechanism = "OAUTHBEARER"

// TokenURLKey is the client property that says where tokens come from.
const TokenURLKey = "sasl.oauthbearer.token.endpoint.url"

// OAuth says where a client gets its tokens: from File, or else from the provider at URL.
type OAuth struct {
	// File is read for each login, because another program, such as the kubelet, replaces the token before it expires.
	File string `json:"file,omitempty"`

	URL        string            `json:"url,omitempty"`
	ID         string            `json:"client_id,omitempty"`
	Secret     string            `json:"client_secret,omitempty"`
	Scope      string            `json:"scope,omitempty"`
	Extensions map[string]string `json:"extensions,omitempty"` // of SASL (KIP-342)

	once   sync.Once
	client *oauth.Client
}

// tokenTimeout is shorter than the check of a new link, so that the error names the provider.
const tokenTimeout = 4 * time.Second

// Token returns a current token. It is safe for concurrent use.
func (o *OAuth) Token(ctx context.Context) (token string, err error) {
	if o.File != "" {
		token, err = oauth.ReadToken(o.File)
	} else {
		o.once.Do(func() { o.client = &oauth.Client{TokenURL: o.URL, ID: o.ID, Secret: o.Secret, Scope: o.Scope} })
		ctx, cancel := context.WithTimeout(ctx, tokenTimeout)
		defer cancel()
		token, err = o.client.Token(ctx)
	}
	if err != nil { // not wrapped, because it would pass for a failure of the broker's connection
		return "", fmt.Errorf("get an OAuth token: %v", err)
	}
	return token, nil
}

// Authorize adds a token to a request.
func (o *OAuth) Authorize(r *http.Request) error {
	token, err := o.Token(r.Context())
	if err == nil {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	return err
}

func (o *OAuth) mechanism() (sasl.Mechanism, error) {
	if o.File != "" { // a client would hide a wrong path behind its retries
		if _, err := o.Token(context.Background()); err != nil {
			return nil, err
		}
	}
	return bearer.Oauth(func(ctx context.Context) (bearer.Auth, error) {
		token, err := o.Token(ctx)
		return bearer.Auth{Token: token, Extensions: o.Extensions}, err
	}), nil
}

// TokenFile returns the file that a value of TokenURLKey names, or "" if it is not a file: URL with an absolute path.
func TokenFile(value string) string {
	u, err := url.Parse(strings.TrimSpace(value))
	if err != nil || u.Scheme != "file" || u.Host != "" || !filepath.IsAbs(u.Path) {
		return ""
	}
	return u.Path
}

// oauthProperties takes the settings of KIP-768 and KIP-1139.
func oauthProperties(keys map[string]string, m config.LoginModule) (*OAuth, error) {
	if err := checkModule(m, "OAuthBearerLoginModule", "clientId", "clientSecret", "scope"); err != nil {
		return nil, err
	}
	o := &OAuth{File: TokenFile(keys[TokenURLKey]), Extensions: map[string]string{}}
	for name, value := range m.Options {
		if name, ok := strings.CutPrefix(name, "extension_"); ok {
			o.Extensions[name] = value
		}
	}
	if o.File != "" {
		return o, nil
	}
	get := func(key string) string { return strings.TrimSpace(keys["sasl.oauthbearer."+key]) }
	o.URL, o.Scope = get("token.endpoint.url"), cmp.Or(get("scope"), m.Options["scope"])
	o.ID = cmp.Or(get("client.credentials.client.id"), m.Options["clientId"])
	o.Secret = cmp.Or(get("client.credentials.client.secret"), m.Options["clientSecret"])
	if u, err := url.Parse(o.URL); err != nil || u.User != nil || oauth.CheckURL(o.URL) != nil {
		return nil, errors.New(TokenURLKey + " must be an https:// URL without a password, or file:///PATH")
	}
	if o.ID == "" || o.Secret == "" {
		return nil, errors.New("OAUTHBEARER needs sasl.oauthbearer.client.credentials.client.id and .secret, " +
			"or clientId and clientSecret in sasl.jaas.config")
	}
	if strings.EqualFold(get("header.urlencode"), "true") {
		o.ID, o.Secret = url.QueryEscape(o.ID), url.QueryEscape(o.Secret)
	}
	return o, nil
}
