package api

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// handleRemoveRaftVoter removes a node from the metadata quorum (KIP-853). Another node takes its place if one is
// available.
func handleRemoveRaftVoter(a *API, r *request) {
	req := r.body.(*kmsg.RemoveRaftVoterRequest)
	if id := req.ClusterID; id != nil && *id != a.Image().ClusterID() {
		resp := kmsg.NewPtrRemoveRaftVoterResponse()
		resp.ErrorCode, resp.ErrorMessage = kafka.InconsistentClusterID.Code(), message(fmt.Sprintf("this cluster has the id %s, not %s", a.Image().ClusterID(), *id))
		r.reply(resp)
		return
	}
	if a.Controller.Active() && !a.isVoter(req.VoterID) {
		resp := kmsg.NewPtrRemoveRaftVoterResponse()
		resp.ErrorCode, resp.ErrorMessage = kafka.VoterNotFound.Code(), message(fmt.Sprintf("node %d is not a voter", req.VoterID))
		r.reply(resp)
		return
	}
	a.Controller.RemoveRaftVoter(req, func(resp *kmsg.RemoveRaftVoterResponse) { r.replyApplied(resp) })
}
