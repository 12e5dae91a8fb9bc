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

// The first seeds have all features between them. CI goes on with the next ones, and "make simulate-mutants" checks that the
// simulation can fail.
func TestClustersKeepGuaranteesUnderFaults(t *testing.T) {
	used, switches := map[string]bool{}, 0
	// Whether a journal switches depends on the order of events, which any new timer changes. Every third seed can.
	for seed := uint64(1); seed <= 3*rounds || switches == 0 && seed <= 3*rounds+15; seed++ {
		if seed > 3*rounds && seed%3 != 0 {
			continue
		}
		o := Options{Faults: -1, Features: DrawFeatures(seed)}
		r := runSeed(seed, o)
		if r.Failure != "" {
			t.Fatalf("seed %d: %s\nTo reproduce: go run ./test/simulation/simulate -seed %d -v", seed, r.Failure, seed)
		}
		if seed <= rounds {
			if again := runSeed(seed, o); again.Trace != r.Trace || again.Events != r.Events {
				t.Fatalf("seed %d produced two different runs, with %d and %d events", seed, r.Events, again.Events)
			}
		}
		for _, name := range o.Features.Names() {
			used[name] = true
		}
		switches += r.Counts["switches to compression"]
	}
	if switches == 0 {
		t.Error("no journal has switched to compression")
	}
	for _, name := range (Features{true, true, true, true, true, true, true, true, true, true}).Names() {
		if !used[name] {
			t.Errorf("none of the seeds has the feature %s", name)
		}
	}
}

func TestSeedsReachEverySetOfFeatures(t *testing.T) {
	sets := map[Features]bool{}
	for seed := uint64(1); seed <= 200_000; seed++ {
		sets[DrawFeatures(seed)] = true
	}
	if want := 1 << reflect.TypeFor[Features]().NumField(); len(sets) != want {
		t.Errorf("the seeds have %d sets of features, want %d", len(sets), want)
	}
}
