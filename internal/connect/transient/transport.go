package transient

import (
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
