package raft

import (
	"fmt"
	"math/bits"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// inRacks returns a running node for each letter, which is its rack; "-" stands for none. Node 1 leads.
func inRacks(racks string) (all []candidate) {
	for i, rack := range racks {
		one := candidate{id: uint64(i + 1), node: kafka.NodeID(i + 1), alive: true}
		if rack != '-' {
			one.rack = string(rack)
		}
		all = append(all, one)
	}
	return all
}

// settleMembers applies changes until there are none. A running learner is ready after one more check.
func settleMembers(t *testing.T, m members, all []candidate, most int) members {
	t.Helper()
	for range 30 {
		c := planMembers(m, 1, all, most)
		for _, id := range c.promote {
			if !all[id-1].ready || !slices.Contains(m.learners, id) {
				t.Fatalf("%+v with %+v: node %d votes before it has caught up", m, all, id)
			}
		}
		before := slices.Clone(all)
		for i, one := range all {
			all[i].ready = one.alive && slices.Contains(slices.Concat(m.voters, m.learners), one.id)
		}
		if c.empty() && slices.Equal(before, all) {
			return m
		}
		m = applied(m, c)
	}
	t.Fatalf("%+v with %+v does not settle", m, all)
	return m
}

func TestVotersSpreadOverRacks(t *testing.T) {
	for racks, want := range map[string]string{
		"abcaaabbbccc": "aabbc", "aaaabc": "abc", "aaaabcb": "aabbc", "aaaaabb": "aaabb", "aaaaa": "aaaaa", "aaaaa---": "aa",
	} {
		m := members{voters: []uint64{1}}
		for size := range len(racks) {
			m = settleMembers(t, m, inRacks(racks[:size+1]), 5)
		}
		var got []byte
		var brokers []Broker
		for _, one := range inRacks(racks) {
			brokers = append(brokers, Broker{ID: one.id, Node: one.node, Rack: one.rack, Alive: true})
			if slices.Contains(m.voters, one.id) {
				got = append(got, one.rack...)
			}
		}
		slices.Sort(got)
		if string(got) != want {
			t.Errorf("racks %s: voters in %s, want %s", racks, got, want)
		}
		if joining := joiningVoters(m, 1, brokers, 5); joining != nil {
			t.Errorf("racks %s: nodes %v wait for a vote that never comes", racks, joining)
		}
	}
}

func TestQuorumDoesNotShrinkOntoVoterThatIsDown(t *testing.T) {
	all := inRacks("aaabc")
	all[4].alive = false
	if m := settleMembers(t, members{voters: idsOf(all)}, all, 5); len(m.voters) != 5 {
		t.Errorf("the voters are %v", m.voters)
	}
}

// quorumScore rates a set of voters, given as a bit mask. Higher is better.
func quorumScore(all []candidate, set uint) []int {
	votes, largest := map[string]int{}, 0
	for i, one := range all {
		rack := one.rack
		if rack == "" {
			rack = fmt.Sprint(i)
		}
		votes[rack] += int(set >> i & 1)
		largest = max(largest, votes[rack])
	}
	survives := 0
	if 2*largest < bits.OnesCount(set) {
		survives = 1
	}
	return []int{survives, bits.OnesCount(set), -largest}
}

// TestPlanMembersFindsBestQuorumAndKeepsIt changes layouts at random, and compares the voters with all possible ones.
func TestPlanMembersFindsBestQuorumAndKeepsIt(t *testing.T) {
	for seed := range seeds(200) {
		random := rand.New(rand.NewPCG(seed, 10))
		m, most := members{voters: []uint64{1}}, 3+2*random.IntN(2)
		for range 10 {
			racks := make([]byte, 1+random.IntN(8))
			for i := range racks {
				racks[i] = "aaabbc-"[random.IntN(7)]
			}
			all := inRacks(string(racks))
			m = settleMembers(t, m, all, most)
			var voters uint
			for _, id := range m.voters {
				voters |= 1 << (id - 1)
			}
			if len(m.voters)%2 == 0 || len(m.voters)+len(m.learners) > most || voters>>len(all) != 0 {
				t.Fatalf("seed %d, racks %s: the members are %+v", seed, racks, m)
			}
			score := quorumScore(all, voters)
			for set := range uint(1) << len(all) {
				count := bits.OnesCount(set)
				if count%2 == 1 && count <= most && slices.Compare(quorumScore(all, set), score) > 0 {
					t.Fatalf("seed %d, racks %s: %b is better than %b", seed, racks, set, voters)
				}
			}
			for i := 1; i < len(all); i++ {
				all[i].alive = random.IntN(3) > 0
			}
			if after := settleMembers(t, m, all, most); !slices.Equal(after.voters, m.voters) {
				t.Fatalf("seed %d: a short outage changes %v to %v: %+v", seed, m.voters, after.voters, all)
			}
		}
	}
}
