//go:build integration && linux

// Package sql measures the SQL of a compiled gregor binary. "make bench-sql" runs it, and test/bench/README.md has the method.
package sql

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/test/bench/sql/sqlreport"
	"github.com/gregorhq/gregor/test/bench/targets"
	"github.com/gregorhq/gregor/test/compat/flink/flinksql"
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
	maxWarmUp   = flag.Duration("max-warmup", 24*time.Second, "longest time that a new JVM works before it is measured; a used one gets a third of it")
	freshJVM    = flag.Bool("fresh-jvm", false, "start a JVM for each load, instead of one for all")
)

// load adds its measurements to the report. Each gets a new node.
type load struct {
	name, group string // either chooses it
	hasFlink    bool
	run         func(*bench)
}

var loads = append([]load{
	{"count", "one-off", false, groupedCount},
	{"memory", "one-off", false, memoryOverMoreRecords},
	{"key", "one-off", false, lookupOfOneKey},
	{"port", "one-off", false, viewsOverPostgresPort},
	{"filter", "payments", true, filter.compare},
	{"window", "payments", true, windowedCount.compare},
	{"keys", "payments", true, windowedCount.withMillionKeys().compare},
	{"lookup", "payments", true, lookupJoin.compare},
}, nexmarkLoads()...)

// bench is what a load runs on.
type bench struct {
	*testing.T
	node     *harness.Node
	postgres string // the address of the node's port
	admin    *kadm.Client
	jvm      *jvm
	report   *targets.Report
	figures  *sqlreport.Report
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
		named := slices.DeleteFunc(slices.Clone(loads), func(l load) bool { return l.name != name && l.group != name })
		if len(named) == 0 {
			t.Fatalf("there is no load %q; test/bench/README.md lists them", name)
		}
		all = append(all, named...)
	}
	return all
}

func TestSQL(t *testing.T) {
	report, err := targets.New(*gregor)
	if err != nil {
		t.Fatal(err)
	}
	all := bench{T: t, report: report, figures: &sqlreport.Report{}}
	for _, l := range chosenLoads(t) {
		if l.hasFlink {
			all.provideJVM()
		}
		t.Run(l.name, func(t *testing.T) { l.run(all.withNewNode(t)) })
	}
	all.judgeNexmark()
	all.judgeSequences()
	report.Note(targets.Legend(*rounds))
	all.check(report.Write(*results, "sql", "SQL", *scale))
	if len(all.figures.Rows) > 0 {
		all.check(all.figures.Save(*results))
	}
}

func (b *bench) provideJVM() {
	if b.jvm != nil && *freshJVM {
		b.jvm.Kill()
	}
	if b.jvm == nil || !b.jvm.Running() {
		b.jvm = &jvm{Flink: flinksql.Start(b.T, "")}
	}
}

func (b bench) withNewNode(t *testing.T) *bench {
	b.postgres = fmt.Sprint("127.0.0.1:", harness.Port())
	b.T, b.node = t, harness.StartCluster(t, *gregor, 1, "--postgres", b.postgres).Nodes[0]
	b.admin = kadm.NewClient(b.node.Cluster.Client())
	t.Cleanup(b.admin.Close)
	return &b
}
