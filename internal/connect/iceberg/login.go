package iceberg

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/signer"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/transient"
	"github.com/gregorhq/gregor/internal/security/awskeys"
	"github.com/gregorhq/gregor/internal/security/oauth"
)

// login proves the connector's identity to a catalog. It uses only the user's own properties, so that a catalog cannot send
// a secret elsewhere.
type login struct {
	properties connect.Config
	client     *http.Client
	provider   *oauth.Client // nil without a credential
	keys       *awskeys.Keys // nil without SigV4
	region     string
	hadToken   atomic.Bool // the provider's address has worked
}

func usesSigV4(p connect.Config) bool {
	return p.Bool("rest.sigv4-enabled") || strings.EqualFold(p["rest.auth.type"], "sigv4")
}

func regionOf(p connect.Config) string {
	return cmp.Or(p["client.region"], p["s3.region"], os.Getenv("AWS_REGION"))
}

func newLogin(p connect.Config, client *http.Client) (*login, error) {
	l := &login{properties: p, client: client, region: cmp.Or(p["rest.signing-region"], regionOf(p))}
	if usesSigV4(p) && l.region == "" {
		return nil, errors.New("sigv4 needs a region; set " + optionPrefix + "rest.signing-region")
	}
	if p["credential"] == "" {
		return l, nil
	}
	id, secret, hasID := strings.Cut(p["credential"], ":")
	if !hasID {
		id, secret = "", id
	}
	l.provider = &oauth.Client{TokenURL: p["oauth2-server-uri"], ID: id, Secret: secret, Scope: cmp.Or(p["scope"], "catalog"),
		Style: oauth.InForm, DefaultLifetime: time.Hour, HTTP: client}
	catalog := strings.TrimRight(p["uri"], "/") + "/"
	l.provider.TokenURL = cmp.Or(l.provider.TokenURL, catalog+"v1/oauth/tokens")
	if strings.HasPrefix(l.provider.TokenURL, catalog) { // a header can choose the catalog's realm
		l.provider.HTTP = &http.Client{Transport: withHeaders{client.Transport, withPrefix(p, "header.")},
			CheckRedirect: client.CheckRedirect}
	}
	return l, nil
}

type withHeaders struct {
	base    http.RoundTripper
	headers map[string]string
}

func (t withHeaders) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	for name, value := range t.headers {
		r.Header.Set(name, value)
	}
	return t.base.RoundTrip(r)
}

// findKeys chooses the keys for SigV4. Not every host may get the machine's role.
func (l *login) findKeys(host string) {
	switch p := l.properties; {
	case !usesSigV4(p):
	case p["rest.access-key-id"] == "":
		l.keys = awskeys.Find(host)
	default:
		static := credentials.NewStaticV4(p["rest.access-key-id"], p["rest.secret-access-key"], p["rest.session-token"])
		l.keys = &awskeys.Keys{Credentials: static}
	}
}

// authorize adds the login to a request, and returns the token that the request now carries.
func (l *login) authorize(r *http.Request, body []byte) (token string, err error) {
	if l.keys != nil {
		return l.sign(r, body)
	}
	token = l.properties["token"]
	if l.provider != nil {
		if token, err = l.provider.Token(r.Context()); err != nil {
			err = fmt.Errorf("get a token for %scredential: %w", optionPrefix, err)
			refused, ok := errors.AsType[*oauth.RefusalError](err)
			mayBeProxy := ok && (refused.Status == http.StatusOK || refused.Status == http.StatusNotFound)
			isFromProxy := mayBeProxy && refused.Code == "" && l.hadToken.Load()
			if ok && !transient.Status(refused.Status) && !isFromProxy {
				return "", err
			}
			return "", transient.Network(err)
		}
		l.hadToken.Store(true)
	}
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	return token, nil
}

func (l *login) sign(r *http.Request, body []byte) (token string, _ error) {
	keys, err := l.keys.GetWithContext(&credentials.CredContext{Client: l.client})
	if keys.AccessKeyID == "" {
		missing := errors.New("there are no keys for sigv4; set " + optionPrefix + "rest.access-key-id, or give the machine a role")
		if err = cmp.Or(err, l.keys.RoleError()); err != nil {
			return "", &connect.RetryError{Err: fmt.Errorf("%w: %w", missing, err)}
		}
		return "", missing
	}
	r.Header.Set("X-Amz-Content-Sha256", fmt.Sprintf("%x", sha256.Sum256(body)))
	// All services but S3 sign a path that is escaped twice, and the signer escapes once.
	escaped := r.Clone(r.Context())
	escaped.URL.Path = r.URL.EscapedPath()
	service := cmp.Or(l.properties["rest.signing-name"], "execute-api")
	r.Header = signer.SignV4WithServiceType(*escaped, keys.AccessKeyID, keys.SecretAccessKey, keys.SessionToken, l.region, service).Header
	return keys.SessionToken, nil
}

// forget drops a refused login, and reports whether the next one can differ.
func (l *login) forget(token string) bool {
	if l.keys != nil {
		l.keys.Expire()
	}
	if l.provider != nil {
		l.provider.Forget(token)
	}
	return l.keys != nil || l.provider != nil
}

func (l *login) remedy() string {
	switch {
	case l.keys != nil:
		return "check the keys for sigv4, their permissions, and this machine's clock"
	case l.provider != nil:
		return "check the permissions of " + optionPrefix + "credential, and " + optionPrefix + "scope"
	case l.properties["token"] != "":
		return "check " + optionPrefix + "token and its permissions"
	}
	return "log in with " + optionPrefix + "token, " + optionPrefix + "credential or " + optionPrefix + "rest.auth.type=sigv4"
}
