package simulation

import "testing"

func TestClustersBalanceThemselves(t *testing.T) {
	for seed := uint64(1); seed <= 2*rounds; seed++ {
		if r := runSeed(seed, Options{Faults: -1, Balance: true}); r.Failure != "" {
			t.Fatalf("seed %d: %s\nTo reproduce: go run ./test/simulation/simulate -balance -seed %d -v", seed, r.Failure, seed)
		}
	}
}
