package api

import "github.com/twmb/franz-go/pkg/kmsg"

// handleElectLeaders elects preferred or unclean leaders (KIP-460).
func handleElectLeaders(a *API, r *request) {
	a.Controller.ElectLeaders(r.body.(*kmsg.ElectLeadersRequest), func(resp *kmsg.ElectLeadersResponse) { r.replyApplied(resp) })
}
