package simulation

import (
	"crypto/rand"
	"encoding/binary"
	mathrand "math/rand/v2"
	"os"
	"reflect"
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
	used := map[string]bool{}
	for seed := uint64(1); seed <= 12*rounds; seed++ {
		features := DrawFeatures(seed)
		if r := runSeed(seed, Options{Faults: -1, Features: features}); r.Failure != "" {
			t.Fatalf("seed %d: %s\nTo reproduce: go run ./test/simulate -seed %d -v", seed, r.Failure, seed)
		}
		for _, name := range features.Names() {
			used[name] = true
		}
	}
	for _, name := range (Features{true, true, true, true, true, true, true, true}).Names() {
		if !used[name] {
			t.Errorf("none of the seeds has the feature %s", name)
		}
	}
}

func TestSeedsReachEverySetOfFeatures(t *testing.T) {
	sets := map[Features]bool{}
	for seed := uint64(1); seed <= 50_000; seed++ {
		sets[DrawFeatures(seed)] = true
	}
	if want := 1 << reflect.TypeFor[Features]().NumField(); len(sets) != want {
		t.Errorf("the seeds have %d sets of features, want %d", len(sets), want)
	}
}

func TestSameSeedProducesSameRun(t *testing.T) {
	for seed := uint64(1); seed <= rounds; seed++ {
		o := Options{Faults: -1, Features: DrawFeatures(seed)}
		first, second := runSeed(seed, o), runSeed(seed, o)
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
