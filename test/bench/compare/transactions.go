package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/bench/payload"
)

// javaTransactions measures the Java producer with transactions, relative to the same load without them.
func (b builder) javaTransactions() workload {
	const size = 100
	transactional := withStateLikeOutput(withCPU(func(c *cluster, d time.Duration) (figures, error) {
		return b.java.run("transact", c.bootstrap(), c.output, 1, d.Seconds(), randomValues(size))
	}))
	return workload{name: "java-transactions", columns: append(slices.Clone(rates), "of_plain"), output: suite, java: true,
		title:   "The Java client commits 100-byte records every 100 ms",
		what:    fmt.Sprintf("The Java client produces records of %d bytes to %d partitions, in transactions that it commits every 100 ms. of_plain is the throughput relative to the same load without transactions, which runs before it each time.", size, suitePartitions),
		prepare: (*cluster).awaitTransactionState, fsyncsState: true, stores: true,
		run: func(c *cluster, d time.Duration) (figures, error) {
			if c.fsyncsOutput() { // without transactions, emptying the producer's queue would take longer than the run
				return transactional(c, d)
			}
			plain, err := b.java.run("produce", c.bootstrap(), c.output, 1, d.Seconds(), randomValues(size))
			if err != nil {
				return nil, err
			}
			f, err := transactional(c, d)
			if err != nil {
				return nil, err
			}
			f["of_plain"] = f["records_per_s"] / plain["records_per_s"]
			return f, nil
		}}
}

const transactionState = "__transaction_state"

// awaitTransactionState looks for a transaction coordinator, which makes Kafka create transactionState.
func (c *cluster) awaitTransactionState() error {
	return c.retry("find a transaction coordinator", time.Minute, func(ctx context.Context) error {
		return c.admin.FindTxnCoordinators(ctx, "any").Error()
	})
}

// withStateLikeOutput makes Kafka fsync transactionState during a load whose output it fsyncs. Otherwise, a commit would not be
// durable.
func withStateLikeOutput(run load) load {
	return func(c *cluster, d time.Duration) (figures, error) {
		if !c.fsyncsOutput() {
			return run(c, d)
		}
		if err := c.alterTopic(transactionState, kadm.AlterConfig{Name: flushMessages, Value: new("1")}); err != nil {
			return nil, err
		}
		f, err := run(c, d)
		if err != nil {
			return nil, err
		}
		return f, c.alterTopic(transactionState, kadm.AlterConfig{Name: flushMessages, Op: kadm.DeleteConfig})
	}
}

func (c *cluster) alterTopic(topic string, change kadm.AlterConfig) error {
	return c.retry("change "+change.Name+" of "+topic, time.Minute, func(ctx context.Context) error {
		responses, err := c.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{change}, topic)
		if err != nil {
			return err
		}
		_, err = responses.On(topic, func(r *kadm.AlterConfigsResponse) error { return r.Err })
		return err
	})
}

// smallTransactions measures sequential single-record transactions.
func (b builder) smallTransactions() workload {
	return workload{name: "small-transactions", columns: []string{"transactions_per_s", "p50_ms", "p99_ms", "cpu_us_per_transaction"}, output: suite,
		title: "One record in each transaction, one at a time",
		what: "franz-go, sequential transactions, each with one 100-byte record. The latency is the time from the start " +
			"of a transaction until its commit returns.",
		run: func(c *cluster, d time.Duration) (figures, error) {
			client, err := kgo.NewClient(kgo.SeedBrokers(c.addr()), kgo.TransactionalID(c.output), kgo.DefaultProduceTopic(c.output), kgo.ProducerLinger(0))
			if err != nil {
				return nil, err
			}
			defer client.Close()
			if err := transact(client); err != nil { // connects, and gets a producer id
				return nil, err
			}
			var took []time.Duration
			cpu, began := c.cpu(), time.Now()
			for time.Since(began) < d {
				start := time.Now()
				if err := transact(client); err != nil {
					return nil, err
				}
				took = append(took, time.Since(start))
			}
			elapsed, n := time.Since(began).Seconds(), len(took)
			slices.Sort(took)
			return figures{
				"transactions_per_s": float64(n) / elapsed, "cpu_us_per_transaction": (c.cpu() - cpu) / float64(n) * 1e6,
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
	if err := client.ProduceSync(ctx, &kgo.Record{Value: payload.Random(100)}).FirstErr(); err != nil {
		return err
	}
	return client.EndTransaction(ctx, kgo.TryCommit)
}
