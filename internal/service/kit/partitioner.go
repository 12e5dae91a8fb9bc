package kit

import "github.com/twmb/franz-go/pkg/kgo"

// ExplicitPartitioner sends each record that specifies a partition to that partition. For all other records, whose
// partition is -1, it falls back to the embedded partitioner.
type ExplicitPartitioner struct{ kgo.Partitioner }

// ForTopic implements kgo.Partitioner.
func (p ExplicitPartitioner) ForTopic(topic string) kgo.TopicPartitioner {
	return &explicitTopicPartitioner{p.Partitioner.ForTopic(topic)}
}

type explicitTopicPartitioner struct{ kgo.TopicPartitioner }

func (p *explicitTopicPartitioner) RequiresConsistency(r *kgo.Record) bool {
	return r.Partition >= 0 || p.TopicPartitioner.RequiresConsistency(r)
}

func (p *explicitTopicPartitioner) Partition(r *kgo.Record, n int) int {
	if r.Partition >= 0 {
		return int(r.Partition)
	}
	return p.TopicPartitioner.Partition(r, n)
}

// OnNewBatch forwards the call, because the sticky partitioner uses it to choose its next partition.
func (p *explicitTopicPartitioner) OnNewBatch() {
	if b, ok := p.TopicPartitioner.(kgo.TopicPartitionerOnNewBatch); ok {
		b.OnNewBatch()
	}
}
