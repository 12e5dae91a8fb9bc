package assign

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func allOf(t Topic) (all []Partition) {
	for n := range t.Partitions {
		all = append(all, Partition{t.ID, n})
	}
	return all
}

func TestSimpleCoversAllPartitionsAndMembers(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for round := range 300 {
		topics := []Topic{{kafka.TopicID{1}, 1 + r.Int32N(9)}, {kafka.TopicID{2}, 1 + r.Int32N(4)}}
		var members []Member
		for step := range 25 {
			if len(members) > 1 && r.IntN(3) == 0 {
				members = members[1:]
			} else {
				members = append(members, Member{ID: fmt.Sprint(r.Uint32(), step),
					Topics: topics[:2-round%2*r.IntN(2)]})
			}
			sharing := map[Partition]int{}
			for i, got := range Simple(members, allOf) {
				foreign := func(p Partition) bool { return p.Topic == topics[1].ID && len(members[i].Topics) == 1 }
				if len(got) == 0 || len(slices.Compact(slices.Clone(got))) < len(got) ||
					slices.ContainsFunc(got, foreign) {
					t.Fatalf("member %+v gets %v", members[i], got)
				}
				for _, p := range got {
					sharing[p]++
				}
				members[i].Partitions = got
			}
			for i, again := range Simple(members, allOf) {
				for _, topic := range members[i].Topics {
					for _, p := range allOf(topic) {
						if most := (len(members)-1)/int(topic.Partitions) + 1; sharing[p] == 0 || sharing[p] > most {
							t.Fatalf("%d of %d members share %v", sharing[p], len(members), p)
						}
					}
				}
				if !slices.Equal(again, members[i].Partitions) {
					t.Fatalf("a second run changed the assignment from %v to %v", members[i].Partitions, again)
				}
			}
		}
	}
}
