package txn

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// describeChange returns the next state and the error of a change, such as "Empty 7/1 last=0". The parts after the
// producer only appear if they are set.
func describeChange(next *transaction, code kafka.ErrorCode) string {
	var parts []string
	if next != nil {
		parts = append(parts, next.state.String(), fmt.Sprintf("%d/%d", next.producer.ID, next.producer.Epoch))
		if next.nextID != -1 {
			parts = append(parts, fmt.Sprint("next=", next.nextID))
		}
		if next.lastEpoch != -1 {
			parts = append(parts, fmt.Sprint("last=", next.lastEpoch))
		}
	}
	if code != kafka.None || next == nil {
		parts = append(parts, code.Error())
	}
	return strings.Join(parts, " ")
}

// in returns a transactional id in the given state, with its current and last epoch. Its producer id is 7, and its
// previous producer id is 6. In the tests, the next new producer id is 8.
func in(state state, epoch, last int16) *transaction {
	t := &transaction{state: state, producer: kafka.Producer{ID: 7, Epoch: epoch}, previousID: 6, nextID: -1, lastEpoch: last, timeout: 1000}
	if state == ongoing || state.prepared() {
		t.partitions, t.started = []kafka.TopicPartition{{Topic: "t"}}, 1
	}
	return t
}

func TestInitProducer(t *testing.T) {
	none := kafka.NoProducer
	for _, c := range []struct {
		name string
		from *transaction
		has  kafka.Producer
		want string
	}{
		{"new id", newTransaction(8), none, "Empty 8/0"},
		{"new id, but the client already has a producer", newTransaction(8), kafka.Producer{ID: 3, Epoch: 4}, "Empty 8/0"},
		{"next epoch", in(empty, 3, -1), none, "Empty 7/4"},
		{"after a commit", in(completeCommit, 3, 2), none, "Empty 7/4"},
		{"after an abort", in(completeAbort, 3, 2), none, "Empty 7/4"},
		{"the same producer", in(completeAbort, 3, -1), kafka.Producer{ID: 7, Epoch: 3}, "Empty 7/4 last=3"},
		{"the same producer retries its request", in(empty, 4, 3), kafka.Producer{ID: 7, Epoch: 3}, "Empty 7/4 last=3"},
		{"an older epoch", in(empty, 4, 3), kafka.Producer{ID: 7, Epoch: 2}, "PRODUCER_FENCED"},
		{"an older epoch, and the last one is unknown", in(empty, 4, -1), kafka.Producer{ID: 7, Epoch: 3}, "PRODUCER_FENCED"},
		{"a newer epoch", in(empty, 4, 3), kafka.Producer{ID: 7, Epoch: 5}, "PRODUCER_FENCED"},
		{"another producer", in(empty, 4, 3), kafka.Producer{ID: 9, Epoch: 4}, "PRODUCER_FENCED"},
		{"the previous producer", in(empty, 4, 3), kafka.Producer{ID: 6, Epoch: 3}, "PRODUCER_FENCED"},
		{"last epoch", in(empty, maxEpoch-1, -1), none, "Empty 7/32766"},
		{"exhausted epoch", in(empty, maxEpoch, -1), none, "Empty 8/0"},
		{"exhausted epoch of the same producer", in(empty, maxEpoch, -1), kafka.Producer{ID: 7, Epoch: maxEpoch}, "Empty 8/0 last=32766"},
		{"exhausted epoch of an older producer", in(empty, maxEpoch, 5), kafka.Producer{ID: 7, Epoch: 4}, "PRODUCER_FENCED"},
		{"repeated request with an exhausted epoch", in(empty, 0, maxEpoch), kafka.Producer{ID: 6, Epoch: maxEpoch}, "Empty 7/0 last=32766"},
		{"during a transaction", in(ongoing, 3, -1), none, "PrepareAbort 7/4 last=3 CONCURRENT_TRANSACTIONS"},
		{"during a transaction of the same producer", in(ongoing, 3, -1), kafka.Producer{ID: 7, Epoch: 3}, "PrepareAbort 7/4 last=3 CONCURRENT_TRANSACTIONS"},
		{"during a transaction of another producer", in(ongoing, 3, -1), kafka.Producer{ID: 9, Epoch: 3}, "PRODUCER_FENCED"},
		{"an older epoch during a transaction", in(ongoing, 3, 2), kafka.Producer{ID: 7, Epoch: 1}, "PRODUCER_FENCED"},
		{"during a transaction with an exhausted epoch", in(ongoing, maxEpoch, -1), none, "PrepareAbort 7/32767 next=8 last=32766 CONCURRENT_TRANSACTIONS"},
		{"while a transaction is being committed", in(prepareCommit, 3, -1), none, "CONCURRENT_TRANSACTIONS"},
		{"while a transaction is being aborted", in(prepareAbort, 3, -1), kafka.Producer{ID: 9, Epoch: 9}, "CONCURRENT_TRANSACTIONS"},
	} {
		if got := describeChange(c.from.initProducer(c.has, 8, 2000, 50)); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
	next, _ := in(completeCommit, 3, -1).initProducer(none, 8, 2000, 50)
	if next.timeout != 2000 || next.updated != 50 || next.started != -1 || next.partitions != nil {
		t.Errorf("got %+v", next)
	}
}

func TestInitProducerCanBeRepeated(t *testing.T) {
	has := kafka.Producer{ID: 7, Epoch: maxEpoch}
	state, _ := in(empty, maxEpoch, -1).initProducer(has, 8, 1000, 50)
	for range 3 {
		next, code := state.initProducer(has, 9, 1000, 50)
		if got := describeChange(next, code); got != "Empty 8/0 last=32766" {
			t.Fatalf("got %s", got)
		}
		state = next
	}
}

func TestAddPartitions(t *testing.T) {
	one, two := kafka.TopicPartition{Topic: "t"}, kafka.TopicPartition{Topic: "s", Partition: 2}
	current := kafka.Producer{ID: 7, Epoch: 3}
	for _, c := range []struct {
		from     *transaction
		producer kafka.Producer
		add      []kafka.TopicPartition
		want     string
	}{
		{in(empty, 3, -1), current, []kafka.TopicPartition{one, two, one}, "Ongoing 7/3 [s-2 t-0] started=50"},
		{in(completeCommit, 3, 2), current, []kafka.TopicPartition{one}, "Ongoing 7/3 last=2 [t-0] started=50"},
		{in(completeAbort, 3, -1), current, []kafka.TopicPartition{one}, "Ongoing 7/3 [t-0] started=50"},
		{in(ongoing, 3, -1), current, []kafka.TopicPartition{two}, "Ongoing 7/3 [s-2 t-0] started=1"},
		// A retried request writes the same state again, which fails if another node has become the coordinator.
		{in(ongoing, 3, -1), current, []kafka.TopicPartition{one}, "Ongoing 7/3 [t-0] started=1"},
		{in(ongoing, 3, -1), kafka.Producer{ID: 7, Epoch: 2}, []kafka.TopicPartition{one}, "PRODUCER_FENCED"},
		{in(ongoing, 3, -1), kafka.Producer{ID: 6, Epoch: 3}, []kafka.TopicPartition{one}, "INVALID_PRODUCER_ID_MAPPING"},
		{in(prepareCommit, 3, -1), current, []kafka.TopicPartition{one}, "CONCURRENT_TRANSACTIONS"},
		// The producer already uses its next producer id, although the previous transaction is not complete yet.
		{in(prepareAbort, 3, -1), kafka.Producer{ID: 8, Epoch: 0}, []kafka.TopicPartition{one}, "CONCURRENT_TRANSACTIONS"},
	} {
		next, code := c.from.add(c.producer, c.add, version2, 50)
		got := describeChange(next, code)
		if next != nil {
			got += fmt.Sprintf(" %v started=%d", next.partitions, next.started)
		}
		if got != c.want {
			t.Errorf("%v: got %s, want %s", c.from.state, got, c.want)
		}
	}
}

func TestVerifyPartition(t *testing.T) {
	inside, outside, current := kafka.TopicPartition{Topic: "t"}, kafka.TopicPartition{Topic: "t", Partition: 1}, kafka.Producer{ID: 7, Epoch: 3}
	for _, c := range []struct {
		state    state
		producer kafka.Producer
		tp       kafka.TopicPartition
		want     kafka.ErrorCode
	}{
		{ongoing, current, inside, kafka.None},
		{ongoing, current, outside, kafka.TransactionAbortable},
		{empty, current, inside, kafka.TransactionAbortable},
		{prepareCommit, current, inside, kafka.ConcurrentTransactions},
		{prepareCommit, kafka.Producer{ID: 7, Epoch: 2}, inside, kafka.ProducerFenced},
		{ongoing, kafka.Producer{ID: 6, Epoch: 3}, inside, kafka.InvalidProducerIDMapping},
	} {
		if got := in(c.state, 3, -1).verify(c.producer, c.tp); got != c.want {
			t.Errorf("%v %v %v: got %v, want %v", c.state, c.producer, c.tp, got, c.want)
		}
	}
}

func TestEndTransactionWithoutNewEpoch(t *testing.T) {
	for state, want := range map[state][2]string{ // the results of a commit and of an abort
		empty:          {"INVALID_TXN_STATE", "INVALID_TXN_STATE"},
		ongoing:        {"PrepareCommit 7/3", "PrepareAbort 7/3"},
		prepareCommit:  {"CONCURRENT_TRANSACTIONS", "CONCURRENT_TRANSACTIONS"},
		prepareAbort:   {"CONCURRENT_TRANSACTIONS", "CONCURRENT_TRANSACTIONS"},
		completeCommit: {"CompleteCommit 7/3", "INVALID_TXN_STATE"},
		completeAbort:  {"INVALID_TXN_STATE", "CompleteAbort 7/3"},
	} {
		for i, commit := range []bool{true, false} {
			if got := describeChange(in(state, 3, -1).end(kafka.Producer{ID: 7, Epoch: 3}, commit, 50)); got != want[i] {
				t.Errorf("%v, commit %v: got %s, want %s", state, commit, got, want[i])
			}
		}
	}
	if _, code := in(ongoing, 3, -1).end(kafka.Producer{ID: 7, Epoch: 2}, true, 50); code != kafka.ProducerFenced {
		t.Errorf("an old epoch: %v", code)
	}
	if _, code := in(prepareCommit, 3, -1).end(kafka.Producer{ID: 7, Epoch: 2}, true, 50); code != kafka.ProducerFenced {
		t.Errorf("an old epoch: %v", code)
	}
	if _, code := in(ongoing, 3, -1).end(kafka.Producer{ID: 6, Epoch: 3}, true, 50); code != kafka.InvalidProducerIDMapping {
		t.Errorf("an old producer id: %v", code)
	}
}

func TestEndTransactionWithNewEpoch(t *testing.T) {
	const (
		fenced, invalid, concurrent = "PRODUCER_FENCED", "INVALID_TXN_STATE", "CONCURRENT_TRANSACTIONS"
		abort                       = "PrepareAbort 7/4 last=3"
	)
	for state, want := range map[state][4]string{ // commit, abort in the current epoch; then in the previous one
		empty:          {invalid, abort, fenced, fenced},
		ongoing:        {"PrepareCommit 7/4 last=3", abort, fenced, fenced},
		prepareCommit:  {concurrent, concurrent, concurrent, concurrent},
		prepareAbort:   {concurrent, concurrent, concurrent, concurrent},
		completeCommit: {invalid, abort, "NONE", invalid},
		completeAbort:  {invalid, abort, invalid, "NONE"},
	} {
		for i := range 4 {
			producer := kafka.Producer{ID: 7, Epoch: 3 - int16(i/2)}
			if got := describeChange(in(state, 3, -1).endAndBump(producer, i%2 == 0, 8, 50)); got != want[i] {
				t.Errorf("%v, producer %v, commit %v: got %s, want %s", state, producer, i%2 == 0, got, want[i])
			}
		}
	}
	for _, c := range []struct {
		from     *transaction
		producer kafka.Producer
		want     string
	}{
		{in(ongoing, 3, -1), kafka.Producer{ID: 9, Epoch: 3}, "INVALID_PRODUCER_ID_MAPPING"},
		{in(ongoing, 3, -1), kafka.Producer{ID: 7, Epoch: 4}, fenced},
		{in(ongoing, maxEpoch-1, -1), kafka.Producer{ID: 7, Epoch: maxEpoch - 1}, "PrepareCommit 7/32766 last=32765"},
		{in(ongoing, maxEpoch, -1), kafka.Producer{ID: 7, Epoch: maxEpoch}, "PrepareCommit 7/32767 next=8 last=32766"},
		{in(completeCommit, 0, maxEpoch), kafka.Producer{ID: 6, Epoch: maxEpoch}, "NONE"}, // a retry after the producer id has changed
		{in(completeAbort, 0, maxEpoch), kafka.Producer{ID: 6, Epoch: maxEpoch}, invalid},
		{in(empty, 0, maxEpoch), kafka.Producer{ID: 6, Epoch: maxEpoch}, fenced},
		{in(completeCommit, 0, maxEpoch), kafka.Producer{ID: 6, Epoch: 5}, "INVALID_PRODUCER_ID_MAPPING"},
	} {
		if got := describeChange(c.from.endAndBump(c.producer, true, 8, 50)); got != c.want {
			t.Errorf("%v %v: got %s, want %s", c.from.state, c.producer, got, c.want)
		}
	}
}

func TestCompleteAppliesNewProducerID(t *testing.T) {
	prepared, _ := in(ongoing, maxEpoch, -1).endAndBump(kafka.Producer{ID: 7, Epoch: maxEpoch}, true, 8, 50)
	if got, want := prepared.nextProducer(), (kafka.Producer{ID: 8, Epoch: 0}); got != want {
		t.Errorf("the client gets %v, want %v", got, want)
	}
	done := prepared.complete(60)
	if got := describeChange(done, kafka.None); got != "CompleteCommit 8/0 last=32766" || done.previousID != 7 || done.partitions != nil {
		t.Errorf("got %s, %+v", got, done)
	}
	if got := describeChange(done.endAndBump(kafka.Producer{ID: 7, Epoch: maxEpoch}, true, 9, 70)); got != "NONE" {
		t.Errorf("repeated request: %s", got)
	}
	if got := describeChange(in(prepareAbort, 3, 2).complete(60), kafka.None); got != "CompleteAbort 7/3 last=2" {
		t.Errorf("got %s", got)
	}
}

// A client must never be given epoch 32767.
func TestFenceInLastEpochRollsOverToNewProducerID(t *testing.T) {
	has := kafka.Producer{ID: 7, Epoch: maxEpoch}
	fenced := in(ongoing, maxEpoch, -1).fence(8, 50).complete(60)
	if got := describeChange(fenced.initProducer(has, 9, 1000, 70)); got != "Empty 8/0 last=32766" {
		t.Errorf("init: %s", got)
	}
	if got := describeChange(fenced.endAndBump(has, false, 9, 70)); got != "NONE" || fenced.producer != (kafka.Producer{ID: 8}) {
		t.Errorf("abort: %s, %v", got, fenced.producer)
	}
}
