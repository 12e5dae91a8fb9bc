package api

import "github.com/twmb/franz-go/pkg/kmsg"

// handleUpdateFeatures raises or lowers feature levels (KIP-584).
func handleUpdateFeatures(a *API, r *request) {
	a.Controller.UpdateFeatures(r.body.(*kmsg.UpdateFeaturesRequest), func(resp *kmsg.UpdateFeaturesResponse) { r.replyApplied(resp) })
}
