// Command simulate runs simulated clusters under faults and reports violations of their guarantees. See package
// simulation.
//
// Each seed chooses its own set of features, unless flags name them.
//
// It runs the first 100 seeds twice, to check that both runs are the same. For a failed seed, it prints the command
// that repeats the run with as few faults as possible.
package main

import (
	"crypto/rand"
	"encoding/binary"
	"flag"
	"fmt"
	mathrand "math/rand/v2"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/gregorhq/gregor/test/simulation"
)

func main() {
	n := flag.Int("n", 100, "run `number` seeds")
	from := flag.Uint64("from", 1, "start with this `seed`")
	search := flag.Duration("search", 0, "run fresh seeds for this `duration`, in place of -n and -from")
	seed := flag.Uint64("seed", 0, "run only this `seed`")
	faults := flag.Int("faults", -1, "inject at most `number` faults; -1 sets no limit")
	verbose := flag.Bool("v", false, "print the log of each run")
	nodes := flag.Int("nodes", 0, "run clusters of `number` nodes; 0 picks a random number")
	directories := flag.Bool("directories", false,
		"give each node several log directories, and move replicas between them")
	timed := flag.Bool("timed", false, "make the clients also use delayed and expiring records")
	shares := flag.Bool("shares", false, "also run the members of a share group")
	bucket := flag.Bool("bucket", false, "add a bucket with faults, for tiered topics and the backup; with -mutants, plant only its bugs")
	link := flag.Bool("link", false, "move the cluster to a second one with a link; with -mutants, plant only its bugs")
	keys := flag.Bool("keys", false, "add conditional appends and erasures; with -mutants, plant only their bugs")
	expiry := flag.Bool("expiry", false, "add a short retention, a host with another one, and a wrong clock; with -mutants, plant only their bugs")
	trash := flag.Bool("trash", false, "delete topics and records, and restore them from the trash; with -mutants, plant only its bugs")
	unequal := flag.Bool("unequal", false, "give the nodes lasting distances and disks, and judge their recovery under load")
	defaults := flag.Bool("defaults", false, "keep the default of min.insync.replicas, and lose a disk at any moment")
	writeback := flag.Bool("writeback", false, "make a third of each run's faults failed writebacks")
	mix := flag.Bool("mixed", false, "let each seed add its own choice to the features above")
	plain := flag.Bool("plain", false, "use none of the features above; by default, each seed chooses its own")
	balance := flag.Bool("balance", false, "check automatic placement instead; with -mutants, plant only its bugs")
	mutants := flag.Bool("mutants", false, "check that the simulation finds each planted bug, or those that the arguments name")
	flag.Parse()
	debug.SetGCPercent(400) // a run allocates heavily, but its live heap is small
	debug.SetMemoryLimit(2 << 30)
	if *mutants {
		os.Exit(findMutants(*bucket, *link, *keys, *balance, *expiry, *trash))
	}
	seeds := countedSeeds(*from, *n)
	switch {
	case *seed > 0:
		seeds = countedSeeds(*seed, 1)
	case *search > 0:
		seeds = freshSeeds(*search)
	}
	named := simulation.Features{Shares: *shares, Timed: *timed, Directories: *directories, Bucket: *bucket, Link: *link, Keys: *keys,
		Expiry: *expiry, Trash: *trash, Unequal: *unequal, Defaults: *defaults}
	mixed := (named == simulation.Features{} || *mix) && !*plain && !*balance
	o := simulation.Options{Faults: *faults, Nodes: *nodes, Features: named, Balance: *balance, Writeback: *writeback}
	if *verbose {
		o.Log = func(line string) { fmt.Println(line) }
	}
	os.Exit(run(seeds, o, mixed))
}

// runSeed runs the simulation for a seed. It also seeds crypto/rand, which etcd's raft uses for its random numbers.
func runSeed(seed uint64, o simulation.Options) simulation.Result {
	// Pooled objects still point into earlier runs, and would keep gigabytes alive. Two collections empty all pools.
	runtime.GC()
	runtime.GC()
	var key [32]byte
	binary.LittleEndian.PutUint64(key[:], seed)
	rand.Reader = mathrand.NewChaCha8(key)
	return simulation.Run(seed, o)
}

// repeatedSeeds is how many seeds run a second time, to check for determinism. Nondeterminism shows up in almost any
// seed, so trying new seeds is a better use of time than repeating more of them.
var repeatedSeeds = flag.Int("twice", 100, "run the first `number` seeds twice, and compare the runs")

var shrink = flag.Bool("shrink", true, "look for the fewest faults with which a seed fails")

