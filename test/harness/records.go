package harness

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Position identifies a record.
type Position struct {
	Topic     string
	Partition int32
	Offset    int64
}

// PositionOf returns the position of a record that has been acknowledged or fetched.
func PositionOf(r *kgo.Record) Position { return Position{r.Topic, r.Partition, r.Offset} }

// Client returns a Kafka client for the running nodes. The caller closes it.
func (c *Cluster) Client(options ...kgo.Opt) *kgo.Client {
	c.Helper()
	defaults := []kgo.Opt{kgo.AlwaysRetryEOF(), kgo.SeedBrokers(c.Addresses()...), kgo.MetadataMinAge(100 * time.Millisecond)}
	client, err := kgo.NewClient(slices.Concat(c.Login, defaults, options)...)
	c.Check(err)
	return client
}

var lastValue atomic.Int64

// Unique returns a number that no earlier call has returned, to tell records apart.
func Unique() int64 { return lastValue.Add(1) }

// Produce writes distinct records of at least the given size to a topic's partitions in turn, in uncompressed batches
// of at most 16 KiB, and remembers them. It ends the test unless all are acknowledged.
func (c *Cluster) Produce(topic string, count, size int) {
	c.Helper()
	c.Check(c.TryProduce(topic, count, size, Patience))
}

// TryProduce is like Produce, but returns the first error.
func (c *Cluster) TryProduce(topic string, count, size int, timeout time.Duration) error {
	c.Helper()
	client := c.Client(kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(int32(max(16<<10, size+1024))))
	defer client.Close()
	ctx, cancel := context.WithTimeout(c.Context(), timeout)
	defer cancel()
	defer context.AfterFunc(ctx, client.Close)() // an idempotent producer ignores the context of a record that it has sent
	records := make([]*kgo.Record, count)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Value: fmt.Appendf(nil, "%-*d", size, Unique())}
	}
	results := client.ProduceSync(ctx, records...)
	for _, result := range results {
		if r := result.Record; result.Err == nil {
			c.Acked[PositionOf(r)] = string(r.Value)
		}
	}
	return results.FirstErr()
}

// Lost reads a whole topic, and returns the acknowledged records that it does not hold at their offsets, in order.
func (c *Cluster) Lost(topic string) (lost []Position) {
	c.Helper()
	read := c.Read(topic)
	for at, value := range c.Acked {
		if at.Topic == topic && read[at] != value {
			lost = append(lost, at)
		}
	}
	slices.SortFunc(lost, func(a, b Position) int {
		if a.Partition != b.Partition {
			return int(a.Partition - b.Partition)
		}
		return int(a.Offset - b.Offset)
	})
	return lost
}

// Read returns all records of a topic.
func (c *Cluster) Read(topic string) map[Position]string {
	c.Helper()
	client := c.Client(kgo.ConsumeTopics(topic), kgo.KeepControlRecords(), kgo.FetchMaxWait(200*time.Millisecond))
	defer client.Close()
	ctx, cancel := context.WithTimeout(c.Context(), Patience)
	defer cancel()
	var starts, ends kadm.ListedOffsets
	c.Eventually("all partitions of "+topic+" have offsets", func() bool {
		var err1, err2 error
		starts, err1 = kadm.NewClient(client).ListStartOffsets(ctx, topic)
		ends, err2 = kadm.NewClient(client).ListEndOffsets(ctx, topic)
		return err1 == nil && err2 == nil && len(ends[topic]) > 0 && starts.Error() == nil && ends.Error() == nil
	})
	unread := map[int32]int64{}
	for partition, end := range ends[topic] {
		if end.Offset > starts[topic][partition].Offset {
			unread[partition] = end.Offset
		}
	}
	read := map[Position]string{}
	for len(unread) > 0 {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			c.Fatalf("cannot read %s up to the offsets %v: %v", topic, unread, fetches.Err())
		}
		for r := range fetches.RecordsAll() {
			read[PositionOf(r)] = string(r.Value)
			if r.Offset+1 >= unread[r.Partition] {
				delete(unread, r.Partition)
			}
		}
	}
	return read
}

// ExpectAll fails the test unless the topics hold every acknowledged record.
func (c *Cluster) ExpectAll(topics ...string) {
	c.Helper()
	for _, topic := range topics {
		if lost := c.Lost(topic); len(lost) > 0 {
			c.Errorf("%d acknowledged records of %s are lost, from %v to %v", len(lost), topic, lost[0], lost[len(lost)-1])
		}
	}
}
