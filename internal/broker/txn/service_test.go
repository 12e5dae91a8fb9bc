package txn

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/cluster/clock"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
)

var first = kafka.Producer{ID: 1000, Epoch: 0} // the first producer that a new cluster allocates

func TestTransactionIsCommitted(t *testing.T) {
	c := newCluster(t, 1, nil)
	expect(t, "init", c.initProducer("a", kafka.NoProducer), "1000/0")
	expect(t, "add", c.add("a", first, 0, 1, 2), kafka.None)
	expect(t, "state", c.describe("a"), "Ongoing 1000/0 [t-0 t-1 t-2]")
	expect(t, "end", c.end(5, "a", first, true), "1000/1")
	c.world.Run(time.Second)
	slices.Sort(c.markers)
	expect(t, "markers", fmt.Sprint(c.markers), "[t-0 commit 1000/1 t-1 commit 1000/1 t-2 commit 1000/1]")
	expect(t, "state", c.describe("a"), "CompleteCommit 1000/1 []")
	expect(t, "requests (one per node)", c.requests, 2)
	expect(t, "repeated end", c.end(5, "a", first, true), "1000/1")
}

func TestOlderClientKeepsItsEpoch(t *testing.T) {
	c := newCluster(t, 1, nil)
	c.initProducer("a", kafka.NoProducer)
	c.add("a", first, 3)
	expect(t, "end", c.end(4, "a", first, false), "-1/-1")
	expect(t, "state", c.describe("a"), "PrepareAbort 1000/0 [t-3]")
	expect(t, "next transaction", c.add("a", first, 3), kafka.None) // waits until the previous one is complete
	expect(t, "markers", fmt.Sprint(c.markers), "[t-3 abort 1000/0]")
}

func TestNewProducerFencesThePreviousOne(t *testing.T) {
	c := newCluster(t, 1, nil)
	c.initProducer("a", kafka.NoProducer)
	c.add("a", first, 1)
	expect(t, "init during a transaction", c.initProducer("a", kafka.NoProducer), "CONCURRENT_TRANSACTIONS")
	c.world.Run(time.Second)
	expect(t, "markers", fmt.Sprint(c.markers), "[t-1 abort 1000/1]")
	expect(t, "init again", c.initProducer("a", kafka.NoProducer), "1000/2")
	expect(t, "old producer", c.add("a", first, 1), kafka.ProducerFenced)
	expect(t, "old producer commits", c.end(5, "a", first, true), "PRODUCER_FENCED")
	expect(t, "old producer on an old protocol version", c.end(1, "a", first, true), "INVALID_PRODUCER_EPOCH")
	expect(t, "old producer asks for a new epoch", c.initProducer("a", first), "PRODUCER_FENCED")
}

func TestInvalidRequests(t *testing.T) {
	c := newCluster(t, 1, nil)
	for id, want := range map[string]string{"": "INVALID_REQUEST", strings.Repeat("x", maxIDBytes+1): "INVALID_REQUEST"} {
		expect(t, "init", c.initProducer(id, kafka.NoProducer), want)
	}
	expect(t, "id without epoch", c.initProducer("a", kafka.Producer{ID: 1, Epoch: -1}), "INVALID_REQUEST")
	for timeout, want := range map[int32]kafka.ErrorCode{0: kafka.InvalidTransactionTimeout, 900_001: kafka.InvalidTransactionTimeout, 900_000: kafka.None} {
		req := kmsg.NewPtrInitProducerIDRequest()
		req.TransactionalID, req.TransactionTimeoutMillis = kmsg.StringPtr("a"), timeout
		resp := await(c, func(reply func(*kmsg.InitProducerIDResponse)) {
			c.service.InitProducerID(req, func(resp *kmsg.InitProducerIDResponse, _ bool) { reply(resp) })
		})
		expect(t, fmt.Sprint("timeout ", timeout), kafka.ErrorCode(resp.ErrorCode), want)
	}
	expect(t, "end without id", c.end(5, "", first, true), "INVALID_REQUEST")
	expect(t, "add without id", c.add("", first, 0), kafka.InvalidRequest)
	expect(t, "add a missing partition without id", c.add("", first, 4), kafka.UnknownTopicOrPartition)
	expect(t, "unknown id", c.end(5, "b", first, true), "INVALID_PRODUCER_ID_MAPPING")
	expect(t, "add to an unknown id", c.add("b", first, 0), kafka.InvalidProducerIDMapping)
	expect(t, "describe an unknown id", c.describe("b"), "TRANSACTIONAL_ID_NOT_FOUND")
	expect(t, "describe without id", c.describe(""), "INVALID_REQUEST")
	expect(t, "existing partition in a request with a missing one", c.add("a", first, 0, 4), kafka.OperationNotAttempted)
	expect(t, "missing partition", c.add("a", first, 4, 0), kafka.UnknownTopicOrPartition)
}

