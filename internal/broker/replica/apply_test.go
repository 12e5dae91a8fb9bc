package replica

import (
	"testing"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// A starting node replays old metadata, in which one of its replicas is reassigned to another node. The node may delete
// that replica's log only if the replica has not moved back by the time the node registers.
func TestOldReassignmentDoesNotDeleteLog(t *testing.T) {
	assign := func(node kafka.NodeID) metadata.Record {
		return &metadata.PartitionRecord{Topic: topicT, Partition: metadata.Partition{
			Replicas: []kafka.NodeID{node}, Directories: make([]metadata.DirectoryID, 1), ISR: []kafka.NodeID{node}, Leader: node}}
	}
	for _, last := range []kafka.NodeID{1, 2} {
		s := newFixture(t, 1, []kafka.NodeID{1}, nil)
		s.send(s.produce(-1, 1000, 3, 0))
		boot := uint64(s.directory.Meta().BootSeq)
		s.manager.registered.Store(false)
		s.apply(&metadata.RegisterBroker{Broker: metadata.Broker{ID: 1, Epoch: -1, BootSequence: boot - 1}}, assign(2))
		s.apply(assign(last))
		s.apply(&metadata.RegisterBroker{Broker: metadata.Broker{ID: 1, Epoch: -1, BootSequence: boot}})
		switch p := s.partition(0); {
		case last == 1 && (p == nil || p.Log().End() != 3):
			t.Error("the replica has lost its records, although it moved back")
		case last == 2 && p != nil:
			t.Error("the replica still exists, although it moved away")
		}
	}
}
