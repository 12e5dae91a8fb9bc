package txn

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// TestOutcomesAreAtomicUnderFaults runs producers, some with the same transactional id, while the coordinator moves,
// its log stalls and nodes are unreachable. All markers of a transaction must have the same outcome, and that must be
// the outcome reported to the client. Once the faults have stopped, no transaction may remain open.
func TestOutcomesAreAtomicUnderFaults(t *testing.T) {
	ended := 0
	for seed := range uint64(30) {
		c := newCluster(t, seed, nil)
		w := &workload{cluster: c, seed: seed, rand: rand.New(rand.NewPCG(seed, 7)), outcomes: map[kafka.Producer]bool{}, owners: map[kafka.Producer]*producer{}}
		c.restore("id-0", kafka.Producer{ID: 1, Epoch: maxEpoch - 10})
		for i := range 6 {
			p := &producer{workload: w, id: fmt.Sprint("id-", i%4), name: i}
			c.world.Schedule(0, p.init)
		}
		for range 80 {
			c.world.Run(time.Duration(w.rand.IntN(2000)) * time.Millisecond)
			w.injectFault()
		}
		w.stopping = true
		c.log.Held = false
		c.log.Commit()
		clear(c.unreachable)
		c.refuse = nil
		c.world.Run(3 * time.Minute)
		for i := range 4 {
			if got := c.service.Led()[0].Machine().ids[fmt.Sprint("id-", i)].state; got == ongoing || got.prepared() {
				t.Errorf("seed %d: id-%d is still in state %v", seed, i, got)
			}
		}
		w.check()
		ended += len(w.ended)
	}
	if ended < 1000 {
		t.Errorf("only %d transactions ended", ended)
	}
}

type workload struct {
	*cluster
	seed     uint64
	rand     *rand.Rand
	stopping bool
	owners   map[kafka.Producer]*producer // the producer that received each id and epoch
	ended    []endedTransaction           // transactions whose EndTxn response reached the client
	outcomes map[kafka.Producer]bool      // by the producer id and epoch in the markers: true for commit
}

type endedTransaction struct {
	marker     kafka.Producer
	commit     bool
	partitions []int32
}

// injectFault injects or heals a random fault.
func (w *workload) injectFault() {
	switch w.rand.IntN(5) {
	case 0:
		w.log.Depose()
		w.service.Elect(0, w.log.Epoch(), w.log)
	case 1:
		w.log.Held = !w.log.Held
		if !w.log.Held {
			w.log.Commit()
		}
	case 2:
		node := kafka.NodeID(w.rand.IntN(2))
		w.unreachable[node] = !w.unreachable[node]
	case 3:
		w.refuse = func(kafka.TopicPartition) kafka.ErrorCode {
			return []kafka.ErrorCode{kafka.None, kafka.NotLeaderOrFollower, kafka.NotEnoughReplicasAfterAppend}[w.rand.IntN(3)]
		}
	case 4:
		w.log.Refuse = kafka.KafkaStorageError
	}
}

// check compares the markers with the outcomes reported to the clients.
func (w *workload) check() {
	for _, m := range w.markers {
		var tp, outcome string
		var producer kafka.Producer
		if _, err := fmt.Sscanf(m, "%s %s %d/%d", &tp, &outcome, &producer.ID, &producer.Epoch); err != nil {
			w.t.Fatal(err)
		}
		if known, ok := w.outcomes[producer]; ok && known != (outcome == "commit") {
			w.t.Errorf("seed %d: the transaction of %v was both committed and aborted", w.seed, producer)
		}
		w.outcomes[producer] = outcome == "commit"
	}
	for _, e := range w.ended {
		for _, number := range e.partitions {
			marker := describeMarker(kafka.TopicPartition{Topic: "t", Partition: number}, e.commit, e.marker.ID, e.marker.Epoch)
			if !slices.Contains(w.markers, marker) {
				w.t.Errorf("seed %d: the marker %q is missing", w.seed, marker)
			}
		}
	}
}

// producer is a client that runs one transaction after another. After a retriable error, it resends the request. After
// any other error, it starts over with InitProducerId.
type producer struct {
	*workload
	id      string
	name    int
	current kafka.Producer
	added   []int32
}

// soon calls f after a random delay, unless the test is about to end.
func (p *producer) soon(f func()) {
	if !p.stopping {
		p.world.Schedule(time.Duration(p.rand.IntN(200))*time.Millisecond, f)
	}
}

// retry resends a request after a retriable error, and otherwise starts over.
func (p *producer) retry(code int16, request func()) {
	switch kafka.ErrorCode(code) {
	case kafka.ConcurrentTransactions, kafka.NotCoordinator, kafka.CoordinatorNotAvailable, kafka.CoordinatorLoadInProgress:
		p.soon(request)
	case kafka.ProducerFenced, kafka.InvalidProducerIDMapping, kafka.InvalidTxnState:
		p.soon(p.init)
	default:
		p.t.Fatalf("seed %d: producer %d received %v", p.seed, p.name, kafka.ErrorCode(code))
	}
}

func (p *producer) init() {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version, req.TransactionalID, req.TransactionTimeoutMillis = 5, &p.id, 20_000
	p.service.InitProducerID(req, func(resp *kmsg.InitProducerIDResponse, _ bool) {
		if resp.ErrorCode != 0 {
			p.retry(resp.ErrorCode, p.init)
			return
		}
		p.begin(kafka.Producer{ID: resp.ProducerID, Epoch: resp.ProducerEpoch})
	})
}

// begin starts the next transaction. No other client may have the same producer id and epoch.
func (p *producer) begin(current kafka.Producer) {
	if owner := p.owners[current]; owner != nil && owner != p {
		p.t.Errorf("seed %d: producers %d and %d have both received %v", p.seed, owner.name, p.name, current)
	}
	p.owners[current] = p
	p.current, p.added = current, nil
	p.soon(p.add)
}

func (p *producer) add() {
	number := p.rand.Int32N(4)
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.Version = 5
	t := kmsg.AddPartitionsToTxnRequestTransaction{TransactionalID: p.id, ProducerID: p.current.ID, ProducerEpoch: p.current.Epoch}
	t.Topics = []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: "t", Partitions: []int32{number}}}
	req.Transactions = append(req.Transactions, t)
	p.service.AddPartitionsToTxn(req, func(resp *kmsg.AddPartitionsToTxnResponse) {
		if code := resp.Transactions[0].Topics[0].Partitions[0].ErrorCode; code != 0 {
			p.retry(code, p.add)
			return
		}
		p.added = append(p.added, number)
		if p.rand.IntN(3) == 0 {
			p.soon(p.add)
			return
		}
		commit := p.rand.IntN(3) > 0
		p.soon(func() { p.end(commit) })
	})
}

func (p *producer) end(commit bool) {
	req := kmsg.NewPtrEndTxnRequest()
	req.Version, req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = 5, p.id, p.current.ID, p.current.Epoch, commit
	p.service.EndTxn(req, func(resp *kmsg.EndTxnResponse) {
		if resp.ErrorCode != 0 {
			p.retry(resp.ErrorCode, func() { p.end(commit) })
			return
		}
		p.ended = append(p.ended, endedTransaction{kafka.Producer{ID: p.current.ID, Epoch: p.current.Epoch + 1}, commit, p.added})
		p.begin(kafka.Producer{ID: resp.ProducerID, Epoch: resp.ProducerEpoch})
	})
}
