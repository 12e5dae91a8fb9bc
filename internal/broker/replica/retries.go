package replica

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// This file finds the producers that use a sequence number twice.
//
// A log takes a batch for a retry if its producer and its sequence numbers match. It acknowledges the batch and drops it,
// as Kafka does, so a client with this bug loses records without an error. Comparing checksums would accuse the innocent:
// clients build a retry anew, with other timestamps or another compression. A digest of each accepted batch would slow all
// producers. So the leader copies a sample of the duplicates, and later compares their keys and values with the log. Only
// two complete batches are evidence, because compaction, erasure and dead letters remove records.

const (
	// Each producer's first retriesOfProducer duplicates in a retryPeriod are compared.
	retriesOfProducer = 4
	retryPeriod       = time.Minute
	retriesPerSecond  = 10
	// maxRetryBytes limits all copies that wait for their comparison, and the stored batch.
	maxRetryBytes = 8 << 20
	retryOverhead = 1 << 10 // what a copy costs besides its batch
)

// retrySampler chooses the duplicates to compare.
type retrySampler struct {
	loop loop.Loop

	mu             sync.Mutex
	period, second time.Time     // when the current ones began
	ofProducer     map[int64]int // in this period; the rate bounds its size
	inSecond       int
	bytes          int
}

// admit reports whether to compare a duplicate. If so, the caller must call release.
func (s *retrySampler) admit(producer int64, size int, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.period) >= retryPeriod {
		s.period, s.ofProducer = now, map[int64]int{}
	}
	if now.Sub(s.second) >= time.Second {
		s.second, s.inSecond = now, 0
	}
	if s.ofProducer[producer] >= retriesOfProducer || s.inSecond >= retriesPerSecond || s.bytes+size > maxRetryBytes {
		return false
	}
	s.ofProducer[producer]++
	s.inSecond++
	s.bytes += size + retryOverhead
	return true
}

func (s *retrySampler) release(size int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.bytes -= size + retryOverhead
}

// Retry is a copy of a duplicate batch. Its holder must call either Compare or Discard.
type Retry struct {
	partition *Partition
	batch     record.Batch
	offset    int64 // of the batch that it claims to repeat
}

// noteDuplicate counts a duplicate, and sets Staged.Retry if it belongs to the sample.
func (p *Partition) noteDuplicate(s *Staged) {
	m := p.manager
	m.Stats.Duplicates.Add(1)
	if s.request.WantsRetries && isComplete(s.Batch) && m.retries.admit(s.Batch.Producer().ID, len(s.Batch), m.rt.Now()) {
		s.Retry = &Retry{partition: p, batch: slices.Clone(s.Batch), offset: s.BaseOffset}
	}
}

func isComplete(b record.Batch) bool { return b.Count() == b.LastOffsetDelta()+1 }

// Discard frees the copy.
func (r *Retry) Discard() { r.partition.manager.retries.release(len(r.batch)) }

// Compare returns at once. It calls differs later if the stored batch proves to have other keys or values.
func (r *Retry) Compare(differs func()) {
	m := r.partition.manager
	m.retries.loop.Do(func() {
		defer r.Discard()
		switch same, known := r.compare(); {
		case !known:
			m.Stats.UnprovenRetries.Add(1)
		case same:
			m.Stats.TrueRetries.Add(1)
		default:
			differs()
			m.Stats.FalseRetries.Add(1)
		}
	})
}

func (r *Retry) compare() (same, known bool) {
	stored := r.readStored()
	if stored == nil || !isOriginalOf(stored, r.batch) {
		return false, false
	}
	if bytes.Equal(stored[record.HeaderSize:], r.batch[record.HeaderSize:]) {
		return true, true
	}
	d := record.DecompressionFor(r.partition.Settings().Limits.MaxBytes, r.partition.manager.Directory().Decompression())
	original, err := digestRecords(stored, d)
	if err != nil {
		return false, false
	}
	repeated, err := digestRecords(r.batch, d)
	return bytes.Equal(original, repeated), err == nil
}

// readStored returns the first batch from the retry's offset on, or nil if there is no intact one.
func (r *Retry) readStored() record.Batch {
	log := r.partition.log.Load()
	if log == nil {
		return nil
	}
	found, err := log.Read(r.offset, 1, log.End(), true)
	defer found.Release()
	if err != nil || found.Size < record.HeaderSize || found.Size > maxRetryBytes {
		return nil
	}
	b := make(record.Batch, found.Size)
	if n, _ := found.ReadAt(b, 0); n < len(b) || b.Size() != int64(len(b)) || b.CRC() != b.ComputeCRC() {
		return nil
	}
	return b
}

func isOriginalOf(stored, retry record.Batch) bool {
	sameNumbers := stored.BaseSequence() == retry.BaseSequence() && stored.LastSequence() == retry.LastSequence()
	return stored.Producer() == retry.Producer() && sameNumbers && isComplete(stored)
}

// digestRecords hashes keys and values, so that only one batch at a time needs memory for decompression.
func digestRecords(b record.Batch, d record.Decompression) ([]byte, error) {
	digest := sha256.New()
	var prefix [binary.MaxVarintLen64]byte
	err := b.Scan(d, func(r record.Record) error {
		for _, field := range [...][]byte{r.Key, r.Value} {
			length := int64(len(field))
			if field == nil {
				length = -1
			}
			digest.Write(binary.AppendVarint(prefix[:0], length))
			digest.Write(field)
		}
		return nil
	})
	return digest.Sum(nil), err
}
