package main

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/bench/payload"
)

const pacedProducers = 8

// paced is a load that sends records to random partitions on a fixed schedule. A latency begins when its record is due, so it
// includes the time for which a stall has held the producer up.
type paced struct {
	addr, topic   string
	partitions    int
	values        payload.Spec
	rate, seconds float64
}

// connect returns a producer that has written to each partition.
func (p paced) connect() (*kgo.Client, error) {
	const maxRequest = 1<<20 + 4096 // about the Java producer's
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(p.addr, ",")...), kgo.DefaultProduceTopic(p.topic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerLinger(5*time.Millisecond), kgo.BrokerMaxWriteBytes(maxRequest), kgo.ProduceRequestTimeout(30*time.Second))
	if err != nil {
		return nil, err
	}
	records := make([]*kgo.Record, p.partitions)
	for i := range records {
		records[i] = &kgo.Record{Partition: int32(i)}
	}
	if err := client.ProduceSync(context.Background(), records...).FirstErr(); err != nil {
		client.Close()
		return nil, err
	}
	return client, nil
}

func (p paced) run() (map[string]any, error) {
	var clients []*kgo.Client
	for range pacedProducers {
		client, err := p.connect()
		if err != nil {
			return nil, err
		}
		defer client.Close()
		clients = append(clients, client)
	}
	pool := payload.NewPool(p.values)
	began := time.Now()
	waits, err := p.send(clients, pool)
	if err != nil {
		return nil, err
	}
	n := len(waits)
	seconds := time.Since(began).Seconds()
	slices.Sort(waits)
	result := throughput(int64(n), p.values.Size, seconds)
	result["p50_ms"], result["p99_ms"], result["max_ms"] = waits[n/2], waits[n*99/100], waits[n-1]
	result["behind_s"] = max(seconds-p.seconds, 0)
	return result, nil
}

// send returns the latency of each record, in milliseconds.
func (p paced) send(clients []*kgo.Client, pool *payload.Pool) ([]float64, error) {
	ctx, fail := context.WithCancelCause(context.Background())
	defer fail(nil)
	random := rand.New(rand.NewPCG(1, 1))
	waits := make([]float64, max(int(p.rate*p.seconds), 1))
	var pending sync.WaitGroup
	began := time.Now()
	for i := 0; i < len(waits) && ctx.Err() == nil; i++ {
		due := began.Add(time.Duration(float64(i) / p.rate * float64(time.Second)))
		time.Sleep(time.Until(due))
		pending.Add(1)
		record := &kgo.Record{Partition: int32(random.IntN(p.partitions)), Value: pool.Next()}
		clients[i%len(clients)].Produce(ctx, record, func(_ *kgo.Record, err error) {
			defer pending.Done()
			waits[i] = 1000 * time.Since(due).Seconds()
			if err != nil {
				fail(err)
			}
		})
	}
	pending.Wait()
	return waits, context.Cause(ctx)
}
