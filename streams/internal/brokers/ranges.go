package brokers

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/kit/transfer"
)

// RangeReader reads a part of a partition in the background, for a caller that must not wait for the brokers.
type RangeReader struct {
	batches chan []*kgo.Record
	cancel  context.CancelFunc
	err     atomic.Pointer[error]
}

// ReadRange starts to read the offsets [from, to), on a goroutine of the group. It first calls check, unless that is nil.
func (b *Client) ReadRange(group *sync.WaitGroup, p partition, from, to int64, check func(context.Context) error) *RangeReader {
	ctx, cancel := context.WithCancel(context.Background())
	r := &RangeReader{batches: make(chan []*kgo.Record, 1), cancel: cancel}
	group.Go(func() {
		defer close(r.batches)
		var err error
		if check != nil {
			err = b.Retry(ctx, func() error { return check(ctx) })
		}
		if err == nil && from < to {
			err = b.readRange(ctx, p, from, to, r.batches)
		}
		r.err.Store(&err)
	})
	return r
}

func (b *Client) readRange(ctx context.Context, p partition, from, to int64, batches chan<- []*kgo.Record) error {
	options := b.restoreOptions(follow.Offsets{p.Topic: {p.Number: kgo.NewOffset().At(from)}})
	skipNothing := kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()) // whatever the application's options say
	client, err := b.NewStoreReader(append(options, skipNothing)...)
	if err != nil {
		return err
	}
	defer client.Close()
	left := Unread{}
	left.Add(p, from, to)
	for len(left) > 0 {
		batch, err := b.nextBatch(ctx, client, left, to)
		if err != nil {
			return err
		}
		select {
		case batches <- batch:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (b *Client) nextBatch(ctx context.Context, client *kgo.Client, left Unread, to int64) (batch []*kgo.Record, err error) {
	ctx, cancel := transfer.WithTimeout(ctx, client, readTimeout)
	defer cancel()
	for len(left) > 0 && len(batch) == 0 {
		fetches := b.PollUnread(ctx, client, left)
		if err := errors.Join(ctx.Err(), FirstFatalError(fetches)); err != nil {
			return nil, err
		}
		for r := range fetches.RecordsAll() {
			if !r.Attrs.IsControl() && r.Offset < to {
				batch = append(batch, r)
			}
			left.Advance(r)
		}
	}
	return batch, nil
}

// Next returns the next records, or none if stop is closed before they arrive. isOpen is false after the last ones, or an error.
func (r *RangeReader) Next(stop <-chan struct{}) (batch []*kgo.Record, isOpen bool) {
	select {
	case batch, isOpen = <-r.batches:
		return batch, isOpen
	default:
	}
	select {
	case batch, isOpen = <-r.batches:
		return batch, isOpen
	case <-stop:
		return nil, true
	}
}

// Err returns the error that has ended the reading, if any.
func (r *RangeReader) Err() error {
	if err := r.err.Load(); err != nil {
		return *err
	}
	return nil
}

// Close stops the reading, and does not wait for that.
func (r *RangeReader) Close() { r.cancel() }
