package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// handleListPartitionReassignments lists the replicas that are being moved (KIP-455). A controller that has been
// replaced but does not know it yet would return stale data, so a majority of the quorum must first confirm that this
// controller is still the active one.
func handleListPartitionReassignments(a *API, r *request) {
	a.ActiveController.ConfirmLocal(func(active bool) {
		if !active {
			resp := kmsg.NewPtrListPartitionReassignmentsResponse()
			resp.ErrorCode = kafka.NotController.Code()
			r.reply(resp)
			return
		}
		a.Controller.ListPartitionReassignments(r.body.(*kmsg.ListPartitionReassignmentsRequest), func(resp *kmsg.ListPartitionReassignmentsResponse) { r.reply(resp) })
	})
}
