// Command serial estimates how many cores a node can use. It profiles nodes under load, and reports the share of their CPU
// time that each serial stage takes. A stage with 5% fills one core when the node uses twenty.
//
// The estimate is an upper bound: a CPU profile does not show how long a stage waits for the disk.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
)

type options struct {
	gregor, wire string
	loads        string
	seconds      int
	procs        int
	partitions   int
	inFlight     int
	profiles     string
	mutex, json  bool
}

type load struct {
	name      string
	batch     int // the most bytes in a batch of records of 100 bytes
	consumers int // of each partition
	nodes     int // each has a replica of every partition
}

var loads = []load{
	{"small", 170, 0, 1},
	{"small-consumers", 170, 3, 1},
	{"small-replicas", 170, 0, 3},
	{"15k", 15000, 0, 1},
	{"15k-consumers", 15000, 3, 1},
	{"15k-replicas", 15000, 0, 3},
}

type result struct {
	Load string `json:"load"`
	rate
	Fetches    float64    `json:"consumer_fetches_per_s"`
	CPUSeconds float64    `json:"cpu_seconds"` // in the profiles of all nodes
	Shares     []share    `json:"stages"`
	Cores      float64    `json:"cores"`
	LockWaits  []lockWait `json:"lock_waits,omitempty"`
}

func main() {
	var o options
	flag.StringVar(&o.gregor, "gregor", "bin/gregor", "measure this `binary`")
	flag.StringVar(&o.wire, "wire", "bin/bench/wire", "the `binary` of test/bench/wire")
	flag.StringVar(&o.loads, "loads", loadNames(), "run the loads with these `names`")
	flag.IntVar(&o.seconds, "seconds", 6, "profile each load for `n` seconds")
	flag.IntVar(&o.procs, "procs", 32, "the nodes' GOMAXPROCS")
	flag.IntVar(&o.partitions, "partitions", 48, "partitions that each node leads; each has a producer with its own connection")
	// With 5, a round has so many batches of 15 kB for each partition that they bypass the journal, which hides its cost.
	flag.IntVar(&o.inFlight, "inflight", 4, "requests that each producer has in flight")
	flag.StringVar(&o.profiles, "profiles", "", "keep the profiles in this `directory`")
	flag.BoolVar(&o.mutex, "mutex", true, "also take mutex profiles")
	flag.BoolVar(&o.json, "json", false, "print a line of JSON for each load")
	flag.Parse()
	if err := run(o); err != nil {
		fmt.Fprintln(os.Stderr, "serial:", err)
		os.Exit(1)
	}
}

func run(o options) error {
	if min(o.seconds, o.procs, o.partitions, o.inFlight) < 1 {
		return errors.New("-seconds, -procs, -partitions and -inflight must be at least 1")
	}
	selected, err := selectLoads(o.loads)
	if err != nil {
		return err
	}
	program, err := os.ReadFile(o.gregor)
	if err != nil {
		return err
	}
	if err := checkNames(program, stages); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	for _, l := range selected {
		r, err := measure(ctx, o, l)
		if err != nil {
			return fmt.Errorf("%s: %w", l.name, err)
		}
		if !o.json {
			r.print()
		} else if err := json.NewEncoder(os.Stdout).Encode(r); err != nil {
			return err
		}
	}
	return nil
}

func loadNames() string {
	var all []string
	for _, l := range loads {
		all = append(all, l.name)
	}
	return strings.Join(all, ",")
}

func selectLoads(list string) (selected []load, err error) {
	for name := range strings.SplitSeq(list, ",") {
		i := slices.IndexFunc(loads, func(l load) bool { return l.name == name })
		if i < 0 {
			return nil, fmt.Errorf("unknown load %q; choose from %s", name, loadNames())
		}
		selected = append(selected, loads[i])
	}
	return selected, nil
}

func (r result) print() {
	fmt.Printf("%s: %.0f produce requests/s, %.0f MB/s, %.0f consumer fetches/s; %.1f s of CPU time profiled\n",
		r.Load, r.Requests, r.MBs, r.Fetches, r.CPUSeconds)
	fmt.Printf("  %-32s %9s %13s %7s %13s\n", "stage", "instances", "system calls", "other", "share of one")
	for _, s := range r.Shares {
		fmt.Printf("  %-32s %9.3g %12.1f%% %6.1f%% %12.1f%%\n", s.Stage, s.Instances, s.SystemCalls, s.Other, s.Percent)
	}
	for _, w := range r.LockWaits {
		fmt.Printf("  goroutines waited %.2f s for a lock in %s\n", w.Seconds, w.Holder)
	}
	fmt.Printf("  cores that a node can use: at most %.0f\n\n", r.Cores)
}
