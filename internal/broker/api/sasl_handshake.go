package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// handleSaslHandshake lets a client re-authenticate before its login expires (KIP-368). While the client
// re-authenticates, its other requests are served as usual. A connection's first login is handled by Login instead. If
// the listener does not use SASL, or the login does not expire, the client gets an error, but the connection stays
// open.
func handleSaslHandshake(_ *API, r *request) {
	s := r.session
	if s.login == nil || s.end.IsZero() || r.header.Version == 0 {
		resp := kmsg.NewPtrSASLHandshakeResponse()
		resp.ErrorCode = kafka.IllegalSaslState.Code()
		r.reply(resp)
		return
	}
	s.again = s.login.again()
	resp, err := s.again.handshake(r.body.(*kmsg.SASLHandshakeRequest))
	if err != nil {
		s.expire()
	}
	r.reply(resp)
}

// expire marks the client's login as expired. The next request closes the connection.
func (s *session) expire() { s.end = s.api.Runtime.Now() }
