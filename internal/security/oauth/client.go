package oauth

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
)

// maxLifetime is how long a token is used at most, whatever the provider says.
const maxLifetime = 24 * time.Hour

// AuthStyle says how a client sends its id and its secret.
type AuthStyle int

const (
	// InHeader sends them unchanged in the Authorization header, as Kafka's clients do.
	InHeader AuthStyle = iota
	// EscapedInHeader applies URL encoding first, as RFC 6749 asks.
	EscapedInHeader
	// InForm sends them in the body.
	InForm
)

// Client gets access tokens with the client credentials grant (RFC 6749, section 4.4). It is safe for concurrent use.
//
// golang.org/x/oauth2 has neither InHeader nor TokenField, which the configs of Kafka's clients and connectors need.
type Client struct {
	TokenURL, ID, Secret, Scope string
	Style                       AuthStyle
	// TokenField is the field of the response that has the token. The default is access_token.
	TokenField string
	// DefaultLifetime applies if the provider states none. With 0, such a token is used once.
	DefaultLifetime time.Duration
	// HTTP sends the requests. If it is nil, TokenURL must pass CheckURL.
	HTTP *http.Client
	// Request makes the request for a provider that wants other proof than a secret. If it is set, TokenURL, ID, Secret,
	// Scope and Style are not used.
	Request func(context.Context) (*http.Request, error)

	mu              sync.Mutex
	token           string
	refresh, expiry time.Time
}

// RefusalError is a provider's response without a token.
type RefusalError struct {
	Status int
	Header http.Header
	// Code and Description may be empty. RFC 6749 defines the codes.
	Code, Description string

	field string
}

func (e *RefusalError) Error() string {
	start := fmt.Sprintf("the OAuth provider returned %d %s", e.Status, http.StatusText(e.Status))
	if e.Code == "" && e.Description == "" {
		return start + " without the field " + e.field
	}
	return fmt.Sprintf("%s: %.500q", start, strings.TrimSpace(e.Code+" "+e.Description))
}

// Token returns a token. Like Kafka's clients, it asks for a new one after 80% of the lifetime, and uses the old one for
// the rest of it if the provider fails.
func (c *Client) Token(ctx context.Context) (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	asked := time.Now()
	if asked.Before(c.refresh) {
		return c.token, nil
	}
	token, lifetime, err := c.ask(ctx)
	if err == nil {
		c.token, c.refresh, c.expiry = token, asked.Add(lifetime/5*4), asked.Add(lifetime)
		return token, nil
	}
	left := time.Until(c.expiry)
	if left <= 0 {
		return "", err
	}
	c.refresh = c.expiry.Add(-left / 2) // a provider in trouble is not asked on each call
	return c.token, nil
}

// Forget drops a token that a server has refused. It reports false if that token was dropped or replaced before.
func (c *Client) Forget(token string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if token != c.token {
		return false
	}
	c.token, c.refresh, c.expiry = "", time.Time{}, time.Time{}
	return true
}

func (c *Client) ask(ctx context.Context) (token string, lifetime time.Duration, _ error) {
	newRequest := c.Request
	if newRequest == nil {
		newRequest = c.requestWithSecret
	}
	request, err := newRequest(ctx)
	if err != nil {
		return "", 0, err
	}
	response, err := cmp.Or(c.HTTP, &providerClient).Do(request)
	if err != nil {
		return "", 0, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, maxFetched))
	if err != nil {
		return "", 0, err
	}
	var answer map[string]any
	_ = json.Unmarshal(text, &answer) // a response that is not JSON has no token
	field := cmp.Or(c.TokenField, "access_token")
	token, _ = answer[field].(string)
	if response.StatusCode >= http.StatusMultipleChoices || token == "" {
		refusal := &RefusalError{Status: response.StatusCode, Header: response.Header, field: field}
		refusal.Code, _ = answer["error"].(string)
		refusal.Description, _ = answer["error_description"].(string)
		if c.Request != nil {
			return "", 0, refusal
		}
		return "", 0, fmt.Errorf("%w: check the URL, the client's id and secret, and the scope", refusal)
	}
	seconds, err := strconv.ParseFloat(fmt.Sprint(answer["expires_in"]), 64) // some providers send a string
	if err == nil && seconds > 0 {
		return token, time.Duration(min(seconds, maxLifetime.Seconds()) * float64(time.Second)), nil
	}
	return token, c.DefaultLifetime, nil
}

func (c *Client) requestWithSecret(ctx context.Context) (*http.Request, error) {
	if c.HTTP == nil {
		if err := CheckURL(c.TokenURL); err != nil {
			return nil, err
		}
	}
	form := url.Values{"grant_type": {"client_credentials"}}
	if c.Scope != "" {
		form.Set("scope", c.Scope)
	}
	if c.Style == InForm {
		form.Set("client_id", c.ID)
		form.Set("client_secret", c.Secret)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, c.TokenURL, strings.NewReader(form.Encode()))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.Header.Set("Accept", "application/json")
	switch c.Style {
	case InHeader:
		request.SetBasicAuth(c.ID, c.Secret)
	case EscapedInHeader:
		request.SetBasicAuth(url.QueryEscape(c.ID), url.QueryEscape(c.Secret))
	}
	return request, nil
}
