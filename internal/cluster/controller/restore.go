package controller

import (
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// RestoredImage returns the first metadata of a cluster of one node that has all logs of a backup from the given time. As
// in a recovery, leader epochs and producer ids skip what clients may have seen since.
func RestoredImage(old *metadata.Image, cluster string, node kafka.NodeID, at time.Time, erasures []metadata.Erasure, number int,
) *metadata.Image {
	delta, own := metadata.Empty().Delta(), []kafka.NodeID{node}
	old.Records(func(record metadata.Record) {
		switch r := record.(type) {
		case *metadata.RegisterBroker, *metadata.InvitationRecord:
			return
		case *metadata.ConfigRecord:
			if r.Resource.Type == metadata.IntentResource || r.Resource.IsWithdrawal() || r.Resource.Type == metadata.TrashResource {
				return
			}
			t := r.Resource.Type
			ofOneBroker := (t == metadata.BrokerResource || t == metadata.ConfirmedResource) && r.Resource.Name != ""
			if t == metadata.QuorumResource || t == metadata.ArchiveResource || ofOneBroker {
				return
			}
		case *metadata.PartitionRecord:
			p := r.Partition
			if n := max(len(p.Replicas)-len(p.Removing), old.WantedReplicas(r.Topic)); p.Number == 0 && n > 1 {
				delta.Replay(0, metadata.WantedReplicasRecord(r.Topic, n))
			}
			r.Partition = metadata.Partition{Number: p.Number, Replicas: own, Directories: make([]metadata.DirectoryID, 1), ELR: own,
				Leader: kafka.NoNode, LeaderEpoch: p.LeaderEpoch + lostEpochs, Origin: metadata.Origin{Owner: placement.Planner}}
		}
		delta.Replay(0, record)
	})
	for _, link := range old.Links() { // it would repeat what the restore undoes, such as a trim on its source
		for _, t := range old.LinkedTopics(link.Name) {
			if t.State == wire.Copying || t.State == wire.Promoting {
				t.Move(wire.Paused, "")
				delta.Replay(0, t.Record())
			}
		}
		if link.State == wire.Copying {
			link.State = wire.Paused
			delta.Replay(0, link.Record())
		}
	}
	for _, e := range old.TrashRestores() { // the backup has only a part of the new topic, and nothing of the trash
		delta.Replay(0, &metadata.RemoveTopic{ID: e.Restore.TopicID})
	}
	ledger := old.Ledger()
	for _, e := range erasures {
		ledger.Number = max(ledger.Number, e.Number)
		delta.Replay(0, metadata.Document(metadata.ErasureResource, e.Name(), e))
		delta.Replay(0, metadata.Document(metadata.LedgerResource, "", ledger))
	}
	if n := SchemaDeletions(old); n > 0 {
		delta.Replay(0, schemaDeletionsRecord(n))
	}
	if settings, known := old.BackedUpSettings(); known {
		delta.Replay(0, metadata.BackedUpSettingsRecord(settings))
	}
	a := old.Archive()
	a.RestoredAt, a.Held, a.FirstProducerID = at.UnixMilli(), true, old.NextProducerID()+lostProducerIDs
	if a.Restores = max(a.Restores+1, number); old.ObjectCount() == 0 {
		a.Claim = ""
	}
	delta.Replay(0, a.Record())
	delta.Replay(0, &metadata.ClusterID{ID: cluster})
	delta.Replay(0, &metadata.ProducerIDs{Broker: kafka.NoNode, Epoch: -1, Next: a.FirstProducerID})
	return delta.Image()
}

func isRestoring(topic config.Layer) bool {
	return config.Layers{Topic: topic}.TopicBool(config.Restoring)
}
