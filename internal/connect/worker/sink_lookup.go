package worker

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/kit/direct"
)

// lookupFetches and lookupBytes limit what one call of recordsAt reads.
const lookupFetches, lookupBytes = 4, 1 << 20

// recordsAt implements host.Host.RecordsAt.
func (s *sinkRun) recordsAt(ctx context.Context, p connect.Partition, offsets []int64) (map[int64]*connect.Record, error) {
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	found, err := s.fetchAt(ctx, p, offsets)
	if err != nil {
		return nil, &kafkaError{fmt.Errorf("look up records of %s-%d: %v", p.Topic, p.Number, err)} // %w would make the sink retry
	}
	converted := map[int64]*connect.Record{}
	for offset, r := range found {
		converted[offset] = nil
		if r != nil {
			converted[offset], _ = s.pipeline.FromKafka(r) // the sink has not got a bad record
		}
	}
	return converted, nil
}

func (s *sinkRun) fetchAt(ctx context.Context, p connect.Partition, offsets []int64) (map[int64]*kgo.Record, error) {
	brokers := admin.New(s.reader.Client(), brokerTimeout)
	topics, err := brokers.Topics(ctx, p.Topic)
	if err != nil {
		return nil, err
	}
	partitions := []admin.TopicPartition{{Topic: p.Topic, Partition: p.Number}}
	logs, err := brokers.Ranges(ctx, partitions, admin.Position{Kind: admin.Earliest}, nil, false)
	if err != nil {
		return nil, err
	}
	reader := brokers.PartitionReader(topics[0].Locate(p.Number), direct.Uncommitted, lookupBytes)
	found, fetches := map[int64]*kgo.Record{}, 0
	var records []*kgo.Record
	var next int64 // after the last fetch
	for _, offset := range offsets {
		if offset >= logs[0].To {
			found[offset] = nil
			continue
		}
		if offset < logs[0].From || offset >= next && fetches == lookupFetches {
			continue
		}
		if offset >= next {
			fetched, err := reader.Fetch(ctx, offset)
			if err == nil {
				records, next, err = fetched.Records()
			}
			if err != nil {
				return nil, err
			}
			fetches++
		}
		for len(records) > 0 && records[0].Offset < offset {
			records = records[1:]
		}
		if len(records) > 0 && records[0].Offset == offset {
			found[offset] = records[0]
		} else if offset < next && !s.copies.watch.IsCompacted(p.Topic) {
			found[offset] = nil
		}
	}
	return found, nil
}
