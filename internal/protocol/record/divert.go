package record

import (
	"encoding/binary"
	"slices"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Divert is like Validate, but removes the records that limits.Check refuses, and passes them to take. The batch keeps
// its range of offsets and sequence numbers, as if it had been compacted. A producer therefore notices nothing, even if
// it is idempotent. The batch may become empty, and fetches then leave it out. If take returns false, the batch is
// refused.
func Divert(b Batch, limits *Limits, gate *memory.Gate, now int64, take func(r Record, reason string) bool) ValidationResult {
	unchecked := *limits
	unchecked.Check = func(_, _ []byte) (string, bool) { return "", false } // the batch must still fit into memory
	result := Validate(b, &unchecked, gate, now)
	if result.Code != kafka.None {
		return result
	}
	b = result.Batch
	payload, z, err := b.payload(DecompressionFor(limits.MaxBytes, gate))
	if err != nil {
		return reject(kafka.InvalidRecord, "the invalid records cannot be set aside")
	}
	defer z.release()
	if b.Codec() == Uncompressed {
		payload = slices.Clone(payload) // the payload points into the request, which must not be modified
	}
	// The valid records move to the front of the payload, so that a large batch needs no more memory than the gate has
	// already granted.
	kept, count, maxTime := payload[:0], uint32(0), int64(NoTimestamp)
	var f fields
	for refused := 0; len(payload) > 0; {
		rest, _ := f.parse(payload) // Validate has parsed the records
		r, encoded := f.record(int64(f.offsetDelta), b.BaseTimestamp()), payload[:len(payload)-len(rest)]
		payload = rest
		reason, undecided := limits.Check(r.Key, r.Value)
		if result.Undecided = result.Undecided || undecided; reason == "" {
			kept, count, maxTime = append(kept, encoded...), count+1, max(maxTime, r.Timestamp)
			continue
		}
		// The validation that refused the batch has already counted the first ones.
		if refused++; refused > maxRecordErrors && !undecided && limits.Refused != nil {
			limits.Refused()
		}
		if !take(r, reason) {
			return reject(kafka.InvalidRecord, "the invalid records cannot be set aside")
		}
	}
	codec := b.Codec()
	if count == 0 {
		codec = Uncompressed
	}
	result.Batch = b.recompress(codec, 0, kept)
	binary.BigEndian.PutUint32(result.Batch[offsetCount:], count)
	if count > 0 && !b.LogAppendTime() {
		result.Batch.setMaxTimestamp(maxTime)
	}
	result.Batch.UpdateCRC()
	if result.MaxTimestamp = result.Batch.MaxTimestamp(); len(result.Batch) > min(limits.MaxBytes, limits.SegmentBytes) {
		return reject(kafka.MessageTooLarge, "the batch is too large after it has been compressed again")
	}
	return result
}
