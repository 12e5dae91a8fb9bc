package kubernetes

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
	"os"
	"path/filepath"
	"strings"
	"time"
)

const (
	// accountDir is where the kubelet mounts the token, the CA certificate and the namespace of the pod's service account.
	accountDir = "/var/run/secrets/kubernetes.io/serviceaccount"
	// maxObjectBytes is above the size of any object that the API server stores.
	maxObjectBytes = 4 << 20
	requestTimeout = 5 * time.Second
)

// client reads objects from the API server as the pod's service account. Two kinds of request do not justify client-go.
type client struct {
	address, dir string
	namespace    string
	http         *http.Client
}

func newClient(host, port, dir string) (*client, error) {
	if host == "" || port == "" {
		return nil, errors.New("KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT are not set: the --kubernetes flags work only in a pod")
	}
	authority, errAuthority := os.ReadFile(filepath.Join(dir, "ca.crt"))
	namespace, errNamespace := os.ReadFile(filepath.Join(dir, "namespace"))
	if err := errors.Join(errAuthority, errNamespace); err != nil {
		return nil, fmt.Errorf("the pod has no service account token; set automountServiceAccountToken: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(authority) {
		return nil, fmt.Errorf("%s has no certificate", filepath.Join(dir, "ca.crt"))
	}
	return &client{
		address:   net.JoinHostPort(host, port),
		dir:       dir,
		namespace: strings.TrimSpace(string(namespace)),
		http: &http.Client{
			Timeout:       requestTimeout,
			Transport:     &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true},
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}, nil
}

// get reads the object at a path. It reads the token each time, because the kubelet replaces it.
func (c *client) get(ctx context.Context, path string, object any) error {
	token, err := os.ReadFile(filepath.Join(c.dir, "token"))
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+c.address+path, nil)
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	response, err := c.http.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body := json.NewDecoder(io.LimitReader(response.Body, maxObjectBytes))
	if response.StatusCode == http.StatusOK {
		return body.Decode(object)
	}
	var status struct{ Message string }
	_ = body.Decode(&status) // a proxy may answer with something else
	return fmt.Errorf("the API server answers %s: %s", response.Status, status.Message)
}
