// Package remote is what the serdes for a schema registry share: requests, caches and the wire format.
//
// A failure has one of three meanings, and confusing them loses records. An outage passes, so the client retries. A
// refused login or registration needs a person, so its error wraps serde.ErrUnavailable and stops the application. Only
// a fault of the record itself is an ordinary error, which a handler may skip. Of the registry's answers, that is "no
// schema has this id" alone. A bare 404 does not count, because any web server at a wrong URL returns it.
package remote

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/service/schema"
)

const (
	requestTimeout  = 15 * time.Second
	firstPause      = 50 * time.Millisecond
	longestPause    = 2 * time.Second
	warningInterval = 30 * time.Second
	// stopTimeout limits a request after the client's context has ended. An application flushes its caches when it
	// stops, and may only then need the schema of an output.
	stopTimeout = 3 * time.Second
	// maxResponseBytes leaves room for a schema in which JSON escapes every byte.
	maxResponseBytes = 8 * schema.MaxBytes
)

// Client sends requests to a registry. It is safe for concurrent use.
//
// franz-go's sr.Client cannot replace it. That one does not repeat a request, tries the next server only if it gets no
// answer at all, and begins with the first server each time. It also reads a response of any size, and takes any JSON
// with a status below 300 for a registry's answer.
type Client struct {
	// authorize adds a login to each request whose URL has none. It may be nil.
	authorize func(*http.Request) error

	ctx           context.Context
	applicationID string
	servers       []*url.URL
	preferred     atomic.Int32 // the index of the server that answered last
	http          *http.Client
	logger        *slog.Logger
}

// NewClient returns a client that retries requests until ctx ends. The URLs contain the login, if there is one.
func NewClient(ctx context.Context, applicationID string, servers []*url.URL, secure *tls.Config, logger *slog.Logger) *Client {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: secure, IdleConnTimeout: time.Minute}
	context.AfterFunc(ctx, transport.CloseIdleConnections)
	web := &http.Client{
		Transport: transport,
		Timeout:   requestTimeout,
		// A redirect would turn a registration into a GET.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return &Client{ctx: ctx, applicationID: applicationID, servers: servers, http: web, logger: logger}
}

// UseTokens makes the client log in with authorize. Call it before the first request.
func (c *Client) UseTokens(authorize func(*http.Request) error) { c.authorize = authorize }

// refusal is a response that is not a success.
type refusal struct {
	status  int
	Code    int    `json:"error_code"`
	Message string `json:"message"`
}

func (r *refusal) Error() string {
	text := fmt.Sprintf("%d %s", r.status, http.StatusText(r.status))
	if r.Message != "" {
		text += fmt.Sprintf(" %.1000q", r.Message)
	}
	switch {
	case r.status == http.StatusUnauthorized:
		return text + ": check the user and the password, or the token"
	case r.status == http.StatusForbidden:
		return text + ": the user needs Describe on the subject's topic, and Alter to register a schema"
	case r.Code < 1000 && r.status != http.StatusConflict && !r.isOutage():
		return text + ": " + errNoRegistry.Error()
	}
	return text
}

func (r *refusal) isOutage() bool {
	return r.status >= 500 || r.status == http.StatusTooManyRequests || r.status == http.StatusRequestTimeout
}

func hasCode(err error, code int) bool {
	refused, ok := errors.AsType[*refusal](err)
	return ok && refused.Code == code
}

var errNoRegistry = errors.New("the server does not answer like a schema registry; check the URL")

// isOutage reports whether a failed request may succeed later, without a change of settings.
func isOutage(err error) bool {
	if refused, ok := errors.AsType[*refusal](err); ok {
		return refused.isOutage()
	}
	_, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, isNotTLS := errors.AsType[tls.RecordHeaderError](err)
	network, ok := errors.AsType[*net.OpError](err)
	isTLSAlert := ok && network.Op == "remote error" && network.Err.Error() != "tls: internal error"
	isWrongURL := isNotTLS || errors.Is(err, http.ErrSchemeMismatch) || errors.Is(err, errNoRegistry)
	return !isUntrusted && !isTLSAlert && !isWrongURL
}

// call sends a request, and repeats it while the registry is down. The request is a POST if it has a body.
func (c *Client) call(path string, body []byte) (Entry, error) {
	var warned time.Time
	index := int(c.preferred.Load())
	pauses := backoff.New(firstPause, longestPause)
	for {
		server := c.servers[index]
		answer, err := c.send(server.String()+path, body)
		if err == nil {
			c.preferred.Store(int32(index))
			if !warned.IsZero() {
				c.logger.Info("schema registry is available again", "url", server.Redacted())
			}
			return answer, nil
		}
		if !isOutage(err) {
			return Entry{}, fmt.Errorf("registry %s: %w", server.Redacted(), err)
		}
		if c.ctx.Err() == nil && time.Since(warned) >= warningInterval {
			c.logger.Warn("schema registry is unavailable; retrying", "url", server.Redacted(), "path", path, "error", err)
			warned = time.Now()
		}
		if pauses.Wait(c.ctx) != nil {
			return Entry{}, fmt.Errorf("registry %s: %w; the last failure was: %v", server.Redacted(), c.ctx.Err(), err)
		}
		index = (index + 1) % len(c.servers)
	}
}

func (c *Client) send(address string, body []byte) (answer Entry, err error) {
	method := http.MethodGet
	if body != nil {
		method = http.MethodPost
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(c.ctx))
	defer cancel()
	detach := context.AfterFunc(c.ctx, func() { time.AfterFunc(stopTimeout, cancel) })
	defer detach()
	request, err := http.NewRequestWithContext(ctx, method, address, bytes.NewReader(body))
	if err != nil {
		return answer, errNoRegistry // err would show the password
	}
	request.Close = c.ctx.Err() != nil
	request.Header.Set("Content-Type", "application/vnd.schemaregistry.v1+json")
	if c.authorize != nil && request.URL.User == nil {
		if err := c.authorize(request); err != nil {
			return answer, err
		}
	}
	response, err := c.http.Do(request)
	if err != nil {
		return answer, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes))
	if err != nil {
		return answer, err
	}
	if response.StatusCode != http.StatusOK {
		refused := &refusal{status: response.StatusCode}
		_ = json.Unmarshal(text, refused) // a proxy's answer is not JSON
		return answer, refused
	}
	err = json.Unmarshal(text, &answer)
	isComplete := method == http.MethodGet && answer.Text != "" || method == http.MethodPost && answer.ID > 0
	if err != nil || !isComplete {
		return answer, errNoRegistry
	}
	return answer, nil
}
