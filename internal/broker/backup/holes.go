package backup

// A restore that accepts losses leaves holes in the logs, and a hole may have had the marker that aborted a transaction. The
// producer's next marker would then commit those records, too. So each transaction that is open at the start of a hole is
// aborted, by a marker at one of the hole's offsets. If the hole has too few, the producer's next marker aborts instead.

import (
	"fmt"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// transactions are those that are open at the end of what a restore has read of a partition.
type transactions struct {
	open   map[int64]kafka.Producer // by producer id
	doomed map[int64]bool           // the producers whose next marker aborts
	epoch  int32                    // the leader epoch of the last batch
}

func (s *Snapshot) transactionsOf(id metadata.PartitionID) *transactions {
	if s.transactions[id] == nil {
		s.transactions[id] = &transactions{open: map[int64]kafka.Producer{}, doomed: map[int64]bool{}}
	}
	return s.transactions[id]
}

// track notes the next batch of a partition, and returns the batch to restore in its place.
func (s *Snapshot) track(id metadata.PartitionID, b record.Batch) record.Batch {
	if s.source.Lost == nil {
		return b
	}
	t, producer := s.transactionsOf(id), b.Producer()
	t.epoch = b.LeaderEpoch()
	switch {
	case b.Control() && t.doomed[producer.ID]:
		delete(t.doomed, producer.ID)
		return s.abort(t, producer, b.BaseOffset())
	case b.Control():
		delete(t.open, producer.ID)
	case b.Transactional():
		t.open[producer.ID] = producer
	}
	return b
}

func (s *Snapshot) abort(t *transactions, producer kafka.Producer, offset int64) record.Batch {
	delete(t.open, producer.ID)
	marker := s.marker(producer, false, offset)
	marker.SetLeaderEpoch(t.epoch)
	return marker
}

func (s *Snapshot) marker(producer kafka.Producer, commit bool, offset int64) record.Batch {
	options := record.DefaultBatchOptions()
	options.Producer = producer
	marker := record.NewMarkerBatch(options, record.Marker{Commit: commit}, s.Cut.Time().UnixMilli())
	marker.SetBaseOffset(offset)
	return marker
}

// fillHole returns the batches for a hole at the offsets [from, to). If there is room, the last one tells a key index of the loss.
func (s *Snapshot) fillHole(id metadata.PartitionID, from, to int64) (markers []record.Batch) {
	t := s.transactionsOf(id)
	for _, producer := range slices.Sorted(maps.Keys(t.open)) {
		s.source.Lost(fmt.Errorf("the transaction of producer %d that is open at offset %d of %s-%d, because its end may be lost",
			producer, from, s.Image.TopicByID(id.Topic).Name, id.Partition))
		offset := from + int64(len(markers))
		if t.doomed[producer] = offset >= to; offset < to {
			markers = append(markers, s.abort(t, t.open[producer], offset))
		}
	}
	if from+int64(len(markers)) < to {
		skip := record.SkipBatch(to - 1)
		skip.SetLeaderEpoch(t.epoch)
		markers = append(markers, skip)
	}
	return markers
}

// isDoomed reports whether a producer's open transaction must not commit.
func (s *Snapshot) isDoomed(id metadata.PartitionID, producer int64) bool {
	return s.transactions[id] != nil && s.transactions[id].doomed[producer]
}