func TestMarkersAreRetried(t *testing.T) {
	c := newCluster(t, 1, nil)
	c.initProducer("a", kafka.NoProducer)
	c.add("a", first, 0, 1, 2, 3)
	c.unreachable[1] = true
	code := kafka.NotLeaderOrFollower
	c.refuse = func(tp kafka.TopicPartition) kafka.ErrorCode {
		if tp.Partition == 2 {
			return code
		}
		return kafka.None
	}
	expect(t, "end", c.end(5, "a", first, true), "1000/1")
	c.world.Run(10 * time.Second)
	expect(t, "markers", fmt.Sprint(c.markers), "[t-0 commit 1000/1]")
	expect(t, "next transaction", c.add("a", kafka.Producer{ID: 1000, Epoch: 1}, 0), kafka.ConcurrentTransactions)
	for _, code = range []kafka.ErrorCode{kafka.NotEnoughReplicas, kafka.NotEnoughReplicasAfterAppend, kafka.RequestTimedOut, kafka.UnknownTopicOrPartition, kafka.KafkaStorageError} {
		c.world.Run(time.Second)
	}
	if c.requests > 320 {
		t.Errorf("sent %d requests in 15 seconds", c.requests)
	}
	expect(t, "state", c.describe("a"), "PrepareCommit 1000/1 [t-0 t-1 t-2 t-3]")
	c.unreachable[1] = false
	code = kafka.None
	c.world.Run(time.Second)
	expect(t, "state", c.describe("a"), "CompleteCommit 1000/1 []")
	expect(t, "markers", len(c.markers), 4)
}

// After a new coordinator has loaded its log, it sends the markers of all prepared transactions. If a request ends
// another transaction at the same moment, the coordinator must not send the marker of that transaction twice. With an
// older client, the second marker could end the client's next transaction, because both transactions have the same
// epoch.
func TestNewCoordinatorSendsMarkersOnce(t *testing.T) {
	for seed := range uint64(20) {
		c := newCluster(t, seed, nil)
		c.initProducer("a", kafka.NoProducer)
		c.add("a", first, 0)
		c.log.Depose()
		c.service.Elect(0, c.log.Epoch(), c.log)
		c.service.Partition("a").DecideLoaded(func(m *Machine, d *decision) { m.end(d, "a", first, true, version1, -1) })
		c.world.Run(time.Second)
		expect(t, fmt.Sprint("markers with seed ", seed), fmt.Sprint(c.markers), "[t-0 commit 1000/0]")
	}
}

// If the log has many uncommitted records, the coordinator delays further decisions. Requests can time out while they
// wait, but decisions triggered by timers must not be lost: nothing else aborts the transactions of clients that have
// failed.
func TestTransactionsTimeOutAfterStalledLog(t *testing.T) {
	c := newCluster(t, 1, nil)
	c.initProducer("a", kafka.NoProducer)
	c.add("a", first, 0)
	c.log.Held = true
	large := newTransaction(1).to(completeCommit, c.world.Now().UnixMilli())
	large.partitions = []kafka.TopicPartition{{Topic: strings.Repeat("x", 30_000)}}
	c.service.Partition("a").Decide(func(_ *Machine, d *decision) {
		for range 300 {
			d.Append(Record{"large", large})
			d.EndBatch()
		}
	}, func(code kafka.ErrorCode) { t.Error(code) })
	c.world.Run(30 * time.Second)
	c.log.Held = false
	c.log.Commit()
	c.world.Run(2 * time.Minute)
	expect(t, "state", c.describe("a"), "CompleteAbort 1000/1 []")
}

// A partition leader verifies many transactions in one request. If the coordinator cannot commit the log record for one
// of these transactions, the response must still arrive before the request times out. Otherwise, the leader would lose
// the results for all of the transactions.
func TestStalledLogDoesNotDelayVerification(t *testing.T) {
	c := newCluster(t, 1, nil)
	c.initProducer("a", kafka.NoProducer)
	c.log.Held = true
	began := c.world.Now()
	expect(t, "add", c.add("a", first, 0), kafka.CoordinatorNotAvailable)
	if took, limit := c.world.Now().Sub(began), peer.Timeout(peer.Transactions, kmsg.NewPtrAddPartitionsToTxnRequest()); took > limit-time.Second {
		t.Errorf("the response took %v, but the leader waits only %v", took, limit)
	}
}

