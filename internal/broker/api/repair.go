package api

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// This file handles Gregor's tagged fields for damaged replicas and strays; see wire/health.go.

// health returns what is wrong with this node's data.
func (a *API) health() wire.Health {
	h := wire.Health{Hung: a.hungDisks(), MetadataLost: a.MetadataLost != nil && a.MetadataLost(),
		Bucket: a.Archive.Health(), Backup: a.Archive.Backup()}
	if !a.Replicas.Hang().Stuck { // these wait for the locks of partitions and key indexes
		h.Faults, h.Links, h.Keys = a.Replicas.Faults(), a.Links.Status(), a.Erasures.Health()
		h.StalledRestores = a.Trash.Stalled()
	}
	if a.Ignored != nil {
		h.Ignored = a.Ignored()
	}
	h.Limits = a.Limits()
	h.Problems = append(a.forgottenProducers(), a.Replicas.Cleaner().Problems()...)
	if report := a.Problems.Load(); report != nil {
		h.Problems = append(h.Problems, (*report)()...)
	}
	if report := a.Certificates.Load(); report != nil {
		h.Certificates = new((*report)())
	}
	if a.Agreement != nil {
		h.Agreement = a.Agreement()
	}
	h.Saturated = a.saturatedDisks()
	fullJournals := a.fullJournals()
	h.Problems = append(fullJournals, h.Problems...)
	if diskKeepsUp := len(h.Saturated) == 0 && len(fullJournals) == 0; diskKeepsUp {
		h.Problems = append(a.limitedProducers.problems(a.Runtime.Now()), h.Problems...)
	} else {
		a.limitedProducers.forget()
	}
	h.Sent = &wire.RackTraffic{Consumers: a.Replicas.Stats.ToConsumers.Load(), Followers: a.Replicas.Stats.ToFollowers.Load()}
	h.Balance = a.Controller.BalanceStatus()
	h.Intents = a.intents()
	h.OldClients = a.oldClients.list(a.Runtime.Now())
	h.Duplicates = a.Replicas.Stats.Duplicates.Load()
	for _, s := range a.Replicas.Strays() {
		h.Strays = append(h.Strays, wire.StrayLog{Topic: s.Topic, TopicID: s.TopicID.String(), Partition: s.Partition,
			Start: s.Start, End: s.End, LeaderEpoch: s.LeaderEpoch, LastEpoch: s.LastEpoch, Size: s.Size, Replaced: a.Replicas.IsReplaced(s)})
	}
	return h
}

func (a *API) repair(_ commandRequest, repair wire.Repair, done func(wire.Repaired, effect)) {
	if repair.DiscardStrays != "" {
		a.discardStrays(repair, done)
		return
	}
	p, code := a.partition(repair.Topic, repair.Partition)
	if code != kafka.None {
		done(refusedRepair(code), unchanged)
		return
	}
	a.Replicas.Repair(p, repair.DryRun, func(result wire.Repaired) {
		if repair.DryRun || result.Error != "" {
			done(result, unchanged)
			return
		}
		done(result, changed)
	})
}

func (a *API) discardStrays(repair wire.Repair, done func(wire.Repaired, effect)) {
	id, err := kafka.ParseTopicID(repair.DiscardStrays)
	if repair.DryRun {
		err = errNoDryRun("discard_strays")
	}
	if err != nil {
		done(refusedRepair(err), unchanged)
		return
	}
	a.Replicas.DiscardStrays(id, func(err error) {
		if err != nil { // some of the logs may be gone
			done(refusedRepair(err), unfinished)
			return
		}
		done(wire.Repaired{}, changed)
	})
}

func refusedRepair(err error) wire.Repaired { return wire.Repaired{Error: err.Error()} }

func repairEntry(repair wire.Repair, result wire.Repaired) map[string]any {
	if repair.DiscardStrays != "" {
		return map[string]any{"DiscardStrays": AuditText(repair.DiscardStrays)}
	}
	return map[string]any{"Topic": repair.Topic, "Partition": repair.Partition,
		"LostOffsets": result.Lost[:min(len(result.Lost), maxAuditedValues)]}
}

// admitTopic decides whether strays allow a topic to be created. A new topic with their name would hide that records
// are missing, and for an internal topic, it would leave no way to adopt them.
func (a *API) admitTopic(adopting adoptions, t *kmsg.CreateTopicsRequestTopic) error {
	if err := adopting.admit(t.Topic, &t.UnknownTags); err != nil {
		return err
	}
	switch {
	case wire.Tag(&t.UnknownTags, wire.AdoptTag, new(string)):
		a.completeInternal(t)
	case a.Replicas.HasStrays(t.Topic) && a.Image().Topic(t.Topic) == nil:
		return kafka.Errorf(kafka.PolicyViolation, "node %d has records of an earlier topic with this name, which the metadata "+
			"does not know: run \"gregor topic adopt %s\" to get them back, or add --discard to delete them", a.Node, t.Topic)
	}
	return nil
}

// completeInternal gives an internal topic that is adopted its usual configs and number of partitions.
func (a *API) completeInternal(t *kmsg.CreateTopicsRequestTopic) {
	internal, l := config.InternalTopicNamed(t.Topic), a.Layers(a.Image(), "")
	if internal == nil || len(t.ReplicaAssignment) == 0 {
		return
	}
	t.Configs, t.ReplicaAssignment = nil, slices.Clone(t.ReplicaAssignment)
	for _, c := range internal.Configs(l) {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: c[0], Value: &c[1]})
	}
	for n := len(t.ReplicaAssignment); n < int(l.Int(internal.Partitions)); n++ {
		t.ReplicaAssignment = append(t.ReplicaAssignment,
			kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(n), Replicas: t.ReplicaAssignment[0].Replicas})
	}
}
