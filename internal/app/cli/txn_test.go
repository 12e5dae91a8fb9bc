package cli

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/test/harness"
)

func TestTransactionCommands(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	b := sh.start()
	sh.must("", "topic", "create", "orders")
	producer, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.TransactionalID("billing-1"), kgo.DefaultProduceTopic("orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	if err := producer.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := producer.ProduceSync(t.Context(), kgo.StringRecord("one")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if list := sh.must("", "txn", "list"); !strings.Contains(list, "billing-1  Ongoing") {
		t.Errorf("list: %s", list)
	}
	if one := sh.must("", "txn", "describe", "billing-1"); !strings.Contains(one, "state        Ongoing") || !strings.Contains(one, "orders          0") {
		t.Errorf("describe: %s", one)
	}
	if hanging := sh.must("", "txn", "hanging", "--quiet", "0s", "-o", "json"); hanging != "[]\n" {
		t.Errorf("a transaction with a coordinator counts as hanging: %s", hanging)
	}
	sh.must("two\nthree\n", "produce", "orders")
	committed := []string{"consume", "orders", "--offset", "2", "-e"}
	if r := sh.run("", committed...); r.status != 0 || r.stdout != "" || !strings.Contains(r.stderr, "offsets 2 to 2 of orders-0 are in or behind") {
		t.Errorf("before the transaction has ended: %s", r.text())
	}
	sh.must("", "txn", "abort", "billing-1")
	if got := sh.must("", committed...); got != "three\n" {
		t.Errorf("after the transaction: %q", got)
	}
	if err := producer.ProduceSync(t.Context(), kgo.StringRecord("two")).FirstErr(); err == nil {
		t.Error("the producer can still write after its transaction was aborted")
	}
	if r := sh.run("", "txn", "abort", "billing-2"); r.status != 1 || !strings.Contains(r.stderr, `did you mean "billing-1"?`) {
		t.Errorf("abort of an unknown id: %+v", r)
	}
}

// The test writes a batch for a transaction that no coordinator knows about, so the transaction hangs. Brokers that
// verify transactions reject such a batch, so the test turns verification off.
func TestHangingTransactionIsAborted(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	b := sh.start(gregortest.With("transaction.partition.verification.enable", "false"))
	sh.must("", "topic", "create", "orders")
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.Produce.Int16(), 9)
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.MaxVersions(versions))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	options := record.DefaultBatchOptions()
	options.Producer.ID, options.Producer.Epoch, options.Sequence, options.Transactional = 4711, 3, 0, true
	batch := record.NewBuilder(options)
	batch.Add(1, nil, []byte("lost"))
	request := kmsg.NewPtrProduceRequest()
	request.TransactionID, request.Acks, request.TimeoutMillis = kmsg.StringPtr("gone"), -1, 5000
	partition := kmsg.NewProduceRequestTopicPartition()
	partition.Records = batch.Build()
	request.Topics = []kmsg.ProduceRequestTopic{{Topic: "orders", Partitions: []kmsg.ProduceRequestTopicPartition{partition}}}
	response, err := client.Broker(0).Request(t.Context(), request)
	if err != nil || response.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode != 0 {
		t.Fatalf("%v: %+v", err, response)
	}
	var hanging []admin.HangingTransaction
	if err := json.Unmarshal([]byte(sh.run("", "txn", "hanging", "--abort", "-o", "json").stdout), &hanging); err != nil || len(hanging) != 1 || hanging[0].Producer != 4711 {
		t.Fatalf("%v: %+v", err, hanging)
	}
	if left := sh.must("", "txn", "hanging", "-o", "json"); left != "[]\n" {
		t.Errorf("still hanging: %s", left)
	}
}

func TestConsumePrintsCommittedRecordsByDefault(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	b := sh.start()
	sh.must("", "topic", "create", "t", "-p", "1")
	producer, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.TransactionalID("p"), kgo.DefaultProduceTopic("t"))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	for _, value := range []string{"kept", "undone", "undone", "kept"} {
		if err := producer.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := producer.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if err := producer.EndTransaction(t.Context(), value == "kept"); err != nil {
			t.Fatal(err)
		}
	}
	if got := sh.must("", "consume", "t", "-e"); got != "kept\nkept\n" {
		t.Errorf("by default: %q", got)
	}
	if got := sh.must("", "consume", "t", "-e", "--isolation=uncommitted"); got != "kept\nundone\nundone\nkept\n" {
		t.Errorf("uncommitted: %q", got)
	}

	if err := errors.Join(producer.BeginTransaction(), producer.ProduceSync(t.Context(), kgo.StringRecord("late")).FirstErr()); err != nil {
		t.Fatal(err)
	}
	live := sh.process("consume", "t", "--from-beginning")
	harness.Eventually(t, "the command says why it waits", func() bool { return strings.Contains(live.Log(), "behind an open transaction") })
	if err := producer.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, "the record is printed", func() bool { return strings.Contains(live.Log(), "late\n") })
}
