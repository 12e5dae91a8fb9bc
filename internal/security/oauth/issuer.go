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

	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// Issuer is the OAuth provider whose tokens a listener accepts. One goroutine fetches the provider's keys. Logins
// use the most recently fetched keys. If a token is signed with an unknown key, the login requests a refresh and waits
// briefly. This lets the provider rotate its keys. The goroutine pauses between fetches, so clients with invalid tokens
// cannot make it flood the provider with requests.
type Issuer struct {
	Rules      auth.TokenRules
	keysURL    string        // the provider's JWKS URL; "" to use discovery
	interval   time.Duration // between regular fetches
	pause, max time.Duration // minimum delay between fetches; doubles up to max while the keys are unchanged
	wanted     chan struct{} // signalled when a login needs newer keys

	mu      sync.Mutex // guards the fields below
	keys    auth.TokenKeys
	fetched chan struct{} // closed after the next fetch
}

const (
	// maxKeyWait limits how long a login waits for new keys.
	maxKeyWait = 2 * time.Second
	// fetchTimeout and maxFetched limit the duration and response size of a request to the provider.
	fetchTimeout = 10 * time.Second
	maxFetched   = 1 << 20
)

// NewIssuer returns the provider described by a listener's settings. If the provider's keys are in a local file,
// it loads them immediately.
func NewIssuer(l config.Layers) (*Issuer, error) {
	ms := func(key string) time.Duration { return time.Duration(l.Int(key)) * time.Millisecond }
	t := &Issuer{
		Rules: auth.TokenRules{Issuer: l.String("sasl.oauthbearer.expected.issuer"), Audience: l.List("sasl.oauthbearer.expected.audience"),
			UserClaim: l.String("sasl.oauthbearer.sub.claim.name"), Skew: time.Duration(l.Int("sasl.oauthbearer.clock.skew.seconds")) * time.Second},
		keysURL: l.String("sasl.oauthbearer.jwks.endpoint.url"), interval: ms("sasl.oauthbearer.jwks.endpoint.refresh.ms"),
		pause: ms("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms"), max: ms("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms"),
		wanted: make(chan struct{}, 1), fetched: make(chan struct{}),
	}
	if t.Rules.Issuer == "" || len(t.Rules.Audience) == 0 {
		return nil, errors.New("OAUTHBEARER needs sasl.oauthbearer.expected.issuer and sasl.oauthbearer.expected.audience: set them to the tokens' iss and aud claims")
	}
	if skew := l.Int("sasl.oauthbearer.clock.skew.seconds"); skew < 0 || skew > 3600 {
		return nil, fmt.Errorf("invalid sasl.oauthbearer.clock.skew.seconds %d: must be from 0 to 3600", skew)
	}
	for _, key := range []string{"refresh.ms", "retry.backoff.ms", "retry.backoff.max.ms"} {
		if key = "sasl.oauthbearer.jwks.endpoint." + key; l.Int(key) < 1 {
			return nil, fmt.Errorf("invalid %s %d: must be at least 1", key, l.Int(key))
		}
	}
	if class := l.String("sasl.server.callback.handler.class"); class != "" && !strings.HasSuffix(class, ".OAuthBearerValidatorCallbackHandler") {
		return nil, fmt.Errorf("sasl.server.callback.handler.class=%s is not supported: remove the setting", class)
	}
	if file, ok := strings.CutPrefix(t.keysURL, "file:"); ok {
		_, err := t.load(context.Background())
		if err != nil {
			err = fmt.Errorf("sasl.oauthbearer.jwks.endpoint.url: %s: %w", file, err)
		}
		return t, err
	}
	first, key := t.keysURL, "sasl.oauthbearer.jwks.endpoint.url"
	if first == "" {
		first, key = t.Rules.Issuer, "sasl.oauthbearer.expected.issuer"
	}
	if err := CheckURL(first); err != nil {
		return nil, fmt.Errorf("%s: %w", key, err)
	}
	return t, nil
}

// Check verifies a token, as described for api.LoginOptions.CheckToken.
func (t *Issuer) Check(token string) (user string, end time.Time, err error) {
	return t.CheckWith(&t.Rules, token)
}

// CheckWith is like Check, but applies other rules.
func (t *Issuer) CheckWith(rules *auth.TokenRules, token string) (user string, end time.Time, err error) {
	timeout := time.NewTimer(maxKeyWait)
	defer timeout.Stop()
	for {
		t.mu.Lock()
		keys, fetched := t.keys, t.fetched
		t.mu.Unlock()
		user, end, err = rules.Verify(token, keys, time.Now())
		if !errors.Is(err, auth.ErrTokenKey) {
			return user, end, err
		}
		select {
		case t.wanted <- struct{}{}:
		default:
		}
		select {
		case <-fetched:
		case <-timeout.C:
			return "", end, err
		}
	}
}

// Watch refreshes the keys until the closing channel is closed.
func (t *Issuer) Watch(closing <-chan struct{}, logger *slog.Logger) {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		<-closing
		cancel()
	}()
	logger = logger.With("issuer", t.Rules.Issuer)
	pause, failing := t.pause, false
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
			pause = t.pause
		}
		if !sleep(ctx, pause, nil) {
			return
		}
		pause = min(2*pause, t.max)
		if failing {
			continue
		}
		began := time.Now()
		if !sleep(ctx, t.interval, t.wanted) {
			return
		}
		if time.Since(began) > t.max {
			pause = t.pause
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
	keys, err := t.fetch(ctx)
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil {
		changed = !reflect.DeepEqual(keys, t.keys)
		t.keys = keys
	}
	close(t.fetched)
	t.fetched = make(chan struct{})
	return changed, err
}

func (t *Issuer) fetch(ctx context.Context) (keys auth.TokenKeys, err error) {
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
	text, err := download(ctx, keysURL)
	if err != nil {
		return keys, err
	}
	if keys, err = auth.ParseTokenKeys(text); err != nil {
		err = fmt.Errorf("%s: %w", keysURL, err)
	}
	return keys, err
}
