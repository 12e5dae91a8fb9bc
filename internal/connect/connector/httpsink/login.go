package httpsink

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/transient"
	"github.com/gregorhq/gregor/internal/security/oauth"
)

// maxRefused is the number of tokens in a row after which the connector stops asking for a new one.
const maxRefused = 5

// transientCodes are the errors of RFC 6749 and RFC 8628 that can pass.
var transientCodes = []string{"temporarily_unavailable", "server_error", "slow_down"}

// login decides which failures of an OAuth login the connector retries.
type login struct {
	provider oauth.Client
	refused  atomic.Int32 // how many tokens in a row the server has refused
}

func newLogin(config connect.Config, address, mode, property string) *login {
	style := oauth.EscapedInHeader
	if strings.EqualFold(mode, "url") {
		style = oauth.InForm
	}
	return &login{provider: oauth.Client{
		TokenURL:        address,
		ID:              config["oauth2.client.id"],
		Secret:          config["oauth2.client.secret"],
		Scope:           config["oauth2.client.scope"],
		Style:           style,
		TokenField:      property,
		DefaultLifetime: 5 * time.Minute,
	}}
}

// token returns a valid token. If the provider is unavailable, it returns a *connect.RetryError.
func (l *login) token(ctx context.Context) (string, error) {
	token, err := l.provider.Token(ctx)
	var refusal *oauth.RefusalError
	switch {
	case err == nil:
		return token, nil
	case !errors.As(err, &refusal):
		return "", transient.Network(err)
	case transient.Status(refusal.Status) || slices.Contains(transientCodes, refusal.Code):
		transient.Wait(ctx, refusal.Header)
		return "", &connect.RetryError{Err: refusal}
	}
	return "", fmt.Errorf("%w; check the oauth2 options", refusal)
}

// forget makes the next request fetch a new token, because the server has refused the given one. It reports whether a
// new token can help.
func (l *login) forget(token string) bool {
	if l.provider.Forget(token) {
		l.refused.Add(1)
	}
	return l.refused.Load() < maxRefused
}

// accepted notes that the server has accepted a token.
func (l *login) accepted() { l.refused.Store(0) }
