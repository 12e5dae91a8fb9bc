package archive

// This file recognizes older metadata by the objects themselves, because earlier versions write no bucket epochs.

import (
	"cmp"
	"fmt"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// The ID of an object starts with guardedTag if its writer raises the bucket epoch before it relies on the object.
const (
	guardedTag = 0x6570
	tagShift   = 48
)

func (e *env) newObjectID() uint64 {
	return guardedTag<<tagShift | e.Runtime.Rand().Uint64N(1<<tagShift)
}

func isGuarded(o metadata.Object) bool { return o.ID>>tagShift == guardedTag }

// mayBeListedElsewhere reports whether a dead object of an earlier version could be a newer copy's upload, rather than a
// failed one. Such an object stays until its offsets expire or are uploaded again.
func mayBeListedElsewhere(image *metadata.Image, p metadata.PartitionID, o metadata.Object) bool {
	topic := image.TopicByID(p.Topic)
	if isGuarded(o) || topic == nil || !image.IsTiered(topic) || o.Base < image.Tier(p).Start {
		return false
	}
	listed, ok := image.ObjectAt(p, o.Base)
	replaced := ok && listed.Base <= o.Base && listed.Version > o.Version
	return !replaced
}

// census sums up the tiered objects in the bucket.
type census struct {
	partitions []metadata.PartitionID // in the order of the listing
	counts     map[metadata.PartitionID]objectCount
	newerFrom  map[metadata.PartitionID]int64 // the first offset of the objects that an adoption could take
}

type objectCount struct {
	listed, unlisted int64
	version          int64 // the highest
}

func (c *census) add(image *metadata.Image, p metadata.PartitionID, o metadata.Object) {
	if c.counts == nil {
		c.counts = map[metadata.PartitionID]objectCount{}
		c.newerFrom = map[metadata.PartitionID]int64{}
	}
	count, seen := c.counts[p]
	if !seen {
		c.partitions = append(c.partitions, p)
	}
	if isListed(image, p, o) {
		count.listed++
	} else {
		count.unlisted++
	}
	count.version = max(count.version, o.Version)
	c.counts[p] = count
	if first, found := c.newerFrom[p]; o.Version >= image.Tier(p).Version && (!found || o.Base < first) {
		c.newerFrom[p] = o.Base
	}
}

// newerObjects is the evidence of an upload for a version that its list has never had.
func (c *census) newerObjects(image *metadata.Image) string {
	for _, p := range c.partitions {
		if isKnown(image, p) && c.counts[p].version > image.Tier(p).Version {
			return fmt.Sprintf("the bucket has objects of %s that are newer than the metadata", partitionName(image, p))
		}
	}
	return ""
}

// unknown returns, for each topic, the first partition that has objects although the metadata has never had it.
func (c *census) unknown(image *metadata.Image) (first []metadata.PartitionID) {
	places := map[kafka.TopicID]int{}
	for _, p := range c.partitions {
		if isKnown(image, p) || image.WasDeleted(p.Topic) {
			continue
		}
		if i, seen := places[p.Topic]; seen {
			first[i].Partition = min(first[i].Partition, p.Partition)
			continue
		}
		places[p.Topic] = len(first)
		first = append(first, p)
	}
	return first
}

// partitionName returns the name of a partition that the image has.
func partitionName(image *metadata.Image, p metadata.PartitionID) string {
	return fmt.Sprintf("%s-%d", image.TopicByID(p.Topic).Name, p.Partition)
}

// survey is what a listing of the whole bucket shows.
type survey struct {
	census
	progress backup.Progress
	next     []nextObject
	newest   backup.State // of the last cut, if it can be read
}

// nextObject was uploaded for the current version of its list. Either its commit has failed, or the metadata lacks it.
type nextObject struct {
	metadata.Object
	partition metadata.PartitionID
}

// describeNext finds out where the next objects end.
func (s *survey) describeNext(h bucket.Home) error {
	for i, o := range s.next {
		described, err := tier.Describe(h, o.partition, o.Object)
		if bucket.IsPermanent(err) { // no adoption can use it either
			continue
		}
		if err != nil {
			return err
		}
		s.next[i].End = described.End
	}
	return nil
}

func takeSurvey(h bucket.Home, image *metadata.Image) (s survey, err error) {
	err = h.Walk(tier.Directory, func(name string) bool {
		if p, o, ok := tier.ParseName(name); ok {
			s.add(image, p, o)
			if isKnown(image, p) && o.Version == image.Tier(p).Version {
				s.next = append(s.next, nextObject{o, p})
			}
		}
		return true
	})
	if err != nil {
		return s, err
	}
	s.progress, err = backup.ReadProgress(h)
	if err != nil || !s.progress.Newest.Complete {
		return s, err
	}
	s.newest, err = backup.ReadState(h, s.progress.Newest)
	if bucket.IsPermanent(err) { // no restore can use it either
		return s, nil
	}
	return s, err
}

// surveyEvidence compares the metadata and this node's logs with a survey.
func (e *env) surveyEvidence(s survey) evidence {
	return func(image *metadata.Image) string {
		if image.BucketEpoch().Term > 0 {
			return "" // an adoption has settled it meanwhile
		}
		if len(s.unknown(image)) > 0 {
			return "the bucket has objects of partitions that the metadata does not know"
		}
		for _, o := range s.next {
			if isKnown(image, o.partition) && e.leadsShorterLog(o.partition, o.End) {
				return fmt.Sprintf("the bucket has records of %s beyond the end of its log", partitionName(image, o.partition))
			}
		}
		return cmp.Or(s.newerObjects(image), e.newerBackup(s, image))
	}
}

// leadsShorterLog reports whether this node leads a partition whose log ends before an offset.
func (e *env) leadsShorterLog(id metadata.PartitionID, end int64) bool {
	p := e.replicas.TopicByID(id.Topic).Partition(id.Partition)
	return p != nil && p.CheckLeader(-1) == kafka.None && p.Log().End() < end
}

// newerBackup looks for a cut that the metadata lacks, and that is more than a step whose commit has failed.
func (e *env) newerBackup(s survey, image *metadata.Image) string {
	const reason = "the bucket has a backup that is newer than the metadata"
	a := image.Archive()
	head, _ := backup.ParseCut(a.Head)
	last, _ := backup.ParseCut(a.LastCut)
	known := max(head.Number, last.Number, backup.NumberAt(time.UnixMilli(a.StartedAt)))
	if s.progress.Newest.Number <= known {
		return ""
	}
	if a.StartedAt == 0 || s.progress.Committed > known {
		return reason
	}
	for _, state := range s.newest.Partitions {
		lacksRecords := e.leadsShorterLog(state.ID, state.End)
		lacksPartition := !isKnown(image, state.ID) && !image.WasDeleted(state.ID.Topic)
		if lacksRecords || lacksPartition {
			return reason
		}
	}
	return ""
}
