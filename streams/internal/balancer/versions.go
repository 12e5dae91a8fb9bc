package balancer

import (
	"slices"
)

// The leader of a classic group assigns the tasks of its own version. A static member that restarts causes no rebalance, so
// that assignment could outlast all instances of that version.

// unknownInputs returns the topics of a member with another version that the leader does not read.
func (t *Balancer) unknownInputs(member MemberInfo, topics []string) []string {
	sources := t.Layout().Sources
	unknown := slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return slices.Contains(sources, topic) })
	if len(unknown) == 0 || member.Topology == t.Member().Topology { // then it only has newer metadata
		return nil
	}
	return unknown
}
