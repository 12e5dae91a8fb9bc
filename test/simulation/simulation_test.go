package simulation

import (
	"crypto/rand"
	"encoding/binary"
	mathrand "math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// rounds multiplies the number of seeds. "make test-long" sets GREGOR_TEST_ROUNDS.
var rounds = func() uint64 {
	n, err := strconv.ParseUint(os.Getenv("GREGOR_TEST_ROUNDS"), 10, 32)
	if err != nil || n < 1 {
		return 1
	}
	return n
}()

// seedRaft seeds the random numbers that etcd's raft takes from crypto/rand.
func seedRaft(seed uint64) {
	var key [32]byte
	binary.LittleEndian.PutUint64(key[:], seed)
	rand.Reader = mathrand.NewChaCha8(key)
}

func runSeed(seed uint64, o Options) Result {
	seedRaft(seed)
	return Run(seed, o)
}

func TestClustersKeepGuaranteesUnderFaults(t *testing.T) {
	for seed := uint64(1); seed <= 4*rounds; seed++ {
		if r := runSeed(seed, Options{Faults: -1}); r.Failure != "" {
			t.Fatalf("seed %d: %s\nTo reproduce: go run ./test/simulate -seed %d -v", seed, r.Failure, seed)
		}
	}
}

func TestShareGroupsKeepGuaranteesUnderFaults(t *testing.T) {
	for seed := uint64(1); seed <= 2*rounds; seed++ {
		if r := runSeed(seed, Options{Faults: -1, Shares: true}); r.Failure != "" {
			t.Fatalf("seed %d: %s\nTo reproduce: go run ./test/simulate -shares -seed %d -v", seed, r.Failure, seed)
		}
	}
}

func TestTimedDeliveryKeepsGuaranteesUnderFaults(t *testing.T) {
	for seed := uint64(1); seed <= 2*rounds; seed++ {
		if r := runSeed(seed, Options{Faults: -1, Timed: true}); r.Failure != "" {
			t.Fatalf("seed %d: %s\nTo reproduce: go run ./test/simulate -timed -seed %d -v", seed, r.Failure, seed)
		}
	}
}

func TestSeveralDirectoriesKeepGuaranteesUnderFaults(t *testing.T) {
	for seed := uint64(1); seed <= 2*rounds; seed++ {
		if r := runSeed(seed, Options{Faults: -1, Directories: true}); r.Failure != "" {
			t.Fatalf("seed %d: %s\nTo reproduce: go run ./test/simulate -directories -seed %d -v", seed, r.Failure,
				seed)
		}
	}
}

func TestBucketKeepsGuaranteesUnderFaults(t *testing.T) {
	for seed := uint64(1); seed <= 2*rounds; seed++ {
		if r := runSeed(seed, Options{Faults: -1, Bucket: true}); r.Failure != "" {
			t.Fatalf("seed %d: %s\nTo reproduce: go run ./test/simulate -bucket -seed %d -v", seed, r.Failure, seed)
		}
	}
}

func TestLinkKeepsGuaranteesUnderFaults(t *testing.T) {
	for seed := uint64(1); seed <= 2*rounds; seed++ {
		if r := runSeed(seed, Options{Faults: -1, Link: true}); r.Failure != "" {
			t.Fatalf("seed %d: %s\nTo reproduce: go run ./test/simulate -link -seed %d -v", seed, r.Failure, seed)
		}
	}
}

func TestEventStoreKeepsGuaranteesUnderFaults(t *testing.T) {
	for seed := uint64(1); seed <= 2*rounds; seed++ {
		if r := runSeed(seed, Options{Faults: -1, Keys: true}); r.Failure != "" {
			t.Fatalf("seed %d: %s\nTo reproduce: go run ./test/simulate -keys -seed %d -v", seed, r.Failure, seed)
		}
	}
}

func TestSameSeedProducesSameRun(t *testing.T) {
	for seed := uint64(1); seed <= rounds; seed++ {
		first, second := runSeed(seed, Options{Faults: -1}), runSeed(seed, Options{Faults: -1})
		if second.Trace != first.Trace || second.Events != first.Events {
			t.Fatalf("seed %d produced two different runs, with %d and %d events", seed, first.Events, second.Events)
		}
	}
}

// TestPlantedBugsAreFound covers only the planted bugs that can occur in a single-node cluster, unless
// GREGOR_TEST_ROUNDS is set. "make simulate-mutants" looks for all planted bugs, and takes about a minute.
func TestPlantedBugsAreFound(t *testing.T) {
	for i := range Mutants {
		m := &Mutants[i]
		if m.Nodes > 1 && rounds == 1 {
			continue
		}
		t.Run(m.Name, func(t *testing.T) {
			for seed := m.First; seed < m.First+m.Seeds; seed++ {
				if runSeed(seed, Options{Faults: -1, Mutant: m}).Failure != "" {
					return
				}
			}
			t.Errorf("%d seeds did not find this bug: %s", m.Seeds, m.Doc)
		})
	}
}
