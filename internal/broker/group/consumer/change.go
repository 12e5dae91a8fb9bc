package consumer

import (
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// consumerChange collects the records of a decision about a consumer group. The group itself changes only when the
// records are replayed. Until then, the field member and the fields after it describe what the group will become.
type consumerChange struct {
	group           *consumerGroup // as it is before the change
	records         []member.Record
	member          *consumerMember // the new or changed member; nil if there is none
	removed         map[string]bool // ids of members that are removed
	epoch           int32
	assignmentEpoch int32
	regexes         map[string]*resolvedRegex
	topics          map[*subscription][]assign.Topic // results of topicsOf
}

func (g *consumerGroup) change() *consumerChange {
	return &consumerChange{
		group: g, epoch: g.epoch, assignmentEpoch: g.assignmentEpoch, regexes: g.regexes,
		removed: map[string]bool{}, topics: map[*subscription][]assign.Topic{},
	}
}

func (c *consumerChange) write(records ...member.Record) { c.records = append(c.records, records...) }

// commit appends the records to a decision, in several batches if necessary. After a crash, the log may contain only
// the first batches. The group epoch or some member epochs are then out of date, and the next heartbeats redo the
// missing changes.
func (c *consumerChange) commit(d *decision) {
	if len(c.records) == 0 {
		return
	}
	d.Answer(func(err error) {
		if err != nil {
			c.group.topicsVersion = 0 // the log may lack the new group epoch
		}
	})
	member.AppendInBatches(d, c.records)
}

// members returns the members after the change, ordered by id.
func (c *consumerChange) members() []*consumerMember {
	all := make([]*consumerMember, 0, len(c.group.members)+1)
	for id, m := range c.group.members { // any order: sorted below
		if !c.removed[id] && (c.member == nil || c.member.id != id) {
			all = append(all, m)
		}
	}
	if c.member != nil {
		all = append(all, c.member)
	}
	slices.SortFunc(all, func(a, b *consumerMember) int { return strings.Compare(a.id, b.id) })
	return all
}

// updateEpoch bumps the group epoch if force is set or the subscribed topics have changed. It skips the comparison if
// no topic in the cluster has changed since the last check.
func (c *consumerChange) updateEpoch(force bool) {
	g, version := c.group, c.group.machine.Topics.Version()
	if !force && g.topicsVersion == version {
		return
	}
	hash := c.metadataHash()
	if force || hash != g.metadataHash {
		c.epoch++
		c.write(g.epochRecord(c.epoch, hash))
	}
	g.topicsVersion = version
}

// metadataHash returns a hash of the ids and partition counts of all subscribed topics, or 0 if there are none. Kafka
// computes its hash differently, so if a group's records were written by Kafka, Gregor bumps the group's epoch once.
// That bump does not move any partitions.
func (c *consumerChange) metadataHash() (sum int64) {
	seen := map[kafka.TopicID]bool{}
	counted := map[*subscription]bool{}
	for _, m := range c.members() {
		if counted[m.subscription] {
			continue
		}
		counted[m.subscription] = true
		for _, t := range c.topicsOf(m.subscription) {
			if !seen[t.ID] {
				seen[t.ID] = true
				sum += member.TopicHash(t.ID, t.Partitions)
			}
		}
	}
	return sum
}

// topicsOf returns the existing topics of a subscription, sorted by id.
func (c *consumerChange) topicsOf(s *subscription) []assign.Topic {
	if topics, ok := c.topics[s]; ok {
		return topics
	}
	names := s.names
	if resolved := c.regexes[s.regex]; resolved != nil {
		names = member.SortNames(slices.Concat(names, resolved.topics))
	}
	c.topics[s] = c.group.machine.ExistingTopics(names)
	return c.topics[s]
}

// updateTarget computes a new target assignment if the group epoch has increased and the previous assignment is not too
// recent. The delay avoids recomputing the assignment for every member when many join at once.
func (c *consumerChange) updateTarget() {
	g := c.group
	if c.epoch == c.assignmentEpoch || !g.canAssign() {
		return
	}
	all := c.members()
	members := make([]assign.Member, len(all))
	for i, m := range all {
		members[i] = assign.Member{ID: m.id, InstanceID: m.instanceID, Topics: c.topicsOf(m.subscription), Partitions: m.target}
	}
	for i, target := range assign.Named(g.assignorOf(all))(members) {
		m := all[i]
		if m.target == nil || !slices.Equal(m.target, target) {
			c.write(g.memberTargetRecord(m.id, target))
		}
		if m == c.member {
			m.target = target
		}
	}
	c.assignmentEpoch = c.epoch
	c.write(g.targetRecord(c.epoch, g.machine.NowMs()))
}

// canAssign reports whether the previous target assignment is old enough to be replaced.
func (g *consumerGroup) canAssign() bool {
	return g.assignedAt == 0 || !g.machine.IsRecent(g.assignedAt, g.settings().AssignmentInterval.Milliseconds())
}

// assignorOf returns the assignor that most members prefer. A tie goes to the assignor that is listed first in the
// configuration.
func (g *consumerGroup) assignorOf(members []*consumerMember) string {
	configured := g.machine.config.Assignors
	votes, best := map[string]int{}, configured[0]
	for _, m := range members {
		votes[m.assignor]++
	}
	for _, name := range configured {
		if votes[name] > votes[best] {
			best = name
		}
	}
	return best
}

func (g *consumerGroup) assignor() string { return g.assignorOf(g.change().members()) }
