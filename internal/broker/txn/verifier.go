package txn

import (
	"cmp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Verifier is the client that partition leaders use to call the transaction coordinator. Before a leader appends the
// first records of a transaction, it makes sure that the partition has been added to this transaction (KIP-890).
// Otherwise the partition might not get a marker when the transaction ends, and consumers would wait forever.
//
// A Verifier sends one request at a time to each coordinator. Calls to Verify that arrive while a request is in flight
// are batched into the next request.
type Verifier struct {
	backoff Backoff
	loop    loop.Loop
	now     func() time.Time
	calls   route.Queue[*verification]
	find    func(transactionalID string) kafka.NodeID // returns the coordinator
	enabled func() bool
}

// NewVerifier returns a Verifier. It uses coordinator, which is the Service of this node, only for its settings and to
// find the node that coordinates a transaction.
//
// enabled reports whether transaction.partition.verification.enable is set. If it is not, Verify still adds partitions
// to transactions, but calls that would only verify a partition succeed without asking the coordinator.
func NewVerifier(rt loop.Runtime, cluster route.Cluster, coordinator *Service, enabled func() bool) *Verifier {
	find := func(id string) kafka.NodeID {
		return cluster.Leader(kafka.TopicPartition{Topic: kafka.TransactionStateTopic, Partition: coordinator.PartitionFor(id)})
	}
	v := &Verifier{backoff: coordinator.config.Backoff, loop: rt.Loop("transaction verifier"), now: rt.Now, find: find, enabled: enabled}
	v.calls = route.Queue[*verification]{Cluster: cluster, Loop: v.loop, Next: nextVerifications, Answered: v.received}
	return v
}

// Verify adds a partition to a producer's transaction. If add is false, it only verifies that the transaction includes
// the partition. It calls done exactly once, asynchronously and from any goroutine. The error codes are suitable for a
// Produce response:
//
//   - NOT_ENOUGH_REPLICAS if the coordinator is not available. All clients retry on this error.
//   - CONCURRENT_TRANSACTIONS if the previous transaction is still not complete after several retries.
//   - INVALID_PRODUCER_EPOCH if the producer is fenced.
//   - TRANSACTION_ABORTABLE if the partition is not in the transaction. Clients that predate this error (those
//     before Produce v11 and TxnOffsetCommit v4) need INVALID_TXN_STATE instead.
func (v *Verifier) Verify(transactionalID string, producer kafka.Producer, partition kafka.TopicPartition, add bool, done func(kafka.ErrorCode)) {
	one := &verification{verifiedTransaction{transactionalID, producer, add}, partition, v.now(), done}
	v.loop.Do(func() {
		if !add && !v.enabled() {
			done(kafka.None)
			return
		}
		v.queue(one)
	})
}

// verification is a pending call to Verify.
type verification struct {
	verifiedTransaction
	partition kafka.TopicPartition
	began     time.Time
	done      func(kafka.ErrorCode)
}

// verifiedTransaction holds the fields shared by all calls for one transaction.
type verifiedTransaction struct {
	id       string
	producer kafka.Producer
	add      bool
}

func (v *Verifier) queue(one *verification) {
	node := v.find(one.id)
	if node == kafka.NoNode {
		one.done(kafka.NotEnoughReplicas)
		return
	}
	v.calls.Add(node, one)
}

func (v *Verifier) received(sent []*verification, response kmsg.Response) {
	results := verifyResults(response)
	for _, one := range sent {
		v.answered(one, results)
	}
}

// maxVerified limits the number of partitions in a request.
const maxVerified = 1000

// nextVerifications chooses the calls for the next request, and returns them sorted by transactional id and
// partition. A request can contain a transactional id only once, with one producer and one value of add. If a call has
// the same id as an earlier call, but a different producer or value of add, it therefore waits for a later request.
func nextVerifications(waiting []*verification) (request kmsg.Request, sent, rest []*verification) {
	transactions := map[string]verifiedTransaction{}
	rest = slices.DeleteFunc(waiting, func(one *verification) bool {
		if t, known := transactions[one.id]; len(sent) == maxVerified || known && t != one.verifiedTransaction {
			return false
		}
		transactions[one.id] = one.verifiedTransaction
		sent = append(sent, one)
		return true
	})
	slices.SortStableFunc(sent, func(a, b *verification) int {
		return cmp.Or(cmp.Compare(a.id, b.id), a.partition.Compare(b.partition))
	})
	return verifyRequest(sent), sent, rest
}

// verifyRequest builds the request for the given calls, which must be sorted.
func verifyRequest(sent []*verification) *kmsg.AddPartitionsToTxnRequest {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.Version = 5
	for len(sent) > 0 {
		first := sent[0]
		t := kmsg.NewAddPartitionsToTxnRequestTransaction()
		t.TransactionalID, t.ProducerID, t.ProducerEpoch, t.VerifyOnly = first.id, first.producer.ID, first.producer.Epoch, !first.add
		var partitions []kafka.TopicPartition
		for len(sent) > 0 && sent[0].id == first.id {
			partitions = append(partitions, sent[0].partition)
			sent = sent[1:]
		}
		byTopic(slices.Compact(partitions), func(name string, partitions []int32) {
			topic := kmsg.NewAddPartitionsToTxnRequestTransactionTopic()
			topic.Topic, topic.Partitions = name, partitions
			t.Topics = append(t.Topics, topic)
		})
		req.Transactions = append(req.Transactions, t)
	}
	return req
}

type verifiedPartition struct {
	id        string
	partition kafka.TopicPartition
}

// verifyResults returns the per-partition results in a response. The response is nil if the coordinator could not be
// reached.
func verifyResults(response kmsg.Response) map[verifiedPartition]kafka.ErrorCode {
	codes := map[verifiedPartition]kafka.ErrorCode{}
	resp, ok := response.(*kmsg.AddPartitionsToTxnResponse)
	if !ok {
		return codes
	}
	for _, t := range resp.Transactions {
		for _, topic := range t.Topics {
			for _, p := range topic.Partitions {
				codes[verifiedPartition{t.TransactionalID, kafka.TopicPartition{Topic: topic.Topic, Partition: p.Partition}}] = kafka.ErrorCode(p.ErrorCode)
			}
		}
	}
	return codes
}

// answered completes a call to Verify with the coordinator's result. It queues the call again instead if the producer's
// previous transaction is not complete.
func (v *Verifier) answered(one *verification, results map[verifiedPartition]kafka.ErrorCode) {
	code, ok := results[verifiedPartition{one.id, one.partition}]
	if !ok {
		code = kafka.NetworkException
	}
	if code == kafka.ConcurrentTransactions && one.add {
		if delay, ok := v.backoff.next(v.now().Sub(one.began)); ok {
			v.loop.After(delay, func() { v.queue(one) })
			return
		}
	}
	one.done(produceError(code, one.add))
}

// produceError converts a coordinator error to one that producers expect.
func produceError(code kafka.ErrorCode, add bool) kafka.ErrorCode {
	switch code {
	case kafka.ProducerFenced:
		return kafka.InvalidProducerEpoch
	case kafka.NetworkException, kafka.CoordinatorLoadInProgress, kafka.CoordinatorNotAvailable, kafka.NotCoordinator,
		kafka.UnknownTopicOrPartition, kafka.OperationNotAttempted: // the coordinator has not seen the new topic yet
		return kafka.NotEnoughReplicas
	case kafka.ConcurrentTransactions:
		if !add { // producers do not expect this error before Produce v12
			return kafka.NotEnoughReplicas
		}
	case kafka.UnsupportedVersion: // the coordinator cannot verify transactions
		return kafka.None
	}
	return code
}
