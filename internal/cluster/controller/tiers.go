package controller

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

type serviceHandler = func(*wire.ServiceRequest, func(kmsg.Response))

// Calls returns a new table with the service calls that the controller answers.
func (c *Controller) Calls() map[wire.ServiceCall]serviceHandler {
	return map[wire.ServiceCall]serviceHandler{
		wire.ChangeTier:        serveChange(c, (*machine).changeTier),
		wire.ChangeArchive:     serveChange(c, (*machine).changeArchive),
		wire.ChangeBucketEpoch: serveChange(c, (*machine).changeBucketEpoch),
		wire.DropBucket: func(r *wire.ServiceRequest, reply func(kmsg.Response)) {
			wire.Serve(r, reply, func(loss metadata.BucketLoss, answer func(int64, error)) {
				c.Edit(func(e *Editor) error { return e.dropBucket(loss) }, answer)
			})
		},
		wire.AdoptList: func(r *wire.ServiceRequest, reply func(kmsg.Response)) {
			wire.Serve(r, reply, c.serveAdoptList)
		},
		wire.RelayPlacement: func(r *wire.ServiceRequest, reply func(kmsg.Response)) {
			wire.Serve(r, reply, c.controlPlacement)
		},
		wire.DescribeLayout: func(r *wire.ServiceRequest, reply func(kmsg.Response)) {
			wire.Serve(r, reply, c.describeLayout)
		},
	}
}

// serveChange returns a handler that answers with the offset of the metadata that includes the change.
func serveChange[Q any](c *Controller, change func(*machine, Q) (metadata.Record, error)) serviceHandler {
	edit := func(q Q, answer func(int64, error)) {
		c.Edit(func(e *Editor) error {
			record, err := change(e.m, q)
			e.Add(record)
			return err
		}, answer)
	}
	return func(r *wire.ServiceRequest, reply func(kmsg.Response)) { wire.Serve(r, reply, edit) }
}

var errOutdated = kafka.Errorf(kafka.InvalidUpdateVersion, "the metadata has changed in the meantime")

// changeTier decides on a change to a partition's list of objects.
func (m *machine) changeTier(c metadata.TierChange) (metadata.Record, error) {
	image, id := m.image(), c.Partition
	topic, list := image.TopicByID(id.Topic), image.Tier(id)
	p := topic.Partition(id.Partition)
	r := &metadata.TierRecord{Partition: id, Start: list.Start, Version: list.Version, Epoch: list.Epoch, Cut: metadata.NoCut}
	if c.Fence || c.Add != nil || c.Cut != metadata.NoCut {
		if r.Version++; c.Version != list.Version {
			return nil, errOutdated
		}
	}
	if image.BucketEpoch().Behind != "" {
		if c.Add != nil || c.Fence {
			return nil, errBehindBucket
		}
		r.Version = list.Version // an adoption tells the newer objects by it
	}
	switch lacking := m.checkBuckets(); {
	case p == nil:
		return nil, kafka.UnknownTopicOrPartition
	case lacking != nil:
		return nil, lacking
	case c.Fence:
		return r, nil
	case c.Epoch != p.LeaderEpoch:
		return nil, kafka.NotLeaderOrFollower
	case !isTiered(image.Configs(metadata.TopicResource, topic.Name).Get):
		return nil, errOutdated
	case c.Add != nil && (c.Claim != image.Archive().Claim || c.Add.End <= list.End && c.Replace == 0):
		return nil, errOutdated
	case c.Add != nil && c.Replace != 0:
		if old, _ := image.ObjectAt(id, c.Add.End-1); old.ID != c.Replace || old.End != c.Add.End {
			return nil, errOutdated
		}
	case c.Cut != metadata.NoCut:
		r.Cut, r.Start = c.Cut, min(r.Start, c.Cut)
	}
	r.Start, r.Epoch, r.Add = max(r.Start, c.Start), c.Epoch, c.Add
	return r, nil
}

// changeArchive replaces the state of the bucket and the backup.
func (m *machine) changeArchive(next metadata.Archive) (metadata.Record, error) {
	now := m.image().Archive()
	if next.Revision != now.Revision+1 || next.Claim != now.Claim && m.image().ObjectCount() > 0 {
		return nil, errOutdated
	}
	if lacking := m.checkBuckets(); lacking != nil && next.Running && !now.Running {
		return nil, lacking
	}
	return next.Record(), nil
}

// dropBucket empties all lists, and ends the backup and the claim. The controller's node then claims whichever bucket it has.
func (e *Editor) dropBucket(loss metadata.BucketLoss) error {
	image := e.Image()
	a := image.Archive()
	if a.Claim != loss.Claim {
		return errOutdated
	}
	for t := range image.Topics {
		for _, p := range t.Partitions {
			id := metadata.PartitionID{Topic: t.ID, Partition: p.Number}
			if list := image.Tier(id); list.Objects > 0 {
				e.Add(&metadata.TierRecord{Partition: id, Start: list.Start, Version: list.Version + 1, Epoch: list.Epoch, Cut: 0})
			}
		}
	}
	a.Revision++
	if a.Claim = ""; a.StartedAt != 0 || image.ObjectCount() > 0 {
		a.ForgottenAt = loss.At
	}
	a.Running, a.Head, a.LastCut, a.Oldest, a.Newest = false, "", "", 0, 0
	e.Add(a.Record())
	return nil
}

// checkBuckets returns an error unless all nodes have a bucket.
func (m *machine) checkBuckets() *kafka.Error {
	if id := m.image().WithoutBucket(); id != kafka.NoNode {
		return kafka.Errorf(kafka.InvalidConfig, "node %d has no bucket: start every node with --bucket URL", id)
	}
	return nil
}

func isTiered(topic config.Layer) bool { return config.Layers{Topic: topic}.TopicBool(config.Tiered) }

// checkTiering is the part of checkTogether that concerns tiered storage.
func (m *machine) checkTiering(before, after config.Layer) *kafka.Error {
	was, anyBucket := isTiered(before), false
	m.image().Brokers(func(b *metadata.Broker) bool {
		anyBucket = supports(b.Features, metadata.BucketFeature, 0)
		return !anyBucket
	})
	switch lacking := m.checkBuckets(); {
	case !was && !isTiered(after):
		return nil
	case !anyBucket || was && lacking != nil:
		return nil // the setting has no effect, which the nodes report; Kafka refuses it, but earlier releases did not
	case lacking != nil:
		return lacking
	}
	effective := config.Layers{Topic: func(key string) (string, bool) {
		if value, ok := after(key); ok {
			return value, true
		}
		return m.options.Configs.Default(m.image(), metadata.TopicResource, "", key), true
	}}
	if err := config.CheckTiering(was, effective); err != nil {
		return errorFrom(kafka.InvalidConfig, err)
	}
	return nil
}

// emptyTiers returns the records that remove a topic's objects from its lists.
func (m *machine) emptyTiers(t *metadata.Topic) (records []metadata.Record) {
	for _, p := range t.Partitions {
		id := metadata.PartitionID{Topic: t.ID, Partition: p.Number}
		if list := m.image().Tier(id); list != (metadata.Tier{}) {
			records = append(records, &metadata.TierRecord{Partition: id, Version: list.Version + 1, Cut: 0})
		}
	}
	return records
}
