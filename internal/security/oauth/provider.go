package oauth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
)

// URLs holds the URLs from a provider's OpenID Connect discovery document.
type URLs struct {
	Issuer       string `json:"issuer"`
	KeysURL      string `json:"jwks_uri"`
	AuthorizeURL string `json:"authorization_endpoint"`
	TokenURL     string `json:"token_endpoint"`
}

// Discover fetches the provider's URLs.
func (t *Issuer) Discover(ctx context.Context) (provider URLs, err error) {
	// OpenID Connect Discovery defines this path.
	page := strings.TrimSuffix(t.Rules.Issuer, "/") + "/.well-known/openid-configuration"
	text, err := download(ctx, page)
	if err != nil {
		return provider, err
	}
	if err := json.Unmarshal(text, &provider); err != nil {
		return provider, fmt.Errorf("%s: %w", page, err)
	}
	if provider.Issuer != t.Rules.Issuer {
		return provider, fmt.Errorf("%s reports issuer %q: set sasl.oauthbearer.expected.issuer to that value", page, provider.Issuer)
	}
	return provider, nil
}

// providerClient sends requests to OAuth providers.
var providerClient = http.Client{Timeout: fetchTimeout, CheckRedirect: func(r *http.Request, before []*http.Request) error {
	if len(before) > 3 {
		return errors.New("too many redirects")
	}
	return CheckURL(r.URL.String())
}}

func download(ctx context.Context, from string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, from, nil)
	if err != nil {
		return nil, err
	}
	return Ask(request)
}

// Ask sends a request to the provider and returns the response body. Any status other than 200 is an error.
func Ask(request *http.Request) ([]byte, error) {
	from := request.URL.String()
	if err := CheckURL(from); err != nil {
		return nil, err
	}
	response, err := providerClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", from, response.Status)
	}
	text, err := io.ReadAll(io.LimitReader(response.Body, maxFetched+1))
	if len(text) > maxFetched {
		err = fmt.Errorf("%s is larger than %d bytes", from, maxFetched)
	}
	return text, err
}

// CheckURL returns an error if an attacker on the network could tamper with the content served at a URL.
func CheckURL(text string) error {
	u, err := url.Parse(text)
	if err != nil {
		return err
	}
	local := u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback()
	if u.Host == "" || u.Scheme != "https" && (u.Scheme != "http" || !local) {
		return fmt.Errorf("%q is not an https:// URL", text)
	}
	return nil
}
