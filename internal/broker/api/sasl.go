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

// handleSaslAuthenticate continues the login that handleSaslHandshake started. Without a successful handshake, the
// request fails, but the connection stays open.
func handleSaslAuthenticate(_ *API, r *request) {
	s := r.session
	if s.again == nil {
		resp := kmsg.NewPtrSASLAuthenticateResponse()
		resp.ErrorCode = kafka.IllegalSaslState.Code()
		resp.ErrorMessage = kmsg.StringPtr("this listener does not use SASL, or the client has already logged in")
		r.reply(resp)
		return
	}
	resp, err := s.again.authenticate(r.body.(*kmsg.SASLAuthenticateRequest))
	switch {
	case err != nil:
		s.expire()
	case s.again.user != "":
		s.login.proved.Store(s.again.proved.Load())
		s.end, s.again = s.again.end, nil
		s.forgetAccess() // the new token may have other groups
	}
	r.reply(resp)
}
