package api

import "github.com/twmb/franz-go/pkg/kmsg"

// handleAlterPartition changes the ISR of a partition at its leader's request (KIP-497).
func handleAlterPartition(a *API, r *request) {
	a.Controller.AlterPartition(r.body.(*kmsg.AlterPartitionRequest), func(resp *kmsg.AlterPartitionResponse) { r.reply(resp) })
}
