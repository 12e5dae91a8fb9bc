package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleTxnOffsetCommit stores offsets that are committed as part of a transaction. Since version 5, clients rely on
// the broker to add the group's partition of __consumer_offsets to the transaction (KIP-890).
func handleTxnOffsetCommit(a *API, r *request) {
	req := r.body.(*kmsg.TxnOffsetCommitRequest)
	mayCommit, refused := r.refuseTxnCommits(req)
	if !mayCommit { // do not call the coordinator: it would add the offsets partition to the transaction
		resp := kmsg.NewPtrTxnOffsetCommitResponse()
		resp.Topics = refused
		r.reply(resp)
		return
	}
	producer := kafka.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch}
	confirm := func(partition int32, done func(kafka.ErrorCode)) {
		offsets := kafka.TopicPartition{Topic: kafka.GroupMetadataTopic, Partition: partition}
		a.Verifier.Verify(req.TransactionalID, producer, offsets, req.Version >= 5, done)
	}
	a.Groups.TxnOffsetCommit(req, confirm, func(resp *kmsg.TxnOffsetCommitResponse) {
		resp.Topics = append(resp.Topics, refused...)
		r.reply(resp)
	})
}

// refuseTxnCommits is like refuseCommits, but the client also needs permission on its transactional id.
func (r *request) refuseTxnCommits(req *kmsg.TxnOffsetCommitRequest) (mayCommit bool, refused []kmsg.TxnOffsetCommitResponseTopic) {
	mayWrite, mayRead := r.may(auth.Write, auth.TransactionalID, req.TransactionalID), r.may(auth.Read, auth.Group, req.Group)
	code := kafka.None
	req.Topics = permitted(r.session.api, req.Topics, func(t *kmsg.TxnOffsetCommitRequestTopic) bool {
		switch {
		case !mayWrite:
			code = kafka.TransactionalIDAuthorizationFailed
		case !mayRead:
			code = kafka.GroupAuthorizationFailed
		default:
			code = r.checkTopic(auth.Read, req.Version >= 6, t.Topic, t.TopicID)
		}
		return code == kafka.None
	}, func(t *kmsg.TxnOffsetCommitRequestTopic) {
		topic := kmsg.TxnOffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.TxnOffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: code.Code()})
		}
		refused = append(refused, topic)
	})
	return mayWrite && mayRead, refused
}
