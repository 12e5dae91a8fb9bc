package api

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/txn"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleInitProducerID returns an id for an idempotent producer (KIP-98, KIP-360). Requests from transactional
// producers go to the transaction coordinator.
func handleInitProducerID(a *API, r *request) {
	req := r.body.(*kmsg.InitProducerIDRequest)
	client := r.receipt.meter
	if req.TransactionalID != nil {
		if r.refused(auth.Write, auth.TransactionalID, *req.TransactionalID) {
			a.noteRefusedStart(client, wire.LossTransactionDenied)
			return
		}
		confirmFinal(a, func(done func(*kmsg.InitProducerIDResponse)) {
			a.Transactions.InitProducerID(req, func(resp *kmsg.InitProducerIDResponse, aborted bool) {
				if aborted && req.ProducerID == -1 { // otherwise the producer has aborted its own transaction
					r.session.audit(AuditEvent{Type: AuditChange, Subject: "Cluster/" + auth.ClusterName, API: wire.Name(req.Key()), Granted: true,
						Change: map[string]string{"TransactionalID": AuditText(*req.TransactionalID)}})
				}
				if resp.ErrorCode == kafka.InvalidTransactionTimeout.Code() {
					a.noteRefusedStart(client, diagnose.LossTransactionTimeout)
				}
				done(resp)
			})
		}, func(resp *kmsg.InitProducerIDResponse, visit func(*int16)) {
			visit(&resp.ErrorCode)
		}, func(resp *kmsg.InitProducerIDResponse) { r.reply(resp) })
		return
	}
	if !r.mayWriteAnyTopic() && r.refused(auth.IdempotentWrite, auth.Cluster, auth.ClusterName) {
		a.noteRefusedStart(client, wire.LossDenied)
		return
	}
	resp := kmsg.NewPtrInitProducerIDResponse()
	resp.ProducerID, resp.ProducerEpoch = -1, -1
	switch {
	case (req.ProducerID == -1) != (req.ProducerEpoch == -1):
		resp.ErrorCode = kafka.InvalidRequest.Code()
	default:
		// After certain kinds of errors, a producer sends its old id to have its epoch bumped. It gets a new id
		// instead, which serves the same purpose.
		a.Producers.Next(func(id int64, err error) {
			if err != nil {
				// Avoid COORDINATOR_NOT_AVAILABLE here: it makes a Java producer without a transactional id log a
				// NullPointerException.
				resp.ErrorCode = kafka.CoordinatorLoadInProgress.Code()
			} else {
				resp.ProducerID, resp.ProducerEpoch = id, 0
			}
			r.reply(resp)
		})
		return
	}
	r.reply(resp)
}

func (r *request) mayWriteAnyTopic() bool {
	a := r.session.api
	return a.Authorizer == nil || a.Authorizer().AuthorizeAny(r.session.identity(), auth.Write, auth.Topic)
}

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
		switch {
		case !mayUse:
			r.noteDeniedTopic(t.Topic, wire.LossTransactionDenied)
		case !mayWrite:
			r.noteDeniedTopic(t.Topic, wire.LossDenied)
		}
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
		r.countTxnCommits(req, resp)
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

// handleEndTxn commits or aborts a transaction (KIP-98).
func handleEndTxn(a *API, r *request) {
	req := r.body.(*kmsg.EndTxnRequest)
	if r.refused(auth.Write, auth.TransactionalID, req.TransactionalID) {
		return
	}
	confirmFinal(a, func(done func(*kmsg.EndTxnResponse)) {
		a.Transactions.EndTxn(req, done)
	}, func(resp *kmsg.EndTxnResponse, visit func(*int16)) {
		visit(&resp.ErrorCode)
	}, func(resp *kmsg.EndTxnResponse) { r.reply(resp) })
}

// handleWriteTxnMarkers ends transactions in the partitions that this node leads (KIP-98). Transaction coordinators
// send this request. Administrators send it to abort a transaction that no coordinator will end (KIP-664).
func handleWriteTxnMarkers(a *API, r *request) {
	req := r.body.(*kmsg.WriteTxnMarkersRequest)
	resp := kmsg.NewPtrWriteTxnMarkersResponse()
	mayWrite := r.session.mayActAsNode() || r.mayUseCluster(auth.Alter)
	var pending atomic.Int64
	pending.Store(1) // delays the response until the loop has started all writes
	done := func() {
		if pending.Add(-1) == 0 {
			r.reply(resp)
		}
	}
	for i := range req.Markers {
		marker := kmsg.NewWriteTxnMarkersResponseMarker()
		marker.ProducerID = req.Markers[i].ProducerID
		for _, t := range req.Markers[i].Topics {
			partitions := distinct(t.Partitions, func(number *int32) int32 { return *number })
			topic := kmsg.NewWriteTxnMarkersResponseMarkerTopic()
			topic.Topic, topic.Partitions = t.Topic, make([]kmsg.WriteTxnMarkersResponseMarkerTopicPartition, len(partitions))
			replicas := a.Replicas.TopicNamed(t.Topic)
			if mayWrite && replicas != nil && a.Image().TrashCount() > 0 {
				topic.UnknownTags.Set(txn.MarkedTopicTag, replicas.ID[:])
			}
			for n, number := range partitions {
				result := &topic.Partitions[n]
				result.Partition = number
				if !mayWrite {
					result.ErrorCode = kafka.ClusterAuthorizationFailed.Code()
					continue
				}
				pending.Add(1)
				a.writeMarker(&req.Markers[i], t.Topic, replicas, number, func(code kafka.ErrorCode) {
					result.ErrorCode = code.Code()
					done()
				})
			}
			marker.Topics = append(marker.Topics, topic)
		}
		resp.Markers = append(resp.Markers, marker)
	}
	done()
}

