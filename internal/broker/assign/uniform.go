package assign

import (
	"bytes"
	"cmp"
	"container/heap"
	"math"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Uniform gives all members about the same number of partitions, and moves as few partitions as possible from one
// member to another.
//
// If all members subscribe to the same topics, their partition counts differ by at most one. With different
// subscriptions, that may be impossible. In that case, a partition's owner has at most one more partition than any
// other subscriber to the topic, unless balancing the group would take too long.
func Uniform(members []Member) [][]Partition {
	p := newPlan(members, func(a, b *Member) int { return strings.Compare(a.ID, b.ID) })
	if p.same {
		p.divide()
	} else {
		p.keep(math.MaxInt, 0)
		p.fill()
		p.balance()
	}
	return p.result()
}

// divide assigns the partitions when all members have the same subscription.
func (p *plan) divide() {
	total := 0
	for _, t := range p.topics {
		total += len(t.owners)
	}
	if total == 0 {
		return
	}
	each, extra := total/len(p.order), total%len(p.order)
	extra = p.keep(each, extra)
	next := 0
	for i := range p.topics {
		t := &p.topics[i]
		for number, owner := range t.owners {
			if owner != free {
				continue
			}
			for p.load[p.order[next]] > each || p.load[p.order[next]] == each && extra == 0 {
				next++
			}
			p.assign(t, number, p.order[next])
			if p.load[p.order[next]] > each {
				extra--
			}
		}
	}
}

// keep assigns partitions to their previous owners. Each member keeps at most limit partitions, except that some
// members may keep limit+1. The argument named "extra" is the maximum number of such members. keep returns how many
// more members may still own limit+1 partitions.
func (p *plan) keep(limit, extra int) int {
	for _, m := range p.order {
		for _, partition := range p.members[m].Partitions {
			if p.load[m] > limit || p.load[m] == limit && extra == 0 {
				break
			}
			t := p.topicOf(m, partition)
			if t == nil || t.owners[partition.Number] != free {
				continue
			}
			p.assign(t, int(partition.Number), m)
			if p.load[m] > limit {
				extra--
			}
		}
	}
	return extra
}

// topicOf returns the topic of a partition, or nil if the member is not eligible for the partition.
func (p *plan) topicOf(member int, partition Partition) *plannedTopic {
	byID := func(t Topic, id kafka.TopicID) int { return bytes.Compare(t.ID[:], id[:]) }
	if _, subscribes := slices.BinarySearchFunc(p.members[member].Topics, partition.Topic, byID); !subscribes {
		return nil
	}
	i, _ := slices.BinarySearchFunc(p.topics, partition.Topic, func(t plannedTopic, id kafka.TopicID) int { return bytes.Compare(t.id[:], id[:]) })
	if partition.Number < 0 || int(partition.Number) >= len(p.topics[i].owners) {
		return nil
	}
	return &p.topics[i]
}

// fill assigns each free partition to the subscriber with the fewest partitions. It begins with the topics that have
// the most partitions per subscriber. The partitions of the other topics can then even out the differences.
func (p *plan) fill() {
	order := make([]*plannedTopic, len(p.topics))
	for i := range p.topics {
		order[i] = &p.topics[i]
	}
	slices.SortStableFunc(order, func(a, b *plannedTopic) int {
		return cmp.Or(cmp.Compare(len(b.owners)*len(a.subscribers), len(a.owners)*len(b.subscribers)),
			cmp.Compare(len(a.subscribers), len(b.subscribers)))
	})
	for _, t := range order {
		if !slices.Contains(t.owners, free) {
			continue
		}
		least := p.rank(t.subscribers, 1)
		for number, owner := range t.owners {
			if owner == free {
				member := least.first()
				p.assign(t, number, member)
				least.changed(member)
			}
		}
	}
}

// maxRounds limits how many times balance visits each topic, as in Kafka.
const maxRounds = 16

// balance moves partitions from members with many partitions to members with few, until that no longer helps.
func (p *plan) balance() {
	for range maxRounds {
		moved := false
		for i := range p.topics {
			moved = p.balanceTopic(&p.topics[i]) || moved
		}
		if !moved {
			return
		}
	}
}

// balanceTopic moves partitions of one topic from the owner with the most partitions to the subscriber with the fewest,
// as long as the difference is at least two. It reports whether it moved any.
func (p *plan) balanceTopic(t *plannedTopic) (moved bool) {
	owned := map[int][]int{}
	for number, owner := range t.owners {
		owned[owner] = append(owned[owner], number)
	}
	owners := slices.DeleteFunc(slices.Clone(t.subscribers), func(m int) bool { return len(owned[m]) == 0 })
	least, most := p.rank(t.subscribers, 1), p.rank(owners, -1)
	for range t.owners {
		from, to := most.first(), least.first()
		if from == free || p.load[from]-p.load[to] < 2 {
			break
		}
		last := len(owned[from]) - 1
		p.assign(t, owned[from][last], to)
		moved = true
		// There is no need to update owned[to]: that member now has at most one more partition than any other
		// subscriber, so it will not give any away.
		owned[from] = owned[from][:last]
		least.changed(from)
		least.changed(to)
		if last > 0 {
			most.changed(from)
		}
	}
	return moved
}

// ranking finds the member with the fewest partitions, or with the most if sign is -1. Ties go to the member that comes
// first in the plan.
//
// It is a heap. When a member's load changes, a new entry is pushed, and the stale entry is skipped later.
type ranking struct {
	plan    *plan
	sign    int
	places  map[int]int // tie-breaking position of each member
	entries []rankingEntry
}

type rankingEntry struct{ load, place, member int }

func (p *plan) rank(members []int, sign int) *ranking {
	r := &ranking{plan: p, sign: sign, places: make(map[int]int, len(members))}
	for place, m := range members {
		r.places[m] = place
		r.entries = append(r.entries, rankingEntry{p.load[m], place, m})
	}
	heap.Init(r)
	return r
}

// first returns the top-ranked member, or free if there is none.
func (r *ranking) first() int {
	for len(r.entries) > 0 {
		if e := r.entries[0]; e.load == r.plan.load[e.member] {
			return e.member
		}
		heap.Pop(r)
	}
	return free
}

// changed must be called whenever a member's load changes. Otherwise, the member drops out of the ranking.
func (r *ranking) changed(member int) {
	heap.Push(r, rankingEntry{r.plan.load[member], r.places[member], member})
}

func (r *ranking) Len() int      { return len(r.entries) }
func (r *ranking) Swap(i, j int) { r.entries[i], r.entries[j] = r.entries[j], r.entries[i] }
func (r *ranking) Push(e any)    { r.entries = append(r.entries, e.(rankingEntry)) }

func (r *ranking) Less(i, j int) bool {
	a, b := r.entries[i], r.entries[j]
	return cmp.Or(r.sign*cmp.Compare(a.load, b.load), cmp.Compare(a.place, b.place)) < 0
}

func (r *ranking) Pop() any {
	last := len(r.entries) - 1
	e := r.entries[last]
	r.entries = r.entries[:last]
	return e
}
