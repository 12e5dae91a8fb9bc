package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/gregorhq/gregor/test/harness"
)

const (
	startTimeout = 3 * time.Minute
	// connecting is how many producers connect at once. Kafka's listen queue has 50 places.
	connecting = 25
)

// fleet is the clients of a run.
type fleet struct {
	options
	partitions int
	senders    []*kgo.Client
	others     []*kgo.Client
	phase      atomic.Pointer[phase] // nil before the first
}

// start returns when each producer has written to each leader, and each group has all its members.
func (f *fleet) start() error {
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	client, err := f.newClient()
	if err != nil {
		return err
	}
	f.others = append(f.others, client)
	admin := kadm.NewClient(client)
	topics, err := admin.ListTopics(ctx, f.topic)
	if err == nil {
		err = topics.Error()
	}
	if err != nil {
		return fmt.Errorf("describe topic %s: %w", f.topic, err)
	}
	f.partitions = len(topics[f.topic].Partitions)
	groups, err := f.startConsumers()
	if err != nil {
		return err
	}
	if err := f.startProducers(ctx, topics[f.topic]); err != nil {
		return err
	}
	return harness.Await(ctx, startTimeout, func() error { return f.checkGroups(ctx, admin, groups) })
}

func (f *fleet) newClient(more ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(more, kgo.SeedBrokers(f.brokers...), kgo.DisableClientMetrics())...)
}

func (f *fleet) startConsumers() (groups []string, _ error) {
	prefix := "fleet-" + rand.Text()[:8] + "-"
	for number := range f.groups {
		group := prefix + strconv.Itoa(number)
		groups = append(groups, group)
		for range f.members {
			client, err := f.newClient(kgo.ConsumeTopics(f.topic), kgo.ConsumerGroup(group),
				kgo.Balancers(kgo.RangeBalancer()), kgo.FetchMaxWait(500*time.Millisecond))
			if err != nil {
				return nil, err
			}
			f.others = append(f.others, client)
			go f.consume(client)
		}
	}
	return groups, nil
}

func (f *fleet) consume(client *kgo.Client) {
	for {
		fetches := client.PollFetches(context.Background())
		if fetches.IsClientClosed() {
			return
		}
		if p := f.phase.Load(); p != nil {
			fetches.EachRecord(p.received)
		}
	}
}

func (f *fleet) checkGroups(ctx context.Context, admin *kadm.Client, groups []string) error {
	described, err := admin.DescribeGroups(ctx, groups...)
	if err != nil {
		return err
	}
	for _, name := range groups {
		if g := described[name]; g.State != "Stable" || len(g.Members) < f.members {
			return fmt.Errorf("group %s is in state %q, with %d of %d members", name, g.State, len(g.Members), f.members)
		}
	}
	return nil
}

func (f *fleet) startProducers(ctx context.Context, topic kadm.TopicDetail) error {
	ledBy := map[int32]int32{}
	for _, p := range topic.Partitions {
		ledBy[p.Leader] = p.Partition
	}
	var started errgroup.Group
	started.SetLimit(connecting)
	for range f.producers {
		client, err := f.newClient(kgo.DefaultProduceTopic(f.topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
			kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(time.Millisecond))
		if err != nil {
			return err
		}
		f.senders = append(f.senders, client)
		var first []*kgo.Record
		for _, partition := range ledBy {
			first = append(first, &kgo.Record{Partition: partition})
		}
		started.Go(func() error { return client.ProduceSync(ctx, first...).FirstErr() })
	}
	return started.Wait()
}

// close makes the consumers leave their groups, so that the brokers have no work left.
func (f *fleet) close() {
	var closed errgroup.Group
	for _, client := range append(f.others, f.senders...) {
		closed.Go(func() error {
			client.Close()
			return nil
		})
	}
	_ = closed.Wait()
}
