package assign

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// topics parses a list of topics with their partition counts, such as "a3 b1". The letter is the topic's id.
func topics(text string) []Topic {
	var all []Topic
	for _, word := range strings.Fields(text) {
		t := Topic{ID: kafka.TopicID{word[0]}}
		fmt.Sscan(word[1:], &t.Partitions)
		all = append(all, t)
	}
	return all
}

// partitions parses a list of partitions, such as "a0 a1 b0".
func partitions(text string) []Partition {
	all := []Partition{}
	for _, t := range topics(text) {
		all = append(all, Partition{t.ID, t.Partitions})
	}
	return all
}

func show(all []Partition) string {
	var words []string
	for _, p := range all {
		words = append(words, fmt.Sprintf("%c%d", p.Topic[0], p.Number))
	}
	return strings.Join(words, " ")
}

func TestAssignors(t *testing.T) {
	type member struct{ id, topics, before, after string }
	for _, test := range []struct {
		name     string
		assignor Assignor
		members  []member
	}{
		{"without topics", Range, []member{{"x", "", "", ""}}},
		{"without topics", Uniform, []member{{"x", "", "", ""}}},
		{"ranges of two topics", Range, []member{{"x", "a3 b3", "", "a0 a1 b0 b1"}, {"y", "a3 b3", "", "a2 b2"}}},
		{"more members than partitions", Range, []member{{"x", "a2", "", "a0"}, {"y", "a2", "", "a1"}, {"z", "a2", "", ""}}},
		{"ranges of different topics", Range, []member{{"x", "a3 b2", "", "a0 a1 b0 b1"}, {"y", "a3 c2", "", "a2 c0 c1"}}},
		{"static members first", Range, []member{{"x", "a3", "", "a2"}, {"y/2", "a3", "", "a1"}, {"z/1", "a3", "", "a0"}}},
		{"first assignment", Uniform, []member{{"x", "a3 b2", "", "a0 a1 a2"}, {"y", "a3 b2", "", "b0 b1"}}},
		{"a new member", Uniform, []member{{"x", "a4", "a0 a1 a2 a3", "a0 a1"}, {"y", "a4", "", "a2 a3"}}},
		{"a member has left", Uniform, []member{{"x", "a6", "a0 a1", "a0 a1 a4"}, {"y", "a6", "a2 a3", "a2 a3 a5"}}},
		{"a member with more partitions keeps more", Uniform, []member{{"x", "a5", "a0 a1", "a0 a1"}, {"y", "a5", "a2 a3 a4", "a2 a3 a4"}}},
		{"a deleted topic", Uniform, []member{{"x", "a2", "a0 b0", "a0"}, {"y", "a2", "b1 b2", "a1"}}},
		{"more partitions", Uniform, []member{{"x", "a4", "a0", "a0 a2"}, {"y", "a4", "a1", "a1 a3"}}},
		{"different topics", Uniform, []member{{"x", "a3 b3", "", "a0 a1 a2"}, {"y", "b3", "", "b0 b1 b2"}}},
		{"an unsubscribed topic", Uniform, []member{{"x", "a2", "a0 b0", "a0 a1"}, {"y", "b2", "a1 b1", "b0 b1"}}},
	} {
		var members []Member
		for _, m := range test.members {
			id, instance, _ := strings.Cut(m.id, "/")
			members = append(members, Member{id, instance, topics(m.topics), partitions(m.before)})
		}
		for i, got := range test.assignor(members) {
			if m := test.members[i]; show(got) != m.after {
				t.Errorf("%s: %s has %s, want %s", test.name, m.id, show(got), m.after)
			}
		}
	}
}

// randomGroup returns up to eight members with random previous partitions. If same is true, all members subscribe to
// all topics. Otherwise, their subscriptions are random, too.
func randomGroup(rng *rand.Rand, same bool) []Member {
	var all []Topic
	for i := range 1 + rng.IntN(5) {
		all = append(all, Topic{kafka.TopicID{byte('a' + i)}, int32(1 + rng.IntN(8))})
	}
	members := make([]Member, 1+rng.IntN(8))
	for i := range members {
		members[i] = Member{ID: fmt.Sprint("m", i), Topics: all}
		if rng.IntN(4) == 0 {
			members[i].InstanceID = fmt.Sprint("i", rng.IntN(1000))
		}
		if !same {
			members[i].Topics = slices.DeleteFunc(slices.Clone(all), func(Topic) bool { return rng.IntN(2) == 0 })
		}
	}
	for _, t := range all {
		for n := range t.Partitions + 1 { // including a partition that no longer exists
			if i := rng.IntN(len(members) + 1); i < len(members) {
				members[i].Partitions = append(members[i].Partitions, Partition{t.ID, n})
			}
		}
	}
	return members
}

