package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleAddOffsetsToTxn adds the partition that stores a group's offsets to a transaction (KIP-98). Java producers send
// this request before they look up the group coordinator, so __consumer_offsets may not exist yet.
func handleAddOffsetsToTxn(a *API, r *request) {
	req := r.body.(*kmsg.AddOffsetsToTxnRequest)
	if r.refused(auth.Write, auth.TransactionalID, req.TransactionalID) || r.refused(auth.Read, auth.Group, req.Group) {
		return
	}
	add := func() {
		offsets := kafka.TopicPartition{Topic: kafka.GroupMetadataTopic, Partition: a.Groups.PartitionFor(req.Group)}
		confirmFinal(a, func(done func(*kmsg.AddOffsetsToTxnResponse)) {
			a.Transactions.AddOffsetsToTxn(req, offsets, done)
		}, func(resp *kmsg.AddOffsetsToTxnResponse, visit func(*int16)) {
			visit(&resp.ErrorCode)
		}, func(resp *kmsg.AddOffsetsToTxnResponse) { r.reply(resp) })
	}
	if a.Image().Topic(kafka.GroupMetadataTopic) == nil {
		a.ensureInternalTopic(r.session.peer, config.CoordinatorTopic(config.GroupCoordinator), add)
		return
	}
	add()
}
