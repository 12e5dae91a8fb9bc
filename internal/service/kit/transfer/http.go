package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync"
	"time"
)

// ErrSilent is the cause of an HTTP request of which nothing has moved for too long.
var ErrSilent = errors.New("the connection is silent")

// An Outcome says how a wait for an HTTP server has ended.
type Outcome int

const (
	// Undecided means that the server has taken more of the request, or that the caller has lost interest.
	Undecided Outcome = iota
	// Answered means that the response, or more of it, has arrived.
	Answered
	// Unanswered means that the connection has failed, closed or stayed silent.
	Unanswered
	// Interrupted is like Unanswered, after the response's status has arrived. The caller may need no more than that.
	Interrupted
)

// Transport ends an HTTP request if no byte of it moves for a limit, however long it takes in all.
type Transport struct {
	// OnWait, if set, is called whenever a request begins to wait for its server. It may be called concurrently.
	OnWait func(server string) (end func(Outcome))

	base  *http.Transport
	limit time.Duration
}

// NewTransport takes over a transport. The limit is 0 if the client has a timeout of its own.
func NewTransport(base *http.Transport, limit time.Duration) *Transport {
	dial := base.DialContext
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	base.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		below, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return httpConn{newSocket(below)}, nil
	}
	return &Transport{base: base, limit: limit}
}

type httpConn struct{ *socket }

// ReadFrom sends a request's body in larger pieces than io.Copy would.
func (c httpConn) ReadFrom(r io.Reader) (int64, error) {
	size := int64(writeStep)
	if body, ok := r.(*io.LimitedReader); ok {
		size = min(size, max(body.N, 1))
	}
	return io.CopyBuffer(c.socket, r, make([]byte, size))
}

// CloseIdleConnections is called by http.Client.
func (t *Transport) CloseIdleConnections() { t.base.CloseIdleConnections() }

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(request *http.Request) (*http.Response, error) {
	e := t.newExchange(request)
	request = request.WithContext(httptrace.WithClientTrace(e.ctx, e.trace()))
	if request.Body != nil && request.Body != http.NoBody {
		request.Body = upload{request.Body, e}
	}
	if rewind := request.GetBody; rewind != nil {
		request.GetBody = func() (io.ReadCloser, error) {
			body, err := rewind()
			if err != nil || body == http.NoBody {
				return body, err
			}
			return upload{body, e}, nil
		}
	}
	e.await()
	response, err := t.base.RoundTrip(request)
	if err = e.end(err == nil, Unanswered, err); err != nil {
		e.cancel(nil)
		return nil, err
	}
	response.Body = download{response.Body, e}
	return response, nil
}

// exchange is a request and its response. Only the time in which it waits for the server counts.
type exchange struct {
	transport *Transport
	server    string
	ctx       context.Context
	cancel    context.CancelCauseFunc
	watchdog  watchdog

	mu      sync.Mutex    // taken after watchdog.mu
	endWait func(Outcome) // nil unless it waits and the transport has OnWait
}

func (t *Transport) newExchange(request *http.Request) *exchange {
	e := &exchange{transport: t, server: request.URL.Host}
	e.ctx, e.cancel = context.WithCancelCause(request.Context())
	e.watchdog = watchdog{meter: new(Meter), setDeadline: e.setDeadline, onDelivery: e.moved}
	return e
}

func (e *exchange) setDeadline(deadline time.Time) error {
	if !deadline.IsZero() {
		e.cancel(fmt.Errorf("%w: nothing from %s for %v", ErrSilent, e.server, e.transport.limit))
	}
	return nil
}

func (e *exchange) trace() *httptrace.ClientTrace {
	return &httptrace.ClientTrace{
		GotConn: func(info httptrace.GotConnInfo) {
			c, _ := unwrap[httpConn](info.Conn)
			e.watchdog.follow(c.socket)
		},
		WroteRequest: func(httptrace.WroteRequestInfo) { e.watchdog.extend() },
	}
}

func (e *exchange) await() {
	if limit := e.transport.limit; limit > 0 {
		_ = e.watchdog.begin(time.Now().Add(limit)) // setDeadline never fails
	}
	if e.transport.OnWait != nil {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.endWait = e.transport.OnWait(e.server)
	}
}

// moved notes that the server has taken more of the request.
func (e *exchange) moved() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.endWait != nil {
		e.endWait(Undecided)
		e.endWait = e.transport.OnWait(e.server)
	}
}

// end ends a wait, and returns its error.
func (e *exchange) end(isAnswer bool, failure Outcome, err error) error {
	_ = e.watchdog.begin(time.Time{})
	outcome, cause := failure, context.Cause(e.ctx)
	switch {
	case isAnswer:
		outcome = Answered
	case errors.Is(cause, context.Canceled):
		outcome = Undecided
	case errors.Is(cause, ErrSilent):
		err = cause
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.endWait != nil {
		e.endWait(outcome)
		e.endWait = nil
	}
	return err
}

type upload struct {
	io.ReadCloser
	exchange *exchange
}

func (u upload) Read(p []byte) (int, error) {
	u.exchange.watchdog.extend()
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
	isComplete := err == io.EOF && context.Cause(d.exchange.ctx) == nil
	return n, d.exchange.end(err == nil || isComplete, Interrupted, err)
}

func (d download) Close() error {
	defer d.exchange.cancel(nil)
	return d.ReadCloser.Close()
}
