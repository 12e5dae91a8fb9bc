package link

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// wishTime is how long a promotion may still begin after its client has last asked for it.
const wishTime = 2 * time.Second

// wish is an operator's request for a promotion.
type wish struct {
	wire.LinkCommand
	at time.Time
}

func concerns(c wire.LinkCommand, topic string) bool {
	return len(c.Topics) == 0 || topic == "" || slices.Contains(c.Topics, topic)
}

func obstaclesFor(c wire.LinkCommand, all []wire.Obstacle) []wire.Obstacle {
	return slices.DeleteFunc(slices.Clone(all), func(o wire.Obstacle) bool {
		return !concerns(c, o.Topic) || o.Kind == "users" && c.IgnoreUsers || o.Kind == wire.DifferenceObstacle && c.IgnoreDifferences
	})
}

func inState(topics []metadata.LinkedTopic, states ...wire.LinkState) []metadata.LinkedTopic {
	return slices.DeleteFunc(slices.Clone(topics), func(t metadata.LinkedTopic) bool { return !slices.Contains(states, t.State) })
}

// promote seals the topics that the operator wants, if nothing is in the way, and opens those that are sealed.
func (r *round) promote(t *task) {
	w := r.pilot.wish.Load()
	if r.wish != nil && w.Ticket == r.wish.Ticket && !w.DryRun && r.Runtime.Now().Sub(w.at) < wishTime && len(obstaclesFor(w.LinkCommand, r.found.Obstacles)) == 0 {
		wanted := inState(r.wantedBy(w), wire.Copying)
		r.block("source", "", t.change(wanted, func(_ *controller.Editor, topic *metadata.LinkedTopic) error {
			topic.Move(wire.Promoting, "")
			topic.IgnoreDifferences = w.IgnoreDifferences
			return nil
		}))
	}
	if sealed := inState(r.topics(), wire.Promoting); len(sealed) > 0 {
		r.hurry.Store(true)
		r.block("source", "", r.finishPromotion(t, sealed))
	}
}

var errUnsettled = kafka.Errorf(kafka.NotEnoughReplicas, "not every partition has a leader whose in-sync replicas have all its records")

func (r *round) finishPromotion(t *task, sealed []metadata.LinkedTopic) (err error) {
	r.reports = gather(t, r.name, nil)
	for _, topic := range sealed {
		if !settled(reportsOf(r.Image(), r.reports, topic)) {
			return errUnsettled
		}
	}
	if r.layout, err = describe(t, r.source, false); err == nil {
		err = r.syncLast(t, sealed)
	}
	if err != nil {
		return err
	}
	_ = r.readEnds(t) // r.unseen has the errors of each topic
	for _, topic := range sealed {
		reports, _ := reportsOf(r.Image(), r.reports, topic)
		err := r.unseen[topic.Name]
		if err != nil && !isDifference(err) {
			return err
		}
		if seen := r.topic(topic.Name); err != nil || !slices.Equal(endsOf(reports), seen.ends) || seen.written && r.began.Before(seen.stillSince) ||
			slices.ContainsFunc(reports, func(p report) bool { return len(p.Open) > 0 }) {
			return cmp.Or(t.move(wire.Copying, "", sealed...), errors.New("the source has changed during the promotion"))
		}
	}
	hidden, err := r.hasUnreplicated(t, sealed)
	if err != nil {
		return fmt.Errorf("cannot check the source for records with acks=1 that are not replicated yet: %w; "+
			"\"gregor link failover %s\" opens the topics without that check", err, r.name)
	}
	if hidden {
		return cmp.Or(t.move(wire.Copying, "", sealed...), errors.New("a leader on the source has records that its followers lack"))
	}
	r.judge()
	for _, topic := range sealed {
		differs := func(o wire.Obstacle) bool {
			return o.Kind == wire.DifferenceObstacle && (o.Topic == "" || o.Topic == topic.Name)
		}
		if !topic.IgnoreDifferences && slices.ContainsFunc(r.found.Obstacles, differs) {
			return t.move(wire.Copying, "", sealed...)
		}
	}
	// If an earlier round has opened only some of the topics, its differences are the complete ones.
	if w, h := r.pilot.wish.Load(), r.handover.Load(); w != nil && (h == nil || h.ticket != w.Ticket || len(sealed) == len(r.wantedBy(w))) {
		r.handover.Store(&handover{w.Ticket, slices.DeleteFunc(slices.Clone(r.found.Differences), isLag)})
	}
	return each(t, sealed, 16, func(t *task, topic metadata.LinkedTopic) error { return open(t, topic, wire.Promoted, r.reports) })
}

func (r *round) wantedBy(w *wish) []metadata.LinkedTopic {
	return slices.DeleteFunc(r.topics(), func(t metadata.LinkedTopic) bool { return !concerns(w.LinkCommand, t.Name) })
}

// syncLast copies what belongs to sealed topics once more.
func (r *round) syncLast(t *task, sealed []metadata.LinkedTopic) error {
	var names []string
	for _, topic := range sealed {
		if _, err := r.layout.find(r.link, &topic); err == nil { // the caller handles the others
			names = append(names, topic.Name)
		}
	}
	err := r.syncTopics(t, names)
	for _, name := range names {
		err = cmp.Or(err, r.topic(name).unsynced)
	}
	r.thorough = true
	return cmp.Or(err, r.syncGroups(t, true), r.readFacts(t))
}

// hasUnreplicated reports whether the source has records that no consumer sees yet. It may have acknowledged them with acks=1.
func (r *round) hasUnreplicated(t *task, topics []metadata.LinkedTopic) (bool, error) {
	var places []place
	for _, topic := range topics {
		for n := range r.topic(topic.Name).ends {
			places = append(places, placeOf(r.layout.topics[topic.Name], int32(n)))
		}
	}
	ends, err := listOffsets(t, r.source, places, replica.LatestTimestamp, unreplicated)
	if err != nil {
		return false, err
	}
	isLonger := func(p place) bool { return ends[p.TopicPartition] > r.topic(p.Topic).ends[p.Partition] }
	return slices.ContainsFunc(places, isLonger), nil
}

func settled(reports []report, whole bool) bool {
	return whole && !slices.ContainsFunc(reports, func(r report) bool { return !r.Settled })
}

// finishFailover opens the topics whose leaders have aborted the open transactions. A later call opens the others.
func finishFailover(t *task, link string, reports map[kafka.TopicPartition]report) {
	_ = each(t, inState(t.Image().LinkedTopics(link), wire.FailingOver), 16, func(t *task, topic metadata.LinkedTopic) error {
		return open(t, topic, wire.FailedOver, reports)
	})
}

// open lets producers write, unless a leader has changed since its report.
func open(t *task, topic metadata.LinkedTopic, state wire.LinkState, reports map[kafka.TopicPartition]report) error {
	return t.change([]metadata.LinkedTopic{topic}, func(e *controller.Editor, now *metadata.LinkedTopic) error {
		own, whole := reportsOf(e.Image(), reports, topic)
		if !settled(own, whole) {
			return errUnsettled
		}
		for i, old := range e.Image().TopicByID(topic.ID).Partitions {
			p := *old
			p.LeaderEpoch, p.PartitionEpoch = storage.PromotedEpoch(p.LeaderEpoch), p.PartitionEpoch+1
			e.Add(&metadata.PartitionRecord{Topic: topic.ID, Partition: p})
			now.Aborted += own[i].Aborted
		}
		now.Ends = endsOf(own)
		now.Move(state, "")
		return nil
	})
}
