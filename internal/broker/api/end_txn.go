package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleEndTxn commits or aborts a transaction (KIP-98).
func handleEndTxn(a *API, r *request) {
	req := r.body.(*kmsg.EndTxnRequest)
	if r.refused(auth.Write, auth.TransactionalID, req.TransactionalID) {
		return
	}
	confirmFinal(a, func(done func(*kmsg.EndTxnResponse)) {
		a.Transactions.EndTxn(req, done)
	}, func(resp *kmsg.EndTxnResponse, visit func(*int16)) {
		visit(&resp.ErrorCode)
	}, func(resp *kmsg.EndTxnResponse) { r.reply(resp) })
}
