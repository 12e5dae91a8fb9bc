//go:build integration && linux

// Package sql measures the SQL of a compiled gregor binary. "make bench-sql" runs it, and test/bench/README.md has the method.
package sql

import (
	"flag"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/test/bench/targets"
	"github.com/gregorhq/gregor/test/harness"
)

var (
	gregor      = flag.String("gregor", "../../../bin/gregor", "path of the gregor binary")
	results     = flag.String("results", "../reports", "directory for the report")
	chosen      = flag.String("loads", "", "names of loads, separated by commas; empty for all")
	scale       = flag.Float64("scale", 1, "multiplies each number of records")
	rounds      = flag.Int("rounds", 3, "runs of each query")
	size        = flag.Int("size", 200, "bytes in each value; at least 160")
	groups      = flag.Int("groups", 1000, "number of merchants")
	partitions  = flag.Int("partitions", 4, "partitions of the topic")
	compression = flag.String("compression", "none", "the producer's codec, for one-off queries")
	maxWarmUp   = flag.Duration("max-warmup", 24*time.Second, "longest time that Flink works before it is measured; the shortest is half of it")
)

// load adds its measurements to the report. Each gets a new node.
type load struct {
	name string
	run  func(*bench)
}

var loads = []load{
	{"count", groupedCount},
	{"memory", memoryOverMoreRecords},
	{"filter", filter.compare},
	{"window", windowedCount.compare},
	{"lookup", lookupJoin.compare},
}

// bench is what a load runs on.
type bench struct {
	*testing.T
	node   *harness.Node
	report *targets.Report
}

func (b *bench) check(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

func scaled(records int) int { return int(float64(records) * *scale) }

func chosenLoads(t *testing.T) (all []load) {
	if *chosen == "" {
		return loads
	}
	for name := range strings.SplitSeq(*chosen, ",") {
		i := slices.IndexFunc(loads, func(l load) bool { return l.name == name })
		if i < 0 {
			t.Fatalf("there is no load %q; test/bench/README.md lists them", name)
		}
		all = append(all, loads[i])
	}
	return all
}

func TestSQL(t *testing.T) {
	report, err := targets.New(*gregor)
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range chosenLoads(t) {
		t.Run(l.name, func(t *testing.T) { l.run(&bench{t, harness.StartCluster(t, *gregor, 1).Nodes[0], report}) })
	}
	report.Note(targets.Legend(*rounds))
	if err := report.Write(*results, "sql", "SQL", *scale); err != nil {
		t.Fatal(err)
	}
}
