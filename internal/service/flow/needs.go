package flow

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// Needs returns what depends on each topic even while no record flows, in clauses such as "sink lake reads it". That is
// every connector, query and link, every group or application with members, and whatever has the topic for its dead letters.
// With an error, there may be more.
func Needs(s *diagnose.Snapshot, facts Facts) (map[string][]string, error) {
	facts.Uses = admin.Uses{}
	m := Build(s, nil, facts, false)
	needs := map[string][]string{}
	add := func(topic, by *Box, does string) {
		needs[topic.Name] = append(needs[topic.Name], fmt.Sprintf("%s %s %s", by.Kind, by.Name, does))
	}
	for _, a := range m.Arrows {
		switch from, to := m.Box(a.From), m.Box(a.To); {
		case to.Kind == DeadLetters:
			add(to, from, "sends its dead letters there")
		case to.isTopic() && from.isDeployed(s):
			add(to, from, "writes to it")
		case from.isTopic() && to.isDeployed(s):
			add(from, to, "reads it")
		}
	}
	for _, box := range m.Boxes {
		if box.Kind == Query {
			for _, topic := range box.Folded {
				add(&Box{Name: topic}, &box, "keeps its state there")
			}
		}
	}
	why := cmp.Or(s.Failure, facts.applicationsFailure, facts.queuesFailure)
	for _, u := range s.NotChecked.Of(diagnose.PartCluster, diagnose.PartGroups, diagnose.PartConnectors) {
		why = cmp.Or(why, u.Why)
	}
	if why != "" {
		return needs, errors.New(why)
	}
	return needs, nil
}

func (b *Box) isTopic() bool { return b.Kind == Topic || b.Kind == DeadLetters || b.Kind == Retries }

func (b *Box) isDeployed(s *diagnose.Snapshot) bool {
	switch b.Kind {
	case Source, Sink, Query, Link:
		return true
	case Group, Queue, Application:
		g := s.Group(b.Name)
		return g != nil && len(g.Members) > 0
	}
	return false
}
