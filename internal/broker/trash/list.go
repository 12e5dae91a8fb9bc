package trash

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// list answers a query on the active controller's node.
func (s *Service) list(t *loop.Task, q wire.TrashQuery) (wire.TrashList, error) {
	image, err := s.current(t)
	if err != nil {
		return wire.TrashList{}, err
	}
	d := s.newDecision(image)
	named := map[string]bool{}
	var topics []*metadata.Topic
	var ids []kafka.TopicID // of those that get an entry
	for _, name := range q.Topics {
		if topic := image.Topic(name); topic != nil && !named[name] {
			topics = append(topics, topic)
			if terms := d.termsFor(topic); terms.off == "" && terms.obstacle == "" {
				ids = append(ids, topic.ID)
			}
		}
		named[name] = true
	}
	entries := slices.DeleteFunc(image.TrashEntries(), func(e *metadata.TrashEntry) bool {
		return q.ID != "" && e.ID != q.ID || len(named) > 0 && !named[e.Topic]
	})
	var reports reports
	if len(entries) > 0 || len(ids) > 0 {
		reports = s.ask(t, image, question{Entries: idsOf(entries), Topics: ids})
	}
	list := wire.TrashList{RetentionMs: s.period(image, ""), Entries: []wire.TrashEntry{}}
	for _, e := range slices.Backward(entries) {
		if found := reports.stockOf(e); e.Gone != "" || !found.isEmpty() {
			list.Entries = append(list.Entries, s.describe(found))
		}
	}
	fitting := map[metadata.PartitionID][]kafka.NodeID{}
	for _, node := range reports.nodes {
		for _, id := range reports.byNode[node].Fitting {
			fitting[id] = append(fitting[id], node)
		}
	}
	for _, topic := range topics {
		forecast, err := d.forecast(topic, fitting, reports)
		if err != nil {
			return wire.TrashList{}, err
		}
		list.Forecasts = append(list.Forecasts, forecast)
	}
	list.PushedOut = s.pushedOut(t, d, topics, reports)
	return list, nil
}

// pushedOut returns the entries that would lose a partition, or their place in the list, if some topics were deleted.
func (s *Service) pushedOut(t *loop.Task, trial *decision, topics []*metadata.Topic, outlooks reports) (all []wire.TrashEntry) {
	for _, topic := range topics {
		trial.keepTopic(topic, "")
	}
	if len(trial.changed) == 0 {
		return nil
	}
	trial.enforceLimits()
	givenUpBy := map[string][]int32{}
	for _, node := range outlooks.nodes {
		for _, id := range outlooks.byNode[node].PushedOut {
			givenUpBy[id] = append(givenUpBy[id], int32(node))
		}
	}
	isUnlisted := func(e *metadata.TrashEntry) bool { return trial.entry(e.ID) != e }
	affected := slices.DeleteFunc(trial.image.TrashEntries(), func(e *metadata.TrashEntry) bool {
		return e.Gone != "" || givenUpBy[e.ID] == nil && !isUnlisted(e)
	})
	if len(affected) == 0 {
		return nil
	}
	reports := s.ask(t, trial.image, question{Entries: idsOf(affected)})
	for _, e := range affected {
		found := reports.stockOf(e)
		if described := s.describe(found); !found.isEmpty() && (isUnlisted(e) || described.Needs(givenUpBy[e.ID])) {
			all = append(all, described)
		}
	}
	return all
}

func (s *Service) describe(found stock) wire.TrashEntry {
	e := found.entry
	described := wire.TrashEntry{ID: e.ID, Topic: e.Topic, Cause: e.Cause, User: e.User, At: e.At, Until: e.Until,
		TopicID: e.TopicID.String(), Gone: cmp.Or(e.Gone, found.gone), RestoredAs: e.RestoredAs, Restore: s.describeRestore(e)}
	if described.Gone != "" {
		return described
	}
	described.Partitions, described.Lacking, described.Why, described.Holders = len(e.Partitions), found.lacking, found.why, found.holders
	described.UnknownHolders = found.unknown
	for _, source := range found.sources {
		described.Records += source.To - source.From
		described.Bytes += source.Bytes
	}
	return described
}

// forecast says what would become of a topic's records. fitting has the nodes with the room to keep each partition.
// It fails if that depends on a late node.
func (d *decision) forecast(t *metadata.Topic, fitting map[metadata.PartitionID][]kafka.NodeID, reports reports) (wire.TrashForecast, error) {
	terms := d.termsFor(t)
	f := wire.TrashForecast{Topic: t.Name, NotKept: cmp.Or(terms.off, terms.obstacle)}
	if isRoutine(t.Name) {
		f.TrimsNotKept = "the trims of a repartition topic are routine"
	}
	if f.NotKept != "" {
		return f, nil
	}
	trial := d.newDecision(d.image)
	trial.erasing = d.erasing
	trial.keepTopic(t, "")
	for _, e := range trial.changed { // any order: there is one
		f.NotKept = e.Gone
	}
	for _, p := range t.Partitions {
		replicas, roomy := withAllRecords(p), fitting[metadata.PartitionID{Topic: t.ID, Partition: p.Number}]
		if slices.ContainsFunc(replicas, func(node kafka.NodeID) bool { return slices.Contains(roomy, node) }) {
			continue
		}
		if at := slices.IndexFunc(replicas, func(node kafka.NodeID) bool { return slices.Contains(reports.late, node) }); at >= 0 {
			return f, errLate(replicas[at])
		}
		if at := slices.IndexFunc(replicas, func(node kafka.NodeID) bool { return slices.Contains(reports.silent, node) }); at >= 0 {
			f.Unchecked = fmt.Sprintf("partition %d can be restored only once node %d is back, if that has the space", p.Number, replicas[at])
			continue
		}
		f.NotKept = cmp.Or(f.NotKept, reports.whyNotKept(p))
	}
	if f.NotKept == "" {
		f.KeptMs, f.Shortage = terms.until-d.now, reports.shortage(t)
	}
	return f, nil
}

// whyNotKept explains why none of a partition's replicas would stay in the trash.
func (r reports) whyNotKept(p *metadata.Partition) string {
	for _, node := range withAllRecords(p) {
		if problem := r.byNode[node].Unlinkable; problem != "" {
			return fmt.Sprintf("the trash needs hard links, which node %d cannot make (%s)", node, problem)
		}
	}
	return fmt.Sprintf("no running node with partition %d has the free space to keep it", p.Number)
}

// shortage returns a node of a topic that could not take its replicas a second time, or nil.
func (r reports) shortage(t *metadata.Topic) *wire.TrashShortage {
	for _, p := range t.Partitions {
		for _, node := range p.Replicas {
			if o := r.byNode[node].outlook; o.Needed > o.Left {
				return &wire.TrashShortage{Node: int32(node), Needed: o.Needed, Room: o.Left}
			}
		}
	}
	return nil
}
