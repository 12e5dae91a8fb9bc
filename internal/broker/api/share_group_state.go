package api

import (
	"github.com/gregorhq/gregor/internal/broker/sharestate"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// handleShareGroupState handles the five APIs of the share coordinator, from InitializeShareGroupState to
// ReadShareGroupStateSummary (KIP-932). Group coordinators and partition leaders call them.
func handleShareGroupState(a *API, r *request) {
	if a.Image().Feature(ShareVersion) == 0 {
		// The sender may have learned that the feature is enabled before this node did. It retries on this error.
		r.reply(sharestate.Refusal(r.body, kafka.CoordinatorNotAvailable))
		return
	}
	a.ShareStates.Handle(r.body, r.reply)
}
