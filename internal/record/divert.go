package record

import (
	"errors"

	"github.com/gregorhq/gregor/internal/kafka"
	"github.com/gregorhq/gregor/internal/memory"
)

var errNotDiverted = errors.New("the caller did not take a record")

// Divert is like Validate, but removes the records that limits.Check refuses, and passes them to take. The batch keeps
// its range of offsets and sequence numbers, as if it had been compacted. A producer therefore notices nothing, even if
// it is idempotent. If take returns false, the batch is refused.
func Divert(b Batch, limits *Limits, gate *memory.Gate, now int64, take func(r Record, reason string) bool) ValidationResult {
	unchecked := *limits
	unchecked.Check = func(_, _ []byte) (string, bool) { return "", false } // Validate must still read all records
	result := Validate(b, &unchecked, gate, now)
	if result.Code != kafka.None {
		return result
	}
	b = result.Batch
	kept := NewBuilder(BatchOptionsOf(b))
	if err := b.Records(DecompressionFor(limits.MaxBytes, gate), func(r Record) error {
		reason, undecided := limits.Check(r.Key, r.Value)
		if result.Undecided = result.Undecided || undecided; reason == "" {
			kept.AddRecord(r)
		} else if !take(r, reason) {
			return errNotDiverted
		}
		return nil
	}); err != nil {
		return reject(kafka.InvalidRecord, "the invalid records cannot be set aside")
	}
	if kept.Len() == 0 {
		kept.options.Codec, kept.maxTime = Uncompressed, b.MaxTimestamp()
	}
	kept.ExtendTo(b.LastOffset())
	result.Batch = kept.Build()
	result.Batch.setAttributes(b.Attributes()&^attributeCodec | result.Batch.Attributes()&attributeCodec)
	result.Batch.UpdateCRC()
	if result.MaxTimestamp = result.Batch.MaxTimestamp(); len(result.Batch) > min(limits.MaxBytes, limits.SegmentBytes) {
		return reject(kafka.MessageTooLarge, "the batch is too large after it has been compressed again")
	}
	return result
}
