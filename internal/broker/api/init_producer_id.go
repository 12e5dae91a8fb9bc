package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleInitProducerID returns an id for an idempotent producer (KIP-98, KIP-360). Requests from transactional
// producers go to the transaction coordinator.
func handleInitProducerID(a *API, r *request) {
	req := r.body.(*kmsg.InitProducerIDRequest)
	if req.TransactionalID != nil {
		if r.refused(auth.Write, auth.TransactionalID, *req.TransactionalID) {
			return
		}
		confirmFinal(a, func(done func(*kmsg.InitProducerIDResponse)) {
			a.Transactions.InitProducerID(req, func(resp *kmsg.InitProducerIDResponse, aborted bool) {
				if aborted && req.ProducerID == -1 { // otherwise the producer has aborted its own transaction
					r.session.audit(AuditEvent{Type: AuditChange, Subject: "Cluster/" + auth.ClusterName, API: wire.Name(req.Key()), Granted: true,
						Change: map[string]string{"TransactionalID": AuditText(*req.TransactionalID)}})
				}
				done(resp)
			})
		}, func(resp *kmsg.InitProducerIDResponse, visit func(*int16)) {
			visit(&resp.ErrorCode)
		}, func(resp *kmsg.InitProducerIDResponse) { r.reply(resp) })
		return
	}
	if !r.mayWriteAnyTopic() && r.refused(auth.IdempotentWrite, auth.Cluster, auth.ClusterName) {
		return
	}
	resp := kmsg.NewPtrInitProducerIDResponse()
	resp.ProducerID, resp.ProducerEpoch = -1, -1
	switch {
	case (req.ProducerID == -1) != (req.ProducerEpoch == -1):
		resp.ErrorCode = kafka.InvalidRequest.Code()
	default:
		// After certain kinds of errors, a producer sends its old id to have its epoch bumped. It gets a new id
		// instead, which serves the same purpose.
		a.Producers.Next(func(id int64, err error) {
			if err != nil {
				// Avoid COORDINATOR_NOT_AVAILABLE here: it makes a Java producer without a transactional id log a
				// NullPointerException.
				resp.ErrorCode = kafka.CoordinatorLoadInProgress.Code()
			} else {
				resp.ProducerID, resp.ProducerEpoch = id, 0
			}
			r.reply(resp)
		})
		return
	}
	r.reply(resp)
}

func (r *request) mayWriteAnyTopic() bool {
	a := r.session.api
	return a.Authorizer == nil || a.Authorizer().AuthorizeAny(r.session.identity(), auth.Write, auth.Topic)
}
