package transient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/connect/host"
)

// Transport is for a server that can vanish without closing its connections. It reports its waits, and does not try one dead
// connection after the other.
type Transport struct {
	base    *http.Transport
	limit   time.Duration
	contact host.Contact
}

// NewTransport takes over a transport. A request fails if no byte of it moves for the limit, however long it takes in all.
// The limit is 0 if the client has a timeout of its own.
func NewTransport(h host.Host, base *http.Transport, limit time.Duration) *Transport {
	base.HTTP2 = &http.HTTP2Config{SendPingTimeout: h.Silence(), PingTimeout: h.Silence() / 2} // a timeout ends only a stream
	return &Transport{base: base, limit: limit, contact: host.Contact{Host: h}}
}

// CloseIdleConnections is called by http.Client.
func (t *Transport) CloseIdleConnections() { t.base.CloseIdleConnections() }

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(request *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(request.Context())
	e := &exchange{transport: t, server: request.URL.Host, ctx: ctx, cancel: cancel}
	request = request.WithContext(ctx)
	if t.limit > 0 && request.Body != nil && request.Body != http.NoBody {
		request.Body = upload{request.Body, e}
	}
	e.await()
	response, err := t.base.RoundTrip(request)
	if err = e.end(err); err != nil {
		cancel(nil)
		return nil, err
	}
	response.Body = download{response.Body, e}
	return response, nil
}

var errSilent = errors.New("the connection is silent")

// exchange is a request and its response. Only the time in which it waits for the server counts.
type exchange struct {
	transport *Transport
	server    string
	ctx       context.Context
	cancel    context.CancelCauseFunc

	mu       sync.Mutex
	done     func() // nil unless it waits
	deadline *time.Timer
}

func (e *exchange) await() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.begin()
}

func (e *exchange) begin() {
	e.done = e.transport.contact.Host.Wait("the server at " + e.server + " to answer")
	if limit := e.transport.limit; e.deadline != nil {
		e.deadline.Reset(limit)
	} else if limit > 0 {
		e.deadline = time.AfterFunc(limit, func() { e.cancel(fmt.Errorf("%w: nothing from %s for %v", errSilent, e.server, limit)) })
	}
}

// moved notes that the server has taken more of the request.
func (e *exchange) moved() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.done != nil {
		e.done()
		e.begin()
	}
}

// end ends a wait, and returns its error.
func (e *exchange) end(err error) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	done, cause := e.done, context.Cause(e.ctx)
	e.done = nil
	if e.deadline != nil {
		e.deadline.Stop()
	}
	switch {
	case err == nil || err == io.EOF && cause == nil:
		done()
		e.transport.contact.Answered()
		return err
	case errors.Is(cause, context.Canceled): // the caller has lost interest
		done()
		return err
	case errors.Is(cause, errSilent):
		err = cause
	}
	e.transport.contact.Prolong(done)
	e.transport.CloseIdleConnections()
	return err
}

type upload struct {
	io.ReadCloser
	exchange *exchange
}

func (u upload) Read(p []byte) (int, error) {
	u.exchange.moved()
	return u.ReadCloser.Read(p)
}

type download struct {
	io.ReadCloser
	exchange *exchange
}

func (d download) Read(p []byte) (int, error) {
	d.exchange.await()
	n, err := d.ReadCloser.Read(p)
	return n, d.exchange.end(err)
}

func (d download) Close() error {
	defer d.exchange.cancel(nil)
	return d.ReadCloser.Close()
}
