package oauth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"
)

// Client gets access tokens with the client credentials grant (RFC 6749, section 4.4). It is safe for concurrent use.
type Client struct {
	TokenURL, ID, Secret, Scope string

	mu              sync.Mutex
	token           string
	refresh, expiry time.Time
}

// Token returns a token. Like Kafka's clients, it asks for a new one after 80% of the lifetime, and uses the old one for
// the rest of it if the provider fails. A token without a stated lifetime is used once.
func (c *Client) Token(ctx context.Context) (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if now.Before(c.refresh) {
		return c.token, nil
	}
	if token, lifetime, err := c.ask(ctx); err == nil {
		c.token, c.refresh, c.expiry = token, now.Add(lifetime/5*4), now.Add(lifetime)
	} else if !time.Now().Before(c.expiry) {
		return "", err
	}
	return c.token, nil
}

func (c *Client) ask(ctx context.Context) (token string, lifetime time.Duration, err error) {
	form := url.Values{"grant_type": {"client_credentials"}}
	if c.Scope != "" {
		form.Set("scope", c.Scope)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, c.TokenURL, strings.NewReader(form.Encode()))
	if err != nil {
		return "", 0, err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.Header.Set("Accept", "application/json")
	request.SetBasicAuth(c.ID, c.Secret)
	body, err := Ask(request)
	if err != nil {
		return "", 0, fmt.Errorf("%w: check the URL, the client's id and secret, and the scope", err)
	}
	var answer struct {
		Token   string      `json:"access_token"`
		Seconds json.Number `json:"expires_in"`
	}
	if json.Unmarshal(body, &answer) != nil || answer.Token == "" {
		return "", 0, errors.New("the provider's response has no access_token")
	}
	seconds, _ := answer.Seconds.Int64()
	return answer.Token, time.Duration(min(seconds, 24*60*60)) * time.Second, nil
}
