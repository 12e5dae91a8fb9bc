package backup

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/inventory"
	"github.com/gregorhq/gregor/internal/broker/sharestate"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// TopicState is what a cut knows about a topic, apart from its records and its metadata.
type TopicState struct {
	Name    string
	Ranges  []inventory.Range                           // by partition
	Offsets map[string]map[int32]kmsg.OffsetCommitValue // by group and partition
	Shares  map[string]map[int32]sharestate.State       // likewise

	committed map[int64]bool // the producers whose open transactions commit
}

// ReadTopicState reads the coordinators' logs for a topic that the cut has.
func (s *Snapshot) ReadTopicState(name string) (*TopicState, error) {
	topic, c := s.Image.Topic(name), newCoordinators(name)
	shares := sharestate.TopicStates{Topic: topic.ID}
	logs := slices.Concat(s.partitionsOf(kafka.TransactionStateTopic), s.partitionsOf(kafka.GroupMetadataTopic),
		s.partitionsOf(kafka.ShareGroupStateTopic))
	err := s.readBatches(logs, func(p Partition, b record.Batch) error {
		log := s.Image.TopicByID(p.ID.Topic).Name
		if log == kafka.ShareGroupStateTopic {
			return shares.Replay(b)
		}
		return c.replay(log, p.ID.Partition, b)
	})
	t := &TopicState{Name: name, Ranges: make([]inventory.Range, len(topic.Partitions)), Offsets: c.offsets, committed: c.finish(),
		Shares: map[string]map[int32]sharestate.State{}}
	for _, p := range s.partitionsOf(name) {
		t.Ranges[p.ID.Partition] = inventory.Range{Start: s.start(p), End: p.End}
	}
	for p, state := range shares.States { // any order
		if state.Start < 0 { // the group has not read the partition yet
			continue
		}
		if t.Shares[p.Group] == nil {
			t.Shares[p.Group] = map[int32]sharestate.State{}
		}
		t.Shares[p.Group][p.Partition] = state
	}
	return t, err
}

// ReadRecords calls visit for the records in the local logs of a topic without transactions, if the cut has it.
func (s *Snapshot) ReadRecords(topic string, visit func(key, value []byte)) error {
	return s.readBatches(s.partitionsOf(topic), func(_ Partition, b record.Batch) error {
		if b.Control() {
			return nil
		}
		return b.Records(record.Decompression{MaxBytes: 1 << 30}, func(r record.Record) error {
			visit(r.Key, r.Value)
			return nil
		})
	})
}

// readBatches is ReadLogs as a stage of its own in the progress.
func (s *Snapshot) readBatches(partitions []Partition, visit func(Partition, record.Batch) error) error {
	if len(partitions) == 0 {
		return nil
	}
	s.expect(partitions)
	defer s.expect(s.Partitions)
	return s.ReadLogs(partitions, func(i int, batches []record.Batch) (err error) {
		for j := 0; j < len(batches) && err == nil; j++ {
			err = visit(partitions[i], batches[j])
		}
		return err
	})
}
