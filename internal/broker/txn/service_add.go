package txn

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// addition is a request to add partitions to a transaction, or to verify that they are in it.
type addition struct {
	id         string
	producer   kafka.Producer
	partitions []kafka.TopicPartition
	verifyOnly bool
	version    int16 // the version of the transaction protocol
}

// all returns the same error for all partitions.
func (a *addition) all(code kafka.ErrorCode) []kafka.ErrorCode {
	return slices.Repeat([]kafka.ErrorCode{code}, len(a.partitions))
}

// AddPartitionsToTxn adds partitions to transactions, or verifies that they have been added. Before v4, a client sends
// the request for its own transaction. Since v4, partition leaders send it, batching many transactions in one request.
func (s *Service) AddPartitionsToTxn(req *kmsg.AddPartitionsToTxnRequest, reply func(*kmsg.AddPartitionsToTxnResponse)) {
	transactions := req.Transactions
	if req.Version < 4 {
		transactions = []kmsg.AddPartitionsToTxnRequestTransaction{singleTransaction(req)}
	}
	statemachine.Gather(len(transactions), func(i int, done func(kmsg.AddPartitionsToTxnResponseTransaction)) {
		t := &transactions[i]
		a, add := &addition{
			id: t.TransactionalID, producer: kafka.Producer{ID: t.ProducerID, Epoch: t.ProducerEpoch},
			verifyOnly: t.VerifyOnly, version: version2,
		}, s.add
		if req.Version < 4 {
			a.version, add = version0, s.addWhenComplete
		}
		for _, topic := range t.Topics {
			for _, number := range topic.Partitions {
				a.partitions = append(a.partitions, kafka.TopicPartition{Topic: topic.Topic, Partition: number})
			}
		}
		add(a, func(codes []kafka.ErrorCode) { done(additionResponse(t, codes, req.Version >= 2)) })
	}, func(all []kmsg.AddPartitionsToTxnResponseTransaction) {
		resp := kmsg.NewPtrAddPartitionsToTxnResponse()
		resp.Version, resp.Transactions = req.Version, all
		if req.Version < 4 {
			resp.Transactions = nil
			for _, t := range all[0].Topics {
				topic := kmsg.NewAddPartitionsToTxnResponseTopic()
				topic.Topic = t.Topic
				for _, p := range t.Partitions {
					topic.Partitions = append(topic.Partitions, kmsg.AddPartitionsToTxnResponseTopicPartition{Partition: p.Partition, ErrorCode: p.ErrorCode})
				}
				resp.Topics = append(resp.Topics, topic)
			}
		}
		reply(resp)
	})
}

// singleTransaction returns the only transaction in a pre-v4 request, in the form that later versions use.
func singleTransaction(req *kmsg.AddPartitionsToTxnRequest) kmsg.AddPartitionsToTxnRequestTransaction {
	t := kmsg.NewAddPartitionsToTxnRequestTransaction()
	t.TransactionalID, t.ProducerID, t.ProducerEpoch = req.TransactionalID, req.ProducerID, req.ProducerEpoch
	for _, rt := range req.Topics {
		topic := kmsg.NewAddPartitionsToTxnRequestTransactionTopic()
		topic.Topic, topic.Partitions = rt.Topic, rt.Partitions
		t.Topics = append(t.Topics, topic)
	}
	return t
}

// additionResponse returns the response for a transaction. codes has one element for each partition in the request.
func additionResponse(t *kmsg.AddPartitionsToTxnRequestTransaction, codes []kafka.ErrorCode, knowsFenced bool) kmsg.AddPartitionsToTxnResponseTransaction {
	resp := kmsg.NewAddPartitionsToTxnResponseTransaction()
	resp.TransactionalID = t.TransactionalID
	for _, rt := range t.Topics {
		topic := kmsg.NewAddPartitionsToTxnResponseTransactionTopic()
		topic.Topic = rt.Topic
		for i, number := range rt.Partitions {
			p := kmsg.NewAddPartitionsToTxnResponseTransactionTopicPartition()
			p.Partition, p.ErrorCode = number, errorFor(codes[i], knowsFenced)
			topic.Partitions = append(topic.Partitions, p)
		}
		codes = codes[len(rt.Partitions):]
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

// add adds or verifies partitions, and calls done with an error for each partition.
func (s *Service) add(a *addition, done func([]kafka.ErrorCode)) {
	if codes := s.checkExist(a); codes != nil { // before the other checks, as in Kafka
		done(codes)
		return
	}
	if a.id == "" {
		done(a.all(kafka.InvalidRequest))
		return
	}
	s.decide(a.id, func(m *Machine, d *decision) func() {
		codes := m.add(d, a)
		return func() { done(codes) }
	}, func(code kafka.ErrorCode) { done(a.all(code)) })
}

// addWhenComplete is like add, but waits up to Backoff.Max for the client's previous transaction to complete. Requests
// from partition leaders do not wait here, because each such request covers many transactions, and waiting for one
// would delay the others. Instead, the leader's Verifier retries.
func (s *Service) addWhenComplete(a *addition, done func([]kafka.ErrorCode)) {
	began := s.now()
	var try func()
	try = func() {
		s.add(a, func(codes []kafka.ErrorCode) {
			if slices.Contains(codes, kafka.ConcurrentTransactions) {
				if delay, ok := s.config.Backoff.next(s.now().Sub(began)); ok {
					s.loop.After(delay, try)
					return
				}
			}
			done(codes)
		})
	}
	try()
}

// checkExist returns nil if all partitions exist. Otherwise, it returns an error code for each partition.
func (s *Service) checkExist(a *addition) []kafka.ErrorCode {
	codes, missing := a.all(kafka.OperationNotAttempted), false
	for i, tp := range a.partitions {
		if !exists(s.cluster, tp) {
			codes[i], missing = kafka.UnknownTopicOrPartition, true
		}
	}
	if !missing {
		return nil
	}
	return codes
}
