package placement

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestNewPartitionsAreSpreadOverBrokersAndRacks(t *testing.T) {
	for seed := range uint64(200) {
		chance := rand.New(rand.NewPCG(seed, 6))
		n, racks := 1+chance.IntN(9), 1+chance.IntN(4)
		request := NewPartitions{Count: n * (1 + chance.IntN(10)), Replicas: 1 + chance.IntN(n)}
		for id := range n {
			request.Brokers = append(request.Brokers, Broker{ID: int32(id), Rack: fmt.Sprint(id % racks)})
		}
		leads, holds := make([]int, n), make([]int, n)
		for _, replicas := range request.Place(chance) {
			on, in := map[int32]bool{}, map[int]bool{}
			for _, id := range replicas {
				on[id], in[int(id)%racks] = true, true
				holds[id]++
			}
			if len(on) != request.Replicas || len(in) < min(request.Replicas, racks) {
				t.Fatalf("seed %d: %d replicas for %d racks are %v", seed, request.Replicas, racks, replicas)
			}
			leads[replicas[0]]++
		}
		if slices.Min(leads) != slices.Max(leads) || n%racks == 0 && slices.Min(holds) != slices.Max(holds) {
			t.Errorf("seed %d: the brokers of %d racks lead %v and hold %v", seed, racks, leads, holds)
		}
	}
}

func TestNewPartitionsAvoidBrokers(t *testing.T) {
	for name, avoided := range map[string]Broker{
		"down":           {Down: true},
		"full":           {Full: true},
		"filling":        {Disks: []Disk{{Used: 75, Free: 25}}},
		"in maintenance": {Maintenance: true},
	} {
		for _, replicas := range []int{2, 3} {
			request := NewPartitions{Brokers: []Broker{avoided, {ID: 1}, {ID: 2}}, Count: 8, Replicas: replicas}
			for _, placed := range request.Place(rand.New(rand.NewPCG(1, 1))) {
				if len(placed) != replicas || slices.Contains(placed[:2], 0) {
					t.Errorf("broker 0 is %s, and the replicas are %v", name, placed)
				}
			}
		}
	}
}

func TestSmallTopicGoesToTheLightestBroker(t *testing.T) {
	loads := map[int32]Load{0: {Heavy: true}, 1: {Leaders: 5}, 2: {Leaders: 4}}
	request := NewPartitions{Brokers: brokersOf("", "", "", ""), Loads: loads, Existing: [][]int32{{3}}, Count: 1, Replicas: 1}
	if got := fmt.Sprint(request.Place(rand.New(rand.NewPCG(1, 1)))); got != "[[2]]" {
		t.Error(got)
	}
}
