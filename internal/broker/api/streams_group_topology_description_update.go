package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleStreamsGroupTopologyDescriptionUpdate responds like a Kafka broker without a topology description plugin, which
// is Kafka's default (KIP-1331). Members send this request only if a heartbeat response asks for it, and Gregor never
// asks.
func handleStreamsGroupTopologyDescriptionUpdate(_ *API, r *request) {
	req := r.body.(*kmsg.StreamsGroupTopologyDescriptionUpdateRequest)
	if r.refused(auth.Read, auth.Group, req.Group) {
		return
	}
	resp := kmsg.NewPtrStreamsGroupTopologyDescriptionUpdateResponse()
	resp.ErrorCode = kafka.UnsupportedVersion.Code()
	resp.ErrorMessage = message("The broker has no streams group topology description plugin configured.")
	r.reply(resp)
}
