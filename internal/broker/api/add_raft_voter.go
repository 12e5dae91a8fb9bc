package api

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// handleAddRaftVoter allows a node that was removed from the metadata quorum to vote again (KIP-853).
func handleAddRaftVoter(a *API, r *request) {
	req := r.body.(*kmsg.AddRaftVoterRequest)
	if id := req.ClusterID; id != nil && *id != a.Image().ClusterID() {
		resp := kmsg.NewPtrAddRaftVoterResponse()
		resp.ErrorCode, resp.ErrorMessage = kafka.InconsistentClusterID.Code(), message(fmt.Sprintf("this cluster has the id %s, not %s", a.Image().ClusterID(), *id))
		r.reply(resp)
		return
	}
	// A voter that was just removed still votes until the quorum has changed. It can be re-added in the meantime.
	if b := a.Image().Broker(kafka.NodeID(req.VoterID)); a.isVoter(req.VoterID) && b != nil && !b.ExcludedFromQuorum {
		resp := kmsg.NewPtrAddRaftVoterResponse()
		resp.ErrorCode, resp.ErrorMessage = kafka.DuplicateVoter.Code(), message(fmt.Sprintf("node %d is already a voter", req.VoterID))
		r.reply(resp)
		return
	}
	a.Controller.AddRaftVoter(req, func(resp *kmsg.AddRaftVoterResponse) { r.replyApplied(resp) })
}

// isVoter reports whether a node votes in the metadata quorum.
func (a *API) isVoter(id int32) bool {
	return slices.ContainsFunc(a.Quorum().Voters, func(v QuorumReplica) bool { return int32(v.Node) == id })
}
