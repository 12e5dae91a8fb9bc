package gregortest_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
)

// TestTransactions commits and aborts transactions that write to several partitions, while the brokers restart one at a
// time. A read_committed consumer must see exactly the committed records.
func TestTransactions(t *testing.T) {
	t.Parallel()
	const perTransaction = 5
	cluster := gregortest.StartCluster(t, 3, gregortest.With("num.partitions", "4"),
		gregortest.With("transaction.state.log.num.partitions", "3"))
	producer, err := kgo.NewClient(kgo.AlwaysRetryEOF(), kgo.SeedBrokers(cluster.Seeds()...), kgo.AllowAutoTopicCreation(), kgo.TransactionalID("orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	ctx := testContext(t)
	var committed []string
	for i := range 30 {
		if i%10 == 5 {
			cluster.Brokers[i/10].Restart()
		}
		if err := producer.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		var values []string
		for n := range perTransaction {
			values = append(values, fmt.Sprintf("%02d-%d", i, n))
			producer.Produce(ctx, &kgo.Record{Topic: "t", Key: []byte(values[n]), Value: []byte(values[n])}, nil)
		}
		err := producer.Flush(ctx)
		commit := i%3 > 0 && err == nil
		if err := producer.EndTransaction(ctx, kgo.TransactionEndTry(commit)); err != nil {
			t.Fatalf("transaction %d: %v", i, err)
		}
		if commit {
			committed = append(committed, values...)
		}
	}
	if got := consumeCommitted(ctx, t, cluster, len(committed)); !slices.Equal(got, committed) {
		t.Errorf("got %d records, want exactly the %d committed ones", len(got), len(committed))
	}
}

// consumeCommitted consumes topic "t" until it has at least n committed records. It returns their values, sorted.
func consumeCommitted(ctx context.Context, t *testing.T, cluster *gregortest.Cluster, n int) (values []string) {
	consumer, err := kgo.NewClient(kgo.AlwaysRetryEOF(), kgo.SeedBrokers(cluster.Seeds()...), kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	defer consumer.Close()
	for len(values) < n {
		fetches := consumer.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("got %d of %d records: %s", len(values), n, strings.Join(values, " "))
		}
		fetches.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	slices.Sort(values)
	return values
}
