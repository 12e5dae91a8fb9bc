//go:build integration && links

package operations

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

func createLoadTopics(c *cluster) {
	c.Run("gregor topic create events -p 3 && gregor topic create transfers -p %d", transferPartitions)
	c.Run("gregor topic create table -p 2 -c cleanup.policy=compact -c segment.ms=2000 -c min.cleanable.dirty.ratio=0.01")
}

// load writes transfers, and to events and table with an idempotent producer for each codec. stop is like transfer's.
func load(c *cluster) (stop func() map[string]bool) {
	ctx, cancel := context.WithCancel(c.Context())
	var mu sync.Mutex
	var running sync.WaitGroup
	c.Cleanup(running.Wait)
	for _, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
		client := c.Client(kgo.ProducerBatchCompression(codec), kgo.UnknownTopicRetries(-1))
		context.AfterFunc(c.Context(), client.Close)
		running.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
				records := []*kgo.Record{{Topic: "table", Key: fmt.Append(nil, rand.N(200))}} // a tombstone
				for range 8 {
					value := fmt.Appendf(nil, "%060d", harness.Unique())
					records = append(records, &kgo.Record{Topic: "table", Key: fmt.Append(nil, rand.N(200)), Value: value},
						&kgo.Record{Topic: "events", Key: fmt.Append(nil, rand.N(200)), Value: value, Headers: []kgo.RecordHeader{{Key: "trace", Value: value}}})
				}
				for _, result := range client.ProduceSync(c.Context(), records...) {
					mu.Lock()
					if r := result.Record; result.Err == nil {
						c.Acked[harness.PositionOf(r)] = string(r.Value)
					} else if c.Context().Err() == nil {
						c.Errorf("produce to %s: %v", r.Topic, result.Err)
					}
					mu.Unlock()
				}
			}
		})
	}
	transfers := transfer(c, "teller")
	return func() map[string]bool {
		cancel()
		running.Wait()
		return transfers()
	}
}

// scan returns a topic's records and markers up to its current end, in the order of each partition.
func scan(c *cluster, topic string, isolation kgo.IsolationLevel) (records []*kgo.Record) {
	c.Helper()
	client := c.Client(kgo.ConsumeTopics(topic), kgo.KeepControlRecords(), kgo.FetchIsolationLevel(isolation), kgo.FetchMaxWait(200*time.Millisecond))
	defer client.Close()
	ctx, cancel := context.WithTimeout(c.Context(), harness.Patience)
	defer cancel()
	var unread map[int32]kadm.ListedOffset
	c.Eventually(topic+" has offsets", func() bool {
		ends, err := kadm.NewClient(client).ListEndOffsets(ctx, topic)
		unread = ends[topic]
		return err == nil && ends.Error() == nil
	})
	maps.DeleteFunc(unread, func(_ int32, end kadm.ListedOffset) bool { return end.Offset == 0 })
	for len(unread) > 0 {
		for r := range client.PollFetches(ctx).RecordsAll() {
			if records = append(records, r); r.Offset+1 >= unread[r.Partition].Offset {
				delete(unread, r.Partition)
			}
		}
		c.Check(ctx.Err())
	}
	return records
}

// committed returns the values that a read_committed consumer gets.
func committed(c *cluster, topic string) (values []string) {
	c.Helper()
	for _, r := range scan(c, topic, kgo.ReadCommitted()) {
		if !r.Attrs.IsControl() {
			values = append(values, string(r.Value))
		}
	}
	return values
}

// expectCopy compares all that a consumer sees. Of a compacted topic, it compares the offsets that both clusters hold,
// and each key's last record.
func expectCopy(c *cluster, source *cluster, topic string, compacted bool) {
	c.Helper()
	view := func(of *cluster) (all map[position]string, last map[string]int64) {
		all, last = map[position]string{}, map[string]int64{}
		for _, r := range scan(of, topic, kgo.ReadUncommitted()) {
			all[harness.PositionOf(r)] = fmt.Sprintf("%q %q %q %v", r.Key, r.Value, r.Headers, []any{r.Timestamp.UnixMilli(),
				r.Attrs.CompressionType(), r.Attrs.TimestampType(), r.Attrs.IsTransactional(), r.Attrs.IsControl(), r.ProducerID, r.ProducerEpoch})
			last[fmt.Sprint(r.Partition, r.Key)] = r.Offset
		}
		return all, last
	}
	want, wantLast := view(source)
	got, gotLast := view(c)
	for at, record := range want {
		if copied, ok := got[at]; copied != record && (ok || !compacted) {
			c.Fatalf("%v is %s on the source, and %s in the copy", at, record, copied)
		}
	}
	c.Logf("%s has %d records on the source, and %d in the copy", topic, len(want), len(got))
	if len(want) == 0 || !maps.Equal(gotLast, wantLast) || !compacted && len(got) != len(want) {
		c.Fatalf("%s is empty or differs", topic)
	}
}

// startApplications runs testdata/Applications.java without local state. consumed returns what its group has read.
func startApplications(c *cluster) (consumed func() []string, stop func()) {
	program, err := filepath.Abs("testdata/Applications.java")
	c.Check(err)
	n := newCluster(c.T).Add()
	n.LaunchCommand(java(newestJars, program, strings.Join(c.Addresses(), ",")))
	consumed = func() []string {
		if !n.Running() && n.Process.Err() != nil {
			c.Fatal("the applications have failed")
		}
		text, _ := os.ReadFile(n.Cluster.Home + "/consumed") // it is missing at first
		return strings.Fields(string(text))
	}
	return consumed, func() {
		n.Cluster.Run("touch stop")
		n.AwaitExit()
	}
}

func expectOnce(c *cluster, who string, got, events []string) {
	c.Helper()
	counts := map[string]int{}
	for _, event := range got {
		counts[event]++
	}
	for _, event := range events {
		if counts[event] != 1 {
			c.Fatalf("%s has the event %s %d times", who, event, counts[event])
		}
	}
	if c.Logf("%s has each of %d events once", who, len(events)); len(got) != len(events) {
		c.Fatalf("%s has %d events", who, len(got))
	}
}
