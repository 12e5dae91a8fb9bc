package api

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/usage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// reader returns the meter for a request's reads. It is nil for a node, and for the console, which only looks.
func (r *request) reader() *usage.Meter {
	if m := r.receipt.meter; m != nil && m.Key.ClientID != wire.ConsoleClientID {
		return m
	}
	return nil
}

// countWrites counts the records that the request has appended, and the topics that have refused all of theirs.
func (r *produceRequest) countWrites() {
	now, batches := r.api.Runtime.Now(), r.Batches
	for i := range r.topics {
		t := &r.topics[i]
		records, bytes, refused := 0, 0, false
		for j := range t.partitions {
			records += int(batches[j].AppendedRecords)
			bytes += int(batches[j].AppendedBytes)
			refused = refused || refusesWriter(batches[j].Err)
		}
		batches = batches[t.partitions:]
		switch {
		case bytes == 0 && refused && !t.foundID.IsZero():
			r.receipt.meter.Use(now, usage.Use{Topic: t.foundID, Access: usage.Refused}, 0, 0)
		case bytes == 0:
		case r.receipt.meter == nil:
			r.api.Usage.NodeWrote(now, t.foundID, "", records, bytes)
		default:
			r.receipt.meter.Use(now, usage.Use{Topic: t.foundID, Access: usage.Writes}, float64(records), bytes)
		}
	}
}

// refusesWriter reports whether an error keeps a topic's own producer from writing. A client without the permission is not
// one, and a client with outdated metadata goes on at another node.
func refusesWriter(code kafka.ErrorCode) bool {
	switch code {
	case kafka.None, kafka.TopicAuthorizationFailed, kafka.TransactionalIDAuthorizationFailed,
		kafka.NotLeaderOrFollower, kafka.UnknownTopicOrPartition:
		return false
	}
	return true
}

// countCommit ties the client to a group in a topic, which is given by its name or else by its id.
func (r *request) countCommit(group string, generation int32, name string, id kafka.TopicID) {
	a, meter := r.session.api, r.reader()
	isReset := meter != nil && generation < 0 && meter.Key.ClientID == wire.CommandClientID
	if meter == nil || isReset {
		return
	}
	if t := a.Image().Topic(name); t != nil {
		id = t.ID
	}
	if !id.IsZero() {
		meter.Use(a.Runtime.Now(), usage.Use{Topic: id, Access: usage.Commits, Group: group}, 0, 0)
	}
}

func (r *request) countCommits(req *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse) {
	for _, t := range resp.Topics {
		if slices.ContainsFunc(t.Partitions, func(p kmsg.OffsetCommitResponseTopicPartition) bool { return p.ErrorCode == 0 }) {
			r.countCommit(req.Group, req.Generation, t.Topic, t.TopicID)
		}
	}
}

func (r *request) countTxnCommits(req *kmsg.TxnOffsetCommitRequest, resp *kmsg.TxnOffsetCommitResponse) {
	for _, t := range resp.Topics {
		if slices.ContainsFunc(t.Partitions, func(p kmsg.TxnOffsetCommitResponseTopicPartition) bool { return p.ErrorCode == 0 }) {
			r.countCommit(req.Group, req.Generation, t.Topic, t.TopicID)
		}
	}
}

// describeTopicUse answers wire.TopicUseTag.
func (a *API) describeTopicUse(r commandRequest, q wire.TopicUseQuery, done func(wire.TopicUseReport, effect)) {
	peer, denied := r.session.peer, !r.sees(auth.Describe, auth.Cluster, auth.ClusterName)
	sees := func(resource auth.ResourceType, name string) bool {
		return a.MayUse(peer, auth.Describe, resource, name, true)
	}
	a.large.Do(func() {
		var names []string
		var ids []kafka.TopicID
		add := func(t *metadata.Topic) bool {
			if t != nil && sees(auth.Topic, t.Name) {
				names, ids = append(names, t.Name), append(ids, t.ID)
			}
			return true
		}
		image := a.Image()
		if len(q.Topics) == 0 {
			image.Topics(add)
		}
		slices.Sort(q.Topics)
		for _, name := range slices.Compact(q.Topics) {
			add(image.Topic(name))
		}
		report := a.Usage.TopicUse(a.Runtime.Now(), a.Replicas.Image(), ids, !denied && !q.NoClients)
		report.ClientsDenied = denied
		for i := range report.Topics {
			t := &report.Topics[i]
			t.Topic, t.Clients = names[i], visibleUses(t.Clients, sees)
		}
		done(report, unchanged)
	})
}

// visibleUses removes the names of the groups and the topics that the user may not describe.
func visibleUses(all []wire.ClientUse, sees func(auth.ResourceType, string) bool) []wire.ClientUse {
	for i := range all {
		c := &all[i]
		if c.Group != "" && !sees(auth.Group, c.Group) {
			c.Group = ""
		}
		if topic, ok := strings.CutPrefix(c.ClientID, wire.TopicLettersClient); ok && !sees(auth.Topic, topic) {
			c.ClientID = wire.TopicLettersClient + wire.HiddenTopics
		}
		if group, ok := strings.CutPrefix(c.ClientID, wire.GroupLettersClient); ok && !sees(auth.Group, group) {
			c.ClientID = wire.GroupLettersClient + wire.HiddenTopics
		}
	}
	return slices.DeleteFunc(all, func(c wire.ClientUse) bool { return c.Access == wire.Commits && c.Group == "" })
}

func refusedTopicUse(err error) wire.TopicUseReport { return wire.TopicUseReport{Error: err.Error()} }
