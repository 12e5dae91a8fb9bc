package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleAddPartitionsToTxn adds partitions to transactions (KIP-98), or verifies that the transactions include them
// (KIP-890).
func handleAddPartitionsToTxn(a *API, r *request) {
	req := r.body.(*kmsg.AddPartitionsToTxnRequest)
	if req.Version >= 4 && r.refused(auth.ClusterAction, auth.Cluster, auth.ClusterName) || req.Version < 4 && r.refusedPartitions(req) {
		return
	}
	confirmFinal(a, func(done func(*kmsg.AddPartitionsToTxnResponse)) {
		a.Transactions.AddPartitionsToTxn(req, done)
	}, func(resp *kmsg.AddPartitionsToTxnResponse, visit func(*int16)) {
		for i := range resp.Topics {
			for j := range resp.Topics[i].Partitions {
				visit(&resp.Topics[i].Partitions[j].ErrorCode)
			}
		}
		for _, t := range resp.Transactions {
			for i := range t.Topics {
				for j := range t.Topics[i].Partitions {
					visit(&t.Topics[i].Partitions[j].ErrorCode)
				}
			}
		}
	}, func(resp *kmsg.AddPartitionsToTxnResponse) { r.reply(resp) })
}

// refusedPartitions replies with errors if the producer may not use the transactional id or may not write to one of the
// topics. It reports whether it replied. If it did, then as in Kafka, none of the partitions is added to the
// transaction.
func (r *request) refusedPartitions(req *kmsg.AddPartitionsToTxnRequest) bool {
	resp, mayUse := kmsg.NewPtrAddPartitionsToTxnResponse(), r.may(auth.Write, auth.TransactionalID, req.TransactionalID)
	refused := !mayUse // even without topics, the request begins a transaction
	for _, t := range req.Topics {
		topic := kmsg.AddPartitionsToTxnResponseTopic{Topic: t.Topic}
		mayWrite := r.may(auth.Write, auth.Topic, t.Topic)
		refused = refused || !mayWrite
		for _, number := range t.Partitions {
			code := kafka.OperationNotAttempted
			switch {
			case !mayUse:
				code = kafka.TransactionalIDAuthorizationFailed
			case !mayWrite:
				code = kafka.TopicAuthorizationFailed
			case r.session.api.Image().Partition(t.Topic, number) == nil:
				code = kafka.UnknownTopicOrPartition
			}
			topic.Partitions = append(topic.Partitions, kmsg.AddPartitionsToTxnResponseTopicPartition{Partition: number, ErrorCode: code.Code()})
		}
		resp.Topics = append(resp.Topics, topic)
	}
	if refused {
		r.reply(resp)
	}
	return refused
}
