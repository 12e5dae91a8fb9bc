package api

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleListTransactions lists the transactional ids that this node coordinates and that the client may describe
// (KIP-664).
func handleListTransactions(a *API, r *request) {
	size := a.Transactions.ListTransactionsSize()
	if !r.reserve(size) {
		return
	}
	a.Transactions.ListTransactions(r.body.(*kmsg.ListTransactionsRequest), func(resp *kmsg.ListTransactionsResponse) {
		resp.TransactionStates = slices.DeleteFunc(resp.TransactionStates, func(t kmsg.ListTransactionsResponseTransactionState) bool {
			return !r.sees(auth.Describe, auth.TransactionalID, t.TransactionalID)
		})
		a.build(size, func() { r.reply(resp) }) // don't block the coordinator on encoding a large response
	})
}
