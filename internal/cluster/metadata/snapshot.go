package metadata

import (
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// snapshotBatch is the approximate size of a batch in a snapshot.
const snapshotBatch = 256 << 10

// Records calls visit with the records that rebuild the image from scratch, in a fixed order.
func (i *Image) Records(visit func(Record)) {
	if i.clusterID != "" {
		visit(&ClusterID{i.clusterID})
	}
	i.Features(func(name string, level int16) bool {
		visit(&FeatureLevel{name, level})
		return true
	})
	if i.producerIDs != 0 {
		visit(&ProducerIDs{Broker: kafka.NoNode, Epoch: -1, Next: i.producerIDs})
	}
	i.Brokers(func(b *Broker) bool {
		visit(&RegisterBroker{*b})
		return true
	})
	i.Topics(func(t *Topic) bool {
		visit(&TopicRecord{t.Name, t.ID})
		for _, p := range t.Partitions {
			visit(&PartitionRecord{t.ID, *p})
			i.tierRecords(PartitionID{t.ID, p.Number}, visit)
		}
		return true
	})
	scan(&i.deleted.ids, func(_ string, id kafka.TopicID) bool {
		visit(&RemoveTopic{ID: id})
		return true
	})
	i.trash.objectRecords(visit)
	scan(&i.configs, func(key string, c *Configs) bool {
		for k, v := range c.All {
			visit(&ConfigRecord{resourceOfKey(key), k, &v})
		}
		return true
	})
	if i.loginSecret != "" {
		visit(&LoginSecret{i.loginSecret})
	}
	i.Users(func(_ string, credentials []*UserCredential) bool {
		for _, c := range credentials {
			visit(c)
		}
		return true
	})
	i.ACLs(func(a *auth.ACL) bool {
		visit(&ACLRecord{ACL: *a})
		return true
	})
	i.Invitations(func(r *InvitationRecord) bool {
		visit(r)
		return true
	})
	i.Tokens(func(t *DelegationToken) bool {
		visit(t)
		return true
	})
}

// Snapshot calls visit with the batches that rebuild the image from scratch, including its offset. There is always at
// least one batch.
func (i *Image) Snapshot(now int64, visit func(batch []byte) error) error {
	return i.snapshotOf(i.Records, now, visit)
}

func (i *Image) snapshotOf(records func(visit func(Record)), now int64, visit func(batch []byte) error) error {
	var err error
	batch := appendHeader(nil, flagSnapshot, i.offset, now)
	flush := func() {
		if err == nil {
			err = visit(batch)
		}
		batch = appendHeader(nil, flagSnapshot, i.offset, now)
	}
	records(func(r Record) {
		if len(batch) > snapshotBatch {
			flush()
		}
		batch = appendRecords(batch, []Record{r})
	})
	// Replaying a record sets the offset. Without this NoOp record, an image with no content would lose its offset.
	batch = appendRecords(batch, []Record{&NoOp{}})
	flush()
	return err
}
