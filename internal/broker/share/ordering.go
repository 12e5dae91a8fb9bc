package share

import (
	"errors"
	"hash/fnv"
	"slices"

	"github.com/gregorhq/gregor/internal/broker/sharestate"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// With share.key.ordering.enable, a record is delivered only when all earlier records with the same key are done
// (acknowledged or archived), and the share coordinator has stored their final state. If delivery did not wait for the
// coordinator, a new leader could deliver an earlier record again after a later one.
//
// The partition therefore needs the keys of the records in its window. It reads each record once, and keeps a hash of
// its key. If two keys have the same hash, their records are merely ordered more strictly than necessary.

// keyIndex holds the key hashes of consecutive offsets.
type keyIndex struct {
	first  int64    // the offset of hashes[0]
	hashes []uint64 // 0 for an offset without a record or without a key
	// unstored contains the key hashes of records that are done, but whose state the share coordinator has not stored
	// yet.
	unstored []uint64
}

func (k *keyIndex) end() int64  { return k.first + int64(len(k.hashes)) }
func (k *keyIndex) size() int64 { return 8 * int64(cap(k.hashes)+cap(k.unstored)) }

// of returns the hashes of the indexed offsets in a range.
func (k *keyIndex) of(first, last int64) []uint64 {
	from, to := max(first, k.first), min(last+1, k.end())
	if from >= to {
		return nil
	}
	return k.hashes[from-k.first : to-k.first]
}

// beginWrite must be called with each change that is sent to the share coordinator. It drops the offsets below the
// change's start offset from the index.
func (k *keyIndex) beginWrite(change sharestate.State) {
	k.unstored = append(k.unstored, k.of(0, change.Start-1)...)
	for _, b := range change.Batches {
		if b.State != available {
			k.unstored = append(k.unstored, k.of(b.First, b.Last)...)
		}
	}
	if k.hashes, k.first = k.of(change.Start, k.end()), change.Start; len(k.unstored) > maxWindow {
		k.unstored = slices.Compact(slices.Sorted(slices.Values(k.unstored))) // retried writes add duplicate keys
	}
}

// endWrite must be called when the share coordinator has stored a change.
func (k *keyIndex) endWrite() { k.unstored = k.unstored[:0] }

// inKeyOrder returns those candidates for delivery that do not have to wait for an earlier record with the same key.
func (p *partition) inKeyOrder(candidates []run) ([]run, error) {
	if err := p.indexKeys(); err != nil {
		return nil, err
	}
	k, blocked := &p.keys, map[uint64]bool{}
	for _, hash := range slices.Concat(k.unstored, k.of(0, p.window.start()-1)) {
		blocked[hash] = true
	}
	var free []run
	for _, s := range p.window.spans {
		if !s.dirty && (s.state.Done() || s.state == archiving) {
			continue
		}
		for i, hash := range k.of(s.first, s.last) {
			offset := max(s.first, k.first) + int64(i)
			for len(candidates) > 0 && candidates[0].last < offset {
				candidates = candidates[1:]
			}
			if len(candidates) > 0 && candidates[0].first <= offset && (hash == 0 || !blocked[hash]) {
				if n := len(free) - 1; n >= 0 && free[n].last+1 == offset && free[n].count == s.count {
					free[n].last = offset
				} else {
					free = append(free, run{offset, offset, s.count, s.batch})
				}
			}
			blocked[hash] = true
		}
	}
	return free, nil
}

// indexKeys extends the index to the end of the window.
func (p *partition) indexKeys() error {
	k := &p.keys
	if k.end() < p.window.start() {
		k.unstored = append(k.unstored, k.hashes...)
		k.first, k.hashes = p.window.start(), nil
	}
	soft, _ := p.windowLimits()
	if soft-k.end() < (soft-p.window.start())/4 {
		return nil // read in large steps, because each step may decompress a batch again
	}
	limit := min(soft, p.readLimit())
	fill := func(to int64) {
		k.hashes = append(k.hashes, make([]uint64, max(to-k.end(), 0))...)
	}
	fill(min(p.replica.LogStart(), limit))
	if err := p.readRecords(k.end(), limit, func(_ record.Batch, r record.Record) bool {
		if fill(r.Offset + 1); r.Key != nil {
			h := fnv.New64a()
			_, _ = h.Write(r.Key)
			k.hashes[len(k.hashes)-1] = max(h.Sum64(), 1)
		}
		return true
	}); err != nil {
		return err
	}
	fill(limit)
	p.charge()
	return nil
}

// readBytes is how much of the log readRecords reads at a time.
const readBytes = 128 << 10

var errEnough = errors.New("enough records")

// readRecords calls visit for each record with an offset in the range [from, to), until visit returns false. A record
// is valid only during the call.
func (p *partition) readRecords(from, to int64, visit func(record.Batch, record.Record) bool) error {
	limits := record.DecompressionFor(p.replica.Settings().Limits.MaxBytes, p.g.m.Replicas.Directory().Decompression())
	var buffer []byte
	for from < to {
		found, _, err := p.replica.Read(from, readBytes, p.replica.HighWatermark(), true, false)
		if err != nil || found.File == nil {
			return err
		}
		buffer = slices.Grow(buffer[:0], found.Size)[:found.Size]
		n, err := found.ReadAt(buffer, 0)
		if found.Release(); n < len(buffer) {
			return errors.Join(record.ErrShort, err)
		}
		err = record.Split(buffer, func(b record.Batch) error {
			if b.Control() {
				return nil
			}
			return b.Records(limits, func(r record.Record) error {
				if r.Offset >= to || r.Offset >= from && !visit(b, r) {
					return errEnough
				}
				return nil
			})
		})
		if errors.Is(err, errEnough) {
			return nil
		} else if err != nil {
			return err
		}
		from = found.NextOffset
	}
	return nil
}