func TestDeletedPartitionsNeedNoMarker(t *testing.T) {
	c := newCluster(t, 1, nil)
	c.initProducer("a", kafka.NoProducer)
	c.add("a", first, 0, 1)
	delete(c.topics, "t")
	c.end(5, "a", first, true)
	c.world.Run(time.Second)
	expect(t, "state", c.describe("a"), "CompleteCommit 1000/1 []")
	expect(t, "requests", c.requests, 0)
}

// A partition rejects a marker if it has seen a later producer epoch or coordinator epoch. If this node is still the
// coordinator, it gives up on that marker so that the transactional id is not blocked forever.
func TestRefusedMarkersDoNotBlockTransactionalID(t *testing.T) {
	for _, code := range []kafka.ErrorCode{kafka.InvalidProducerEpoch, kafka.TransactionCoordinatorFenced} {
		c := newCluster(t, 1, nil)
		c.initProducer("a", kafka.NoProducer)
		c.add("a", first, 0, 1)
		c.refuse = func(tp kafka.TopicPartition) kafka.ErrorCode {
			if tp.Partition == 0 {
				return code
			}
			return kafka.None
		}
		c.end(5, "a", first, true)
		c.world.Run(time.Second)
		expect(t, "state", c.describe("a"), "CompleteCommit 1000/1 []")
		expect(t, "markers", fmt.Sprint(c.markers), "[t-1 commit 1000/1]")
	}
}

func TestNewerCoordinatorSendsRefusedMarkers(t *testing.T) {
	c := newCluster(t, 1, nil)
	c.initProducer("a", kafka.NoProducer)
	c.add("a", first, 0)
	c.refuse = func(kafka.TopicPartition) kafka.ErrorCode {
		c.log.Depose() // another node has become the coordinator, and this one does not know it yet
		return kafka.TransactionCoordinatorFenced
	}
	c.end(5, "a", first, true)
	c.world.Run(time.Minute)
	expect(t, "requests", c.requests, 1)
	c.refuse = nil
	c.elect()
	c.world.Run(time.Second)
	expect(t, "markers", fmt.Sprint(c.markers), "[t-0 commit 1000/1]")
	expect(t, "state", c.describe("a"), "CompleteCommit 1000/1 []")
}

func TestMarkersWaitForTheCommit(t *testing.T) {
	c := newCluster(t, 1, nil)
	c.initProducer("a", kafka.NoProducer)
	c.add("a", first, 0)
	c.log.Held = true
	expect(t, "end", c.end(5, "a", first, true), "COORDINATOR_NOT_AVAILABLE")
	c.world.Run(time.Minute)
	expect(t, "requests", c.requests, 0)
	c.log.Held = false
	c.log.Commit()
	c.world.Run(time.Second)
	expect(t, "markers", fmt.Sprint(c.markers), "[t-0 commit 1000/1]")
	expect(t, "repeated end", c.end(5, "a", first, true), "1000/1")
}

func TestNewCoordinatorCompletesTransactions(t *testing.T) {
	c := newCluster(t, 1, nil)
	c.initProducer("a", kafka.NoProducer)
	c.add("a", first, 0, 1)
	c.unreachable[1] = true
	c.end(5, "a", first, false)
	c.world.Run(time.Second)
	c.service.Resign(0)
	c.unreachable[1] = false
	before := c.requests
	c.world.Run(time.Minute)
	if c.requests > before+1 { // one request may have been in flight
		t.Errorf("the old coordinator sent %d more requests", c.requests-before)
	}
	expect(t, "a node that is not the coordinator", c.initProducer("a", kafka.NoProducer), "NOT_COORDINATOR")
	c.log.Depose()
	c.elect()
	c.world.Run(time.Second)
	expect(t, "state", c.describe("a"), "CompleteAbort 1000/1 []")
	if !slices.Contains(c.markers, "t-1 abort 1000/1") {
		t.Errorf("markers: %v", c.markers)
	}
}

func TestUncommittedOutcomeMayBeLost(t *testing.T) {
	c := newCluster(t, 1, nil)
	c.initProducer("a", kafka.NoProducer)
	c.add("a", first, 0)
	c.log.Held = true
	c.end(5, "a", first, true)
	c.log.Depose()
	c.log.Held = false
	c.elect()
	expect(t, "state", c.describe("a"), "Ongoing 1000/0 [t-0]")
	expect(t, "the client aborts instead", c.end(5, "a", first, false), "1000/1")
	c.world.Run(time.Second)
	expect(t, "markers", fmt.Sprint(c.markers), "[t-0 abort 1000/1]")
}

