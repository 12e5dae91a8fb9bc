package trash

import (
	"cmp"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// A tool sends one trim to each leader, and a program may trim all the time. So an entry takes further trims of its user while
	// they follow within mergeGap, for up to mergeSpan.
	mergeGap  = time.Minute
	mergeSpan = time.Hour
	// followerTime is how long a trim waits for the other replicas to keep its records. One that takes longer may have no copy.
	followerTime = time.Second
	retryPause   = 100 * time.Millisecond
)

// trims asks the active controller's node for entries.
type trims struct {
	By    replica.Trimmer
	Trims []replica.Trim
}

// Trimmer returns what a deletion of a topic's records needs to go to the trash, or nil if it does not.
func (s *Service) Trimmer(topic, user string) *replica.Trimmer {
	if isRoutine(topic) || s.period(s.Image(), topic) == 0 || s.Configs(s.Image(), topic).TopicBool(config.Restoring) {
		return nil
	}
	return &replica.Trimmer{Cause: wire.RecordsTrimmed, User: user}
}

// KeepTrims implements replica.Trash.
func (s *Service) KeepTrims(by replica.Trimmer, all []replica.Trim, deadline time.Time, done func(error)) {
	if by.Cause == wire.ExpiredOnArrival {
		s.noteLosses(all)
	}
	route.Relay(s.Cluster, wire.KeepRecords, trims{by, all}, func(offset int64, err error) {
		switch {
		case err == nil:
			s.AfterOffset(offset, func() { done(nil) })
		case s.Runtime.Now().Add(retryPause).After(deadline) || s.holder.stopped.Load():
			done(err)
		default:
			s.loop.After(retryPause, func() { s.KeepTrims(by, all, deadline, done) })
		}
	})
}

// noteLosses marks one trim of each topic whose records deserve a warning. Only their leader knows who has written them.
func (s *Service) noteLosses(all []replica.Trim) {
	records := map[kafka.TopicID]int64{}
	for _, trim := range all {
		records[trim.ID.Topic] += trim.To - trim.From
	}
	for i, trim := range all {
		if t := s.Image().TopicByID(trim.ID.Topic); t != nil && records[t.ID] > 0 {
			all[i].Loss = s.ExpiryLoss(t.Name, records[t.ID])
			delete(records, t.ID)
		}
	}
}

// NotKept implements replica.Trash.
func (s *Service) NotKept(entry string, err error) {
	s.holder.noteLoss(entry, "could not keep them: "+err.Error())
}

// recordTrims commits the entries for some trims, and returns the offset of the metadata that has them.
func (s *Service) recordTrims(t *loop.Task, q trims) (int64, error) {
	var replicas []kafka.NodeID
	image, err := s.edit(t, func(_ *controller.Editor, d *decision) error {
		var topics []*metadata.Topic
		byTopic := map[*metadata.Topic][]replica.Trim{}
		for _, trim := range q.Trims {
			topic := d.image.TopicByID(trim.ID.Topic)
			p := topic.Partition(trim.ID.Partition)
			if p == nil { // the topic has been deleted, and the trash may have these records as a part of it
				return kafka.UnknownTopicOrPartition
			}
			if byTopic[topic] == nil {
				topics = append(topics, topic)
			}
			byTopic[topic] = append(byTopic[topic], trim)
			replicas = append(replicas, p.ISR...)
		}
		for _, topic := range topics {
			d.keepTrims(topic, q.By, byTopic[topic])
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	slices.Sort(replicas)
	route.AwaitAll[report](t, s.Cluster, route.Question{To: slices.Compact(replicas), Call: wire.ReportTrash,
		Body: question{Offset: image.Offset()}, Timeout: followerTime})
	return image.Offset(), nil
}

// keepTrims adds trims of one topic to its latest entry, or to a new one.
func (d *decision) keepTrims(t *metadata.Topic, by replica.Trimmer, all []replica.Trim) {
	terms := d.termsFor(t)
	if terms.off != "" {
		return
	}
	if by.Cause == wire.RetentionShortened {
		by.User = whoShortened(d.image, t)
	}
	if terms.obstacle != "" && d.isListed(t, by.Cause, terms.obstacle) {
		return
	}
	if last := d.extensible(t, by, all); last != nil && terms.obstacle == "" {
		grown := *last
		grown.Grown, grown.Until = d.now, terms.until
		grown.Partitions = make([]metadata.TrashedPartition, len(t.Partitions))
		copy(grown.Partitions, last.Partitions)
		if d.store(&grown, d.extend(&grown, all)) {
			return
		}
	}
	e := d.newEntry(t, by.Cause, by.User, terms.until)
	d.add(e, d.extend(e, all), terms.obstacle)
}

// isListed reports whether the list already says that such records of a topic are not kept.
func (d *decision) isListed(t *metadata.Topic, cause wire.TrashCause, obstacle string) bool {
	return slices.ContainsFunc(d.image.TrashEntries(), func(e *metadata.TrashEntry) bool {
		return e.TopicID == t.ID && e.Cause == cause && e.Gone == obstacle && d.now-e.At < mergeSpan.Milliseconds()
	})
}

// extensible returns the entry that some trims continue without a gap, or nil.
func (d *decision) extensible(t *metadata.Topic, by replica.Trimmer, all []replica.Trim) *metadata.TrashEntry {
	entries := slices.DeleteFunc(d.image.TrashOf(t.ID), func(e *metadata.TrashEntry) bool {
		return givesWayFirst(e) != (by.Cause == wire.ExpiredOnArrival) // neither kind ends an entry of the other
	})
	if len(entries) == 0 {
		return nil
	}
	last := entries[len(entries)-1]
	isRecent := d.now-last.Grown < mergeGap.Milliseconds() && d.now-last.At < mergeSpan.Milliseconds()
	if by.Cause != wire.RecordsTrimmed {
		isRecent = d.now-last.At < d.period(d.image, t.Name)
	}
	if last.Cause != by.Cause || last.User != by.User || last.Restore != nil || !isRecent || missedErasure(d.image, last) {
		return nil
	}
	for _, trim := range all {
		if int(trim.ID.Partition) >= len(last.Partitions) {
			continue
		}
		if part := last.Partitions[trim.ID.Partition]; part.To > 0 && (trim.From < part.From || trim.From > part.To) {
			return nil
		}
	}
	return last
}

// extend adds trims to an entry that has its own list of partitions, and returns the listings of their objects.
func (d *decision) extend(e *metadata.TrashEntry, all []replica.Trim) (listings []metadata.Record) {
	for _, trim := range all {
		e.Loss = cmp.Or(e.Loss, trim.Loss)
		part := &e.Partitions[trim.ID.Partition]
		if part.To == 0 {
			part.From = trim.From
		}
		if trim.To > part.To {
			part.To, part.Epoch = trim.To, trim.Epoch
		}
		listings = append(listings, d.takeObjects(e, trim.ID, trim.From, part.To)...)
	}
	return listings
}
