package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// handleExpireDelegationToken changes a delegation token's expiry time or removes the token.
func handleExpireDelegationToken(a *API, r *request) {
	req, resp := r.body.(*kmsg.ExpireDelegationTokenRequest), kmsg.NewPtrExpireDelegationTokenResponse()
	answer := func(end int64, code kafka.ErrorCode) {
		resp.ExpiryTimestamp, resp.ErrorCode = end, code.Code()
		r.replyApplied(resp)
	}
	if id, ok := a.TokenSecret.Verify(req.HMAC); ok {
		a.Controller.ExpireToken(id, r.session.principal, period(req.ExpiryPeriodMillis), answer)
	} else {
		answer(0, kafka.DelegationTokenNotFound)
	}
}
