package kit

import "sync"

// smallestBatch is the lowest limit that a client accepts.
const smallestBatch = 512

// BatchLimits remembers how large the batches of each topic may be. A producer that does not know a topic's limit refuses
// records that the topic accepts, or puts small records into a batch that is too large. The zero value is ready, and is
// safe for concurrent use.
type BatchLimits struct {
	topics sync.Map // by name: int32
}

// Of is the argument for kgo.ProducerBatchMaxBytesFn. A client calls it once for each partition, so Set must come before
// the topic's first record.
func (l *BatchLimits) Of(topic string) int32 {
	if limit, ok := l.topics.Load(topic); ok {
		return limit.(int32)
	}
	return DefaultBatch
}

// Set stores a topic's max.message.bytes, unless it is 0. It reports whether the topic had another limit.
func (l *BatchLimits) Set(topic string, maxBytes int) (changed bool) {
	if maxBytes <= 0 {
		return false
	}
	limit := int32(min(max(maxBytes, smallestBatch), LargestBatch))
	old, known := l.topics.Swap(topic, limit)
	return known && old != limit
}
