package consumer

import (
	"github.com/gregorhq/gregor/internal/broker/group/member"
)

// The tests that need a whole coordinator are in package consumer_test, because package group imports this package.

const MinRegexInterval, MaxPendingBytes = minRegexInterval, maxPendingBytes

type Group = consumerGroup

func (g *Group) Resolving() bool { return g.resolving }

// Assigned returns the number of partitions of each member.
func (g *Group) Assigned() map[string]int {
	counts := map[string]int{}
	for id, m := range g.members {
		counts[id] = len(m.assigned)
	}
	return counts
}

// Resolved returns the topics of each regular expression.
func (g *Group) Resolved() map[string][]string {
	topics := map[string][]string{}
	for expression, r := range g.regexes {
		topics[expression] = r.topics
	}
	return topics
}

// Pending returns the number and the size of the pending member ids in the machine of a classic group.
func Pending(g member.Group) (ids, bytes int) {
	m := g.(*classicGroup).machine
	return m.pending.Len(), m.pendingBytes
}
