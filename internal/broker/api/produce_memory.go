package api

import (
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/server"
)

// Most batches go from the connection's buffer to the log as they are. One that the topic compresses differently is copied, and
// the copy can be many times larger than the request. It lives until the whole request has been validated, which includes the waits
// for the decompression of later batches. So its memory is reserved before validation, by estimate, and corrected afterwards.

// reserve adds to the request's reservation. It may block, and reports false if there is no memory.
func (r *produceRequest) reserve(bytes int64) bool {
	if !r.slot.Reserve(bytes) {
		return false
	}
	r.reserved += bytes
	return true
}

// stageCounted stages a batch, and accounts for any copy of it.
func (r *produceRequest) stageCounted(place int, p *replica.Partition, batch record.Batch, now int64) {
	expected := int64(p.Settings().Limits.ExpectedCopy(batch))
	if expected > 0 && r.api.Memory != nil {
		expected = min(expected, r.api.Memory.Limit()/4) // an estimate alone must not keep a batch out
	}
	if expected > 0 && !r.reserve(expected) {
		r.refuseMissing(place, p.TopicPartition.Partition, batch, kafka.RequestTimedOut) // the client sends this batch again
		return
	}
	r.session.records.Stage(&r.Produce, place, r.topics[place].TopicRef, p, batch, now)

	copied := int64(0)
	if staged := r.Batches[len(r.Batches)-1].Batch; len(staged) > 0 && &staged[0] != &batch[0] {
		copied = int64(cap(staged))
	}
	if copied > expected {
		r.reserve(copied - expected) // the copy exists, so a failure changes nothing, but the wait holds up the next one
	} else if slot, ok := r.slot.(server.Shrinker); ok && copied < expected {
		r.reserved -= expected - copied
		slot.Shrink(r.reserved)
	}
}
