package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// Writers write to transactionTopic. Each of their transactions writes one record to each partition.
	transactionTopic = "chaos-transactions"
	// Copiers copy the committed records to copyTopic, and commit their offsets in the same transactions. Each
	// partition of copyTopic must therefore have the same records, in the same order, as the same partition of
	// transactionTopic.
	copyTopic             = "chaos-copies"
	copierGroup           = "chaos-copiers"
	transactionPartitions = 3
	// transactionPause limits the rate of each writer.
	transactionPause   = 20 * time.Millisecond
	transactionTimeout = 10 * time.Second
)

// runTransactions starts the writers, the copiers, and a consumer of the committed records. The writers run until the
// producing context is done, and the copiers and the consumer until the consuming context is done.
func (w *workload) runTransactions(producing, consuming context.Context, seed uint64) {
	for n := range 2 {
		random := func(stream int) *rand.Rand { return rand.New(rand.NewPCG(seed, uint64(stream+n))) }
		w.producing.Go(func() {
			random := random(10)
			for client := int64(0); producing.Err() == nil; client++ {
				if err := w.writeTransactions(producing, int32(n), client<<32, random); err != nil {
					w.errors.add("writer", err)
				}
			}
		})
		w.consuming.Go(func() {
			random := random(20)
			for consuming.Err() == nil {
				if err := w.copyTransactions(consuming, n, random); err != nil {
					w.errors.add("copier", err)
				}
			}
		})
	}
	w.consuming.Go(func() {
		if err := w.readTransactions(consuming); err != nil {
			w.errors.add("consumer", err)
		}
	})
}

func (w *workload) transactionOptions(id string) []kgo.Opt {
	return []kgo.Opt{
		kgo.TransactionalID(id), kgo.TransactionTimeout(transactionTimeout), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.AlwaysRetryEOF(), kgo.ProduceRequestTimeout(5 * time.Second),
	}
}

// writeTransactions runs transactions with one client, until ctx is done or a transaction's outcome is unknown. In the
// second case, the caller starts a new client with the same transactional id, which makes the coordinator complete that
// transaction first. n is the number of the first transaction.
func (w *workload) writeTransactions(ctx context.Context, writer int32, n int64, random *rand.Rand) error {
	client, err := w.newClient(fmt.Sprint("writer-", writer), w.transactionOptions(fmt.Sprint("writer-", writer))...)
	if err != nil {
		return err
	}
	defer client.Close()
	for ; ctx.Err() == nil; n++ {
		t := &transaction{Writer: writer, N: n, Outcome: aborted}
		w.history.locked(func() { w.history.Transactions = append(w.history.Transactions, t) })
		if err := client.BeginTransaction(); err != nil {
			return err
		}
		var records []*kgo.Record
		for partition := range int32(transactionPartitions) {
			records = append(records, &kgo.Record{Topic: transactionTopic, Partition: partition, Value: value{writer, partition, n}.bytes()})
		}
		limited, cancel := context.WithTimeout(context.Background(), 3*transactionTimeout)
		failed := client.ProduceSync(limited, records...).FirstErr()
		commit := failed == nil && random.IntN(5) > 0
		if commit {
			w.history.locked(func() { t.Outcome = unknown })
		}
		err := client.EndTransaction(limited, kgo.TransactionEndTry(commit))
		cancel()
		if err != nil {
			return errors.Join(failed, err)
		}
		if commit {
			w.history.locked(func() { t.Outcome = committed })
		}
		select {
		case <-ctx.Done():
		case <-time.After(transactionPause):
		}
	}
	return nil
}

