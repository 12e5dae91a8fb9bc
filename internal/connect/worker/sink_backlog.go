package worker

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
)

const (
	// mixedPartitions is the most partitions that have their full depth in a batch. The others follow in turn.
	mixedPartitions = 32
	// readAheadBytes is the size of a backlog up to which a slow sink's task takes another fetch from its client.
	readAheadBytes = 8 << 20
	// recordOverhead is about what a record takes in memory besides its data, and more than it takes in a batch.
	recordOverhead = 200
)

// backlog holds the records that a task has polled, and not yet given to its sink. The client returns them partition by partition.
type backlog struct {
	queues         map[connect.Partition]*kgo.FetchTopicPartition
	turns          []connect.Partition // the keys of queues; the first is next
	records, bytes int
}

func sizeOf(records ...*kgo.Record) (size int) {
	for _, r := range records {
		size += recordOverhead + len(r.Key) + len(r.Value)
		for _, h := range r.Headers {
			const lengths = 10
			size += lengths + len(h.Key) + len(h.Value)
		}
	}
	return size
}

func (b *backlog) add(fetched kgo.FetchTopicPartition) {
	b.records += len(fetched.Records)
	b.bytes += sizeOf(fetched.Records...)
	p := connect.Partition{Topic: fetched.Topic, Number: fetched.Partition}
	if q := b.queues[p]; q != nil {
		q.Records, q.LastStableOffset = append(q.Records, fetched.Records...), fetched.LastStableOffset
		return
	}
	if b.queues == nil {
		b.queues = map[connect.Partition]*kgo.FetchTopicPartition{}
	}
	fetched.Records = slices.Clip(fetched.Records) // the client may keep the rest of the array
	b.queues[p], b.turns = &fetched, append(b.turns, p)
}

// take removes the next batch, and reports whether it is as large as the pace allows.
func (b *backlog) take(pace *pace) (batch []kgo.FetchTopicPartition, isFull bool) {
	depth, room := pace.depth, min(mixedPartitions*pace.depth, sinkBatch)
	for left := len(b.turns); left > 0 && room > 0; left-- {
		p := b.turns[0]
		q := b.queues[p]
		part, n := *q, min(len(q.Records), depth, room)
		part.Records, q.Records = q.Records[:n], q.Records[n:]
		batch, room = append(batch, part), room-n
		isFull = isFull || n == depth || room == 0
		b.records -= n
		b.bytes -= sizeOf(part.Records...)
		b.turns = b.turns[1:]
		if len(q.Records) > 0 {
			b.turns = append(b.turns, p)
		} else {
			delete(b.queues, p)
		}
	}
	return batch, isFull
}

func (b *backlog) drop(partitions map[string][]int32) {
	b.turns = slices.DeleteFunc(b.turns, func(p connect.Partition) bool {
		if !slices.Contains(partitions[p.Topic], p.Number) {
			return false
		}
		b.records -= len(b.queues[p].Records)
		b.bytes -= sizeOf(b.queues[p].Records...)
		delete(b.queues, p)
		return true
	})
}

func (b *backlog) has(topic string) bool {
	return slices.ContainsFunc(b.turns, func(p connect.Partition) bool { return p.Topic == topic })
}

// room returns how many records to poll, or 0 for all that the client has. A task polls even with a full backlog, for the events.
func (b *backlog) room(pace *pace) int {
	if pace.mixes() && b.bytes < readAheadBytes {
		return 0
	}
	return max(sinkBatch-b.records, 1)
}
