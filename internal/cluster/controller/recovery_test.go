package controller

import (
	"slices"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// imageBeforeRecovery returns the metadata of five brokers and one partition.
func imageBeforeRecovery(replicas, isr []kafka.NodeID) *metadata.Image {
	d := metadata.Empty().Delta()
	for id := range kafka.NodeID(5) {
		d.Replay(10, &metadata.RegisterBroker{Broker: metadata.Broker{ID: id, Epoch: -1, RaftID: 100 + uint64(id),
			Directories: []metadata.DirectoryID{{1, byte(id)}}, ExcludedFromQuorum: true}})
	}
	d.Replay(11, &metadata.ProducerIDs{Next: 3000})
	d.Replay(11, &metadata.TopicRecord{Name: "t", ID: kafka.TopicID{7}})
	d.Replay(11, &metadata.PartitionRecord{Topic: kafka.TopicID{7},
		Partition: metadata.Partition{Replicas: replicas, ISR: isr, Leader: isr[0], LeaderEpoch: 4}})
	return d.Image()
}

func survivorWith(id kafka.NodeID, end ...LogEnd) Survivor {
	s := Survivor{Node: id, Directory: metadata.DirectoryID{1, byte(id)}}
	if len(end) > 0 {
		s.Logs = map[metadata.PartitionID]LogEnd{{Topic: kafka.TopicID{7}}: end[0]}
	}
	return s
}

func TestRecoveryChoosesTheMostCompleteReplica(t *testing.T) {
	type ids = []kafka.NodeID
	for _, c := range []struct {
		name           string
		replicas, isr  ids
		survivors      []Survivor
		eligible, need ids
		gone, behind   int
	}{
		{"in sync", ids{1, 0, 2}, ids{1, 0}, []Survivor{survivorWith(0)}, ids{0}, nil, 0, 0},
		{"out of sync", ids{1, 0, 2}, ids{1, 2}, []Survivor{survivorWith(0)}, ids{0}, nil, 0, 1},
		{"no replica", ids{1, 2}, ids{1, 2}, []Survivor{survivorWith(0)}, ids{1, 2}, ids{1, 2}, 1, 0},
		{"the only node without its logs", ids{0}, ids{0}, []Survivor{{Node: 0}}, ids{0}, nil, 1, 0},
		{"one of two without its logs", ids{0, 1}, ids{0, 1}, []Survivor{{Node: 0}}, ids{1}, ids{1}, 1, 0},
		{"stale ISR", ids{0, 3, 1}, ids{0, 1},
			[]Survivor{survivorWith(0, LogEnd{4, 50}), survivorWith(3, LogEnd{4, 60})}, ids{3}, nil, 0, 0},
		{"a newer epoch beats a longer log", ids{0, 3, 1}, ids{1},
			[]Survivor{survivorWith(0, LogEnd{3, 90}), survivorWith(3, LogEnd{5, 60})}, ids{3}, nil, 0, 1},
		{"equal logs", ids{0, 3}, ids{0, 3},
			[]Survivor{survivorWith(0, LogEnd{4, 50}), survivorWith(3, LogEnd{4, 50})}, ids{0, 3}, nil, 0, 0},
		{"an in-sync log on a disk that was not examined", ids{0, 3}, ids{3},
			[]Survivor{survivorWith(0, LogEnd{4, 50}), survivorWith(3)}, ids{3}, nil, 0, 0},
	} {
		plan := PlanRecovery(imageBeforeRecovery(c.replicas, c.isr), c.survivors)
		p := plan.Image(1000, 9, time.UnixMilli(5000)).Partition("t", 0)
		if !slices.Equal(p.ELR, c.eligible) || len(p.ISR) > 0 || p.Leader != kafka.NoNode ||
			!slices.Equal(plan.Needed, c.need) || len(plan.Gone) != c.gone || len(plan.Behind) != c.behind {
			t.Errorf("%s: partition %+v, needed %v, gone %v, behind %v", c.name, p, plan.Needed, plan.Gone, plan.Behind)
		}
	}
}

func TestRecoverySkipsWhatLostMetadataMayHaveGivenOut(t *testing.T) {
	before := imageBeforeRecovery([]kafka.NodeID{0, 1}, []kafka.NodeID{0, 1})
	after := PlanRecovery(before, []Survivor{survivorWith(0)}).Image(1000, 9, time.UnixMilli(5000))
	if p := after.Partition("t", 0); p.LeaderEpoch < 4+10_000 || after.NextProducerID() < 3000+1_000_000 {
		t.Errorf("leader epoch %d, next producer id %d", p.LeaderEpoch, after.NextProducerID())
	}
	if self := after.Broker(0); self.RaftID != 9 || self.ExcludedFromQuorum || !self.Fenced || !after.Broker(1).Fenced {
		t.Errorf("brokers %+v and %+v", self, after.Broker(1))
	}
	again := PlanRecovery(after, []Survivor{survivorWith(0)}).Image(2000, 10, time.UnixMilli(10)) // the clock has gone back
	if g := []int64{before.Generation(), after.Generation(), again.Generation()}; !slices.Equal(g, []int64{1, 5000, 5001}) {
		t.Errorf("generations %v", g)
	}
}
