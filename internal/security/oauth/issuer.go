// Package oauth talks to an OAuth provider: it finds the provider's URLs, keeps its signing keys current, and checks
// tokens against them. Package auth has the rules for tokens, which need no I/O.
package oauth

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// Issuer is an OAuth provider whose tokens a listener accepts. One goroutine fetches the provider's keys. Logins
// use the most recently fetched keys. If a token is signed with an unknown key, the login requests a refresh and waits
// briefly. This lets the provider rotate its keys. The goroutine pauses between fetches, so clients with invalid tokens
// cannot make it flood the provider with requests.
type Issuer struct {
	Name       string // "" for the default issuer and for Kubernetes
	Rules      auth.TokenRules
	cluster    *kubernetes   // nil unless the tokens are those of service accounts; then Rules has no Issuer
	caFile     string        // "" to trust the system's CAs
	keysURL    string        // the provider's JWKS URL; "" to use discovery
	interval   time.Duration // between regular fetches
	pause, max time.Duration // minimum delay between fetches; doubles up to max while the keys are unchanged
	wanted     chan struct{} // signalled when a login needs newer keys

	mu      sync.Mutex // guards the fields below
	signer  signer
	failure error         // of the last fetch
	fetched chan struct{} // closed after the next fetch
}

// signer is the result of a fetch.
type signer struct {
	issuer string // the iss claim; "" before the first fetch
	keys   auth.TokenKeys
}

const (
	// maxKeyWait limits how long a login waits for new keys.
	maxKeyWait = 2 * time.Second
	// fetchTimeout and maxFetched limit the duration and response size of a request to the provider.
	fetchTimeout = 10 * time.Second
	maxFetched   = 1 << 20
)

// Label names the issuer in logs, metrics and problems.
func (t *Issuer) Label() string {
	switch {
	case t.cluster != nil:
		return "kubernetes"
	case t.Name == "":
		return "default"
	}
	return "issuer." + t.Name
}

// URL returns the iss claim of the provider, or the address of the API server.
func (t *Issuer) URL() string {
	if t.cluster != nil {
		return t.cluster.server
	}
	return t.Rules.Issuer
}

// State reports whether any fetch of the keys has succeeded, and returns the error of the last one.
func (t *Issuer) State() (hasKeys bool, failure error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.signer.issuer != "", t.failure
}

// CheckWith verifies a token with the given rules. If it does not know the token's key, it waits briefly for newer keys.
func (t *Issuer) CheckWith(rules auth.TokenRules, token string) (auth.Bearer, error) {
	timeout := time.NewTimer(maxKeyWait)
	defer timeout.Stop()
	for {
		bearer, fetched, err := t.verify(rules, token)
		if !errors.Is(err, auth.ErrTokenKey) {
			return bearer, err
		}
		t.wake()
		select {
		case <-fetched:
		case <-timeout.C:
			if _, failure := t.State(); failure != nil {
				err = fmt.Errorf("%w; the node cannot fetch the keys: %v", err, failure)
			}
			return auth.Bearer{}, err
		}
	}
}

// verify checks a token with the current keys. The channel is closed after the next fetch.
func (t *Issuer) verify(rules auth.TokenRules, token string) (auth.Bearer, <-chan struct{}, error) {
	t.mu.Lock()
	signer, fetched := t.signer, t.fetched
	t.mu.Unlock()
	rules.Issuer = signer.issuer
	bearer, err := rules.Verify(token, signer.keys, time.Now())
	if t.cluster != nil && errors.Is(err, auth.ErrTokenIssuer) { // a cluster can change its issuer and keep its keys
		t.wake()
	}
	if bearer.User == auth.Anonymous.Name { // often a super user, and the HTTP port has no check of its own
		return auth.Bearer{}, fetched, fmt.Errorf("the user name %s is reserved for clients that do not log in", bearer.User)
	}
	return bearer, fetched, err
}

// wake asks for a fetch.
func (t *Issuer) wake() {
	select {
	case t.wanted <- struct{}{}:
	default:
	}
}

// Watch refreshes the keys until the closing channel is closed.
func (t *Issuer) Watch(closing <-chan struct{}, logger *slog.Logger) {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		<-closing
		cancel()
	}()
	logger = logger.With("issuer", t.URL())
	pauses, failing := backoff.New(t.pause, t.max), false
	for {
		changed, err := t.load(ctx)
		if ctx.Err() != nil {
			return
		}
		if err != nil && !failing {
			logger.Error("cannot fetch the OAuth provider's keys; retrying", "error", err)
		} else if changed || err == nil && failing {
			logger.Info("fetched the OAuth provider's keys")
		}
		failing = err != nil
		if changed {
			pauses.Reset()
		}
		if !sleep(ctx, max(pauses.Next(), t.pause), nil) {
			return
		}
		if failing {
			continue
		}
		began := time.Now()
		if !sleep(ctx, t.interval, t.wanted) {
			return
		}
		if time.Since(began) > t.max {
			pauses.Reset()
		}
	}
}

// sleep waits until d has elapsed or a value arrives on wake. It returns false if ctx is done.
func sleep(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-wake:
	case <-ctx.Done():
		return false
	}
	return true
}

// load fetches the keys once, and reports whether they have changed. After an error, the old keys stay valid.
func (t *Issuer) load(ctx context.Context) (changed bool, err error) {
	signer, err := t.fetch(ctx)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.failure = err; err == nil {
		changed = !reflect.DeepEqual(signer, t.signer)
		t.signer = signer
	}
	close(t.fetched)
	t.fetched = make(chan struct{})
	return changed, err
}

func (t *Issuer) fetch(ctx context.Context) (signer, error) {
	if t.cluster != nil {
		return t.cluster.fetch(ctx)
	}
	keys, err := t.fetchKeys(ctx)
	return signer{t.Rules.Issuer, keys}, err
}

func (t *Issuer) fetchKeys(ctx context.Context) (keys auth.TokenKeys, err error) {
	if file, ok := strings.CutPrefix(t.keysURL, "file:"); ok {
		text, err := textfile.Read(strings.TrimPrefix(file, "//"), textfile.Decode)
		if err != nil {
			return keys, err
		}
		return auth.ParseTokenKeys([]byte(text))
	}
	keysURL := t.keysURL
	if keysURL == "" {
		provider, err := t.Discover(ctx)
		if err != nil {
			return keys, err
		}
		keysURL = provider.KeysURL
	}
	text, err := t.download(ctx, keysURL)
	if err != nil {
		return keys, err
	}
	if keys, err = auth.ParseTokenKeys(text); err != nil {
		err = fmt.Errorf("%s: %w", keysURL, err)
	}
	return keys, err
}
