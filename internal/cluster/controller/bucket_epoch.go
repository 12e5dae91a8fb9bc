package controller

import (
	"cmp"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

var errBehindBucket = kafka.Errorf(kafka.InvalidUpdateVersion, "the cluster is behind its bucket")

// changeBucketEpoch decides on the next bucket epoch.
func (m *machine) changeBucketEpoch(c metadata.BucketEpochChange) (metadata.Record, error) {
	m.bucketToken = cmp.Or(m.bucketToken, c.Token)
	next := m.image().BucketEpoch().Next(m.bucketToken)
	switch {
	case c.Term != next.Term:
		return nil, errOutdated
	case c.Adopt != nil:
		next.Term = max(next.Term, c.Adopt.Newest.Term) + 1
		next.Behind = ""
		next.Adopted = *c.Adopt
	case c.Behind != "":
		next.Behind = cmp.Or(next.Behind, c.Behind)
	case next.Behind != "":
		return nil, errBehindBucket
	}
	return next.Record(), nil
}

func (c *Controller) serveAdoptList(a metadata.ListAdoption, answer func(offset int64, err error)) {
	c.Edit(func(e *Editor) error { return e.adoptList(a) }, answer)
}

// adoptList replaces the end of a partition's list. The cluster must be marked as behind, so that no upload or sweep
// interferes.
func (e *Editor) adoptList(a metadata.ListAdoption) error {
	image := e.Image()
	topic := image.TopicByID(a.Partition.Topic)
	p := topic.Partition(a.Partition.Partition)
	switch lacking := e.m.checkBuckets(); {
	case p == nil:
		return kafka.UnknownTopicOrPartition
	case lacking != nil:
		return lacking
	case a.Epoch != p.LeaderEpoch:
		return kafka.NotLeaderOrFollower
	case image.BucketEpoch().Behind == "":
		return errOutdated
	}
	if len(a.Add) > 0 && !image.IsTiered(topic) {
		if err := e.Configure(topic.Name, map[string]*string{config.Tiered: new("true")}); err != nil {
			return err
		}
	}
	list := image.Tier(a.Partition)
	start := max(list.Start, a.Start)
	if list.Objects == 0 && len(a.Add) > 0 {
		start = a.Start // the objects may replace records that were trimmed
	}
	change := func(cut int64, add *metadata.Object) {
		e.Add(&metadata.TierRecord{Partition: a.Partition, Start: start, Version: max(list.Version, a.Version),
			Epoch: max(a.Epoch, a.NextEpoch), Cut: cut, Add: add})
	}
	change(a.Cut, nil)
	for i := range a.Add {
		change(metadata.NoCut, &a.Add[i])
	}
	if a.NextEpoch > p.LeaderEpoch {
		next := *p
		next.LeaderEpoch = a.NextEpoch
		next.PartitionEpoch++
		e.Add(&metadata.PartitionRecord{Topic: topic.ID, Partition: next})
	}
	return nil
}
