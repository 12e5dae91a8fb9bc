package oauth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/auth"
)

const (
	serverKey    = "sasl.oauthbearer.kubernetes.url"
	directoryKey = "sasl.oauthbearer.kubernetes.directory"
)

// kubernetes is the API server of the cluster whose service accounts can log in.
//
// By default, it shows its issuer and its keys only to service accounts, so the node sends its own token. That token
// must reach no other host. So the node uses no proxy, follows no redirect, and ignores jwks_uri, which on managed
// clusters names a public host or an address that pods cannot reach.
type kubernetes struct {
	server    string // https://HOST:PORT
	directory string // has the files token and ca.crt, which the kubelet replaces while the node runs
}

// newKubernetes returns the issuer of the service accounts' tokens.
func newKubernetes(l config.Layers) (*Issuer, error) {
	k := &kubernetes{server: strings.TrimSuffix(l.String(serverKey), "/"), directory: l.String(directoryKey)}
	if k.server == "" {
		host, port := os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT")
		if host == "" || port == "" {
			return nil, fmt.Errorf("%s is set, but the node is not in a pod: set %s to the API server's URL", kubernetesKey, serverKey)
		}
		k.server = "https://" + net.JoinHostPort(host, port)
	}
	if u, err := url.Parse(k.server); err != nil || u.Scheme != "https" || u.Host == "" || u.User != nil {
		return nil, fmt.Errorf("%s must be an https:// URL without a password", serverKey)
	}
	if _, _, err := k.credentials(); err != nil {
		return nil, err
	}
	t := newIssuer(l)
	t.cluster = k
	t.Rules.Audience, t.Rules.UserClaim = l.List(kubernetesKey), "sub"
	return t, nil
}

// credentials returns a client that trusts the cluster's CA, and the node's current token.
func (k *kubernetes) credentials() (client *http.Client, token string, err error) {
	var transport *http.Transport
	if token, err = ReadToken(filepath.Join(k.directory, "token")); err == nil {
		transport, err = trusting(filepath.Join(k.directory, "ca.crt"))
	}
	if err != nil {
		return nil, "", fmt.Errorf("read the node's service account: %w; mount it in the pod, or set %s", err, directoryKey)
	}
	transport.Proxy = nil
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &http.Client{Transport: transport, Timeout: fetchTimeout, CheckRedirect: stay}, token, nil
}

// fetch asks the API server for the iss claim and the keys of its tokens.
func (k *kubernetes) fetch(ctx context.Context) (signer, error) {
	text, err := k.get(ctx, discoveryPath)
	if err != nil {
		return signer{}, err
	}
	var urls URLs
	if err := json.Unmarshal(text, &urls); err != nil || urls.Issuer == "" {
		return signer{}, fmt.Errorf("%s names no issuer: check %s", k.server+discoveryPath, serverKey)
	}
	const keysPath = "/openid/v1/jwks"
	if text, err = k.get(ctx, keysPath); err != nil {
		return signer{}, err
	}
	keys, err := auth.ParseTokenKeys(text)
	if err != nil {
		return signer{}, fmt.Errorf("%s: %w", k.server+keysPath, err)
	}
	return signer{urls.Issuer, keys}, nil
}

func (k *kubernetes) get(ctx context.Context, path string) ([]byte, error) {
	client, token, err := k.credentials()
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, k.server+path, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+token)
	text, err := send(client, request)
	if refused, ok := errors.AsType[*statusError](err); ok {
		switch refused.code {
		case http.StatusUnauthorized:
			err = fmt.Errorf("%w: %s must be a current token for the API server", err, filepath.Join(k.directory, "token"))
		case http.StatusForbidden:
			err = fmt.Errorf("%w: bind the ClusterRole system:service-account-issuer-discovery to the node's service account", err)
		}
	}
	return text, err
}
