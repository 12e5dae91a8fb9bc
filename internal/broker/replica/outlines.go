package replica

import (
	"cmp"
	"math"
	"slices"

	"github.com/gregorhq/gregor/internal/broker/keys"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// outlines remember, for one request, which offsets of a batch have records. Many keys can have their last records in the
// same batch, and reading it for each would take the square of its size.
type outlines struct {
	deltas map[outlined][]int32 // from the base offset
	bytes  int
}

// outlined identifies the contents of a batch: a rewrite changes the CRC in its header.
type outlined struct {
	header [record.HeaderSize]byte
	eraser *record.Eraser
}

// maxOutlineBytes limits the memory of outlines, and outlineBytes estimates that of one without its offsets.
const maxOutlineBytes, outlineBytes = 8 << 20, 200

// headerOf returns the header of the batch that has an entry's record, or nil if the record is gone or aborted.
func (o *outlines) headerOf(p *Partition, e keys.Entry) (record.Batch, error) {
	id := outlined{eraser: p.eraserAt(e.Offset())}
	r, aborted, err := p.readTiers(e.Offset(), 1, math.MaxInt64, true, e.Transactional())
	if err != nil || r.File == nil {
		return nil, err
	}
	defer r.Release()
	header := record.Batch(id.header[:])
	if n, _ := r.ReadAt(header, 0); n < len(header) {
		return nil, kafka.KafkaStorageError
	}
	deltas, known := o.deltas[id]
	if !known {
		if deltas, err = p.outline(r, id.eraser); err != nil {
			return nil, err
		}
		if o.deltas == nil || o.bytes > maxOutlineBytes {
			*o = outlines{deltas: map[outlined][]int32{}}
		}
		o.deltas[id], o.bytes = deltas, o.bytes+outlineBytes+4*cap(deltas)
	}
	if header.BaseOffset() > e.Offset() || header.Control() || (*storage.AbortedTransactions)(&aborted).Contain(header) {
		return nil, nil
	}
	if _, found := slices.BinarySearch(deltas, int32(e.Offset()-header.BaseOffset())); deltas != nil && !found {
		return nil, nil
	}
	return header, nil
}

// outline checks a range of one batch, and returns the offset deltas of its records, or nil if none has been removed.
func (p *Partition) outline(r storage.Range, eraser *record.Eraser) (deltas []int32, err error) {
	b := make(record.Batch, r.Size)
	if n, _ := r.ReadAt(b, 0); n < len(b) {
		return nil, kafka.KafkaStorageError
	}
	if _, damaged := CheckedBatches(b); damaged != nil {
		return nil, cmp.Or(p.log.Load().VerifyBatch(r.FirstOffset), damaged)
	}
	if eraser != nil {
		b, _, err = eraser.EraseAll(b)
	}
	if err != nil || b.Count() == b.LastOffsetDelta()+1 {
		return nil, err
	}
	deltas = []int32{}
	err = b.Records(record.Stored, func(one record.Record) error {
		deltas = append(deltas, int32(one.Offset-b.BaseOffset()))
		return nil
	})
	return deltas, err
}
