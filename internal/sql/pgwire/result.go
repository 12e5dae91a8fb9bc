package pgwire

// The engine pushes its rows, and a client pulls them, perhaps a few at a time and with other statements in between. So a query runs on
// a goroutine of its own, and hands its rows over in batches. It is at most one batch ahead of its client.

import (
	"context"
	"errors"
	"time"

	"github.com/gregorhq/gregor/internal/sql/pgvalue"
	"github.com/gregorhq/gregor/internal/sql/scan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const maxBatchBytes = 64 << 10

// batch has some rows of a result.
type batch struct {
	columns []pgvalue.Column
	values  []value.Value // of one row after the other
	rows    int
	bytes   int64 // that it has taken of the shared memory
	isLast  bool
	err     error // follows its rows
}

// result is the rows of a query that the client has yet to get.
type result struct {
	batch
	memory    *scan.Shared
	batches   <-chan batch // nil if the first batch is the last
	stop      context.CancelFunc
	isCounted bool
	// checkAccess is called before each read but the one that has started the query. It may be nil.
	checkAccess func(context.Context) error
}

// resultOf returns a result that is complete.
func resultOf(columns []pgvalue.Column, rows [][]value.Value, memory *scan.Shared) (*result, error) {
	r := &result{batch: batch{columns: columns, rows: len(rows), isLast: true}, memory: memory}
	for _, row := range rows {
		r.values = append(r.values, row...)
	}
	r.bytes = int64(value.SizeOf(r.values))
	if err := memory.Take(r.bytes, "the result"); err != nil {
		return nil, err
	}
	return r, nil
}

// startQuery calls run on a new goroutine.
func startQuery(ctx context.Context, memory *scan.Shared, run func(context.Context, scan.Output) error) *result {
	ctx, stop := context.WithCancel(ctx)
	batches := make(chan batch)
	go func() {
		defer close(batches)
		growStack(0)
		out := &batcher{ctx: ctx, memory: memory, batches: batches}
		out.err = func() (err error) {
			defer tables.Survive(&err)
			return run(ctx, out)
		}()
		if out.isLast = true; !errors.Is(out.err, errUnread) {
			_ = out.handOver() // after an error, the channel closes without a last batch
		}
	}()
	return &result{memory: memory, batches: batches, stop: stop}
}

// growStack gives a new goroutine the stack that the parser and the binder need. Copying a full one several times is far slower.
//
//go:noinline
func growStack(i int) byte {
	var frame [40 << 10]byte
	return frame[i]
}

// fill waits until the result has a row, or has ended.
func (r *result) fill(ctx context.Context) error {
	if r.rows == 0 && !r.isLast {
		r.drop()
		select {
		case next, isOpen := <-r.batches:
			if r.batch = next; !isOpen {
				r.isLast, r.err = true, errUnread
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if r.rows == 0 {
		return r.err
	}
	return ctx.Err()
}

func (r *result) next(ctx context.Context) (row []value.Value, isFound bool, err error) {
	if err := r.fill(ctx); err != nil || r.rows == 0 {
		return nil, false, err
	}
	row, r.values, r.rows = r.values[:len(r.columns)], r.values[len(r.columns):], r.rows-1
	return row, true, nil
}

func (r *result) drop() {
	r.memory.Give(r.bytes)
	r.values, r.rows, r.bytes = nil, 0, 0
}

// fail ends the query. Each further read gives the error, since a row may have been lost.
func (r *result) fail(err error) {
	r.close()
	r.err = err
}

func (r *result) close() {
	if r.drop(); r.stop != nil {
		r.stop()
	}
	r.isLast = true
}

// batcher is the scan.Output of a query.
type batcher struct {
	batch
	ctx     context.Context
	memory  *scan.Shared
	batches chan<- batch
	size    int
	isLong  bool // the result has several batches
	hasSent bool
}

func (b *batcher) Begin(fields []value.Field, _ *time.Location) error {
	b.columns = columnsOf(fields)
	return nil
}

func (b *batcher) Row(row []value.Value) error {
	b.values, b.rows = append(b.values, row...), b.rows+1
	if b.size += 1 + value.SizeOf(row); b.size < maxBatchBytes {
		return nil
	}
	if !b.isLong && b.isMemoryShort() {
		return failf(syntax.OutOfMemory, "there is no memory for another large result, because queries and open cursors use most of it").
			Try("close cursors that you no longer need, or try again")
	}
	b.isLong = true
	return b.handOver()
}

// isMemoryShort keeps a quarter for short results. A long one holds all its query's memory for as long as its client is slow.
func (b *batcher) isMemoryShort() bool {
	_, kept := b.memory.Kept()
	return b.memory.Used()-kept > b.memory.Limit()/4*3
}

func (b *batcher) Flush() error { return nil }

// Restart implements sql.Restarter.
func (b *batcher) Restart() bool {
	if !b.hasSent {
		b.batch, b.size = batch{}, 0
	}
	return !b.hasSent
}

func (b *batcher) handOver() error {
	b.hasSent = true
	next := b.batch
	next.bytes, b.size = int64(b.size), 0
	if b.values, b.rows = nil, 0; !b.isLast {
		b.values = make([]value.Value, 0, len(next.values))
	}
	if err := b.memory.Take(next.bytes, "the result"); err != nil && !b.isLast {
		return err
	} else if err != nil {
		next = batch{isLast: true, err: err}
	}
	unread := time.NewTimer(maxQueryTime)
	defer unread.Stop()
	err := error(errUnread)
	select {
	case b.batches <- next:
		return nil
	case <-b.ctx.Done():
		err = b.ctx.Err()
	case <-unread.C:
	}
	b.memory.Give(next.bytes)
	return err
}

func columnsOf(fields []value.Field) []pgvalue.Column {
	columns := make([]pgvalue.Column, len(fields))
	for i, f := range fields {
		columns[i] = pgvalue.ColumnOf(f)
	}
	return columns
}
