package transient

import (
	"bytes"
	"io"
	"net/http"
	"time"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/kit/transfer"
)

// Transport is for a server that can vanish without closing its connections.
type Transport = transfer.Transport

// NewTransport takes over a transport. It reports its waits, and does not try one dead connection after the other. A request
// fails if no byte of it moves for the limit, however long it takes in all. The limit is 0 if the client has a timeout of its own.
func NewTransport(h host.Host, base *http.Transport, limit time.Duration) *Transport {
	base.HTTP2 = &http.HTTP2Config{SendPingTimeout: h.Silence(), PingTimeout: h.Silence() / 2} // a timeout ends only a stream
	contact := &host.Contact{Host: h}
	t := transfer.NewTransport(base, limit)
	t.OnWait = func(server string) func(transfer.Outcome) {
		done := h.Wait("the server at " + server + " to answer")
		return func(outcome transfer.Outcome) {
			switch outcome {
			case transfer.Undecided:
				done()
			case transfer.Answered:
				done()
				contact.Answered()
			case transfer.Unanswered:
				contact.Prolong(done)
				t.CloseIdleConnections()
			case transfer.Interrupted: // if the status was enough, no request follows that could end a prolonged wait
				done()
				t.CloseIdleConnections()
			}
		}
	}
	return t
}

// longestRefusal is the most bytes of an error's body that WithRetryAfter keeps.
const longestRefusal = 1 << 20

// WithRetryAfter returns a transport for a library that repeats requests by itself, and ignores Retry-After. It holds back a
// temporary failure as Wait does. Such failures in a row count as one wait, so that a long series shows as an outage.
func WithRetryAfter(h host.Host, base http.RoundTripper) http.RoundTripper {
	return &patientTransport{base, &host.Contact{Host: h}}
}

type patientTransport struct {
	base    http.RoundTripper
	contact *host.Contact
}

func (t *patientTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.base.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	if !Status(response.StatusCode) || pause(response.Header, time.Now()) == 0 {
		t.contact.Answered()
		return response, nil
	}
	body, _ := io.ReadAll(io.LimitReader(response.Body, longestRefusal)) // the status is enough
	response.Body.Close()
	response.Body = io.NopCloser(bytes.NewReader(body))
	done := t.contact.Host.Wait("the server at " + request.URL.Host + ", which answers " + response.Status + " with Retry-After")
	Wait(request.Context(), response.Header)
	t.contact.Prolong(done)
	return response, nil
}
