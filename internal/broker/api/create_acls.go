package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// noAuthorizer is Kafka's error message for ACL changes when no authorizer is configured.
const noAuthorizer = "No Authorizer is configured."

// handleCreateACLs creates ACLs. Without an authorizer, it refuses them, because they would have no effect.
func handleCreateACLs(a *API, r *request) {
	req := r.body.(*kmsg.CreateACLsRequest)
	if a.Authorizer == nil {
		resp := kmsg.NewPtrCreateACLsResponse()
		result := kmsg.CreateACLsResponseResult{ErrorCode: kafka.SecurityDisabled.Code(), ErrorMessage: message(noAuthorizer)}
		resp.Results = repeat(result, len(req.Creations))
		r.reply(resp)
		return
	}
	a.Controller.CreateACLs(req, func(resp *kmsg.CreateACLsResponse) { r.replyApplied(resp) })
}
