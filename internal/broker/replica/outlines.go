package replica

import (
	"cmp"
	"math"
	"slices"
	"sort"

	"github.com/gregorhq/gregor/internal/broker/keys"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// outlines remember, for one request, which offsets of a batch have records. Many keys can have their last records in the
// same batch, and reading it for each would take the square of its size.
type outlines struct {
	eraser *record.Eraser                      // that was applied to them
	local  map[[record.HeaderSize]byte]outline // by header, whose CRC changes if compaction rewrites the batch
	remote []outline                           // by offset; only an erasure changes a batch in the bucket
	bytes  int
}

// outline describes a batch.
type outline struct {
	header  record.Batch
	deltas  []int32 // of its records' offsets, or nil if none has been removed
	aborted bool
}

// maxOutlineBytes limits the memory of outlines, and outlineBytes estimates that of one without its deltas.
const maxOutlineBytes, outlineBytes = 8 << 20, 300

// headerOf returns the header of the batch that has an entry's record, or nil if the record is gone or aborted.
func (o *outlines) headerOf(p *Partition, e keys.Entry) (record.Batch, error) {
	b, err := o.find(p, e)
	if err != nil || b.header == nil || b.header.BaseOffset() > e.Offset() || b.header.Control() || b.aborted {
		return nil, err
	}
	if _, found := slices.BinarySearch(b.deltas, int32(e.Offset()-b.header.BaseOffset())); b.deltas != nil && !found {
		return nil, nil
	}
	return b.header, nil
}

// find returns the first batch that does not end before an entry, if there is one.
func (o *outlines) find(p *Partition, e keys.Entry) (outline, error) {
	if eraser := p.eraserAt(0); o.local == nil || o.eraser != eraser || o.bytes > maxOutlineBytes {
		*o = outlines{eraser: eraser, local: map[[record.HeaderSize]byte]outline{}}
	}
	at := sort.Search(len(o.remote), func(i int) bool { return o.remote[i].header.LastOffset() >= e.Offset() })
	if at < len(o.remote) && o.remote[at].header.BaseOffset() <= e.Offset() {
		return o.remote[at], nil
	}
	remote := e.Offset() < p.log.Load().LogStart()
	free := func(int) bool { return false } // a check that the quota interrupts would begin again, and might never end
	r, aborted, err := p.tiers.readCharging(free, e.Offset(), 1, math.MaxInt64, true, e.Transactional())
	if err != nil || r.File == nil {
		return outline{}, err
	}
	defer r.Release()
	var header [record.HeaderSize]byte
	if n, _ := r.ReadAt(header[:], 0); n < len(header) {
		return outline{}, kafka.KafkaStorageError
	}
	b, known := o.local[header]
	if !known {
		if b.deltas, err = p.deltasOf(r, o.eraser); err != nil {
			return outline{}, err
		}
		b.header, o.bytes = header[:], o.bytes+outlineBytes+4*cap(b.deltas)
	}
	if b.aborted = (*storage.AbortedTransactions)(&aborted).Contain(b.header); remote && r.FirstOffset <= e.Offset() {
		o.remote = slices.Insert(o.remote, at, b)
	} else {
		o.local[header] = b
	}
	return b, nil
}

// deltasOf checks a range of one batch, and returns the deltas for its outline.
func (p *Partition) deltasOf(r storage.Range, eraser *record.Eraser) (deltas []int32, err error) {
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
