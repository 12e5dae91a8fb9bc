package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/bench/cputime"
)

// javaTransactions measures ProducerPerformance with transactions, relative to the same load without them.
func (b builder) javaTransactions() workload {
	const size = 100
	n := b.recordsFor(size)
	return workload{name: "java-transactions", columns: append([]string{"of_plain"}, rates...),
		what: fmt.Sprintf("ProducerPerformance, %d records of %d bytes in transactions that are committed every 100 ms, %d partitions. of_plain is the throughput relative to the same load without transactions, which runs before it on the same broker.", n, size, suitePartitions),
		run: func(r *broker) (figures, error) {
			if err := createTopic(r.addr(), "suite", suitePartitions); err != nil {
				return nil, err
			}
			transactional := []string{"--transactional-id", "bench", "--transaction-duration-ms", "100"}
			for _, options := range [][]string{nil, transactional} {
				if _, err := b.perf(r, "suite", max(n/5, 1000), size, 1, options...); err != nil {
					return nil, err
				}
			}
			r.prewarm(float64(2*n*size) * 1.1)
			plain, err := b.perf(r, "suite", n, size, 1)
			if err != nil {
				return nil, err
			}
			f, err := b.perf(r, "suite", n, size, 1, transactional...)
			if err != nil {
				return nil, err
			}
			f["of_plain"] = f["records_per_s"] / plain["records_per_s"]
			return f, nil
		}}
}

// smallTransactions measures sequential single-record transactions.
func (b builder) smallTransactions() workload {
	n := b.scaled(5000)
	return workload{name: "small-transactions", columns: []string{"transactions_per_s", "p50_ms", "p99_ms", "cpu_us_per_transaction"},
		what: fmt.Sprintf("franz-go, %d sequential transactions, each with one 100-byte record. The latency is the "+
			"time from the start of a transaction until its commit returns.", n),
		run: func(r *broker) (figures, error) {
			if err := createTopic(r.addr(), "small", suitePartitions); err != nil {
				return nil, err
			}
			client, err := kgo.NewClient(kgo.SeedBrokers(r.addr()), kgo.TransactionalID("small"), kgo.DefaultProduceTopic("small"), kgo.ProducerLinger(0))
			if err != nil {
				return nil, err
			}
			defer client.Close()
			for range max(n/5, 500) {
				if err := transact(client); err != nil {
					return nil, err
				}
			}
			took := make([]time.Duration, n)
			cpu, began := cputime.Seconds(r.pid()), time.Now()
			for i := range took {
				start := time.Now()
				if err := transact(client); err != nil {
					return nil, err
				}
				took[i] = time.Since(start)
			}
			elapsed := time.Since(began).Seconds()
			slices.Sort(took)
			return figures{
				"transactions_per_s": float64(n) / elapsed, "cpu_us_per_transaction": (cputime.Seconds(r.pid()) - cpu) / float64(n) * 1e6,
				"p50_ms": milliseconds(took[n/2]), "p99_ms": milliseconds(took[n*99/100]),
			}, nil
		}}
}

func transact(client *kgo.Client) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	if err := client.ProduceSync(ctx, &kgo.Record{Value: make([]byte, 100)}).FirstErr(); err != nil {
		return err
	}
	return client.EndTransaction(ctx, kgo.TryCommit)
}
