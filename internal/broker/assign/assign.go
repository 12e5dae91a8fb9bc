// Package assign distributes topic partitions among the members of a group. It contains the assignors that the group
// coordinator runs for the consumer protocol (KIP-848): Range and Uniform. Simple is for share groups (KIP-932), and
// Sticky distributes the tasks of streams groups (KIP-1071).
//
// An assignor is a pure function. With Range and Uniform, each partition of a subscribed topic gets exactly one owner,
// which is a member that subscribes to the topic. The same members always yield the same assignment, regardless of
// their order in the slice.
package assign

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Topic is a topic and its partition count.
type Topic struct {
	ID         kafka.TopicID
	Partitions int32
}

// Partition identifies a partition. Because it contains the topic id, it never refers to a partition of a later topic
// with the same name.
type Partition struct {
	Topic  kafka.TopicID
	Number int32
}

// Compare orders partitions by topic id, then by number.
func (p Partition) Compare(other Partition) int {
	if c := bytes.Compare(p.Topic[:], other.Topic[:]); c != 0 {
		return c
	}
	return cmp.Compare(p.Number, other.Number)
}

// Member is a member of a group.
type Member struct {
	ID         string
	InstanceID string // empty for a dynamic member
	// Topics lists the topics that the member subscribes to, sorted by id. Members with the same subscription should
	// share the slice, which makes assignments faster.
	Topics []Topic
	// Partitions is the member's previous assignment. It may include partitions that the member is no longer eligible
	// for.
	Partitions []Partition
}

// Assignor returns each member's partitions, sorted, in a slice that is parallel to members.
type Assignor func(members []Member) [][]Partition

// Named returns the assignor with the given Kafka name, or nil if there is none.
func Named(name string) Assignor {
	switch name {
	case "range":
		return Range
	case "uniform":
		return Uniform
	}
	return nil
}

// Range gives each member a contiguous range of partitions from each topic. If two topics have the same number of
// partitions and the same subscribers, a member gets the same partitions of both, so that it can join their records.
//
// Static members get the first ranges, so they often keep their partitions when dynamic members join or leave.
func Range(members []Member) [][]Partition {
	p := newPlan(members, func(a, b *Member) int {
		return cmp.Or(cmp.Compare(min(len(b.InstanceID), 1), min(len(a.InstanceID), 1)),
			strings.Compare(a.InstanceID, b.InstanceID), strings.Compare(a.ID, b.ID))
	})
	for i := range p.topics {
		t := &p.topics[i]
		each, extra := len(t.owners)/len(t.subscribers), len(t.owners)%len(t.subscribers)
		next := 0
		for n, member := range t.subscribers {
			end := next + each
			if n < extra {
				end++
			}
			for ; next < end; next++ {
				p.assign(t, next, member)
			}
			if next == len(t.owners) {
				break
			}
		}
	}
	return p.result()
}

// plan is an assignment in progress. Members are represented by their indexes.
type plan struct {
	members []Member
	order   []int // the members in a fixed order
	topics  []plannedTopic
	same    bool  // whether all members subscribe to the same topics
	load    []int // each member's partition count
}

type plannedTopic struct {
	id          kafka.TopicID
	subscribers []int // never empty
	owners      []int // the owner of each partition, or -1 (free) if it has none
}

const free = -1

// newPlan returns a plan in which no partition has an owner yet. compare defines the order of the members.
func newPlan(members []Member, compare func(a, b *Member) int) *plan {
	p := &plan{members: members, order: make([]int, len(members)), load: make([]int, len(members)), same: true}
	for i := range members {
		p.order[i] = i
		p.same = p.same && sameTopics(members[i].Topics, members[0].Topics)
	}
	slices.SortFunc(p.order, func(a, b int) int { return compare(&members[a], &members[b]) })
	if p.same && len(members) > 0 {
		for _, t := range members[0].Topics {
			p.addTopic(t, p.order)
		}
	} else {
		p.addTopics()
	}
	slices.SortFunc(p.topics, func(a, b plannedTopic) int { return bytes.Compare(a.id[:], b.id[:]) })
	return p
}

func sameTopics(a, b []Topic) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0] || slices.Equal(a, b))
}

// addTopics adds the topics of all members. It is used when the members do not all have the same subscription.
func (p *plan) addTopics() {
	index := map[kafka.TopicID]int{}
	for _, m := range p.order {
		for _, t := range p.members[m].Topics {
			i, ok := index[t.ID]
			if !ok {
				i = len(p.topics)
				index[t.ID] = i
				p.addTopic(t, nil)
			}
			p.topics[i].subscribers = append(p.topics[i].subscribers, m)
		}
	}
}

func (p *plan) addTopic(t Topic, subscribers []int) {
	owners := make([]int, t.Partitions)
	for i := range owners {
		owners[i] = free
	}
	p.topics = append(p.topics, plannedTopic{t.ID, subscribers, owners})
}

func (p *plan) assign(t *plannedTopic, number, member int) {
	if old := t.owners[number]; old != free {
		p.load[old]--
	}
	t.owners[number] = member
	p.load[member]++
}

func (p *plan) result() [][]Partition {
	all := make([][]Partition, len(p.members))
	for m, n := range p.load {
		all[m] = make([]Partition, 0, n)
	}
	for _, t := range p.topics {
		for number, m := range t.owners {
			all[m] = append(all[m], Partition{t.id, int32(number)})
		}
	}
	return all
}
