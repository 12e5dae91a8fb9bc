package worker

// The tombstone of an erased key comes from the broker, so it lacks the header with the key's types. The pipeline takes them from the
// topic's earlier records. If the tombstone is the first record of a task, the task reads some of those.

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
)

// keyTypesSpan is how many offsets before such a tombstone the task looks at.
const keyTypesSpan = 1000

func (s *sinkRun) recallKeyTypes(ctx context.Context, tombstone *kgo.Record) error {
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	topics, err := admin.New(s.reader.Client(), brokerTimeout).Topics(ctx, tombstone.Topic)
	if err == nil {
		source, from := browse.NewSource(s.reader.Client(), topics[0], brokerTimeout), max(tombstone.Offset-keyTypesSpan, 0)
		err = source.Scan(ctx, tombstone.Partition, from, tombstone.Offset, func(found *browse.Record) error {
			if r, err := found.Kafka(tombstone.Topic); err == nil && s.pipeline.NoteKeyTypes(r) {
				return browse.ErrStop
			}
			return nil
		})
	}
	if err != nil {
		return &kafkaError{fmt.Errorf("read the types of the keys of %s: %v", tombstone.Topic, err)} // %w would make the sink retry
	}
	s.pipeline.NoteKeyTypes(tombstone) // a topic without types is read only once
	return nil
}
