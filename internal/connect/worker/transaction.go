package worker

// A source task usually writes each batch in a transaction of its own, together with the positions after it. That is not enough for
// the snapshot of a database: after a crash, the connector has to begin with the first row again, and consumers would get the rows of
// the committed batches twice. So the task keeps one transaction open while the records are provisional.
//
// This has two limits. Brokers abort a transaction after its timeout, and after a rejected record, the task could not write the
// earlier batches again. In both cases, the task goes back to one transaction for each batch.

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
)

const (
	// transactionTimeout is the default of producer.override.transaction.timeout.ms.
	transactionTimeout = time.Minute
	// abortTimeout limits how long a task that stops tries to abort its transaction.
	abortTimeout = 2 * time.Second
)

// transaction is the state of a source task's transactions.
type transaction struct {
	longest time.Duration // how long a transaction may stay open for more batches; 0 if each batch has its own
	began   time.Time     // zero if no transaction is open
	// held contains the positions of the earlier batches in the open transaction, by source. It is nil if there are no such batches.
	held map[string]connect.SourceRecord
}

// timeoutOf returns the timeout for the transactions of a connector.
func timeoutOf(config connect.Config) time.Duration {
	if timeout := config.Milliseconds("producer.override.transaction.timeout.ms"); timeout > 0 {
		return timeout
	}
	return transactionTimeout
}

var errRejectedInSnapshot = errors.New("a record of the snapshot was rejected, so the task repeats the snapshot with a transaction for each batch")

// commit writes records and positions. If provisional is set, it may leave the transaction open instead of writing the positions.
//
// It returns the records that brokers never accept, for example because they are too large. If there are any, commit aborts the
// transaction. Without transactions, it has written the other records, but no positions.
func (t *task) commit(ctx context.Context, client *kgo.Client, records []*kgo.Record, latest map[string]connect.SourceRecord, provisional bool) (rejected map[*kgo.Record]error, err error) {
	txn, transactional := &t.transaction, t.worker.options.ExactlyOnce
	if transactional && txn.began.IsZero() {
		if err := client.BeginTransaction(); err != nil {
			return nil, &kafkaError{err}
		}
		txn.began = time.Now()
	}
	rejected, err = produce(ctx, client, records)
	if txn.held != nil {
		if len(rejected) > 0 {
			txn.longest = 0
			return nil, &kafkaError{errRejectedInSnapshot}
		}
		// An error this late may mean that the broker has aborted the transaction. That could happen on every attempt.
		if (provisional || err != nil) && time.Since(txn.began) >= txn.longest {
			txn.longest = 0
			t.logger.Info("the snapshot takes too long for one transaction, so a crash would repeat its records; raise producer.override.transaction.timeout.ms to prevent that")
		}
		maps.Copy(txn.held, latest)
		latest = txn.held
	}
	switch {
	case err != nil:
		return nil, &kafkaError{err}
	case len(rejected) > 0:
	case transactional && provisional && txn.longest > 0:
		txn.held = latest
		return nil, nil
	default:
		if err := t.writePositions(ctx, client, latest); err != nil {
			return nil, err
		}
	}
	if transactional {
		if err := client.EndTransaction(ctx, kgo.TransactionEndTry(len(rejected) == 0)); err != nil {
			return nil, &kafkaError{err}
		}
		txn.began, txn.held = time.Time{}, nil
	}
	return rejected, nil
}

func (t *task) writePositions(ctx context.Context, client *kgo.Client, latest map[string]connect.SourceRecord) (err error) {
	var positions []*kgo.Record
	for _, r := range latest {
		p := &kgo.Record{Topic: t.worker.options.OffsetTopic, Partition: anyPartition}
		if p.Key, err = t.worker.state.positionKey(t.id.Connector, r.Source); err != nil {
			return err
		}
		if p.Value, err = marshal(r.Position); err != nil {
			return err
		}
		positions = append(positions, p)
	}
	if _, err := produce(ctx, client, positions); err != nil {
		return &kafkaError{err}
	}
	return nil
}

// abort aborts the open transaction of a task that stops, so that consumers do not have to wait for its timeout. If that fails, the
// next task aborts it.
func (t *task) abort(client *kgo.Client) {
	txn := &t.transaction
	if txn.began.IsZero() {
		return
	}
	txn.began, txn.held = time.Time{}, nil
	ctx, cancel := context.WithTimeout(context.Background(), abortTimeout)
	defer cancel()
	if client.AbortBufferedRecords(ctx) == nil {
		_ = client.EndTransaction(ctx, kgo.TryAbort)
	}
}
