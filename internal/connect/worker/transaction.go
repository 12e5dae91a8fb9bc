package worker

// A source task normally writes each batch in its own transaction, together with the resulting positions. That is not
// enough for a database snapshot: after a crash, the connector has to start over from the first row, and consumers
// would see the rows from the committed batches twice. So the task keeps a single transaction open for as long as the
// records are provisional.
//
// This approach fails in two cases. First, brokers abort a transaction when it times out. Second, a rejected record
// forces an abort, after which the task no longer has the earlier batches to resend. In both cases, the task falls back
// to one transaction per batch.

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/worker/pipeline"
)

const (
	// transactionTimeout is the default for producer.override.transaction.timeout.ms.
	transactionTimeout = time.Minute
	// abortTimeout limits how long a stopping task spends aborting its transaction.
	abortTimeout = 2 * time.Second
	// finishTimeout limits how long a stopping task without transactions spends finishing its batch.
	finishTimeout = 5 * time.Second
)

// transaction is the state of a source task's transactions.
type transaction struct {
	longest time.Duration // how long a transaction may stay open for more batches; 0 for one per batch
	began   time.Time     // zero if no transaction is open
	// held contains the positions from earlier batches in the open transaction, keyed by source partition. It is nil if
	// there are no earlier batches.
	held map[string]connect.SourceRecord
}

// timeoutOf returns a connector's transaction timeout.
func timeoutOf(config connect.Config) time.Duration {
	if timeout := config.Milliseconds("producer.override.transaction.timeout.ms"); timeout > 0 {
		return timeout
	}
	return transactionTimeout
}

// writeContext returns the context in which a source task writes its batches. Without transactions, it outlasts the task's
// own: a batch that was cut off between its records and its positions would be written again by the next task.
func (t *task) writeContext(ctx context.Context) (_ context.Context, done func()) {
	if t.options.ExactlyOnce {
		return ctx, func() {}
	}
	return outlast(ctx)
}

// outlast returns a context that ends finishTimeout after ctx.
func outlast(ctx context.Context) (_ context.Context, done func()) {
	writing, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stopWatching := context.AfterFunc(ctx, func() { time.AfterFunc(finishTimeout, cancel) })
	return writing, func() {
		stopWatching()
		cancel()
	}
}

var errRejectedInSnapshot = errors.New("a snapshot record was rejected; restarting the snapshot with one transaction per batch")

// commit writes records and positions. If provisional is set, it may instead hold back the positions and leave the
// transaction open.
//
// It returns the records that brokers rejected permanently, for example because they are too large. If there are any,
// commit aborts the transaction. If transactions are disabled, the other records stay in their topics, but no positions
// are stored.
func (t *task) commit(ctx context.Context, client *kgo.Client, records []*kgo.Record, latest map[string]connect.SourceRecord, provisional bool) (rejected map[*kgo.Record]error, err error) {
	txn, transactional := &t.transaction, t.options.ExactlyOnce
	if transactional && txn.began.IsZero() {
		if err := client.BeginTransaction(); err != nil {
			return nil, &kafkaError{err}
		}
		txn.began = time.Now()
	}
	rejected, err = produce(ctx, client, records)
	if txn.held != nil {
		if len(rejected) > 0 {
			// If the rejected record would fail the task anyway, fail now. Otherwise, the restarted snapshot would
			// first commit the rows that precede the record.
			if !t.tolerance.tolerant {
				if _, err := t.withoutRejected(ctx, client, records, rejected); err != nil {
					return nil, err
				}
			}
			txn.longest = 0
			return nil, &kafkaError{errRejectedInSnapshot}
		}
		// If the transaction has been open this long, an error may mean that the broker has aborted it after a timeout.
		// That could happen on every attempt, so such an error also triggers the fallback.
		if (provisional || err != nil) && time.Since(txn.began) >= txn.longest {
			txn.longest = 0
			t.logger.Info("snapshot is too slow for one transaction, so a crash would duplicate its records; raise producer.override.transaction.timeout.ms to prevent this")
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
	for id, r := range latest {
		p := &kgo.Record{Topic: t.options.OffsetTopic, Partition: pipeline.AnyPartition}
		if p.Key, err = t.positionKey(id, r.Source); err != nil {
			return err
		}
		if r.Position != nil { // otherwise, a tombstone removes the position
			if p.Value, err = marshal(r.Position); err != nil {
				return err
			}
		}
		positions = append(positions, p)
	}
	rejected, err := produce(ctx, client, positions)
	if err != nil {
		return &kafkaError{err}
	}
	for _, cause := range rejected { // the records must not be committed without their position
		return fmt.Errorf("write the source position to %s: %w", t.options.OffsetTopic, cause)
	}
	return nil
}

// abort aborts a stopping task's open transaction, so that consumers do not have to wait for it to time out. If the
// abort fails, the next instance of the task aborts the transaction.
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