// loads returns each member's partition count. It checks that each partition of a subscribed topic has exactly one
// owner, and that the owner subscribes to the topic.
func loads(t *testing.T, members []Member, assigned [][]Partition) []int {
	t.Helper()
	want, got, load := map[Partition]bool{}, map[Partition]bool{}, make([]int, len(members))
	for i, m := range members {
		for _, topic := range m.Topics {
			for n := range topic.Partitions {
				want[Partition{topic.ID, n}] = true
			}
		}
		if !slices.IsSortedFunc(assigned[i], Partition.Compare) {
			t.Fatalf("%s: not sorted", show(assigned[i]))
		}
		load[i] = len(assigned[i])
		for _, p := range assigned[i] {
			if got[p] || !slices.ContainsFunc(m.Topics, func(t Topic) bool { return t.ID == p.Topic }) {
				t.Fatalf("%v must not own partition %s", m, show([]Partition{p}))
			}
			got[p] = true
		}
	}
	if !maps.Equal(got, want) {
		t.Fatalf("%d of %d partitions are assigned", len(got), len(want))
	}
	return load
}

func TestEveryPartitionHasOneOwner(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	for range 5000 {
		members := randomGroup(rng, rng.IntN(2) == 0)
		for _, assignor := range []Assignor{Range, Uniform} {
			first := assignor(members)
			loads(t, members, first)
			byID := map[string][]Partition{}
			for i, m := range members {
				byID[m.ID] = first[i]
			}
			rng.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
			for i, again := range assignor(members) {
				if !reflect.DeepEqual(again, byID[members[i].ID]) {
					t.Fatalf("%s depends on the order of members", show(again))
				}
			}
		}
	}
}

func TestUniformIsBalancedAndSticky(t *testing.T) {
	rng := rand.New(rand.NewPCG(2, 2))
	for range 5000 {
		members := randomGroup(rng, true)
		assigned := Uniform(members)
		load := loads(t, members, assigned)
		if slices.Max(load)-slices.Min(load) > 1 {
			t.Fatalf("the members have %v partitions", load)
		}
		if kept, most := keptBy(members, assigned), mostKept(members); kept != most {
			t.Fatalf("%d partitions stay with their owners, but %d could", kept, most)
		}
		for i := range members {
			members[i].Partitions = assigned[i]
		}
		if !reflect.DeepEqual(Uniform(members), assigned) {
			t.Fatal("the assignment of a balanced group changed")
		}
	}
}

func keptBy(members []Member, assigned [][]Partition) (kept int) {
	for i, m := range members {
		for _, p := range m.Partitions {
			if slices.Contains(assigned[i], p) {
				kept++
			}
		}
	}
	return kept
}

// mostKept returns how many partitions can stay with their owners if the members are balanced. If the partitions cannot
// be divided evenly, some members get one extra partition, and mostKept tries every choice of those members.
func mostKept(members []Member) (most int) {
	total, before := 0, make([]int, len(members))
	for _, topic := range members[0].Topics {
		total += int(topic.Partitions)
		for i, m := range members {
			for _, p := range m.Partitions {
				if p.Topic == topic.ID && p.Number < topic.Partitions {
					before[i]++
				}
			}
		}
	}
	each, extra := total/len(members), total%len(members)
	for more := range 1 << len(members) {
		kept, chosen := 0, 0
		for i, n := range before {
			bit := more >> i & 1
			chosen += bit
			kept += min(n, each+bit)
		}
		if chosen == extra {
			most = max(most, kept)
		}
	}
	return most
}

func TestUniformBalancesDifferentSubscriptions(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 3))
	for range 5000 {
		members := randomGroup(rng, false)
		assigned := Uniform(members)
		load := loads(t, members, assigned)
		for i := range members {
			for j, other := range members {
				shared := func(p Partition) bool {
					return slices.ContainsFunc(other.Topics, func(t Topic) bool { return t.ID == p.Topic })
				}
				if load[i]-load[j] > 1 && slices.ContainsFunc(assigned[i], shared) {
					t.Fatalf("the partition counts are %v, but member %d could give a partition to member %d",
						load, i, j)
				}
			}
		}
	}
}

// The group coordinator does nothing else during an assignment, so the assignor must be fast. If the cost of moving one
// partition grew in proportion to the number of partitions or members, this test would take minutes.
func TestUniformBalancesLargeGroup(t *testing.T) {
	large, small := Topic{kafka.TopicID{'a'}, 100_000}, Topic{kafka.TopicID{'b'}, 1}
	members := []Member{{ID: "x", Topics: []Topic{large, small}}}
	for n := range large.Partitions {
		members[0].Partitions = append(members[0].Partitions, Partition{large.ID, n})
	}
	for i := range 9999 {
		members = append(members, Member{ID: fmt.Sprint("y", i), Topics: []Topic{large}})
	}
	fewest, most, total := math.MaxInt, 0, 0
	for _, partitions := range Uniform(members) {
		fewest, most, total = min(fewest, len(partitions)), max(most, len(partitions)), total+len(partitions)
	}
	if most-fewest > 1 || total != 100_001 {
		t.Errorf("the members have %d to %d partitions, %d in total", fewest, most, total)
	}
}
