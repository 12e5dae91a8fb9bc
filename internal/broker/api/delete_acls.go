package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// handleDeleteACLs deletes the ACLs that match the request's filters. If the node has no authorizer, it returns
// SECURITY_DISABLED for each filter.
func handleDeleteACLs(a *API, r *request) {
	req := r.body.(*kmsg.DeleteACLsRequest)
	if a.Authorizer == nil {
		resp := kmsg.NewPtrDeleteACLsResponse()
		result := kmsg.DeleteACLsResponseResult{ErrorCode: kafka.SecurityDisabled.Code(), ErrorMessage: message(noAuthorizer)}
		resp.Results = repeat(result, len(req.Filters))
		r.reply(resp)
		return
	}
	a.Controller.DeleteACLs(req, func(resp *kmsg.DeleteACLsResponse) { r.replyApplied(resp) })
}
