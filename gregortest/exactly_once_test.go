package gregortest_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
)

// TestExactlyOnce copies records from one topic to another in transactions, with consumers that come and go and brokers
// that restart. Each record must be copied exactly once.
func TestExactlyOnce(t *testing.T) {
	t.Parallel()
	const records = 3000
	cluster := gregortest.StartCluster(t, 3, gregortest.With("num.partitions", "4"), gregortest.With("offsets.topic.num.partitions", "3"),
		gregortest.With("group.initial.rebalance.delay.ms", "0"),
		gregortest.With("transaction.state.log.num.partitions", "3"))
	source, err := kgo.NewClient(kgo.SeedBrokers(cluster.Seeds()...), kgo.AllowAutoTopicCreation(), kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer source.Close()
	var want []string
	for i := range records {
		want = append(want, fmt.Sprintf("%04d", i))
		source.Produce(t.Context(), &kgo.Record{Topic: "source", Key: []byte(want[i]), Value: []byte(want[i])}, nil)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := source.Flush(ctx); err != nil {
		t.Fatal(err)
	}
	copying, stop := context.WithCancel(ctx)
	var copiers sync.WaitGroup
	for i := range 3 {
		copiers.Go(func() {
			for copying.Err() == nil {
				session, end := context.WithTimeout(copying, time.Duration(1+10*i)*time.Second) // the first copier restarts often
				copyRecords(session, t, cluster, fmt.Sprint("copier-", i))
				end()
			}
		})
	}
	for _, b := range cluster.Brokers {
		time.Sleep(time.Second)
		b.Restart()
	}
	got := consumeCommitted(ctx, t, cluster, records)
	stop()
	copiers.Wait()
	if !slices.Equal(got, want) {
		t.Errorf("got %d records, want exactly the %d records from the source topic", len(got), len(want))
	}
}

// copyRecords copies records from topic "source" to topic "t" until ctx is done or a transaction fails.
func copyRecords(ctx context.Context, t *testing.T, cluster *gregortest.Cluster, id string) {
	session, err := kgo.NewGroupTransactSession(kgo.AlwaysRetryEOF(), kgo.SeedBrokers(cluster.Seeds()...), kgo.TransactionalID(id), kgo.AllowAutoTopicCreation(),
		kgo.ConsumerGroup("copiers"), kgo.ConsumeTopics("source"), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.HeartbeatInterval(100*time.Millisecond)) // keeps rebalances short
	if err != nil {
		t.Error(err)
		return
	}
	defer session.Close()
	for ctx.Err() == nil {
		fetches := session.PollRecords(ctx, 20)
		if err := session.Begin(); err != nil {
			t.Error(err)
			return
		}
		produced := kgo.AbortingFirstErrPromise(session.Client())
		fetches.EachRecord(func(r *kgo.Record) {
			session.Produce(t.Context(), &kgo.Record{Topic: "t", Key: r.Key, Value: r.Value}, produced.Promise())
		})
		if _, err := session.End(t.Context(), produced.Err() == nil); err != nil {
			t.Log(id, err) // the next session copies these records
			return
		}
		time.Sleep(20 * time.Millisecond) // so that the brokers restart before all records are copied
	}
}
