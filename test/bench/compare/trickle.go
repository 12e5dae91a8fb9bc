package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/bench/payload"
)

// trickle measures many partitions with little traffic each.
func (b builder) trickle() workload {
	topics := b.scaled(100)
	return workload{name: "trickle", columns: []string{"cores", "p50_ms", "p99_ms"},
		what: fmt.Sprintf("franz-go, one record per second to each of %d partitions. cores is the broker's CPU "+
			"time per second.", topics*100),
		prepare: func(c *cluster) error {
			_, err := c.createMany(topics)
			return err
		},
		run: func(c *cluster, d time.Duration) (figures, error) {
			client, err := kgo.NewClient(kgo.SeedBrokers(c.addr()), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
			if err != nil {
				return nil, err
			}
			defer client.Close()
			names := c.topics[c.kept-topics : c.kept]
			if _, err := sendTrickle(client, names, time.Second); err != nil { // the client meets each partition
				return nil, err
			}
			cpu, began := c.cpu(), time.Now()
			took, err := sendTrickle(client, names, 2*d)
			if err != nil {
				return nil, err
			}
			return figures{
				"cores":  (c.cpu() - cpu) / time.Since(began).Seconds(),
				"p50_ms": milliseconds(took[len(took)/2]), "p99_ms": milliseconds(took[len(took)*99/100]),
			}, nil
		}}
}

// sendTrickle sends one record per second to each of the topics' 100 partitions, and returns the sorted latencies.
func sendTrickle(client *kgo.Client, topics []string, d time.Duration) (took []time.Duration, failure error) {
	const interval = time.Second / 100
	ctx, cancel := context.WithTimeout(context.Background(), d+time.Minute)
	defer cancel()
	var mu sync.Mutex
	var pending sync.WaitGroup
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for next := range int(d/interval) * len(topics) {
		if next%len(topics) == 0 {
			<-tick.C
		}
		sent := time.Now()
		pending.Add(1)
		record := &kgo.Record{Topic: topics[next/100%len(topics)], Partition: int32(next % 100), Value: payload.Random(100)}
		client.Produce(ctx, record, func(_ *kgo.Record, err error) {
			defer pending.Done()
			mu.Lock()
			defer mu.Unlock()
			if took = append(took, time.Since(sent)); err != nil {
				failure = err
			}
		})
	}
	pending.Wait()
	slices.Sort(took)
	return took, failure
}