// run runs the seeds and returns the exit code. If mixed is set, each seed adds its own features.
func run(seeds seeds, o simulation.Options, mixed bool) int {
	start := time.Now()
	var events uint64
	var simulated time.Duration
	features, faults, counts := map[string]int{}, map[string]int{}, map[string]int{}
	n, failures := 0, 0
	shown, named := start, o.Features
	for ; !seeds.enough(n); n++ {
		seed := seeds.first + uint64(n)
		if time.Since(shown) > 10*time.Second {
			shown = time.Now()
			fmt.Fprintf(os.Stderr, "%s, %d failed\n", seeds.progress(n), failures)
		}
		if mixed {
			o.Features = simulation.DrawFeatures(seed).With(named)
		}
		for _, name := range o.Names() {
			features[name]++
		}
		first := runSeed(seed, o)
		silent := o
		silent.Log = nil
		events, simulated = events+first.Events, simulated+first.Simulated
		add(faults, first.Faults)
		add(counts, first.Counts)
		if first.Failure == "" && n < *repeatedSeeds {
			second := runSeed(seed, silent)
			events, simulated = events+second.Events, simulated+second.Simulated
			if first.Trace != second.Trace {
				first.Failure = fmt.Sprintf("the second run differs: %d events instead of %d", second.Events, first.Events)
			}
		}
		if first.Failure != "" {
			failures++
			report(first, silent)
		}
	}
	wall := time.Since(start).Seconds()
	fmt.Printf("%d seeds, %d of them twice: %d failed; %d events in %.1f simulated hours; %.0f events/s, %.0f times faster than real time\n",
		n, min(n, *repeatedSeeds), failures, events, simulated.Hours(), float64(events)/wall, simulated.Seconds()/wall)
	fmt.Println("features:", format(features))
	fmt.Println("faults:", format(faults))
	fmt.Println("clients:", format(counts))
	if failures > 0 {
		return 1
	}
	return 0
}

func report(r simulation.Result, o simulation.Options) {
	flags := fmt.Sprintf("-seed %d", r.Seed)
	if o.Nodes > 0 {
		flags += fmt.Sprintf(" -nodes %d", o.Nodes)
	}
	if o.Writeback {
		flags += " -writeback"
	}
	if o.Balance {
		flags += " -balance"
	} else {
		flags += " -" + strings.Join(o.Names(), " -")
	}
	if faults := fewestFaults(r, o); faults >= 0 {
		flags += fmt.Sprintf(" -faults %d", faults)
	}
	fmt.Printf("seed %d FAILED: %s\n  To reproduce: go run ./test/simulation/simulate %s -v\n", r.Seed, r.Failure, flags)
}

// fewestFaults returns the smallest number of faults with which a seed fails in the same way. It returns -1 if that
// takes more than 11 faults.
func fewestFaults(r simulation.Result, o simulation.Options) int {
	if !*shrink {
		return -1
	}
	for o.Faults = range 12 {
		if kind(runSeed(r.Seed, o).Failure) == kind(r.Failure) {
			return o.Faults
		}
	}
	return -1
}

// kind returns a failure message stripped of names and numbers. Failures of the same check have the same kind.
func kind(failure string) string {
	return strings.Join(strings.FieldsFunc(firstLine(failure), func(c rune) bool { return c < 'a' || c > 'z' }), " ")
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return line
}

func add(sum, more map[string]int) {
	for k, v := range more {
		sum[k] += v
	}
}

func format(counts map[string]int) string {
	var all []string
	for k, v := range counts {
		all = append(all, fmt.Sprintf("%s %d", k, v))
	}
	sort.Strings(all)
	return strings.Join(all, ", ")
}

// findMutant returns the first run that fails with a planted bug. Its seed must pass without the bug: otherwise, the
// failure may have another cause, and needs a look either way.
func findMutant(m *simulation.Mutant) (simulation.Result, error) {
	for seed := m.First; seed < m.First+m.Seeds; seed++ {
		found := runSeed(seed, simulation.Options{Faults: -1, Mutant: m})
		if found.Failure == "" {
			continue
		}
		if control := runSeed(seed, simulation.Options{Faults: -1, Mutant: m, Control: true}); control.Failure != "" {
			return found, fmt.Errorf("seed %d also fails without it: %s", seed, firstLine(control.Failure))
		}
		return found, nil
	}
	return simulation.Result{}, fmt.Errorf("%d seeds have passed", m.Seeds)
}

// findMutants looks for each planted bug. It returns the exit code.
func findMutants(onlyBucket, onlyLink, onlyKeys, onlyBalance, onlyExpiry, onlyTrash bool) int {
	for _, name := range flag.Args() {
		if !slices.ContainsFunc(simulation.Mutants, func(m simulation.Mutant) bool { return m.Name == name }) {
			fmt.Printf("no planted bug is called %s\n", name)
			return 2
		}
	}
	missed := 0
	for i := range simulation.Mutants {
		m := &simulation.Mutants[i]
		if onlyBucket && !m.Bucket || onlyLink && m.Linked == nil || onlyKeys && m.Index == nil || onlyBalance && !m.Balance ||
			onlyExpiry && m.Opinion == nil || onlyTrash && m.Trash == nil {
			continue
		}
		if flag.NArg() > 0 && !slices.Contains(flag.Args(), m.Name) {
			continue
		}
		start := time.Now()
		found, err := findMutant(m)
		if err != nil {
			missed++
			fmt.Printf("%-22s NOT FOUND (%s): %v\n", m.Name, m.Doc, err)
			continue
		}
		fmt.Printf("%-22s seed %d, %.1f s: %s\n", m.Name, found.Seed, time.Since(start).Seconds(), firstLine(found.Failure))
	}
	if missed > 0 {
		return 1
	}
	return 0
}
