package browse_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
)

// TestCursorsFindEachMatchOnce searches in pages of many sizes. In the topic "random", timestamps are unordered.
func TestCursorsFindEachMatchOnce(t *testing.T) {
	client, err := kgo.NewClient(kgo.SeedBrokers(gregortest.Start(t).Addr()), kgo.ProducerBatchMaxBytes(2000),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	brokers, random, start := admin.New(client, time.Minute), rand.New(rand.NewPCG(1, 2)), time.Now().Add(-time.Hour)
	for _, name := range []string{"ordered", "random"} {
		if _, err := brokers.CreateTopic(t.Context(), admin.NewTopic{Name: name, Partitions: 5, Replication: 1}); err != nil {
			t.Fatal(err)
		}
		var records []*kgo.Record
		var want []string
		for i := range 3000 {
			r := &kgo.Record{Topic: name, Partition: random.Int32N(random.Int32N(4) + 1), Key: fmt.Appendf(nil, "%04d", i),
				Timestamp: start.Add(time.Duration(i) * time.Millisecond)}
			if name == "random" {
				r.Timestamp = start.Add(time.Duration(random.IntN(3000)) * time.Millisecond)
			}
			if records = append(records, r); random.IntN(100) == 0 || i > 1000 && i < 1200 {
				r.Value, want = []byte("match"), append(want, string(r.Key))
			}
		}
		if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		for _, limit := range []int{3, 40, 1000} {
			for _, newestFirst := range []bool{false, true} {
				got := searchInPages(t, client, name, newestFirst, limit)
				if name == "random" {
					slices.Sort(got)
				} else if newestFirst {
					slices.Reverse(got)
				}
				if !slices.Equal(got, want) {
					t.Errorf("%s in pages of %d, newest first %v: got %v, want %v", name, limit, newestFirst, got, want)
				}
			}
		}
	}
}

func TestScanNoticesAnAbortWhileItReads(t *testing.T) {
	client, err := kgo.NewClient(kgo.SeedBrokers(gregortest.Start(t).Addr()), kgo.TransactionalID("tx"),
		kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, brokers := t.Context(), admin.New(client, time.Minute)
	_, err = brokers.CreateTopic(ctx, admin.NewTopic{Name: "t", Partitions: 1, Replication: 1})
	err = errors.Join(err, client.BeginTransaction(), client.ProduceSync(ctx, &kgo.Record{Topic: "t"}).FirstErr())
	topics, failed := brokers.Topics(ctx, "t")
	if err = errors.Join(err, failed); err != nil {
		t.Fatal(err)
	}
	source := browse.NewSource(client, topics[0], time.Minute)
	source.Fetched = func() error { // the first response ends before the open transaction
		source.Fetched = nil
		// Writing in a second transaction waits for the abort marker of the first transaction to be written.
		return errors.Join(client.EndTransaction(ctx, kgo.TryAbort), client.BeginTransaction(),
			client.ProduceSync(ctx, &kgo.Record{Topic: "t"}).FirstErr())
	}
	got := ""
	if err := source.Scan(ctx, 0, 0, 1, func(r *browse.Record) error {
		got = r.Transaction
		return nil
	}); err != nil || got != browse.Aborted {
		t.Errorf("got %q (%v), want an aborted record", got, err)
	}
}

func searchInPages(t *testing.T, client *kgo.Client, name string, newestFirst bool, limit int) (keys []string) {
	brokers := admin.New(client, time.Minute)
	topics, err := brokers.Topics(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	partitions, _ := browse.ChoosePartitions(topics[0], nil)
	filter, _ := browse.ParseFilter("match", nil)
	ranges, err := brokers.Ranges(t.Context(), partitions, admin.Position{}, nil, false)
	for scope := (browse.Scope{Ranges: ranges}); err == nil && scope.Length() > 0; {
		s := browse.NewSearch(browse.NewSource(client, topics[0], time.Minute), scope, filter, newestFirst, limit,
			func(r *browse.Record) (string, error) { return string(r.Key), nil })
		for end := len(keys) + limit; len(keys) < end && !s.Finished(); {
			if key, found, err := s.Next(t.Context()); err != nil {
				t.Fatal(err)
			} else if found {
				keys = append(keys, key)
			}
		}
		scope, err = browse.ParseCursor(s.Cursor(), topics[0])
	}
	if err != nil {
		t.Fatal(err)
	}
	return keys
}
