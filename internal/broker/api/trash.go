package api

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/trash"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// actor returns who makes a request that may destroy records.
func (r *request) actor() controller.Actor {
	return controller.Actor{User: AuditText(r.session.principal.String()), Permanent: r.isPermanent()}
}

// permanentField marks a deletion that passes the trash by in the audit log.
const permanentField = "Permanent"

// isPermanent reports whether a deletion passes the trash by.
func (r *request) isPermanent() (permanent bool) {
	switch req := r.body.(type) {
	case *kmsg.DeleteTopicsRequest:
		return len(req.Topics)+len(req.TopicNames) > 0 && wire.Tag(&req.UnknownTags, wire.PermanentTag, &permanent) && permanent
	case *kmsg.DeleteRecordsRequest:
		return len(req.Topics) > 0 && wire.Tag(&req.UnknownTags, wire.PermanentTag, &permanent) && permanent
	}
	return false
}

// garblesPermanence reports whether a deletion has the tag for that, but not with one clear value.
func (r *request) garblesPermanence(tags *kmsg.Tags) bool {
	hasTag := slices.ContainsFunc(r.taggedFields(inRequest, tags), func(f taggedField) bool { return f.tag == wire.PermanentTag })
	return hasTag && (r.repeatsTag() || !wire.Tag(tags, wire.PermanentTag, new(bool)))
}

func refusedTrashCommand(err error) wire.TrashOutcome { return wire.TrashOutcome{Error: err.Error()} }
func refusedTrashList(err error) wire.TrashList       { return wire.TrashList{Error: err.Error()} }

func (a *API) listTrash(r commandRequest, q wire.TrashQuery, done func(wire.TrashList, effect)) {
	isHidden := func(topic string) bool { return !r.sees(auth.Describe, auth.Topic, topic) }
	a.Trash.List(q, func(list wire.TrashList) {
		list.Entries = slices.DeleteFunc(list.Entries, func(e wire.TrashEntry) bool { return isHidden(e.Topic) })
		list.Forecasts = slices.DeleteFunc(list.Forecasts, func(f wire.TrashForecast) bool { return isHidden(f.Topic) })
		for i, e := range list.PushedOut {
			if e.RestoredAs, e.Restore = nil, nil; isHidden(e.Topic) {
				e = wire.TrashEntry{}
			}
			list.PushedOut[i] = e
		}
		for i, e := range list.Entries {
			list.Entries[i].RestoredAs = slices.DeleteFunc(slices.Clone(e.RestoredAs), isHidden)
			if e.Restore != nil && isHidden(e.Restore.Topic) {
				list.Entries[i].Restore = nil
			} else if e.Restore != nil && !r.sees(auth.Alter, auth.Cluster, auth.ClusterName) {
				e.Restore.Notes, e.Restore.Problem = nil, "" // they may name groups and transactions
			}
		}
		done(list, unchanged)
	})
}

func (a *API) controlTrash(r commandRequest, c wire.TrashCommand, done func(wire.TrashOutcome, effect)) {
	if c.Replace {
		if refused, ok := a.admitReplacement(r, c); !ok {
			done(refused, unchanged)
			return
		}
	}
	a.Trash.Command(c, r.actor().User, func(o wire.TrashOutcome) {
		switch {
		case c.DryRun || o.Error != "" && !o.Again:
			done(o, unchanged)
		case o.Again:
			done(o, unfinished)
		default:
			done(o, changed)
		}
	})
}

// admitReplacement applies the rules for deleting a topic to a restore that takes its name.
func (a *API) admitReplacement(r commandRequest, c wire.TrashCommand) (refused wire.TrashOutcome, ok bool) {
	e := a.Image().TrashEntry(c.ID)
	if e == nil && c.As == "" {
		return wire.TrashOutcome{Error: "the trash has no such entry; see \"gregor trash list\"", Refusal: wire.NotFound}, false
	}
	name, configs := c.As, a.Layers(a.Image(), "")
	if e != nil {
		name = trash.RestoredName(e, c)
	}
	switch {
	case !configs.Bool("delete.topic.enable"):
		return wire.TrashOutcome{Error: "no topic can be replaced while delete.topic.enable is false"}, false
	case !r.seesByCluster(auth.Delete, name) && !r.may(auth.Delete, auth.Topic, name):
		return wire.TrashOutcome{Error: "replacing a topic needs the permission Delete on it"}, false
	}
	return refused, true
}

func trashEntry(c wire.TrashCommand, o wire.TrashOutcome) map[string]any {
	entry := map[string]any{"Trash": AuditText(string(c.Action)), "Entry": AuditText(c.ID)}
	if o.Restore != nil {
		entry["Topic"], entry["Replace"], entry["Partial"] = o.Restore.Topic, c.Replace, c.Partial
	}
	if c.Action == wire.EmptyTrash {
		entry["Entries"] = len(o.Emptied)
	}
	return entry
}

// isRestoring reports whether a restore from the trash has taken a name, whose topic clients do not see yet.
func (a *API) isRestoring(topic string) bool {
	return slices.ContainsFunc(a.Image().TrashRestores(), func(e *metadata.TrashEntry) bool { return e.Restore.Topic == topic })
}

// announceRecreation makes a running producer retry for the topics that its request creates again after a deletion that the trash
// can undo. librdkafka drops its queued records for a topic that has become unknown.
func (a *API) announceRecreation(resp *kmsg.MetadataResponse, created []string) {
	returning := map[string]bool{}
	for _, name := range created {
		returning[name] = a.Image().TrashHasDeleted(name)
	}
	for i := range resp.Topics {
		if t := &resp.Topics[i]; t.ErrorCode == kafka.UnknownTopicOrPartition.Code() && t.Topic != nil && returning[*t.Topic] {
			t.ErrorCode = kafka.LeaderNotAvailable.Code()
		}
	}
}
