//go:build integration && linux

package sql

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const accounts = 10_000

var firstPayment = time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC)

type payment struct {
	id, account, merchant, cents int
	status                       string
	at                           time.Time
}

func countryOf(account int) string { return []string{"DE", "FR", "IN", "JP", "US"}[account%5] }

// producer writes backlogs, each in a transaction.
type producer struct {
	*bench
	client *kgo.Client
}

func (b *bench) newProducer(topic string) *producer {
	client := b.node.Cluster.Client(kgo.DefaultProduceTopic(topic), kgo.TransactionalID(topic), kgo.TransactionTimeout(5*time.Minute),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	b.Cleanup(client.Close)
	return &producer{b, client}
}

func (p *producer) release() { p.check(p.client.EndTransaction(p.Context(), kgo.TryCommit)) }

// feed writes the payments of one system. Each feed has the same ones.
type feed struct {
	*producer
	job    job
	random *rand.Rand
	last   payment
	model  func(payment)
}

func (b *bench) newFeed(topic string, j job, model func(payment)) *feed {
	return &feed{b.newProducer(topic), j, rand.New(rand.NewPCG(1, 2)), payment{at: firstPayment}, model}
}

// prepare writes a backlog in a transaction, so that no query sees it before release. It returns the number of records.
func (f *feed) prepare(records int) int {
	f.check(f.client.BeginTransaction())
	first, merchants, gap := f.last.id, cmp.Or(f.job.merchants, *groups), cmp.Or(f.job.gap, time.Millisecond)
	for range records {
		p := payment{account: f.random.IntN(accounts), merchant: f.random.IntN(merchants), status: "paid", at: f.last.at.Add(gap)}
		if f.random.IntN(2) == 0 {
			p.status = "failed"
		}
		f.write(p)
	}
	// These move time past the last window, in each partition of each step. They pass no filter, and match no account.
	later := f.last.at.Truncate(window).Add(window + window/2)
	for i := range 25 * *partitions {
		f.write(payment{account: accounts + i, merchant: i, status: "paid", at: later})
	}
	f.check(f.client.Flush(f.Context()))
	return f.last.id - first
}

func (f *feed) write(p payment) {
	p.id, p.cents = f.last.id+1, f.random.IntN(100_000)
	f.last = p
	f.model(p)
	value := fmt.Appendf(make([]byte, 0, *size),
		`{"id":%d,"at_ms":%d,"account":"a-%d","merchant":"merchant-%d","cents":%d,"currency":"EUR","status":"%s","note":"`,
		p.id, p.at.UnixMilli(), p.account, p.merchant, p.cents, p.status)
	value = append(append(value, strings.Repeat("x", max(*size-len(value)-len(`"}`), 0))...), `"}`...)
	f.client.Produce(f.Context(), &kgo.Record{Partition: int32(p.id % *partitions), Value: value}, func(_ *kgo.Record, err error) {
		if err != nil {
			f.Error(err)
		}
	})
}

// fillAccounts ends each partition with a recent row, so that Flink's watermark never waits for the table.
func (b *bench) fillAccounts() {
	b.measure(b.command("topic", "create", "accounts", "-p", fmt.Sprint(*partitions), "-c", "cleanup.policy=compact"))
	var all []*kgo.Record
	for i := range accounts + *partitions {
		key, at := fmt.Sprint("a-", i), firstPayment
		if i >= accounts {
			key, at = fmt.Sprint("last-", i), time.Now()
		}
		all = append(all, &kgo.Record{Topic: "accounts", Partition: int32(i % *partitions), Key: []byte(key),
			Value: fmt.Appendf(nil, `{"account":%q,"country":%q,"at_ms":%d}`, key, countryOf(i), at.UnixMilli())})
	}
	client := b.node.Cluster.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer client.Close()
	b.check(client.ProduceSync(b.Context(), all...).FirstErr())
}
