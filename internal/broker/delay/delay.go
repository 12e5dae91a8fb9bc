// Package delay implements timed delivery: a record becomes visible to consumers at the time in its deliver-at header,
// and is hidden again from the time in its expires-at header. DESIGN.md explains the design.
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
	"math"
	"slices"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// MaxVisibleBytes limits the range that a caller should pass to Visible, unless the range is a single batch.
const MaxVisibleBytes = 1 << 20

// minSplice is the smallest run of unchanged batches that VisibleParts leaves in the file. A shorter one is cheaper to
// copy along with its neighbors than to send separately.
const minSplice = 8 << 10

// Visible returns a range of a log as consumers may see it at the given time. It takes ownership of the caller's
// reference to found. The result is either found itself or a filtered copy in a vfs.Buffer.
//
// Visible leaves out the batches that are or become empty, because several clients mishandle empty batches. If no
// batch is left, it returns a placeholder.
func Visible(log *storage.Log, found storage.Range, now int64) (storage.Range, error) {
	var one [1]storage.Range
	parts, _, err := appendVisible(one[:0], log, found, now, math.MaxInt64)
	if err != nil {
		return storage.Range{}, err
	}
	found.File, found.Position, found.Size = parts[0].File, parts[0].Position, parts[0].Size
	return found, nil
}

// VisibleParts is like Visible, but copies only the batches that change. It appends the result to parts, as one or more
// ranges whose offsets are not set. Each is a part of found, with its own reference to the file, or a vfs.Buffer.
// copied is the number of bytes that VisibleParts has read into memory. After an error, parts is unchanged.
func VisibleParts(parts []storage.Range, log *storage.Log, found storage.Range, now int64) (all []storage.Range, copied int, err error) {
	return appendVisible(parts, log, found, now, minSplice)
}

// appendVisible implements VisibleParts. It copies the runs of unchanged batches that are shorter than minRun bytes,
// unless no batch changes.
func appendVisible(parts []storage.Range, log *storage.Log, found storage.Range, now, minRun int64) (all []storage.Range, copied int, err error) {
	spans := changing(found, minRun)
	if len(spans) == 0 {
		return append(parts, found), 0, nil
	}
	defer found.Release()
	all = parts
	at := found.Position
	keep := func(to int64) {
		if to > at && found.File.Retain() { // Retain succeeds, because found holds a reference
			all = append(all, storage.Range{File: found.File, Position: at, Size: int(to - at)})
		}
	}
	var f filtered
	for _, span := range spans {
		if f, err = filter(log, span, now); err != nil {
			for _, part := range all[len(parts):] {
				part.Release()
			}
			return parts, 0, err
		}
		if keep(span.Position); len(f.visible) > 0 {
			all = append(all, inMemory(f.visible))
		}
		at, copied = span.Position+int64(span.Size), copied+span.Size
	}
	if keep(found.Position + int64(found.Size)); len(all) == len(parts) {
		all = append(all, inMemory(placeholder(f.next-1, f.epoch, now)))
	}
	return all, copied, nil
}

func inMemory(data []byte) storage.Range {
	return storage.Range{File: vfs.NewBuffer(data), Size: len(data)}
}

// changing returns the parts of found that have to be filtered. They share its reference to the file. At least minRun
// bytes lie between two of them, and between each of them and an end of found that it does not reach.
func changing(found storage.Range, minRun int64) (spans []storage.Range) {
	if found.File == nil {
		return nil
	}
	whole := storage.Range{File: found.File, Position: found.Position, Size: found.Size, FirstOffset: found.FirstOffset}
	at := found.Position // the end of the last span
	err := found.Headers(func(position int64, b record.Batch) bool {
		switch {
		case !b.Timed() && b.Count() > 0:
			return true
		case position-at >= minRun:
			spans = append(spans, storage.Range{File: found.File, Position: position, FirstOffset: b.BaseOffset()})
		case len(spans) == 0:
			spans = append(spans, whole)
		}
		last := &spans[len(spans)-1]
		at = position + b.Size()
		if end := found.Position + int64(found.Size); end-at < minRun {
			last.Size = int(end - last.Position)
			return false
		}
		last.Size = int(at - last.Position)
		return true
	})
	if err != nil {
		return append(spans[:0], whole) // filter finds the batch that cannot be read
	}
	return spans
}

// filtered is the result of filter.
type filtered struct {
	visible []byte
	next    int64 // the offset after the last batch that was read
	epoch   int32 // the leader epoch of that batch
}

// filter reads a range, and returns the batches that consumers may see.
func filter(log *storage.Log, r storage.Range, now int64) (filtered, error) {
	if gate := log.Directory().Decompression(); gate != nil {
		defer gate.Acquire(min(2*int64(r.Size), gate.Max())).Release()
	}
	data := make([]byte, r.Size)
	f := filtered{visible: data[:0], next: r.FirstOffset}
	err := readFull(r, data, 0)
	if err == nil {
		err = record.Split(data, func(b record.Batch) (err error) {
			start, end := len(f.visible), b.LastOffset()+1 // AppendVisible overwrites b
			f.epoch = b.LeaderEpoch()
			if f.visible, err = record.AppendVisible(f.visible, b, now); err != nil {
				return err
			}
			if f.next = end; len(f.visible) == start+record.HeaderSize {
				f.visible = f.visible[:start]
			}
			return nil
		})
	}
	if err != nil {
		return filtered{}, unreadable(log, f.next)
	}
	if len(f.visible) < len(data)*7/8 {
		// Drop the unused capacity, because a connection's memory accounting covers only the bytes that it sends.
		f.visible = slices.Clone(f.visible)
	}
	return f, nil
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