func TestTransactionsTimeOut(t *testing.T) {
	c := newCluster(t, 1, nil)
	c.initProducer("a", kafka.NoProducer)
	c.initProducer("idle", kafka.NoProducer)
	c.add("a", first, 0)
	c.world.Run(50 * time.Second)
	c.add("a", first, 1) // the timeout starts when the first partition is added
	expect(t, "state", c.describe("a"), "Ongoing 1000/0 [t-0 t-1]")
	c.world.Run(21 * time.Second)
	expect(t, "state", c.describe("a"), "CompleteAbort 1000/1 []")
	expect(t, "state of an id without a transaction", c.describe("idle"), "Empty 1001/0 []")
	expect(t, "the client commits", c.end(5, "a", first, true), "INVALID_TXN_STATE")
	expect(t, "the client aborts", c.end(5, "a", first, false), "1000/1")
}

func TestCorrectedClockDoesNotChangeATimeout(t *testing.T) {
	for _, correction := range []time.Duration{720 * time.Hour, -720 * time.Hour} {
		majority := new(clock.Majority)
		c := newCluster(t, 1, func(config *Config) { config.Clock = majority })
		c.initProducer("a", kafka.NoProducer)
		c.add("a", first, 0)
		majority.Set(&clock.Estimate{At: c.world.Now(), Reached: correction, Stamp: correction})
		c.world.Run(50 * time.Second)
		expect(t, "state before the timeout", c.describe("a"), "Ongoing 1000/0 [t-0]")
		c.world.Run(21 * time.Second)
		expect(t, "state after it", c.describe("a"), "CompleteAbort 1000/1 []")
	}
}

func TestTransactionalIDsExpire(t *testing.T) {
	c := newCluster(t, 1, func(config *Config) { config.Expiration = 3 * time.Hour })
	for i := range 2*maxPerDecision + 1 {
		c.initProducer(fmt.Sprint("unused-", i), kafka.NoProducer)
	}
	c.world.Run(2*time.Hour + 30*time.Minute)
	c.initProducer("used", kafka.NoProducer)
	c.world.Run(2 * time.Hour)
	listed := await(c, func(reply func(*kmsg.ListTransactionsResponse)) {
		c.service.ListTransactions(kmsg.NewPtrListTransactionsRequest(), reply)
	})
	if len(listed.TransactionStates) != 1 || listed.TransactionStates[0].TransactionalID != "used" {
		t.Errorf("%d ids remain", len(listed.TransactionStates))
	}
	c.log.Depose()
	c.elect()
	expect(t, "after a reload", c.describe("unused-0"), "TRANSACTIONAL_ID_NOT_FOUND")
}

func TestLastEpochRollsOverToNewProducerID(t *testing.T) {
	c := newCluster(t, 1, nil)
	last := kafka.Producer{ID: 7, Epoch: maxEpoch}
	c.restore("a", last)
	c.add("a", last, 0)
	expect(t, "end with the last epoch", c.end(5, "a", last, true), "1000/0")
	c.world.Run(time.Second)
	expect(t, "markers", fmt.Sprint(c.markers), "[t-0 commit 7/32767]")
	expect(t, "repeated end", c.end(5, "a", last, true), "1000/0")
	expect(t, "next transaction", c.add("a", first, 0), kafka.None)
}

func TestTimeoutInLastEpochRollsOverToNewProducerID(t *testing.T) {
	c := newCluster(t, 1, nil)
	last := kafka.Producer{ID: 7, Epoch: maxEpoch}
	c.restore("a", last)
	c.add("a", last, 0)
	c.world.Run(71 * time.Second)
	expect(t, "state", c.describe("a"), "CompleteAbort 1000/0 []")
	expect(t, "the client aborts", c.end(5, "a", last, false), "1000/0")
}

func TestMemoryIsLimited(t *testing.T) {
	pool := memory.NewPool(100_000)
	c := newCluster(t, 1, func(config *Config) { config.Memory = pool })
	count := 0
	for c.initProducer(fmt.Sprint(count), kafka.NoProducer) != "POLICY_VIOLATION" {
		count++
	}
	if count < 100 || count > 250 {
		t.Errorf("the pool holds %d ids, want 100 to 250", count)
	}
	expect(t, "existing id", c.initProducer("0", kafka.NoProducer), "1000/1")
	expect(t, "transaction of an existing id", c.add("0", kafka.Producer{ID: 1000, Epoch: 1}, 0), kafka.None)
	c.service.Resign(0)
	c.world.Run(time.Second)
	expect(t, "memory in use afterwards", pool.Used(), 0)
}

