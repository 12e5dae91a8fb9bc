package iceberg

import (
	"bytes"
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/s3store"
)

// partBytes is about the size of a row group, which arrives all at once. Some stores demand parts of equal size.
const partBytes = 8 << 20

func (b *buckets) create(ctx context.Context, path string) (FileWriter, error) {
	w := &bucketWriter{buckets: b, path: path}
	w.ctx, w.cancel = context.WithCancel(ctx)
	return w, nil
}

// bucketWriter sends one part while its caller fills the next.
type bucketWriter struct {
	ctx     context.Context
	cancel  context.CancelFunc
	buckets *buckets
	path    string
	next    []byte
	lent    int // the size of the upload's buffer

	sending errgroup.Group // owns the upload while it runs
	upload  s3store.Upload
}

func (w *bucketWriter) Buffered() int { return cap(w.next) + w.lent }

func (w *bucketWriter) Write(p []byte) (written int, err error) {
	for written < len(p) {
		n := min(partBytes-len(w.next), len(p)-written)
		w.next = append(w.next, p[written:written+n]...)
		written += n
		if len(w.next) < partBytes {
			break
		}
		if err := w.handOver(); err != nil {
			return written, err
		}
		w.sending.Go(func() error { return host.Guard(func() error { return w.send(w.sendPart) }) })
	}
	return written, nil
}

// handOver waits for the last part, and swaps the buffers.
func (w *bucketWriter) handOver() error {
	if err := w.sending.Wait(); err != nil {
		return err
	}
	free := w.upload.Buffer.AvailableBuffer()
	w.upload.Buffer = *bytes.NewBuffer(w.next)
	w.upload.Size += len(w.next)
	w.next, w.lent = free, cap(w.next)
	return nil
}

func (w *bucketWriter) send(do func(*s3store.Store, string) error) error {
	return w.buckets.call(w.ctx, Call{Kind: "write", Path: w.path, Bytes: int64(w.upload.Buffer.Len())}, do)
}

func (w *bucketWriter) sendPart(s *s3store.Store, name string) error {
	if w.upload.Buffer.Len() == 0 { // an earlier attempt has succeeded
		return nil
	}
	return w.upload.SendPart(w.ctx, s, name, s.Create)
}

// Close ends the writer's context, so a second call cannot complete a file that lacks its end.
func (w *bucketWriter) Close() error {
	defer w.cancel()
	if err := w.handOver(); err != nil || w.upload.Done {
		return err
	}
	return w.send(func(s *s3store.Store, name string) error { return w.upload.Complete(w.ctx, s, name, s.Create, false) })
}

func (w *bucketWriter) Abort() {
	w.cancel()
	_ = w.sending.Wait() // the part is no longer wanted
	ctx, cancel := context.WithTimeout(context.Background(), discardTimeout)
	defer cancel()
	if store, name, err := w.buckets.storeFor(w.path); err == nil {
		_ = w.upload.Discard(ctx, store, name) // the store may be unreachable
	}
	w.upload, w.next, w.lent = s3store.Upload{Done: w.upload.Done}, nil, 0
}
