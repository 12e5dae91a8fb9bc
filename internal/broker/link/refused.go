package link

// A Gregor source does not give the state of its connectors and queries to a user who has only wildcards; see auth.OwnedState. It
// leaves those topics and groups out of its lists, like deleted ones. So the pilot asks for them by name: for those that it has copied,
// for those that the link names, and for a topic and a group that stand for all others. What the source refuses waits, with the grant
// as its reason, while the rest is copied.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

const (
	// No source has these two topics. A wildcard covers only the first, because the second would be the state of a query.
	ordinaryProbe = "sql-gregor-link-permission-check"
	queryProbe    = ordinaryProbe + "-n000000000000-state-changelog"
	// unlistedQueries stands in a status for the topics of queries, whose names the link cannot learn.
	unlistedQueries = "sql-*"
)

// copiesConnectors reports whether this cluster will run the source's connectors and queries after a failover.
func copiesConnectors(spec wire.LinkSpec) bool {
	return slices.Contains(spec.Topics, kafka.ConnectorConfigsTopic)
}

func (r *round) isFromGregor() bool { return r.gregor != nil && *r.gregor }

func (l layout) refuses(topic string) bool {
	return l.topics[topic] != nil && l.topics[topic].ErrorCode == kafka.TopicAuthorizationFailed.Code()
}

// findRefused adds the copied topics that the source refuses to the layout, and notes those that have no copy.
func (r *round) findRefused(t *task) error {
	if r.layout.cluster != r.link.Cluster || r.link.State.Open() {
		return nil
	}
	copied, wanted := r.unlistedState()
	names := slices.Concat(copied, wanted)
	if f, _ := newFilter(r.link.Topics, r.link.ExcludeTopics); copiesConnectors(r.link.LinkSpec) && f.has(queryProbe) {
		names = append(names, ordinaryProbe, queryProbe)
	}
	if len(names) == 0 {
		r.facts.refused = nil
		return nil
	}
	if err := r.identify(t); err != nil || !r.isFromGregor() {
		return err
	}
	answer, err := describe(t, r.source, false, names...)
	if err != nil {
		return err
	}
	for _, name := range copied {
		if answer.topics[name] != nil { // the grant may have come since the list
			r.layout.topics[name] = answer.topics[name]
		}
	}
	r.facts.refused = slices.DeleteFunc(wanted, func(name string) bool { return !answer.refuses(name) })
	if answer.refuses(queryProbe) && !answer.refuses(ordinaryProbe) {
		r.facts.refused = append(r.facts.refused, unlistedQueries)
	}
	return nil
}

// unlistedState returns the topics with the source's own state that its list lacks, although the link has copied them, or names them.
func (r *round) unlistedState() (copied, wanted []string) {
	for _, topic := range r.topics() {
		if r.layout.topics[topic.Name] == nil && !topic.State.Open() && auth.OwnedTopic(topic.Name) != nil {
			copied = append(copied, topic.Name)
		}
	}
	for _, name := range r.link.Topics {
		_, linked := r.Image().LinkedTopic(name)
		if r.layout.topics[name] == nil && !linked && holdsConnectors(name) {
			wanted = append(wanted, name)
		}
	}
	return copied, wanted
}

// needGrant returns the error for all state that the source refuses.
func (r *round) needGrant() error {
	grant := diagnose.Command("role", "add", auth.StandbyRole, cmp.Or(r.source.User(), "USER"))
	return fmt.Errorf(`%s: run "%s" on the source`, wire.RefusedState, grant)
}

// isRefusal goes by the text, because that is all that a leader reports.
func isRefusal(err error) bool { return err != nil && strings.Contains(err.Error(), lacksPermission) }

// explainTopic replaces the refusal of a topic with the grant, if the topic has the source's own state.
func (r *round) explainTopic(topic string, err error) error {
	if isRefusal(err) && r.isFromGregor() && auth.OwnedTopic(topic) != nil {
		return r.needGrant()
	}
	return err
}

func isQueryGroup(group string) bool {
	application, _ := wire.QueryApplicationOf(group)
	return application == group && group != ""
}

// mayBeState reports whether a group may have the offsets of a sink connector or a query.
func mayBeState(group string) bool {
	return strings.HasPrefix(group, wire.SinkGroupPrefix) || isQueryGroup(group)
}

// noteRefusedGroup returns the error for a group that the link may not read, or nil if this cluster has no use for the group.
func (r *round) noteRefusedGroup(t *task, group string, err error) error {
	r.groups[group].wasRefused = true
	switch {
	case r.identify(t) != nil || !r.isFromGregor():
		return err
	case group == wire.ConnectGroup, isQueryGroup(group) && !copiesConnectors(r.link.LinkSpec): // the first has no offsets
		delete(r.groups, group)
		return nil
	case mayBeState(group):
		return r.needGrant()
	}
	return err
}

// checkStateGroups returns an error if the source may hide groups of connectors that will run here.
func (r *round) checkStateGroups(t *task) error {
	if !copiesConnectors(r.link.LinkSpec) || !r.isFromGregor() || r.link.State.Open() {
		return nil
	}
	probe := &groupRead{name: wire.ConnectGroup}
	groupReader{send: r.source.Call}.locate(t, []*groupRead{probe})
	if isRefusal(probe.err) {
		probe.err = r.needGrant()
	}
	if probe.err != nil {
		return fmt.Errorf("cannot list the groups of connectors: %w", probe.err)
	}
	return nil
}

// recallStateGroups makes a new pilot ask for the groups of sinks and queries that the link has copied. The source may not list them.
func (r *round) recallStateGroups() {
	r.Image().ConfiguredResources(metadata.LinkedACLResource, func(name string, _ *metadata.Configs) bool {
		if group, isOwn := strings.CutPrefix(name, groupMarks(r.name, "").Name); isOwn && mayBeState(group) {
			r.groups[group] = &seenGroup{written: map[kafka.TopicPartition][2]int64{}}
		}
		return true
	})
}
