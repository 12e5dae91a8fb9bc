package placement

import (
	"slices"
	"testing"
)

func TestResizeChoosesReplicas(t *testing.T) {
	plain, racks := []Broker{{ID: 0}, {ID: 1}, {ID: 2}, {ID: 3}}, []Broker{{0, "a"}, {1, "a"}, {2, "b"}, {3, "b"}}
	for name, c := range map[string]struct {
		brokers           []Broker
		from, leaving, to []int32
		copies            Copies
	}{
		"another rack":            {racks, []int32{0}, nil, []int32{0, 2}, Copies{0, []int32{0}}},
		"not a leaving broker":    {plain, []int32{0}, []int32{1}, []int32{0, 2, 3}, Copies{0, []int32{0}}},
		"a leaving one if needed": {plain[:2], []int32{0}, []int32{1}, []int32{0, 1}, Copies{0, []int32{0}}},
		"the leader stays":        {plain, []int32{0, 1, 2}, nil, []int32{2}, Copies{2, []int32{0, 1, 2}}},
		"copies in sync stay":     {plain, []int32{0, 1, 2}, nil, []int32{1, 2}, Copies{1, []int32{1, 2}}},
		"both racks stay":         {racks, []int32{0, 1, 2}, nil, []int32{0, 2}, Copies{0, []int32{0, 1, 2}}},
		"a cordoned broker goes":  {plain[1:], []int32{1, 0, 2}, nil, []int32{1, 2}, Copies{1, []int32{0, 1, 2}}},
	} {
		s := New(c.brokers, []Partition{partition("t", 0, c.from...), partition("other", 0, 0, 1, 2, 3)})
		s.Resize("t", len(c.to), map[int32]Copies{0: c.copies}, c.leaving)
		if moves := s.Moves(); len(moves) != 1 || !slices.Equal(moves[0].To, c.to) {
			t.Errorf("%s: got %v, want %v", name, moves, c.to)
		}
	}
}

func TestResizeSpreadsEvenly(t *testing.T) {
	var partitions []Partition
	copies := map[int32]Copies{}
	for n := range int32(40) {
		partitions, copies[n] = append(partitions, partition("t", n, n%4)), Copies{n % 4, []int32{0, 1, 2, 3}}
	}
	s := New([]Broker{{ID: 0}, {ID: 1}, {ID: 2}, {ID: 3}}, partitions)
	for _, n := range []int{3, 4, 2, 1} {
		s.Resize("t", n, copies, nil)
		if replicas, leaders := s.loads(); slices.Min(replicas) < 10*n-1 || slices.Max(replicas) > 10*n+1 || slices.Max(leaders) != 10 {
			t.Errorf("with %d replicas, the brokers have %v replicas and %v leaders", n, replicas, leaders)
		}
	}
}
