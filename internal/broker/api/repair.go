package api

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// This file handles Gregor's tagged fields for damaged replicas and strays; see wire/health.go.

// health returns what is wrong with this node's data.
func (a *API) health() wire.Health {
	h := wire.Health{Faults: a.Replicas.Faults(), MetadataLost: a.MetadataLost != nil && a.MetadataLost(),
		Bucket: a.Archive.Health(), Backup: a.Archive.Backup(), Links: a.Links.Status(), Keys: a.Erasures.Health()}
	if a.Ignored != nil {
		h.Ignored = a.Ignored()
	}
	h.OldClients = a.oldClients.list(a.Runtime.Now())
	for _, s := range a.Replicas.Strays() {
		h.Strays = append(h.Strays, wire.StrayLog{Topic: s.Topic, TopicID: s.TopicID.String(), Partition: s.Partition,
			Start: s.Start, End: s.End, LeaderEpoch: s.LeaderEpoch, LastEpoch: s.LastEpoch, Size: s.Size, Replaced: a.Replicas.IsReplaced(s)})
	}
	return h
}

// repair answers an AlterReplicaLogDirs request that holds a wire.Repair.
func (a *API) repair(r *request, repair wire.Repair) {
	reply := func(result wire.Repaired) { r.replyTagged(wire.RepairTag, result) }
	replyError := func(err error) {
		var result wire.Repaired
		if err != nil {
			result.Error = err.Error()
		}
		reply(result)
	}
	if repair.DiscardStrays != "" {
		if id, err := kafka.ParseTopicID(repair.DiscardStrays); err != nil {
			replyError(err)
		} else {
			a.Replicas.DiscardStrays(id, replyError)
		}
	} else if p, code := a.partition(repair.Topic, repair.Partition); code != kafka.None {
		replyError(code)
	} else {
		a.Replicas.Repair(p, repair.DryRun, reply)
	}
}

// auditedRepair describes a request that holds a wire.Repair or another tag for the audit log. ok is false for any other.
func auditedRepair(request kmsg.Request, response kmsg.Response) (change any, changed, ok bool) {
	var repair wire.Repair
	var result wire.Repaired
	req, is := request.(*kmsg.AlterReplicaLogDirsRequest)
	if !is {
		return auditedErasure(request, response)
	}
	if command := new(wire.LinkCommand); wire.Tag(&req.UnknownTags, wire.LinkTag, command) {
		change, changed = auditedLink(*command, response)
		return change, changed, true
	}
	if !wire.Tag(&req.UnknownTags, wire.RepairTag, &repair) {
		return auditedBackup(req, response)
	}
	if resp, is := response.(*kmsg.AlterReplicaLogDirsResponse); !is || !wire.Tag(&resp.UnknownTags, wire.RepairTag, &result) ||
		result.Error != "" || repair.DryRun && repair.DiscardStrays == "" {
		return nil, false, true
	}
	if repair.DiscardStrays != "" {
		return map[string]any{"DiscardStrays": repair.DiscardStrays}, true, true
	}
	return map[string]any{"Topic": repair.Topic, "Partition": repair.Partition,
		"LostOffsets": result.Lost[:min(len(result.Lost), maxAuditedValues)]}, true, true
}

// admitTopic decides whether strays allow a topic to be created. A new topic with their name would hide that records
// are missing, and for an internal topic, it would leave no way to adopt them.
//
// Adopting strays shows their records under any name, so it needs more than the permission to create a topic.
func (r *request) admitTopic(t *kmsg.CreateTopicsRequestTopic) (kafka.ErrorCode, string) {
	a := r.session.api
	switch adopts := wire.Tag(&t.UnknownTags, wire.AdoptTag, new(string)); {
	case adopts && !r.may(auth.Alter, auth.Cluster, auth.ClusterName):
		return kafka.ClusterAuthorizationFailed, "Authorization failed."
	case adopts:
		a.completeInternal(t)
	case a.Replicas.HasStrays(t.Topic) && a.Image().Topic(t.Topic) == nil:
		return kafka.PolicyViolation, fmt.Sprintf("node %d has records of an earlier topic with this name, which the metadata "+
			"does not know: run \"gregor topic adopt %s\" to get them back, or add --discard to delete them", a.Node, t.Topic)
	}
	return kafka.None, ""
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
