package controller

import (
	"cmp"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// When most voters are lost, an operator restarts the cluster from the metadata of one node. That metadata may lack the
// last changes, and those changes have left traces in logs and in clients: leader epochs and producer ids. A recovery
// therefore skips a range of each that is far larger than what a node can have missed.
const (
	lostEpochs      = metadata.RecoveryEpochStep
	lostProducerIDs = 1 << 30
)

// LogEnd is how far a replica's log has got.
type LogEnd struct {
	Epoch  int32 // the leader epoch of the last batch; -1 if there is none
	Offset int64
}

func (e LogEnd) compare(other LogEnd) int {
	return cmp.Or(cmp.Compare(e.Epoch, other.Epoch), cmp.Compare(e.Offset, other.Offset))
}

// Survivor is a node that takes part in a recovery.
type Survivor struct {
	Node      kafka.NodeID
	Directory metadata.DirectoryID            // its first log directory; zero if it has none
	Logs      map[metadata.PartitionID]LogEnd // may be nil if there is only one survivor
}

// Recovery is the plan for the metadata of a cluster that has lost most of its voters.
type Recovery struct {
	// Lost lists the nodes whose logs are gone, and Needed those of them that had the only copy of a partition.
	Lost, Needed []kafka.NodeID
	// Gone lists the partitions of which no survivor has a replica. Behind lists those whose surviving replicas were
	// not in sync, and may lack acknowledged records.
	Gone, Behind []kafka.TopicPartition

	image      *metadata.Image
	self       Survivor
	partitions []metadata.Record
}

// PlanRecovery decides which replica leads each partition after a recovery on the first of the survivors.
//
// All brokers become fenced, and all ISRs empty. The best surviving replica becomes the only eligible leader, so the
// controller elects it when its node registers. A partition without a surviving replica waits for its lost nodes, until
// an operator removes them.
func PlanRecovery(image *metadata.Image, survivors []Survivor) *Recovery {
	r := &Recovery{image: image, self: survivors[0]}
	survivors = slices.DeleteFunc(slices.Clone(survivors), func(s Survivor) bool { return !r.hasLogs(s) })
	image.Topics(func(t *metadata.Topic) bool {
		for _, p := range t.Partitions {
			r.planPartition(t, *p, survivors)
		}
		return true
	})
	image.Brokers(func(b *metadata.Broker) bool {
		if !slices.ContainsFunc(survivors, func(s Survivor) bool { return s.Node == b.ID }) {
			r.Lost = append(r.Lost, b.ID)
		}
		return true
	})
	r.Needed = slices.DeleteFunc(slices.Clone(r.Lost), func(id kafka.NodeID) bool { return id == r.self.Node || !slices.Contains(r.Needed, id) })
	return r
}

// hasLogs reports whether a node still has the log directory with which it registered.
func (r *Recovery) hasLogs(s Survivor) bool {
	b := r.image.Broker(s.Node)
	return b != nil && slices.Contains(b.Directories, s.Directory)
}

func (r *Recovery) planPartition(t *metadata.Topic, p metadata.Partition, survivors []Survivor) {
	complete := slices.Concat(p.ISR, p.ELR)
	best := bestReplicas(metadata.PartitionID{Topic: t.ID, Partition: p.Number}, p.Replicas, complete, survivors)
	switch name := (kafka.TopicPartition{Topic: t.Name, Partition: p.Number}); {
	case len(best) == 0:
		r.Gone, best = append(r.Gone, name), complete
		if others := without(complete, r.self.Node); len(others) > 0 {
			best = others // this node has no log, so it must not take the place of a disk that may still turn up
		}
		r.Needed = append(r.Needed, without(complete, r.Needed...)...)
	case !slices.ContainsFunc(survivors, func(s Survivor) bool { return slices.Contains(complete, s.Node) }):
		r.Behind = append(r.Behind, name)
	}
	p.Leader, p.ISR, p.ELR = kafka.NoNode, nil, best
	p.LeaderEpoch += lostEpochs
	p.PartitionEpoch += lostEpochs
	r.partitions = append(r.partitions, &metadata.PartitionRecord{Topic: t.ID, Partition: p})
}

// bestReplicas returns the surviving replicas whose logs have got furthest. The logs decide, because the ISR in the
// metadata may be out of date. The metadata decides only about a replica whose log has not been examined.
func bestReplicas(id metadata.PartitionID, replicas, complete []kafka.NodeID, survivors []Survivor) []kafka.NodeID {
	var furthest, unexamined []kafka.NodeID
	var furthestEnd LogEnd
	for _, s := range survivors {
		end, examined := s.Logs[id]
		switch {
		case !slices.Contains(replicas, s.Node):
		case !examined:
			unexamined = append(unexamined, s.Node)
		case furthest == nil || end.compare(furthestEnd) > 0:
			furthest, furthestEnd = []kafka.NodeID{s.Node}, end
		case end == furthestEnd:
			furthest = append(furthest, s.Node)
		}
	}
	inSync := func(node kafka.NodeID) bool { return slices.Contains(complete, node) }
	switch {
	case slices.ContainsFunc(unexamined, inSync) && !slices.ContainsFunc(furthest, inSync):
		return slices.DeleteFunc(unexamined, func(node kafka.NodeID) bool { return !inSync(node) })
	case furthest == nil:
		return unexamined
	}
	return furthest
}

// Image returns the recovered metadata, at the given offset. raftID is the new raft id of the node that recovers.
func (r *Recovery) Image(offset int64, raftID uint64, now time.Time) *metadata.Image {
	records := slices.Concat(r.partitions, metadata.RecoveryRecords(max(now.UnixMilli(), r.image.Generation()+1), offset))
	records = append(records, &metadata.ProducerIDs{Broker: kafka.NoNode, Epoch: -1, Next: r.image.NextProducerID() + lostProducerIDs})
	r.image.Brokers(func(old *metadata.Broker) bool {
		b := *old
		b.Fenced, b.ShuttingDown = true, false
		if b.ID == r.self.Node {
			b.RaftID, b.ExcludedFromQuorum = raftID, false
		}
		if b.ID == r.self.Node && !r.hasLogs(r.self) { // the node registers anew, with its empty disk
			records = append(records, &metadata.UnregisterBroker{ID: b.ID, Epoch: b.Epoch})
		} else {
			records = append(records, &metadata.RegisterBroker{Broker: b})
		}
		return true
	})
	delta := r.image.Delta()
	for _, record := range records {
		delta.Replay(offset, record)
	}
	return delta.Image()
}
