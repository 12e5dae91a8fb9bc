package controller

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func TestPlacementSpreadsReplicasOverBrokersAndRacks(t *testing.T) {
	for seed := range uint64(40) {
		rng := rand.New(rand.NewPCG(seed, 6))
		n, racks := 1+rng.IntN(9), 1+rng.IntN(4)
		var brokers []*metadata.Broker
		for id := range n {
			brokers = append(brokers, &metadata.Broker{ID: kafka.NodeID(id), Rack: fmt.Sprint("r", id%racks)})
		}
		factor := 1 + rng.IntN(n)
		leads, holds := map[kafka.NodeID]int{}, map[kafka.NodeID]int{}
		for _, replicas := range placeReplicas(rng, brokers, 10*n, factor) {
			if len(replicas) != factor {
				t.Fatalf("seed %d: replicas are %v, want %d of the %d brokers", seed, replicas, factor, n)
			}
			in := map[string]bool{}
			for k, id := range replicas {
				if slices.Contains(replicas[:k], id) {
					t.Fatalf("seed %d: replicas %v contain a broker twice", seed, replicas)
				}
				in[brokers[id].Rack] = true
				holds[id]++
			}
			if len(in) < min(factor, min(racks, n)) {
				t.Errorf("seed %d: replicas %v are in %d of %d racks", seed, replicas, len(in), racks)
			}
			leads[replicas[0]]++
		}
		for id := range kafka.NodeID(n) {
			if leads[id] != 10 {
				t.Errorf("seed %d: broker %d leads %d of %d partitions, want 10", seed, id, leads[id], 10*n)
			}
		}
	}
}
