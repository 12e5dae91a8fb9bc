package streams

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/affinity"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Kafka refuses a member whose topology differs from the group's. A rolling deploy that adds a store then never ends, because no
// old member stops before a new one works. But changelogs do not determine the tasks, so Go members may differ in them. These
// members check each deploy against the application's state themselves.
//
// The group takes the topology of the member that has joined last. After a rollback, it therefore no longer needs the added
// changelog. The topology's epoch stays the same: a member with a lower one could join with any tasks at all.

// version returns the zero value unless the member is a Go member.
func (m *streamsMetadata) version() affinity.Version {
	id, _ := m.tag(kafka.TopologyTag)
	return affinity.Version{Topology: id, Stores: m.numericTag(kafka.StoresTag)}
}

// mayRunBeside reports whether the sender, whose topology is t, can share the tasks with the group's members.
func (c *streamsChange) mayRunBeside(t *topology) bool {
	isOtherClient := func(m *streamsMember) bool { return m.version().Topology == "" }
	if slices.ContainsFunc(c.members(), isOtherClient) {
		return false
	}
	_, noticesMissedInput := c.member.tag(kafka.StoresTag)
	return noticesMissedInput && t.extends(c.group.topology) || c.group.topology.extends(t)
}

// extends reports whether t differs from base only by added changelogs.
func (t *topology) extends(base *topology) bool {
	if len(t.Subtopologies) != len(base.Subtopologies) {
		return false
	}
	reduced := slices.Clone(t.Subtopologies)
	for i, s := range base.Subtopologies {
		inBase := map[string]bool{}
		for _, changelog := range s.StateChangelogTopics {
			inBase[changelog.Topic] = true
		}
		isAdded := func(changelog kmsg.TopicInfo) bool { return !inBase[changelog.Topic] }
		reduced[i].StateChangelogTopics = slices.DeleteFunc(slices.Clone(reduced[i].StateChangelogTopics), isAdded)
	}
	return string(encodeTopology(t.Epoch, reduced)) == base.value
}

// chooseTopology returns the group's topology after a heartbeat. t is the topology in the request, or nil.
func (c *streamsChange) chooseTopology(t *topology) (*topology, error) {
	g := c.group
	switch {
	case g.topology == nil && t == nil:
		return nil, kafka.Errorf(kafka.UnknownMemberID, "Group %s has no topology. The member must rejoin.", g.id)
	case g.topology == nil, len(g.members) == 0 && t.value != g.topology.value: // Kafka would refuse the change
		return t, nil
	case t == nil, t.Epoch < g.topology.Epoch, t.value == g.topology.value:
		return g.topology, nil
	case !c.mayRunBeside(t):
		return nil, kafka.Errorf(kafka.InvalidRequest, "Topology updates are not supported yet.")
	case !g.layoutOf(t).ready(): // this node may not know the new changelog yet, which must not stop the running tasks
		return g.topology, nil
	}
	return t, nil
}
