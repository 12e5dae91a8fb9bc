package api

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// handleUnregisterController ends a node's role as a controller (KIP-1312). A node has a single registration for its
// broker and controller roles. That registration must stay, because the node remains a broker. So the request only
// excludes the node from the metadata quorum, until an AddRaftVoter request admits the node again.
func handleUnregisterController(a *API, r *request) {
	id := r.body.(*kmsg.UnregisterControllerRequest).ControllerID
	if a.Controller.Active() && kafka.NodeID(id) == a.Node {
		r.reply(&kmsg.UnregisterControllerResponse{ErrorCode: kafka.InvalidRequest.Code(),
			ErrorMessage: message(fmt.Sprintf("node %d is the active controller; remove it as a voter first", id))})
		return
	}
	remove := &kmsg.RemoveRaftVoterRequest{VoterID: id}
	a.Controller.RemoveRaftVoter(remove, func(removed *kmsg.RemoveRaftVoterResponse) {
		resp := &kmsg.UnregisterControllerResponse{ErrorCode: removed.ErrorCode, ErrorMessage: removed.ErrorMessage}
		if resp.ErrorCode == kafka.VoterNotFound.Code() {
			resp.ErrorCode = kafka.ControllerIDNotRegistered.Code()
		}
		r.replyApplied(resp)
	})
}
