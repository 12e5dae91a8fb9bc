package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/test/harness"
)

// testTransactions sends random sequences of requests to the transaction coordinators of Gregor and Kafka, and reports
// the first difference in each sequence. Each sequence has its own transactional id. After each request, the test also
// compares the state of the transaction. If the coordinator is committing or aborting it, the test first waits until
// that is complete.
func (r *runner) testTransactions() (found int, err error) {
	topic := kmsg.NewPtrCreateTopicsRequest()
	topic.Version, topic.TimeoutMillis = 7, 5000
	topic.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "t", NumPartitions: 3, ReplicationFactor: 1}}
	for _, s := range []*system{r.gregor, r.kafka} {
		if _, err := s.call(topic); err != nil {
			return 0, err
		}
		find := kmsg.NewPtrFindCoordinatorRequest()
		find.Version, find.CoordinatorType, find.CoordinatorKey = 1, kafkaTransactions, "any"
		retry(s, find, func(resp *kmsg.FindCoordinatorResponse) int16 { return resp.ErrorCode })
	}
	for ; time.Now().Before(r.deadline) && len(r.stop) == 0; *seed++ {
		if trace := r.playTransactions(rand.New(rand.NewPCG(*seed, 0))); trace != "" {
			found++
			fmt.Printf("\n=== seed %d\n%s", *seed, trace)
		}
	}
	fmt.Printf("\n%d requests, %d sequences with a difference\n", r.requests, found)
	return found, nil
}

// kafkaTransactions is the coordinator type for transactional ids.
const kafkaTransactions = 1

// playTransactions sends one sequence of requests to both systems. It returns a trace of the requests up to the first
// difference, or "" if there is no difference.
func (r *runner) playTransactions(rng *rand.Rand) (trace string) {
	id := fmt.Sprint("id-", *seed)
	gregor, apache := &txnClient{system: r.gregor, id: id}, &txnClient{system: r.kafka, id: id}
	for range 5 + rng.IntN(20) {
		name, request := gregor.choose(rng)
		got, want := request(gregor), request(apache)
		r.requests++
		trace += fmt.Sprintf("%-40s %s\n", name, want)
		if strings.HasPrefix(want, kafka.UnknownServerError.Error()) {
			return "" // Kafka reports an unexpected exception
		}
		if got != want {
			return trace + fmt.Sprintf("%-40s %s\n", "  but Gregor:", got)
		}
	}
	return ""
}

// txnClient is a transactional client of one system.
type txnClient struct {
	*system
	id        string
	producers []kafka.Producer // all producers that the coordinator has returned, the newest last
	ids       []int64          // producer ids, in the order in which they appeared
	ongoing   bool             // whether the transaction is open
}

// choose returns a random request, and its name.
func (c *txnClient) choose(rng *rand.Rand) (name string, request func(*txnClient) string) {
	back, change := 0, int16(0) // which producer to use (0 is the newest), and what to add to its epoch
	if !c.ongoing || rng.IntN(3) > 0 {
		back = max(0, rng.IntN(5)-2)
		change = int16(max(0, rng.IntN(6)-4))
	}
	partition, commit, old := rng.Int32N(4), rng.IntN(2) == 0, rng.IntN(3) == 0
	switch rng.IntN(10) {
	case 0:
		return "InitProducerId", func(c *txnClient) string { return c.init(kafka.NoProducer) }
	case 1, 2:
		if c.ongoing {
			back, change = 0, 0 // known difference: Kafka aborts the transaction before it fences an older producer
		}
		return fmt.Sprintf("InitProducerId of producer %d, epoch%+d", back, change), func(c *txnClient) string { return c.init(c.producer(back, change)) }
	case 3, 4, 5:
		return fmt.Sprintf("AddPartitionsToTxn %d of producer %d, epoch%+d", partition, back, change), func(c *txnClient) string {
			return c.add(c.producer(back, change), partition, old, false)
		}
	case 6:
		return fmt.Sprintf("verify %d of producer %d, epoch%+d", partition, back, change), func(c *txnClient) string {
			return c.add(c.producer(back, change), partition, false, true)
		}
	default:
		version := map[bool]int16{true: 4, false: 5}[old]
		return fmt.Sprintf("EndTxn v%d commit=%v of producer %d, epoch%+d", version, commit, back, change), func(c *txnClient) string {
			return c.end(version, c.producer(back, change), commit)
		}
	}
}

