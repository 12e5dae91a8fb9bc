package api

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleDescribeTransactions returns the state of transactional ids (KIP-664). It includes only the topics that the
// client may describe.
func handleDescribeTransactions(a *API, r *request) {
	req := r.body.(*kmsg.DescribeTransactionsRequest)
	req.TransactionalIDs = distinct(req.TransactionalIDs, func(id *string) string { return *id })
	var refused []kmsg.DescribeTransactionsResponseTransactionState
	req.TransactionalIDs = permitted(a, req.TransactionalIDs, func(id *string) bool { return r.may(auth.Describe, auth.TransactionalID, *id) }, func(id *string) {
		refused = append(refused, kmsg.DescribeTransactionsResponseTransactionState{TransactionalID: *id, ErrorCode: kafka.TransactionalIDAuthorizationFailed.Code()})
	})
	size := a.Transactions.DescribeTransactionsSize(req.TransactionalIDs)
	if !r.reserve(size) {
		return
	}
	a.Transactions.DescribeTransactions(req, func(resp *kmsg.DescribeTransactionsResponse) {
		for i := range resp.TransactionStates {
			state := &resp.TransactionStates[i]
			state.Topics = slices.DeleteFunc(state.Topics, func(t kmsg.DescribeTransactionsResponseTransactionStateTopic) bool {
				return !r.sees(auth.Describe, auth.Topic, t.Topic)
			})
		}
		resp.TransactionStates = append(resp.TransactionStates, refused...)
		a.build(size, func() { r.reply(resp) }) // don't block the coordinator on encoding a large response
	})
}
