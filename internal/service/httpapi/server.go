// Package httpapi has what Gregor's HTTP APIs share: a server that limits its clients, bounded request bodies, errors in
// the format of Kafka Connect and Confluent's APIs, and reports of changes for the audit log.
package httpapi

import (
	"io"
	"net"
	"net/http"
	"net/url"
	"time"
)

const (
	// maxHTTPConnections limits the number of connections to an HTTP server.
	maxHTTPConnections = 256
	// httpTimeout limits how long a response may take, including the time the client takes to read it.
	httpTimeout = 2 * time.Minute
	// bodyTimeout limits how long a client may take to send the body of a request.
	bodyTimeout = 20 * time.Second
	// Any number of bodies of up to smallBody bytes may be in memory at once. maxLargeBodies limits the number of
	// larger bodies.
	smallBody      = 32 << 10
	maxLargeBodies = 4
)

// NewServer returns an HTTP server that enforces limits on its clients. It rejects cross-origin requests that can change
// data, because any web page in a user's browser can send requests to the user's own machine.
func NewServer(h http.Handler) *http.Server {
	places := make(chan struct{}, maxHTTPConnections)
	s := &http.Server{Handler: http.NewCrossOriginProtection().Handler(checkQuery(h)), ReadHeaderTimeout: 10 * time.Second,
		WriteTimeout: httpTimeout, IdleTimeout: httpTimeout, MaxHeaderBytes: 64 << 10}
	s.ConnState = func(_ net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew: // the server accepts no other connection until this function returns
			select {
			case places <- struct{}{}:
			default:
				s.SetKeepAlivesEnabled(false) // closes idle connections
				places <- struct{}{}
				s.SetKeepAlivesEnabled(true)
			}
		case http.StateClosed, http.StateHijacked:
			<-places
		}
	}
	return s
}

// checkQuery refuses a query that does not parse. URL.Query would drop the parameter, which may be a record's key or a dry run.
func checkQuery(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := url.ParseQuery(r.URL.RawQuery); err != nil {
			Errorf(http.StatusBadRequest, "invalid query: %v; write ; as %%3B, and %% as %%25", err).Write(w)
			return
		}
		h.ServeHTTP(w, r)
	})
}

// Bodies reads the bodies of HTTP requests. It limits their size, and how many large ones are in memory.
type Bodies struct {
	max   int64
	large chan struct{}
}

// NewBodies returns a reader for bodies of at most max bytes.
func NewBodies(max int64) *Bodies { return &Bodies{max, make(chan struct{}, maxLargeBodies)} }

// Read reads the body of a request. The caller must call release when it no longer needs the body. The error is an
// *http.MaxBytesError if the body is too large.
func (b *Bodies) Read(w http.ResponseWriter, r *http.Request) (body []byte, release func(), err error) {
	release = func() {}
	if r.ContentLength == 0 {
		return nil, release, nil
	}
	if r.ContentLength < 0 || r.ContentLength > smallBody {
		select {
		case b.large <- struct{}{}:
			release = func() { <-b.large }
		case <-r.Context().Done():
			return nil, release, r.Context().Err()
		}
	}
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(bodyTimeout))
	body, err = io.ReadAll(http.MaxBytesReader(w, r.Body, b.max))
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{})
	if err != nil {
		release()
		return nil, func() {}, err
	}
	return body, release, nil
}

// Parts is an io.Reader for a request body that is a stream of parts, such as records to produce. A client can send
// parts for as long as it likes. Each part is subject to the same limits as a whole body.
type Parts struct {
	bodies  *Bodies
	r       *http.Request
	control *http.ResponseController
	idle    time.Duration
	size    int64     // bytes read so far from the current part; may include the start of the next part
	large   bool      // whether the part holds a slot in Bodies.large
	end     time.Time // the deadline for sending a large part
}

// maxPartRead limits the size of one read. A read can go beyond the end of the current part, and the caller then
// buffers the first bytes of the next one.
const maxPartRead = 32 << 10

// Parts returns a reader for the body of a request. The reader returns an error if the client sends nothing for the
// idle duration. The caller must call Next when it no longer needs a part, including the last part.
func (b *Bodies) Parts(w http.ResponseWriter, r *http.Request, idle time.Duration) *Parts {
	return &Parts{bodies: b, r: r, control: http.NewResponseController(w), idle: idle}
}

func (p *Parts) Read(b []byte) (int, error) {
	if p.size >= p.bodies.max {
		return 0, &http.MaxBytesError{Limit: p.bodies.max}
	}
	if p.size > smallBody && !p.large {
		select {
		case p.bodies.large <- struct{}{}:
			p.large, p.end = true, time.Now().Add(bodyTimeout)
		case <-p.r.Context().Done():
			return 0, p.r.Context().Err()
		}
	}
	deadline := time.Now().Add(p.idle)
	if p.large {
		deadline = p.end
	}
	_ = p.control.SetReadDeadline(deadline)
	n, err := p.r.Body.Read(b[:min(len(b), maxPartRead)])
	p.size += int64(n)
	return n, err
}

// Next begins the next part.
func (p *Parts) Next() {
	if p.large {
		<-p.bodies.large
	}
	p.size, p.large = 0, false
}
