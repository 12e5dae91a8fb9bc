package replica

import (
	"bytes"
	"cmp"
	"errors"
	"math"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/keys"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// The limits of one page of a key's records.
const pageRecords, pageBytes, pageReadBytes = 1000, 1 << 20, 64 << 20

// keyReader reads the records of one key on a leader.
type keyReader struct {
	*Partition
	index  *keys.Index
	key    kafka.KeyHash
	locked bool  // the partition's lock is held, and uncommitted records count
	writer int64 // the producer whose open transaction counts, or -1

	// A reader sees the high watermark end, and where the transactions begin that have no marker below it, by producer.
	end  int64
	open map[int64]int64

	buffer   []byte
	read     int
	outlines outlines
}

// catchUp brings the index to the end of the log if that takes little, as after an election. It fails if another
// partition may have the key.
func (r *keyReader) catchUp() error {
	if err := r.checkPlaces(); err != nil {
		return err
	}
	if r.locked && r.manager.indexer.Exhausts(r.index) {
		return keys.ErrBehind
	}
	return r.indexer.CatchUp(r.index)
}

// recordOf returns the record of an entry if that is cheap and needs no further checks. It is valid until the next call.
func (r *keyReader) recordOf(e keys.Entry) (record.Record, bool) {
	if e.Transactional() || r.eraserAt(e.Offset()) != nil {
		return record.Record{}, false
	}
	return r.index.Log.RecordAt(e.Offset(), e.Place, &r.buffer)
}

// batchOf returns the batch of an entry, or nil if that is gone or aborted, and the offset up to which the result holds.
func (r *keyReader) batchOf(e keys.Entry) (_ record.Batch, next int64, _ error) {
	batches, aborted, err := r.ReadBatches(e.Offset(), 1, math.MaxInt64, e.Transactional())
	if err != nil || len(batches) == 0 {
		return nil, e.Offset() + 1, err
	}
	b := batches[0]
	switch r.read += len(b); {
	case b.BaseOffset() > e.Offset():
		return nil, b.BaseOffset(), nil
	case aborted.Contain(b) || b.Control():
		return nil, b.LastOffset() + 1, nil
	}
	return b, b.LastOffset() + 1, nil
}

func (r *keyReader) undecided(b record.Batch) bool {
	first, open := r.open[b.Producer().ID]
	if r.locked {
		first, open = r.index.Log.ProducerTable().OpenTransaction(b.Producer().ID)
	}
	return open && first <= b.BaseOffset() && b.Producer().ID != r.writer
}

// version returns the offset of the key's last record below an offset, or -1, and whether its transaction is open.
func (r *keyReader) version(below int64, hint keys.Hint) (_ int64, open bool, _ error) {
	for doubtful := false; ; hint = (keys.Hint{}) {
		e, ok, err := r.index.Last(r.key, r.LogStart(), below, hint)
		if err != nil || !ok {
			return -1, false, err
		}
		if below = e.Offset(); !doubtful && !e.Transactional() && !e.Tombstone() && below >= r.index.Log.Rewriter().Compacting() {
			return below, false, nil
		}
		switch header, err := r.outlines.headerOf(r.Partition, e); {
		case header != nil:
			return below, r.undecided(header), nil
		case err != nil || !e.Transactional(): // whatever has removed the record has removed the earlier ones first
			return -1, false, err
		}
		doubtful = doubtful || e.Tombstone()
	}
}

// decided returns the offset below which the key has only committed or aborted records.
func (r *keyReader) decided(end int64) (int64, error) {
	from := end
	for _, first := range r.open { // any order
		from = min(from, first)
	}
	for from = max(from, r.LogStart()); ; {
		entries, err := r.index.List(r.key, from, end, pageRecords)
		if err != nil || len(entries) == 0 {
			return end, err
		}
		for _, e := range entries {
			if e.Offset() < from || !e.Transactional() {
				from = max(from, e.Offset()+1)
				continue
			}
			var b record.Batch
			if b, from, err = r.batchOf(e); err != nil || b != nil && r.undecided(b) {
				return e.Offset(), err
			}
		}
	}
}

// ReadKey returns a page of a key's committed records.
func (p *Partition) ReadKey(q wire.KeyQuery) (page wire.KeyPage, err error) {
	p.mu.Lock()
	p.attachIndex()
	code, epoch := p.leads(-1), p.leaderEpoch
	lags := code == kafka.None && p.watermark.Load() < p.lead.EpochStart
	r := keyReader{Partition: p, index: p.Index(), key: kafka.HashKey(p.TopicID, q.Key), writer: -1, end: p.watermark.Load()}
	if r.index != nil {
		r.open = r.index.Log.Undecided(r.end)
	}
	p.mu.Unlock()
	switch {
	case code != kafka.None:
		return page, code
	case !p.Settings().Limits.Keyed:
		return page, kafka.Errorf(kafka.InvalidRequest, "the topic %s has no key index: set %s=true", p.Topic, config.KeyIndex)
	case lags || r.index == nil:
		return page, kafka.Errorf(kafka.OffsetNotAvailable, "the partition has a new leader")
	}
	p.manager.Stats.KeyReads.Add(1)
	if page, err = r.page(q); err == nil && r.overtaken() {
		err = errors.New("the key has changed during the read")
	}
	if err == nil {
		err = r.addHoles(&page) // after the read, because their ends rise
	}
	if p.CheckLeader(epoch) != kafka.None {
		err = kafka.NotLeaderOrFollower
	} else if err != nil && err != errMisplaced && !bucket.IsPermanent(err) {
		p.manager.indexer.Wake()
		err = kafka.Errorf(kafka.OffsetNotAvailable, "%v", err)
	}
	return page, err
}

// addHoles says from where the partition is whole. The log knows of the compaction that came after its index.
func (r *keyReader) addHoles(page *wire.KeyPage) error {
	holeEnd, lossEnd, err := r.index.Holes()
	page.WholeFrom, page.LossEnd = new(max(r.LogStart(), r.index.Log.Rewriter().Compacting(), holeEnd)), lossEnd
	return err
}

func (r *keyReader) page(q wire.KeyQuery) (page wire.KeyPage, err error) {
	if err := r.catchUp(); err != nil {
		return page, err
	}
	r.end, err = r.decided(r.end)
	if page.Next = -1; err == nil {
		page.Version, _, err = r.version(r.end, keys.Hint{})
	}
	if q.Last {
		q.From = max(q.From, page.Version)
	}
	entries, unlisted := r.index.List(r.key, max(q.From, r.LogStart()), page.Version+1, pageRecords)
	if err = cmp.Or(err, unlisted); err != nil || len(entries) == 0 {
		return page, err
	}
	options := record.DefaultBatchOptions()
	options.BaseOffset = entries[0].Offset()
	out, next := record.NewBuilder(options), options.BaseOffset
	_, typical := entries[0].Place.Span()
	out.Grow(int(min(typical*int64(len(entries)), pageBytes)))
	r.read = 0
	for len(entries) > 0 && out.Size() < pageBytes && r.read < pageReadBytes && entries[0].Offset()-options.BaseOffset < math.MaxInt32/2 || next == options.BaseOffset {
		if one, ok := r.recordOf(entries[0]); ok {
			out.AddRecord(one)
			entries, next = entries[1:], one.Offset+1
			continue
		}
		b, after, err := r.batchOf(entries[0])
		if err != nil && next > options.BaseOffset {
			break // the next page gets the error, unless the bucket has answered by then
		}
		from := entries[0].Offset()
		if next = after; b != nil {
			err = b.Records(record.Stored, func(one record.Record) error {
				if one.Offset >= from && one.Offset <= page.Version && one.Key != nil && bytes.Equal(one.Key, q.Key) {
					out.AddRecord(one)
				}
				return nil
			})
		}
		if err != nil {
			return page, err
		}
		for len(entries) > 0 && entries[0].Offset() < next {
			entries = entries[1:]
		}
	}
	if next <= page.Version {
		page.Next = next
	}
	if out.Len() > 0 {
		page.Batch = out.Build()
		r.traffic.BytesOut.Add(int64(len(page.Batch)))
	}
	return page, nil
}

// overtaken reports whether compaction may have replaced the key's records with some that the reader does not see.
func (r *keyReader) overtaken() bool {
	later, err := r.index.List(r.key, r.end, r.index.Log.Rewriter().Compacting(), 1)
	return len(later) > 0 || err != nil
}
