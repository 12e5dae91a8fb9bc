package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

const (
	topic     = "load"
	producers = 3
	consumers = 2
	interval  = 2 * time.Millisecond // between a producer's records
)

// load is a set of clients that run while the cluster is being upgraded. They use franz-go's default settings.
type load struct {
	addresses []string
	admin     *kadm.Client
	stop      context.CancelFunc
	working   sync.WaitGroup // producers
	reading   sync.WaitGroup // consumers
	stopRead  context.CancelFunc
	changes   int
	sent      atomic.Int64
	consumed  atomic.Int64

	mu     sync.Mutex
	acked  map[string]int // the last acknowledged record number, by producer
	errors []error
}

func startLoad(ctx context.Context, nodes harness.Brokers) (*load, error) {
	addresses := nodes.Addresses()
	l := &load{addresses: addresses, acked: map[string]int{}}
	// With the default, the client would see the same cached metadata for five seconds.
	client, err := kgo.NewClient(kgo.AlwaysRetryEOF(), kgo.SeedBrokers(addresses...), kgo.MetadataMinAge(20*time.Millisecond))
	if err != nil {
		return nil, err
	}
	l.admin = kadm.NewClient(client)
	if _, err := l.admin.CreateTopic(ctx, 6, nodeCount, nil, topic); err != nil {
		return nil, err
	}
	if err := nodes.Settle(ctx); err != nil {
		return nil, err
	}
	var producing, consuming context.Context
	producing, l.stop = context.WithCancel(ctx)
	consuming, l.stopRead = context.WithCancel(ctx)
	for i := range producers {
		client, err := kgo.NewClient(kgo.SeedBrokers(addresses...), kgo.DefaultProduceTopic(topic))
		if err != nil {
			return nil, err
		}
		l.working.Go(func() { l.produce(producing, client, fmt.Sprint("producer-", i)) })
	}
	for range consumers {
		client, err := kgo.NewClient(kgo.SeedBrokers(addresses...), kgo.ConsumerGroup("readers"), kgo.ConsumeTopics(topic),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		if err != nil {
			return nil, err
		}
		l.reading.Go(func() { l.consume(consuming, client) })
	}
	return l, nil
}

func (l *load) fail(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.errors = append(l.errors, fmt.Errorf(format, args...))
}

func (l *load) progress() string {
	return fmt.Sprintf("%d records acknowledged, %d consumed", l.sent.Load(), l.consumed.Load())
}

// produce sends numbered records. Each partition must store them in the order they were sent.
func (l *load) produce(ctx context.Context, client *kgo.Client, name string) {
	defer client.Close()
	for number := 1; ctx.Err() == nil; number++ {
		record := &kgo.Record{Key: fmt.Appendf(nil, "%d", number%50), Value: fmt.Appendf(nil, "%s %d", name, number)}
		client.Produce(context.Background(), record, func(_ *kgo.Record, err error) {
			if err != nil {
				l.fail("%s: record %d: %w", name, number, err)
				return
			}
			l.sent.Add(1)
			l.mu.Lock()
			l.acked[name] = max(l.acked[name], number)
			l.mu.Unlock()
		})
		time.Sleep(interval)
	}
	if err := client.Flush(context.Background()); err != nil {
		l.fail("%s: %w", name, err)
	}
}

func (l *load) consume(ctx context.Context, client *kgo.Client) {
	defer client.Close()
	for ctx.Err() == nil {
		fetches := client.PollFetches(ctx)
		fetches.EachError(func(topic string, partition int32, err error) {
			if ctx.Err() == nil {
				l.fail("consumer: %s-%d: %w", topic, partition, err)
			}
		})
		l.consumed.Add(int64(fetches.NumRecords()))
	}
}

// changeTopics creates a topic, changes its configuration and adds partitions. Every second call also deletes the
// topic. This makes the cluster write several types of metadata records at each stage of the upgrade, while its nodes
// run different versions.
func (l *load) changeTopics(ctx context.Context) error {
	l.changes++
	name := fmt.Sprint("changed-", l.changes)
	if _, err := l.admin.CreateTopic(ctx, 2, nodeCount, nil, name); err != nil {
		return err
	}
	value := "3600000"
	if _, err := l.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: &value}}, name); err != nil {
		return err
	}
	grown, err := l.admin.UpdatePartitions(ctx, 4, name) // CreatePartitions would ask a node that may not know the topic yet
	if err == nil {
		err = grown.Error()
	}
	if err != nil {
		return err
	}
	if l.changes%2 == 0 {
		deleted, err := l.admin.DeleteTopics(ctx, name)
		return errors.Join(err, deleted.Error())
	}
	return nil
}

// finish stops the clients and compares the topic with what was acknowledged.
func (l *load) finish(ctx context.Context) error {
	l.stop()
	l.working.Wait()
	if err := l.verify(ctx); err != nil {
		return err
	}
	err := harness.Await(ctx, harness.NoTimeout, func() error {
		if l.consumed.Load() < l.sent.Load() {
			return fmt.Errorf("the group has consumed %d of %d records", l.consumed.Load(), l.sent.Load())
		}
		return nil
	})
	if err != nil {
		return err
	}
	l.stopRead()
	l.reading.Wait()
	l.admin.Close()
	l.mu.Lock()
	defer l.mu.Unlock()
	return errors.Join(l.errors...)
}

// verify reads the topic from the start. The topic must contain every record exactly once. Within a partition, each
// producer's records must be in order. verify adds violations to l.errors.
func (l *load) verify(ctx context.Context) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(l.addresses...), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return err
	}
	defer client.Close()
	ends, err := l.admin.ListEndOffsets(ctx, topic)
	if err != nil {
		return err
	}
	total := int64(0)
	ends.Each(func(o kadm.ListedOffset) { total += o.Offset })
	seen, last := map[string]int{}, map[string]int{}
	for read := int64(0); read < total; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		read += int64(fetches.NumRecords())
		fetches.EachRecord(func(r *kgo.Record) {
			producer, number, parseErr := sequenceOf(r.Value)
			key := fmt.Sprint(producer, r.Partition)
			switch {
			case parseErr != nil:
				l.fail("offset %d of partition %d: %w", r.Offset, r.Partition, parseErr)
			case number <= last[key]:
				l.fail("%s: record %d follows record %d in partition %d", producer, number, last[key], r.Partition)
			}
			last[key] = number
			seen[producer]++
		})
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, producer := range slices.Sorted(maps.Keys(l.acked)) {
		if seen[producer] != l.acked[producer] {
			l.errors = append(l.errors, fmt.Errorf("%s: %d records were acknowledged, but the topic has %d", producer, l.acked[producer], seen[producer]))
		}
	}
	return nil
}
