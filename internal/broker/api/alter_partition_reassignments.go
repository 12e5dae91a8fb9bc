package api

import "github.com/twmb/franz-go/pkg/kmsg"

// handleAlterPartitionReassignments moves replicas to other brokers, or cancels such moves (KIP-455).
func handleAlterPartitionReassignments(a *API, r *request) {
	a.Controller.AlterPartitionReassignments(r.body.(*kmsg.AlterPartitionAssignmentsRequest), func(resp *kmsg.AlterPartitionAssignmentsResponse) { r.replyApplied(resp) })
}
