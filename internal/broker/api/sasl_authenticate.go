package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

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
	}
	r.reply(resp)
}
