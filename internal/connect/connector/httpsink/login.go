package httpsink

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/transient"
)

// login fetches tokens from an OAuth provider.
type login struct {
	url, id, secret, scope string
	property               string // the field of the response that contains the token
	inForm                 bool   // whether the id and the secret are in the body instead of a header

	mu      sync.Mutex
	current string
	expires time.Time
	refused int // how many tokens in a row the server has refused
}

func newLogin(config connect.Config, address, mode, property string) *login {
	return &login{
		url: address, id: config["oauth2.client.id"], secret: config["oauth2.client.secret"], scope: config["oauth2.client.scope"],
		property: cmp.Or(property, "access_token"), inForm: strings.EqualFold(mode, "url"),
	}
}

// token returns a valid token. If the provider is unavailable, it returns a *connect.RetryError.
func (l *login) token(ctx context.Context, client *http.Client) (string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Now().Before(l.expires) {
		return l.current, nil
	}
	form := url.Values{"grant_type": {"client_credentials"}}
	if l.scope != "" {
		form.Set("scope", l.scope)
	}
	if l.inForm {
		form.Set("client_id", l.id)
		form.Set("client_secret", l.secret)
	}
	request, err := http.NewRequestWithContext(ctx, "POST", l.url, strings.NewReader(form.Encode()))
	if err != nil {
		return "", err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.Header.Set("Accept", "application/json")
	if !l.inForm {
		request.SetBasicAuth(url.QueryEscape(l.id), url.QueryEscape(l.secret))
	}
	response, err := client.Do(request)
	if err != nil {
		return "", transient.Network(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, maxResponse))
	if err != nil {
		return "", &connect.RetryError{Err: err}
	}
	var answer map[string]any
	_ = json.Unmarshal(text, &answer) // a response that is not JSON has no token
	token, _ := answer[l.property].(string)
	if response.StatusCode >= 300 || token == "" {
		return "", l.failure(ctx, response, answer)
	}
	// Some providers send the number as a string, and some do not say when the token expires.
	seconds, err := strconv.ParseFloat(fmt.Sprint(answer["expires_in"]), 64)
	if err != nil || !(seconds > 0) {
		seconds = 300
	}
	// Refresh the token early, because the server would reject one that expires while the request is in flight.
	l.current, l.expires = token, time.Now().Add(time.Duration(min(seconds, 1e9)*0.9*float64(time.Second)))
	return l.current, nil
}

// failure returns the error for a response without a token. RFC 6749 defines the error codes.
func (l *login) failure(ctx context.Context, response *http.Response, answer map[string]any) error {
	code, _ := answer["error"].(string)
	description, _ := answer["error_description"].(string)
	err := fmt.Errorf("the OAuth provider returned %s without the field %s", response.Status, l.property)
	if code != "" {
		err = fmt.Errorf("the OAuth provider returned %s: %.500s", response.Status, strings.TrimSpace(code+" "+description))
	}
	if transient.Status(response.StatusCode) || code == "temporarily_unavailable" || code == "server_error" || code == "slow_down" {
		transient.Wait(ctx, response.Header)
		return &connect.RetryError{Err: err}
	}
	return fmt.Errorf("%w; check the oauth2 options", err)
}

// maxRefused is the number of tokens in a row after which the connector stops asking for a new one.
const maxRefused = 5

// forget makes the next request fetch a new token, because the server has refused the given one. It reports whether a
// new token can help.
func (l *login) forget(token string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if token == l.current && !l.expires.IsZero() {
		l.expires = time.Time{}
		l.refused++
	}
	return l.refused < maxRefused
}

// accepted notes that the server has accepted a token.
func (l *login) accepted() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.refused = 0
}
