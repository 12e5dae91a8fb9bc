package streams

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The leader of a classic group assigns the tasks of its own version. A static member that restarts causes no rebalance, so
// that assignment could outlast all instances of that version.

// unknownInputs returns the topics of a member with another version that the leader does not read.
func (t *taskBalancer) unknownInputs(member memberInfo, topics []string) []string {
	sources := t.layout().sources
	unknown := slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return slices.Contains(sources, topic) })
	if len(unknown) == 0 || member.Topology == t.member().Topology { // then it only has newer metadata
		return nil
	}
	return unknown
}

// checkAssignmentVersion asks for an assignment that fits this version, and warns while it cannot have one. The caller holds mu.
func (s *session) checkAssignmentVersion() {
	g := s.group.Load()
	if g == nil || s.member != nil {
		return
	}
	s.checkGroupInputs(g)
	if len(g.UnknownInputs) > 0 {
		s.warnings.Log("the group's leader runs a version without some inputs, so their tasks wait until it has stopped: finish the deploy",
			"topics", g.UnknownInputs)
	}
	if s.hasCheckedVersion || !s.joined {
		return
	}
	s.hasCheckedVersion = true
	lacksInputs := g.Inputs > 0 && g.Inputs < len(s.layout.Load().plan.Inputs)
	isOutdated := g.Topology != s.deployer.Published.ID || lacksInputs
	if isStatic := s.client.OptValue(kgo.InstanceID) != ""; isStatic && isOutdated {
		s.client.ForceRebalance()
	}
}
