package gateway

import (
	"bytes"
	"context"
	"crypto/rand"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/service/httpapi"
)

// One node hosts all consumers of a group, and the other nodes forward requests to it.
//
// A poll takes its records once they are on their way to the client. The host cannot know that of a forwarded poll: the
// client may have given up, or the forwarding node may have died. So the forwarding node gives each request a ticket, and
// later tells the host the outcome. If the client has gone, that cancels the request. A poll's records are only offered,
// and are taken when the outcome says that they were delivered. The consumer's next request waits briefly for the
// outcome. Without one, the records come again: a duplicate is better than a loss.
//
// A host of an earlier release ignores the ticket, and answers the outcome like any request for the root.

const (
	ticketHeader  = "Gregor-Ticket"
	outcomeHeader = "Gregor-Delivered"
	// OfferHeader marks the response to a forwarded poll whose outcome the host waits for.
	OfferHeader = "Gregor-Offer"
	// outcomeTimeout limits how long a node tries to send an outcome, and how long a consumer's next request waits for it.
	outcomeTimeout = 2 * time.Second
)

// handleGroup is like handle, for requests that concern a group's consumers. Clients can send them to any node.
func (g *Gateway) handleGroup(pattern string, answer func(*call) error) {
	g.handle(pattern, func(c *call) error {
		if err := c.refuseMasked(); err != nil {
			return err
		}
		if !c.Forwarded {
			if other := g.Elsewhere(c.r.PathValue("group"), c.Session); other != nil {
				return c.forward(other)
			}
		} else if id := c.r.Header.Get(ticketHeader); id != "" {
			defer c.openTicket(id)()
		}
		return explainV2(answer(c))
	})
}

// forward sends the request to another node, and passes that node's response on to the client.
func (c *call) forward(to http.RoundTripper) error {
	body, release, err := c.gateway.requests.Read(c.w, c.r)
	if err != nil {
		return err
	}
	defer release()
	address := url.URL{Scheme: "http", Host: "node", Path: c.r.URL.Path, RawPath: c.r.URL.RawPath, RawQuery: c.r.URL.RawQuery}
	request, err := http.NewRequestWithContext(c.r.Context(), c.r.Method, address.String(), bytes.NewReader(body))
	if err != nil {
		return err
	}
	for _, name := range []string{"Accept", "Content-Type"} {
		request.Header.Set(name, c.r.Header.Get(name))
	}
	id := rand.Text()
	request.Header.Set(ticketHeader, id)
	response, err := to.RoundTrip(request)
	if err == nil {
		defer response.Body.Close()
		body, err = io.ReadAll(response.Body)
	}
	if err != nil {
		go sendOutcome(to, id, false)
		return httpapi.NewError(http.StatusBadGateway, "cannot forward the request to the node that hosts this group's consumers: "+err.Error())
	}
	c.w.Header().Set("Content-Type", response.Header.Get("Content-Type"))
	c.w.Header()[NoticeHeader] = response.Header[NoticeHeader]
	delivered := c.deliver(response.StatusCode, body)
	if response.Header.Get(OfferHeader) != "" {
		sendOutcome(to, id, delivered)
	}
	return nil
}

// deliver sends a whole response, and reports whether it is on its way to a client that still waits for it.
func (c *call) deliver(status int, body []byte) bool {
	if c.r.Context().Err() != nil {
		c.w.WriteHeader(http.StatusRequestTimeout) // a client may have closed only its half of the connection
		return false
	}
	if len(body) > 0 {
		c.w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	}
	c.w.WriteHeader(status)
	control := http.NewResponseController(c.w)
	if _, err := (&deadlineWriter{c.w, control}).Write(body); err != nil {
		return false
	}
	_, buffers := c.w.(http.Flusher)
	return !buffers || control.Flush() == nil
}

func sendOutcome(to http.RoundTripper, id string, delivered bool) {
	ctx, cancel := context.WithTimeout(context.Background(), outcomeTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://node/", http.NoBody)
	if err != nil {
		return
	}
	request.Header.Set(ticketHeader, id)
	request.Header.Set(outcomeHeader, strconv.FormatBool(delivered))
	if response, err := to.RoundTrip(request); err == nil { // otherwise, the host assumes that nothing was delivered
		_ = response.Body.Close()
	}
}

// ticket is a forwarded request that is running, or whose records are on offer.
type ticket struct {
	take   atomic.Pointer[func()] // takes the offered records; nil without an offer
	forget func()
	once   sync.Once
	closed chan struct{}
}

// openTicket lets the outcome cancel the request. The caller must call answered at the end of the request.
func (c *call) openTicket(id string) (answered func()) {
	ctx, cancel := context.WithCancel(c.r.Context())
	c.r = c.r.WithContext(ctx)
	tickets := &c.gateway.tickets
	c.ticket = &ticket{closed: make(chan struct{}), forget: func() {
		cancel()
		tickets.Delete(id)
	}}
	tickets.Store(id, c.ticket)
	return func() {
		if c.ticket.take.Load() == nil {
			c.ticket.close(false)
		}
	}
}

// receiveOutcome handles a request from the forwarding node if it is an outcome, and reports whether it was.
func (g *Gateway) receiveOutcome(h http.Header) bool {
	outcome := h.Get(outcomeHeader)
	if t, open := g.tickets.Load(h.Get(ticketHeader)); open && outcome != "" {
		t.(*ticket).close(outcome == "true")
	}
	return outcome != ""
}

// close applies the first outcome. It does nothing if t is nil.
func (t *ticket) close(delivered bool) {
	if t == nil {
		return
	}
	t.once.Do(func() {
		if take := t.take.Swap(nil); delivered && take != nil {
			(*take)()
		}
		t.forget()
		close(t.closed)
	})
}

// awaitOutcome ends the offer of the consumer's last poll, if there is one. The caller holds the lock.
func (s *consumer) awaitOutcome() {
	if s.offered == nil {
		return
	}
	select {
	case <-s.offered.closed:
	case <-time.After(outcomeTimeout):
		s.offered.close(false)
	}
	s.offered = nil
}