func TestTransactionSizeIsLimited(t *testing.T) {
	c := newCluster(t, 1, nil)
	c.topics["t"] = 100_000
	c.initProducer("a", kafka.NoProducer)
	partitions := make([]int32, 100_000)
	for i := range partitions {
		partitions[i] = int32(i)
	}
	expect(t, "too many partitions", c.add("a", first, partitions...), kafka.UnknownServerError)
	expect(t, "many partitions", c.add("a", first, partitions[:15_000]...), kafka.None)
	c.end(5, "a", first, true)
	c.world.Run(time.Second)
	expect(t, "markers", len(c.markers), 15_000)
}

func TestListTransactions(t *testing.T) {
	c := newCluster(t, 1, nil)
	for _, id := range []string{"a1", "a2", "b1"} {
		c.initProducer(id, kafka.NoProducer)
	}
	c.add("a2", kafka.Producer{ID: 1001}, 0)
	c.world.Run(5 * time.Second)
	c.add("b1", kafka.Producer{ID: 1002}, 0)
	for want, change := range map[string]func(*kmsg.ListTransactionsRequest){
		"a1:Empty a2:Ongoing b1:Ongoing": func(*kmsg.ListTransactionsRequest) {},
		"a2:Ongoing b1:Ongoing":          func(r *kmsg.ListTransactionsRequest) { r.StateFilters = []string{"Ongoing", "Dead"} },
		"a1:Empty unknown [Idle]":        func(r *kmsg.ListTransactionsRequest) { r.StateFilters = []string{"Empty", "Idle"} },
		"unknown [Idle]":                 func(r *kmsg.ListTransactionsRequest) { r.StateFilters = []string{"Idle", "Idle"} },
		"a1:Empty b1:Ongoing":            func(r *kmsg.ListTransactionsRequest) { r.ProducerIDFilters = []int64{1000, 1002} },
		"a1:Empty a2:Ongoing":            func(r *kmsg.ListTransactionsRequest) { r.DurationFilterMillis = 4000 },
		"b1:Ongoing":                     func(r *kmsg.ListTransactionsRequest) { r.TransactionalIDPattern = kmsg.StringPtr("b.|a") },
		"INVALID_REGULAR_EXPRESSION":     func(r *kmsg.ListTransactionsRequest) { r.TransactionalIDPattern = kmsg.StringPtr("(") },
	} {
		req := kmsg.NewPtrListTransactionsRequest()
		change(req)
		resp := await(c, func(reply func(*kmsg.ListTransactionsResponse)) { c.service.ListTransactions(req, reply) })
		var got []string
		for _, one := range resp.TransactionStates {
			got = append(got, one.TransactionalID+":"+one.TransactionState)
		}
		if resp.UnknownStateFilters != nil {
			got = append(got, fmt.Sprint("unknown ", resp.UnknownStateFilters))
		}
		if resp.ErrorCode != 0 {
			got = append(got, kafka.ErrorCode(resp.ErrorCode).Error())
		}
		expect(t, "list", strings.Join(got, " "), want)
	}
}

// Matching all ids takes more steps than one round allows (pattern.RoundSteps), so the coordinator pauses between
// rounds. The response must still contain all ids.
func TestListTransactionsWithSlowPattern(t *testing.T) {
	const count = 50
	c := newCluster(t, 1, nil)
	for i := range count {
		c.initProducer(fmt.Sprint(strings.Repeat("x", 200), i), kafka.NoProducer)
	}
	c.initProducer("other", kafka.NoProducer)
	req := kmsg.NewPtrListTransactionsRequest()
	req.TransactionalIDPattern = kmsg.StringPtr("(x?){900}[0-9]+")
	resp := await(c, func(reply func(*kmsg.ListTransactionsResponse)) { c.service.ListTransactions(req, reply) })
	expect(t, "ids", len(resp.TransactionStates), count)
	req.TransactionalIDPattern = kmsg.StringPtr(strings.Repeat("(x?){900}", 10))
	resp = await(c, func(reply func(*kmsg.ListTransactionsResponse)) { c.service.ListTransactions(req, reply) })
	expect(t, "a pattern that is too large", kafka.ErrorCode(resp.ErrorCode), kafka.InvalidRegularExpression)
}