// producer returns a recent producer: the newest if back is 0, the previous one if it is 1, and so on. It adds
// change to the epoch. If there is no such producer, it returns NoProducer.
func (c *txnClient) producer(back int, change int16) kafka.Producer {
	if back >= len(c.producers) {
		return kafka.NoProducer
	}
	p := c.producers[len(c.producers)-1-back]
	p.Epoch += change
	return p
}

// received formats a producer id and epoch from a response. The two systems assign different ids, so each id is
// replaced by its position in the order of first appearance.
func (c *txnClient) received(id int64, epoch int16) string {
	for i, known := range c.ids {
		if known == id {
			return fmt.Sprintf("#%d/%d", i, epoch)
		}
	}
	c.ids = append(c.ids, id)
	return c.received(id, epoch)
}

func (c *txnClient) init(has kafka.Producer) string {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version, req.TransactionalID, req.TransactionTimeoutMillis, req.ProducerID, req.ProducerEpoch = 5, &c.id, 60_000, has.ID, has.Epoch
	resp := retry(c.system, req, func(resp *kmsg.InitProducerIDResponse) int16 { return resp.ErrorCode })
	return c.result(resp.ErrorCode, resp.ProducerID, resp.ProducerEpoch)
}

func (c *txnClient) add(p kafka.Producer, partition int32, old, verify bool) string {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.Version, req.TransactionalID, req.ProducerID, req.ProducerEpoch = 3, c.id, p.ID, p.Epoch
	req.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{partition}}}
	if !old {
		req.Version = 5
		req.Transactions = []kmsg.AddPartitionsToTxnRequestTransaction{{TransactionalID: c.id, ProducerID: p.ID, ProducerEpoch: p.Epoch, VerifyOnly: verify,
			Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: "t", Partitions: []int32{partition}}}}}
	}
	code := func(resp *kmsg.AddPartitionsToTxnResponse) int16 {
		if old {
			return resp.Topics[0].Partitions[0].ErrorCode
		}
		return resp.Transactions[0].Topics[0].Partitions[0].ErrorCode
	}
	return c.result(code(retry(c.system, req, code)), -1, -1)
}

func (c *txnClient) end(version int16, p kafka.Producer, commit bool) string {
	req := kmsg.NewPtrEndTxnRequest()
	req.Version, req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = version, c.id, p.ID, p.Epoch, commit
	resp := retry(c.system, req, func(resp *kmsg.EndTxnResponse) int16 { return resp.ErrorCode })
	return c.result(resp.ErrorCode, resp.ProducerID, resp.ProducerEpoch)
}

// result describes a response and the state of the transaction. It first waits until a commit or an abort is complete.
func (c *txnClient) result(code int16, id int64, epoch int16) string {
	result := kafka.ErrorCode(code).Error()
	if id >= 0 {
		c.producers = append(c.producers, kafka.Producer{ID: id, Epoch: epoch})
		result += " " + c.received(id, epoch)
	}
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = []string{c.id}
	t := retry(c.system, req, func(resp *kmsg.DescribeTransactionsResponse) int16 {
		if strings.HasPrefix(resp.TransactionStates[0].State, "Prepare") {
			return kafka.ConcurrentTransactions.Code()
		}
		return 0
	}).TransactionStates[0]
	c.ongoing = t.State == "Ongoing"
	if t.ErrorCode != 0 {
		return result + ", " + kafka.ErrorCode(t.ErrorCode).Error()
	}
	return fmt.Sprintf("%s, %s %s started=%v %v", result, t.State, c.received(t.ProducerID, t.ProducerEpoch), t.StartTimestamp > 0, len(t.Topics))
}

// retry resends a request while the coordinator is not ready or is still completing the previous transaction.
func retry[R kmsg.Response](s *system, request kmsg.Request, code func(R) int16) (response R) {
	err := harness.AwaitEvery(context.Background(), 10*time.Millisecond, 3*responseTimeout, func() error {
		resp, err := s.call(request)
		if err != nil {
			return err
		}
		response = resp.(R)
		switch refusal := kafka.ErrorCode(code(response)); refusal {
		case kafka.ConcurrentTransactions, kafka.CoordinatorLoadInProgress, kafka.CoordinatorNotAvailable, kafka.NotCoordinator:
			return refusal
		}
		return nil
	})
	if err != nil {
		panic(fmt.Sprintf("%s did not handle %T: %v", s.name, request, err))
	}
	return response
}
