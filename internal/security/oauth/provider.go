package oauth

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/gregorhq/gregor/internal/security/auth"
)

// URLs holds the URLs from a provider's OpenID Connect discovery document.
type URLs struct {
	Issuer       string `json:"issuer"`
	KeysURL      string `json:"jwks_uri"`
	AuthorizeURL string `json:"authorization_endpoint"`
	TokenURL     string `json:"token_endpoint"`
}

// discoveryPath is defined by OpenID Connect Discovery.
const discoveryPath = "/.well-known/openid-configuration"

// Discover fetches the provider's URLs.
func (t *Issuer) Discover(ctx context.Context) (provider URLs, err error) {
	page := strings.TrimSuffix(t.Rules.Issuer, "/") + discoveryPath
	text, err := t.download(ctx, page)
	if err != nil {
		return provider, err
	}
	if err := json.Unmarshal(text, &provider); err != nil {
		return provider, fmt.Errorf("%s: %w", page, err)
	}
	if provider.Issuer != t.Rules.Issuer {
		return provider, fmt.Errorf("%s reports issuer %q: set %s to that value", page, provider.Issuer, t.key(issuerKey))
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

// client returns the client for requests to this provider. It reads the CA file each time, so that the file can change.
func (t *Issuer) client() (*http.Client, error) {
	if t.caFile == "" {
		return &providerClient, nil
	}
	transport, err := trusting(t.caFile)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", t.key(caKey), err)
	}
	client := providerClient
	client.Transport = transport
	return &client, nil
}

// trusting returns a transport that trusts only the CAs in a file, and keeps no connection open.
func trusting(caFile string) (*http.Transport, error) {
	data, err := os.ReadFile(caFile)
	if err != nil {
		return nil, err
	}
	trusted, err := auth.Store{Data: data}.Trusted()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", caFile, err)
	}
	roots := x509.NewCertPool()
	for _, c := range trusted {
		roots.AddCert(c)
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots}
	return &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: config, DisableKeepAlives: true}, nil
}

func (t *Issuer) download(ctx context.Context, from string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, from, nil)
	if err != nil {
		return nil, err
	}
	return t.Ask(request)
}

// Ask sends a request to the provider and returns the response body. Any status other than 200 is an error.
func (t *Issuer) Ask(request *http.Request) ([]byte, error) {
	if err := CheckURL(request.URL.String()); err != nil {
		return nil, err
	}
	client, err := t.client()
	if err != nil {
		return nil, err
	}
	text, err := send(client, request)
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
		err = fmt.Errorf("%w; if a private CA has issued it, put that CA in %s", err, t.key(caKey))
	}
	return text, err
}

// statusError is a response with a status other than 200.
type statusError struct {
	from string
	code int
}

func (e *statusError) Error() string {
	return fmt.Sprintf("%s: %d %s", e.from, e.code, http.StatusText(e.code))
}

func send(client *http.Client, request *http.Request) ([]byte, error) {
	from := request.URL.Redacted()
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, &statusError{from, response.StatusCode}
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
