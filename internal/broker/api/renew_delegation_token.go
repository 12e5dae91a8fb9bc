package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// handleRenewDelegationToken postpones a delegation token's expiry, up to its maximum lifetime.
func handleRenewDelegationToken(a *API, r *request) {
	req, resp := r.body.(*kmsg.RenewDelegationTokenRequest), kmsg.NewPtrRenewDelegationTokenResponse()
	answer := func(end int64, code kafka.ErrorCode) {
		resp.ExpiryTimestamp, resp.ErrorCode = end, code.Code()
		r.replyApplied(resp)
	}
	if id, ok := a.TokenSecret.Verify(req.HMAC); ok {
		a.Controller.RenewToken(id, r.session.principal, period(req.RenewTimeMillis), answer)
	} else {
		answer(0, kafka.DelegationTokenNotFound)
	}
}
