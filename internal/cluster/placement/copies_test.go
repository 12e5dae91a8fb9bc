package placement

import (
	"fmt"
	"slices"
	"testing"
)

func TestResizeChoosesReplicas(t *testing.T) {
	plain, racks, cordoned := brokersOf("", "", "", ""), brokersOf("a", "a", "b", "b"), brokersOf("", "", "", "")
	cordoned[0].Cordoned = true
	for name, c := range map[string]struct {
		brokers           []Broker
		from, leaving, to []int32
		inSync            []int32 // the leader first
	}{
		"another rack":            {racks, []int32{0}, nil, []int32{0, 2}, []int32{0}},
		"not a leaving broker":    {plain, []int32{0}, []int32{1}, []int32{0, 2, 3}, []int32{0}},
		"a leaving one if needed": {plain[:2], []int32{0}, []int32{1}, []int32{0, 1}, []int32{0}},
		"the leader stays":        {plain, []int32{0, 1, 2}, nil, []int32{2}, []int32{2, 0, 1}},
		"copies in sync stay":     {plain, []int32{0, 1, 2}, nil, []int32{1, 2}, []int32{1, 2}},
		"both racks stay":         {racks, []int32{0, 1, 2}, nil, []int32{0, 2}, []int32{0, 1, 2}},
		"a cordoned broker goes":  {cordoned, []int32{1, 0, 2}, nil, []int32{1, 2}, []int32{1, 0, 2}},
	} {
		p, other := partitionOn("t", 0, c.from...), partitionOn("other", 0, 0, 2, 3)
		p.Leader, p.InSync, other.Removing = c.inSync[0], c.inSync, c.leaving
		s := planOf(c.brokers, []Partition{p, other})
		s.Resize("t", len(c.to), Scope{})
		if moves := s.Moves(); len(moves) != 1 || !slices.Equal(moves[0].To, c.to) {
			t.Errorf("%s: got %v, want %v", name, moves, c.to)
		}
	}
}

func TestResizeSpreadsEvenly(t *testing.T) {
	var partitions []Partition
	for n := range int32(40) {
		partitions = append(partitions, partitionOn("t", n, n%4))
	}
	for _, n := range []int{3, 4, 2, 1} {
		s := planOf(brokersOf("", "", "", ""), partitions)
		s.Resize("t", n, Scope{})
		if replicas, leaders := s.loads(); slices.Min(replicas) < 10*n-1 || slices.Max(replicas) > 10*n+1 || slices.Max(leaders) != 10 {
			t.Errorf("with %d replicas, the brokers have %v replicas and %v leaders", n, replicas, leaders)
		}
		partitions = s.result()
	}
}

func TestRepairBeginsWithTheFewestCopies(t *testing.T) {
	partitions := []Partition{partitionOn("t", 0, 0, 1, 9), partitionOn("t", 1, 0, 1, 9), partitionOn("t", 2, 9)}
	partitions[0].InSync, partitions[1].InSync = []int32{0, 1}, []int32{0}
	partitions[0].Size, partitions[2].Leader = mib, -1
	s := planOf(brokersOf("a", "b", "a"), partitions)
	stuck := s.Evacuate([]int32{9}, ForRepair, Scope{Budget: NewBudget(1)})
	if got := fmt.Sprint(s.Moves(), stuck); got != "[{t 1 [0 1 9] [0 1 2] repair 0}] [{t 2 9 no_leader}]" {
		t.Error(got)
	}
}
