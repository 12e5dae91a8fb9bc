package api

import "github.com/gregorhq/gregor/internal/protocol/kafka"

// confirmFinal calls ask to get a response from a coordinator on this node, and passes it to reply.
//
// Some errors are fatal to a client. Such an error may be spurious if the coordinator has moved and this node does
// not know it yet. So when the response contains a fatal error, confirmFinal waits until the metadata is up to date and
// calls ask again. If the coordinator has moved, the second response contains NOT_COORDINATOR. If the metadata does not
// catch up in time, confirmFinal itself replaces the error with NOT_COORDINATOR.
//
// The codes callback must call its second argument with a pointer to each error code in the response.
func confirmFinal[Response any](a *API, ask func(func(Response)), codes func(Response, func(*int16)), reply func(Response)) {
	ask(func(resp Response) {
		final := false
		codes(resp, func(code *int16) { final = final || stopsClient(*code) })
		if !final {
			reply(resp)
			return
		}
		a.ActiveController.Barrier(func(upToDate bool) {
			if upToDate {
				ask(reply)
				return
			}
			codes(resp, func(code *int16) {
				if stopsClient(*code) {
					*code = kafka.NotCoordinator.Code()
				}
			})
			reply(resp)
		})
	})
}

// stopsClient reports whether the error makes a producer abandon its transaction, or a member its group.
func stopsClient(code int16) bool {
	switch kafka.ErrorCode(code) {
	case kafka.ProducerFenced, kafka.InvalidProducerEpoch, kafka.InvalidProducerIDMapping, kafka.InvalidTxnState, kafka.TransactionAbortable,
		kafka.GroupIDNotFound:
		return true
	}
	return false
}
