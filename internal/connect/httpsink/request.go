package httpsink

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/connect"
)

const (
	// maxResponse limits how many bytes of a response body the connector reads. The connection can be reused only if
	// the whole body has been read.
	maxResponse = 1 << 20
	// longestPause caps the delay that a server can request with Retry-After.
	longestPause = 30 * time.Second
)

// write sends the first count records in a queue in one request. If the server rejects a request with several records,
// write resends them in smaller requests, so that only the bad ones are rejected.
func (s *sink) write(ctx context.Context, q *queue, count int) error {
	response, text, err := s.send(ctx, q.items[:count])
	if err != nil {
		return &connect.RetryError{Err: err}
	}
	err = fmt.Errorf("the server returned %s: %.500s", response.Status, text)
	switch status := response.StatusCode; {
	case status < 300:
		q.items = q.items[count:]
		return nil
	case status == http.StatusRequestTimeout || status == http.StatusTooManyRequests || status >= 500:
		if pause, parseErr := time.ParseDuration(response.Header.Get("Retry-After") + "s"); parseErr == nil {
			select {
			case <-ctx.Done():
			case <-time.After(min(pause, longestPause)):
			}
		}
		return &connect.RetryError{Err: err}
	case status == http.StatusUnauthorized && s.login != nil:
		s.login.forget()
		return &connect.RetryError{Err: err}
	case status < 400 || status == http.StatusUnauthorized || status == http.StatusForbidden || status == http.StatusProxyAuthRequired:
		return err // the records did not cause this error, so stop the task
	case count == 1:
		s.mu.Lock()
		defer s.mu.Unlock()
		s.rejected[q.items[0].index] = err
		q.items = q.items[1:]
		return nil
	}
	if err := s.write(ctx, q, count/2); err != nil {
		return err
	}
	return s.write(ctx, q, count-count/2)
}

// send sends records in one request. It returns the response, and the beginning of its body.
func (s *sink) send(ctx context.Context, items []item) (*http.Response, []byte, error) {
	r := items[0].record
	fill := func(text string, escape func(string) string) string {
		return strings.NewReplacer("${topic}", escape(r.Topic), "${key}", escape(items[0].key)).Replace(text)
	}
	body := items[0].body
	if s.batch > 1 {
		body = []byte(s.prefix)
		for i, item := range items {
			if i > 0 {
				body = append(body, s.separator...)
			}
			body = append(body, item.body...)
		}
		body = append(body, s.suffix...)
	}
	address := fill(s.url, func(text string) string { return strings.ReplaceAll(url.QueryEscape(text), "+", "%20") })
	request, err := http.NewRequestWithContext(ctx, s.method, address, bytes.NewReader(body))
	if err != nil {
		return nil, nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	if len(items) == 1 { // lets the server recognize records that are resent after a crash
		id := fmt.Sprintf("%s-%d-%d", cmp.Or(r.Origin, r.Topic), *r.Partition, *r.Offset)
		request.Header.Set("Idempotency-Key", id)
	}
	for _, h := range s.headers {
		request.Header.Set(h[0], fill(h[1], withoutControls))
	}
	if s.login != nil {
		token, err := s.login.token(ctx, s.client)
		if err != nil {
			return nil, nil, err
		}
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := s.client.Do(request)
	if err != nil {
		return nil, nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, maxResponse))
	return response, text, err
}

// withoutControls replaces control characters with spaces, because the HTTP client rejects headers that contain them.
func withoutControls(text string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f {
			return ' '
		}
		return r
	}, text)
}

// login fetches tokens from an OAuth provider.
type login struct {
	url, id, secret, scope string

	mu      sync.Mutex
	current string
	expires time.Time
}

func newLogin(config connect.Config, address string) *login {
	return &login{url: address, id: config["oauth2.client.id"], secret: config["oauth2.client.secret"], scope: config["oauth2.client.scope"]}
}

// token returns a valid token.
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
	request, err := http.NewRequestWithContext(ctx, "POST", l.url, strings.NewReader(form.Encode()))
	if err != nil {
		return "", err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.SetBasicAuth(url.QueryEscape(l.id), url.QueryEscape(l.secret))
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	var answer struct {
		Token   string  `json:"access_token"`
		Seconds float64 `json:"expires_in"`
	}
	err = json.NewDecoder(io.LimitReader(response.Body, maxResponse)).Decode(&answer)
	if err != nil || response.StatusCode >= 300 || answer.Token == "" {
		return "", fmt.Errorf("the OAuth provider returned %s without a token", response.Status)
	}
	if answer.Seconds == 0 { // the provider does not say when the token expires
		answer.Seconds = 300
	}
	// Refresh the token early, because the server would reject one that expires while the request is in flight.
	l.current, l.expires = answer.Token, time.Now().Add(time.Duration(answer.Seconds*0.9*float64(time.Second)))
	return l.current, nil
}

// forget makes the next request fetch a new token.
func (l *login) forget() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.expires = time.Time{}
}
