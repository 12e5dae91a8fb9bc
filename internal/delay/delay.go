// Package delay implements timed delivery: a record becomes visible to consumers at the time in its deliver-at header,
// and is hidden again from the time in its expires-at header. docs/decisions/0072 explains the design.
//
// Visible removes delayed and expired records from what a consumer reads. A Scheduler runs on the leader of a
// partition, and releases each delayed record when it is due: it appends a copy that Visible does not remove.
//
// Each committed delayed record is released once and never early, no matter how often the leader changes. The memory
// of all schedulers has a fixed limit, however many records are pending.
//
// Package replica starts and stops the schedulers.
package delay

import (
	"io"
	"slices"

	"github.com/gregorhq/gregor/internal/kafka"
	"github.com/gregorhq/gregor/internal/record"
	"github.com/gregorhq/gregor/internal/storage"
	"github.com/gregorhq/gregor/internal/vfs"
)

// MaxVisibleBytes limits the range that a caller should pass to Visible, unless the range is a single batch.
const MaxVisibleBytes = 1 << 20

// Visible returns a range of a log as consumers may see it at the given time. It takes ownership of the caller's
// reference to found. The result is either found itself or a filtered copy in a vfs.Buffer.
//
// Visible leaves out the batches that are or become empty, because several clients mishandle empty batches. If no
// batch is left, it returns a placeholder.
func Visible(log *storage.Log, found storage.Range, now int64) (storage.Range, error) {
	filtered := false
	if found.File == nil {
		return found, nil
	}
	err := found.Headers(func(_ int64, b record.Batch) bool {
		filtered = b.Timed() || b.Count() == 0
		return !filtered
	})
	if err == nil && !filtered {
		return found, nil
	}
	defer found.Release() // the receiver is evaluated here, before found.File is replaced
	if gate := log.Directory().Decompression(); gate != nil {
		held := min(2*int64(found.Size), gate.Max())
		gate.Acquire(held)
		defer gate.Release(held)
	}
	data := make([]byte, found.Size)
	visible, next, epoch := data[:0], found.FirstOffset, int32(-1)
	if err = readFull(found, data, 0); err == nil {
		err = record.Split(data, func(b record.Batch) (err error) {
			start, end := len(visible), b.LastOffset()+1 // AppendVisible overwrites b
			epoch = b.LeaderEpoch()
			if visible, err = record.AppendVisible(visible, b, now); err != nil {
				return err
			}
			if next = end; len(visible) == start+record.HeaderSize {
				visible = visible[:start]
			}
			return nil
		})
	}
	if err != nil {
		return storage.Range{}, unreadable(log, next)
	}
	if len(visible) == 0 {
		visible = placeholder(next-1, epoch, now)
	} else if len(visible) < len(data)*7/8 {
		// Drop the unused capacity, because a connection's memory accounting covers only the bytes that it sends.
		visible = slices.Clone(visible)
	}
	found.File, found.Position, found.Size = vfs.NewBuffer(visible), 0, len(visible)
	return found, nil
}

// placeholder returns a batch that moves a consumer past an offset. It is a commit marker that belongs to no producer,
// because all clients that support transactions skip markers. An empty batch would not work: librdkafka reports an
// error after a few of them.
func placeholder(offset int64, leaderEpoch int32, now int64) record.Batch {
	options := record.DefaultBatchOptions()
	options.BaseOffset, options.LeaderEpoch = offset, leaderEpoch
	return record.NewMarkerBatch(options, record.Marker{Commit: true}, now)
}

// IsPlaceholder reports whether r is the placeholder that Visible returns when all records in a range are hidden.
func IsPlaceholder(r storage.Range) bool {
	buffer, ok := r.File.(*vfs.Buffer)
	return ok && record.Batch(buffer.Bytes()).Control() && record.Batch(buffer.Bytes()).Producer() == kafka.NoProducer
}

// readFull fills p with the bytes at a position in a range.
func readFull(r storage.Range, p []byte, at int64) error {
	n, err := r.ReadAt(p, at)
	switch {
	case n == len(p):
		return nil
	case err == nil:
		return io.ErrUnexpectedEOF
	}
	return err
}

// unreadable returns the error for a batch that could not be read. If the batch is damaged, the log goes offline, so
// that another replica can lead.
func unreadable(log *storage.Log, offset int64) error {
	if err := log.VerifyBatch(offset); err != nil {
		return err
	}
	return kafka.KafkaStorageError
}
