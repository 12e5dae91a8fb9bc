package publish

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// commitInterval keeps a transaction far below its timeout.
const commitInterval = time.Second

// Writer writes records in short transactions. After an error, it is of no more use. It is not safe for concurrent use.
type Writer struct {
	Client *kgo.Client // with a transactional id, and a manual partitioner

	began   time.Time // zero without a transaction
	failure atomic.Pointer[error]
}

// Write keeps the record.
func (w *Writer) Write(ctx context.Context, r *kgo.Record) error {
	if w.began.IsZero() {
		if err := w.Client.BeginTransaction(); err != nil {
			return err
		}
		w.began = time.Now()
	}
	w.Client.Produce(ctx, r, func(_ *kgo.Record, err error) {
		if err != nil {
			w.failure.CompareAndSwap(nil, &err)
		}
	})
	return w.CommitIfDue(ctx)
}

// CommitIfDue has to be called often while the caller has nothing to write.
func (w *Writer) CommitIfDue(ctx context.Context) error {
	if w.began.IsZero() || time.Since(w.began) < commitInterval {
		return nil
	}
	return w.Commit(ctx)
}

// Commit ends any transaction.
func (w *Writer) Commit(ctx context.Context) error {
	if w.began.IsZero() {
		return nil
	}
	if err := w.Client.Flush(ctx); err != nil {
		return err
	}
	if err := w.failure.Load(); err != nil {
		return *err
	}
	w.began = time.Time{}
	return w.Client.EndTransaction(ctx, kgo.TryCommit)
}
