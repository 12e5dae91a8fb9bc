package replica

import (
	"cmp"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// This file reads a partition without the records that are being erased, and keeps empty batches from consumers.

// eraserAt returns what a read from an offset must leave out, or nil.
func (p *Partition) eraserAt(from int64) *record.Eraser {
	if eraser := p.eraser.Pending(); eraser != nil && from < eraser.End && (p.eraser.Erasing() || p.settings.Load().Storage.Tiered) {
		return eraser
	}
	return nil
}

// Read is like storage.Log.Read, or like ReadCommitted if committed is set, for both tiers and without the records that are
// being erased. After tier.ErrPending, the partition's watchers are woken.
func (p *Partition) Read(from int64, maxBytes int, limit int64, atLeastOne, committed bool) (storage.Range, []storage.AbortedTransaction, error) {
	eraser := p.eraserAt(from)
	if eraser == nil {
		return p.tiers.read(from, maxBytes, limit, atLeastOne, committed)
	}
	r, aborted, err := p.tiers.read(from, min(maxBytes, readChunk), limit, atLeastOne, committed)
	if err != nil || r.File == nil {
		return r, nil, err
	}
	data, err := bytesOf(r)
	if err == nil {
		data, _, err = eraser.EraseAll(data)
	}
	if err != nil {
		return storage.Range{}, nil, kafka.KafkaStorageError
	}
	r.File, r.Position, r.Size = vfs.NewBuffer(data), 0, len(data)
	return r, aborted, nil
}

// bytesOf reads a range, and releases it.
func bytesOf(r storage.Range) ([]byte, error) {
	defer r.Release()
	data := make([]byte, r.Size)
	if n, _ := r.ReadAt(data, 0); n < r.Size {
		return nil, kafka.KafkaStorageError
	}
	return data, nil
}

// ReadBatches is like Read with atLeastOne, but returns batches whose CRCs it has checked.
func (p *Partition) ReadBatches(from int64, maxBytes int, limit int64, committed bool) ([]record.Batch, storage.AbortedTransactions, error) {
	return p.readBatches(p.Read, from, maxBytes, limit, committed)
}

type readFunc func(from int64, maxBytes int, limit int64, atLeastOne, committed bool) (storage.Range, []storage.AbortedTransaction, error)

func (p *Partition) readBatches(read readFunc, from int64, maxBytes int, limit int64, committed bool) ([]record.Batch, storage.AbortedTransactions, error) {
	r, aborted, err := read(from, maxBytes, limit, true, committed)
	if err != nil || r.File == nil {
		return nil, nil, err
	}
	data, err := bytesOf(r)
	batches, damaged := CheckedBatches(data)
	if damaged != nil && len(batches) == 0 {
		return nil, nil, cmp.Or(p.log.Load().VerifyBatch(from), damaged)
	}
	return batches, aborted, err
}

// skipEmpty replaces a consumer's batches with a marker if none of them has a record, whatever has emptied them. KafkaJS
// advances only by records, and would fetch the same batches for ever.
func skipEmpty(result *wire.FetchResult) {
	r := storage.Range{File: result.Records.File, Position: result.Records.Position, Size: result.Records.Size}
	if mayBeOnlyHeaders := r.Size > 0 && r.Size%record.HeaderSize == 0; !mayBeOnlyHeaders {
		return
	}
	options, timestamp, allEmpty := record.DefaultBatchOptions(), int64(0), false
	err := r.Headers(func(_ int64, b record.Batch) bool {
		options.BaseOffset, options.LeaderEpoch, timestamp = b.LastOffset(), b.LeaderEpoch(), b.MaxTimestamp()
		allEmpty = b.Count() == 0
		return allEmpty
	})
	if err != nil || !allEmpty {
		return
	}
	r.Release()
	marker := record.NewMarkerBatch(options, record.Marker{Commit: true}, timestamp)
	result.Records = wireRange(storage.Range{File: vfs.NewBuffer(marker), Size: len(marker)})
}

// hasEmptyBatch reports whether a range has a batch without records. Only the batches can tell: links and restores bring
// them into clusters that have never erased a key.
func hasEmptyBatch(records wire.Range) (found bool) {
	if records.Size == 0 {
		return false
	}
	r := storage.Range{File: records.File, Position: records.Position, Size: records.Size}
	_ = r.Headers(func(_ int64, b record.Batch) bool { // the consumer does not get past a damaged header either
		found = b.Count() == 0
		return !found
	})
	return found
}
