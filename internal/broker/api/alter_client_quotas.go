package api

import "github.com/twmb/franz-go/pkg/kmsg"

// handleAlterClientQuotas sets and removes client quotas (KIP-546).
func handleAlterClientQuotas(a *API, r *request) {
	a.Controller.AlterClientQuotas(r.body.(*kmsg.AlterClientQuotasRequest), func(resp *kmsg.AlterClientQuotasResponse) { r.replyApplied(resp) })
}
