package api

import "github.com/twmb/franz-go/pkg/kmsg"

// handleUnregisterBroker removes a broker from the metadata (KIP-500).
func handleUnregisterBroker(a *API, r *request) {
	a.Controller.UnregisterBroker(r.body.(*kmsg.UnregisterBrokerRequest), func(resp *kmsg.UnregisterBrokerResponse) { r.replyApplied(resp) })
}