// copyTransactions copies records as a member of a group, until ctx is done or an error occurs.
func (w *workload) copyTransactions(ctx context.Context, copier int, random *rand.Rand) error {
	name := fmt.Sprint("copier-", copier)
	session, err := kgo.NewGroupTransactSession(append(slices.Concat(w.access, w.transactionOptions(name)),
		kgo.ClientID(name), kgo.SeedBrokers(w.seeds...), kgo.DialTimeout(3*time.Second), kgo.DisableClientMetrics(),
		kgo.MetadataMinAge(250*time.Millisecond), kgo.RequestTimeoutOverhead(5*time.Second),
		kgo.ConsumerGroup(copierGroup), kgo.ConsumeTopics(transactionTopic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxWait(500*time.Millisecond),
		kgo.SessionTimeout(10*time.Second), kgo.HeartbeatInterval(time.Second), kgo.RebalanceTimeout(15*time.Second))...)
	if err != nil {
		return err
	}
	defer session.Close()
	for ctx.Err() == nil {
		fetches := session.PollRecords(ctx, 200)
		if fetches.NumRecords() == 0 {
			continue
		}
		if err := session.Begin(); err != nil {
			return err
		}
		limited, cancel := context.WithTimeout(context.Background(), 3*transactionTimeout)
		var copies []*kgo.Record
		fetches.EachRecord(func(r *kgo.Record) {
			copies = append(copies, &kgo.Record{Topic: copyTopic, Partition: r.Partition, Value: r.Value})
		})
		failed := session.ProduceSync(limited, copies...).FirstErr()
		_, err := session.End(limited, kgo.TransactionEndTry(failed == nil && random.IntN(10) > 0))
		cancel()
		if err != nil {
			return errors.Join(failed, err)
		}
	}
	return nil
}

// readTransactions reads the committed records as they are written.
func (w *workload) readTransactions(ctx context.Context) error {
	client, err := w.newClient("committed-reader", fromStart(transactionTopic, transactionPartitions), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(500*time.Millisecond))
	if err != nil {
		return err
	}
	defer client.Close()
	for ctx.Err() == nil {
		fetches := client.PollRecords(ctx, 1000)
		w.history.locked(func() {
			fetches.EachRecord(func(r *kgo.Record) { w.history.addCommitted(w.history.SeenCommitted, r) })
		})
	}
	return nil
}

// readCommittedRecords waits until all transactions have ended, and the copiers and the consumer in readTransactions
// have processed all committed records. It reads the records and their copies into the history.
func (w *workload) readCommittedRecords(ctx context.Context) error {
	for ctx.Err() == nil {
		records, ended, err := w.readTopic(ctx, transactionTopic)
		if err != nil {
			return err
		}
		copies, copied, err := w.readTopic(ctx, copyTopic)
		if err != nil {
			return err
		}
		done := ended && copied
		w.history.locked(func() {
			w.history.CommittedRecords, w.history.Copies = records, copies
			for partition, all := range records {
				done = done && len(copies[partition]) >= len(all) && len(w.history.SeenCommitted[partition]) >= len(all)
			}
		})
		if done {
			return nil
		}
		time.Sleep(time.Second)
	}
	return errors.New("a transaction has not ended, or the copiers or the reader have not processed all committed records")
}

// readTopic returns the committed records of each partition, up to the last stable offsets. The second result, ended,
// reports whether those offsets are also the log end offsets, meaning that no transaction is open.
func (w *workload) readTopic(ctx context.Context, topic string) (records map[int32][]entry, ended bool, err error) {
	client, err := w.newClient("committed-log-reader", fromStart(topic, transactionPartitions), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	if err != nil {
		return nil, false, err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	stable, err := admin.ListCommittedOffsets(ctx, topic)
	if err == nil {
		err = stable.Error()
	}
	if err != nil {
		return nil, false, fmt.Errorf("list the last stable offsets of %s: %w", topic, err)
	}
	ends, err := admin.ListEndOffsets(ctx, topic)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		return nil, false, fmt.Errorf("list the end offsets of %s: %w", topic, err)
	}
	records, next := map[int32][]entry{}, map[int32]int64{}
	reached := func(offsets kadm.ListedOffsets) bool {
		all := true
		offsets.Each(func(o kadm.ListedOffset) { all = all && next[o.Partition] >= o.Offset })
		return all
	}
	for !reached(stable) {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil, false, fmt.Errorf("read %s: %w; the next offsets are %v", topic, ctx.Err(), next)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			next[r.Partition] = r.Offset + 1
			if !r.Attrs.IsControl() {
				w.history.locked(func() { w.history.addCommitted(records, r) })
			}
		})
	}
	return records, reached(ends), nil
}
