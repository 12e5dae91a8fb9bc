package group

import (
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// ConfirmTransaction asks the transaction coordinator whether a partition of __consumer_offsets belongs to a producer's
// transaction. It calls done once, from any goroutine. It passes an error if the partition does not belong to the
// transaction.
type ConfirmTransaction func(partition int32, done func(kafka.ErrorCode))

// TxnOffsetCommit stores offsets that are committed together with a transaction. Before it stores the first offsets of
// a transaction, it calls confirm. Otherwise a late request could add offsets after the transaction has ended. Those
// offsets would stay pending forever, because no further marker would follow (KIP-890).
func (s *Service) TxnOffsetCommit(
	req *kmsg.TxnOffsetCommitRequest, confirm ConfirmTransaction, reply func(*kmsg.TxnOffsetCommitResponse),
) {
	producer, commit := kafka.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch}, asOffsetCommit(req)
	answer := func(resp *kmsg.OffsetCommitResponse) { reply(txnResponse(req.Version, resp)) }
	fail := func(code kafka.ErrorCode) { answer(commitFailed(s.topics, commit, code)) }
	if req.Group == "" {
		fail(kafka.InvalidGroupID)
		return
	}
	s.Decide(req.Group, func(m *Machine, d *decision) {
		if t := m.transactions[producer.ID]; t != nil && t.epoch == producer.Epoch {
			m.offsetCommit(d, commit, &producer, answer)
			return
		}
		m.unconfirmed[producer.ID] = req
		confirm(s.PartitionFor(req.Group), func(code kafka.ErrorCode) {
			s.Decide(req.Group, func(m *Machine, d *decision) {
				if code = m.confirmed(req, code); code != kafka.None {
					fail(code)
					return
				}
				m.offsetCommit(d, commit, &producer, answer)
			}, fail)
		})
	}, fail)
}

// confirmed handles the transaction coordinator's answer to a request, and removes the request from m.unconfirmed. It
// returns the error for the client, or None if the offsets can be stored.
func (m *Machine) confirmed(req *kmsg.TxnOffsetCommitRequest, code kafka.ErrorCode) kafka.ErrorCode {
	current := m.unconfirmed[req.ProducerID] == req
	if current {
		delete(m.unconfirmed, req.ProducerID)
	}
	switch {
	case code == kafka.TransactionAbortable && req.Version < 4:
		return kafka.InvalidTxnState // older clients do not recognize the new error
	case code != kafka.None:
		return statemachine.CoordinatorError(code)
	case req.ProducerID < 0 || req.ProducerEpoch < 0:
		// The transaction coordinator rejects such requests, but it is not asked if verification is disabled.
		return kafka.InvalidProducerIDMapping
	case !current:
		// The answer may be stale: in the meantime, a marker or another request arrived, or the coordinator changed.
		// The client will retry.
		return kafka.CoordinatorLoadInProgress
	}
	return kafka.None
}

// asOffsetCommit returns an OffsetCommit request with the same content. It picks a version that supports the same error
// codes as req's version.
func asOffsetCommit(req *kmsg.TxnOffsetCommitRequest) *kmsg.OffsetCommitRequest {
	commit := kmsg.NewPtrOffsetCommitRequest()
	commit.Version = 8
	if req.Version >= 6 {
		commit.Version = 10 // with topic ids and GROUP_ID_NOT_FOUND
	}
	commit.Group, commit.Generation, commit.MemberID, commit.InstanceID = req.Group, req.Generation, req.MemberID, req.InstanceID
	for _, rt := range req.Topics {
		topic := kmsg.NewOffsetCommitRequestTopic()
		topic.Topic, topic.TopicID = rt.Topic, rt.TopicID
		for _, rp := range rt.Partitions {
			partition := kmsg.NewOffsetCommitRequestTopicPartition()
			partition.Partition, partition.Offset = rp.Partition, rp.Offset
			partition.LeaderEpoch, partition.Metadata = rp.LeaderEpoch, rp.Metadata
			topic.Partitions = append(topic.Partitions, partition)
		}
		commit.Topics = append(commit.Topics, topic)
	}
	return commit
}

func txnResponse(version int16, commit *kmsg.OffsetCommitResponse) *kmsg.TxnOffsetCommitResponse {
	resp := kmsg.NewPtrTxnOffsetCommitResponse()
	resp.Version = version
	for _, ct := range commit.Topics {
		topic := kmsg.NewTxnOffsetCommitResponseTopic()
		topic.Topic, topic.TopicID = ct.Topic, ct.TopicID
		for _, cp := range ct.Partitions {
			partition := kmsg.NewTxnOffsetCommitResponseTopicPartition()
			partition.Partition, partition.ErrorCode = cp.Partition, cp.ErrorCode
			topic.Partitions = append(topic.Partitions, partition)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

// WriteMarker ends a producer's transaction in a partition of __consumer_offsets, and calls done when the marker
// is committed. version is the transaction version of the producer's client.
func (s *Service) WriteMarker(
	partition int32, producer kafka.Producer, marker record.Marker, version int8, done func(kafka.ErrorCode),
) {
	p := s.PartitionNumber(partition)
	if p == nil {
		done(kafka.NotLeaderOrFollower)
		return
	}
	answer := func(code kafka.ErrorCode) { done(markerError(code)) }
	p.Decide(func(m *Machine, d *decision) {
		if code := m.checkMarker(producer, version); code != kafka.None {
			answer(code)
			return
		}
		d.Append(member.Record{Producer: &producer, Marker: &marker})
		d.Answer(func(err error) { answer(statemachine.CoordinatorError(err)) })
	}, answer)
}

// checkMarker rejects a duplicate marker from the previous transaction. With transaction version 2, a marker carries
// the epoch of the producer's next transaction (KIP-890). The partition's log does all other checks on a marker, but it
// cannot do this one, because it does not know the transaction version.
func (m *Machine) checkMarker(producer kafka.Producer, version int8) kafka.ErrorCode {
	if version < 2 {
		// If a TxnOffsetCommit request is still waiting for its confirmation, make the client send it again. Before
		// version 2, the producer's next transaction has the same epoch, so the log could not reject offsets of the
		// ended transaction that are written after the marker.
		delete(m.unconfirmed, producer.ID)
		return kafka.None
	}
	if t := m.transactions[producer.ID]; t != nil && t.epoch == producer.Epoch && t.epoch != math.MaxInt16 {
		return kafka.InvalidProducerEpoch
	}
	return kafka.None
}

// markerError converts group coordinator errors to NOT_LEADER_OR_FOLLOWER, which makes the transaction coordinator
// resend the marker.
func markerError(code kafka.ErrorCode) kafka.ErrorCode {
	switch code {
	case kafka.CoordinatorNotAvailable, kafka.CoordinatorLoadInProgress, kafka.NotCoordinator:
		return kafka.NotLeaderOrFollower
	}
	return code
}