func (a *API) writeMarker(m *kmsg.WriteTxnMarkersRequestMarker, topic string, replicas *replica.Topic, number int32, done func(kafka.ErrorCode)) {
	producer := kafka.Producer{ID: m.ProducerID, Epoch: m.ProducerEpoch}
	marker := record.Marker{Commit: m.Committed, CoordinatorEpoch: m.CoordinatorEpoch}
	if topic == kafka.GroupMetadataTopic {
		a.Groups.WriteMarker(number, producer, marker, m.TransactionVersion, a.limitMarker(done))
		return
	}
	p := replicas.Partition(number)
	if p == nil || p.Settings().Hidden {
		done(kafka.UnknownTopicOrPartition)
		return
	}
	if code := p.Hung(); code != kafka.None {
		done(code)
		return
	}
	p.AppendMarker(producer, marker, m.TransactionVersion, done)
}

// limitMarker returns a callback that passes the group coordinator's result to done. If the callback is not called
// within replica.MarkerTimeout, done is called with REQUEST_TIMED_OUT. The coordinator itself may keep waiting for the
// marker to be committed.
func (a *API) limitMarker(done func(kafka.ErrorCode)) func(kafka.ErrorCode) {
	var once sync.Once
	stop := a.timers.After(replica.MarkerTimeout, func() { once.Do(func() { done(kafka.RequestTimedOut) }) })
	return func(code kafka.ErrorCode) {
		once.Do(func() {
			stop()
			done(code)
		})
	}
}

// handleDescribeTransactions returns the state of transactional ids (KIP-664). It includes only the topics that the
// client may describe.
func handleDescribeTransactions(a *API, r *request) {
	req := r.body.(*kmsg.DescribeTransactionsRequest)
	req.TransactionalIDs = distinct(req.TransactionalIDs, func(id *string) string { return *id })
	var refused []kmsg.DescribeTransactionsResponseTransactionState
	req.TransactionalIDs = permitted(a, req.TransactionalIDs, func(id *string) bool { return r.may(auth.Describe, auth.TransactionalID, *id) }, func(id *string) {
		refused = append(refused, kmsg.DescribeTransactionsResponseTransactionState{TransactionalID: *id, ErrorCode: kafka.TransactionalIDAuthorizationFailed.Code()})
	})
	size := a.Transactions.DescribeTransactionsSize(req.TransactionalIDs)
	if !r.reserve(size) {
		return
	}
	a.Transactions.DescribeTransactions(req, func(resp *kmsg.DescribeTransactionsResponse) {
		for i := range resp.TransactionStates {
			state := &resp.TransactionStates[i]
			state.Topics = slices.DeleteFunc(state.Topics, func(t kmsg.DescribeTransactionsResponseTransactionStateTopic) bool {
				return !r.sees(auth.Describe, auth.Topic, t.Topic)
			})
		}
		resp.TransactionStates = append(resp.TransactionStates, refused...)
		a.build(size, func() { r.reply(resp) }) // don't block the coordinator on encoding a large response
	})
}

// handleListTransactions lists the transactional ids that this node coordinates and that the client may describe
// (KIP-664).
func handleListTransactions(a *API, r *request) {
	size := a.Transactions.ListTransactionsSize()
	if !r.reserve(size) {
		return
	}
	a.Transactions.ListTransactions(r.body.(*kmsg.ListTransactionsRequest), func(resp *kmsg.ListTransactionsResponse) {
		resp.TransactionStates = slices.DeleteFunc(resp.TransactionStates, func(t kmsg.ListTransactionsResponseTransactionState) bool {
			return !r.sees(auth.Describe, auth.TransactionalID, t.TransactionalID)
		})
		a.build(size, func() { r.reply(resp) }) // don't block the coordinator on encoding a large response
	})
}
