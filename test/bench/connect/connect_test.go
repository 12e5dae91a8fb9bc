//go:build integration

// Package connect benchmarks the built binary's connectors and schema registry against their performance targets.
// "make bench-connect" runs it; see ../README.md. It is a Go test so that it can start servers with package
// connecttest.
package connect

import (
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/connecttest"
)

var (
	gregor  = flag.String("gregor", "../../../bin/gregor", "path of the gregor binary")
	results = flag.String("results", "../results", "directory for the report")
	only    = flag.String("loads", "registry,cdc,jdbc,s3", "comma-separated loads to run")
	scale   = flag.Float64("scale", 1, "multiplier for the size of each load")
)

var loads = map[string]func(*bench){"cdc": (*bench).cdc, "jdbc": (*bench).jdbc, "s3": (*bench).s3, "registry": (*bench).registry}

// bench holds the servers for one load.
type bench struct {
	*testing.T
	table *strings.Builder
	node  *connecttest.Process
	admin *kadm.Client
}

// TestTargets runs the loads and writes the report. It fails if data is copied incorrectly, but not if a target is
// missed.
func TestTargets(t *testing.T) {
	version, err := exec.Command(*gregor, "version").Output()
	if err != nil {
		t.Fatalf("run %s: %v; use make bench-connect", *gregor, err)
	}
	average, _ := os.ReadFile("/proc/loadavg")
	before, _, _ := strings.Cut(string(average), " ")
	started := time.Now().UTC()
	var table strings.Builder
	for name := range strings.SplitSeq(*only, ",") {
		if loads[name] == nil {
			t.Fatalf("unknown load %q: use cdc, jdbc, s3 or registry", name)
		}
		t.Run(name, func(t *testing.T) {
			node := connecttest.StartNode(t, *gregor, "--set", "group.initial.rebalance.delay.ms=0")
			client, err := kgo.NewClient(kgo.SeedBrokers(node.Address), kgo.MetadataMinAge(10*time.Millisecond))
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			loads[name](&bench{t, &table, node, kadm.NewClient(client)})
		})
	}
	if t.Failed() {
		return
	}
	report := fmt.Sprintf("# Connectors and the schema registry, %s\n\n"+
		"Gregor %s, %d cores, scale %g. The run took %.0f s, and the load average before it was %s.\n"+
		"[The README](../README.md#connectors-and-the-schema-registry) describes the method.\n\n"+
		"| what | target | measured | met | details |\n|--|--|--|--|--|\n%s",
		started.Format("2006-01-02 15:04"), strings.Fields(string(version))[1], runtime.NumCPU(), *scale, time.Since(started).Seconds(), before, &table)
	file := filepath.Join(*results, started.Format("2006-01-02-1504")+"-connect.md")
	if err := os.WriteFile(file, []byte(report), 0o644); err != nil {
		t.Fatal(err)
	}
	fmt.Printf("\n%s\nThe report is in %s.\n", report, filepath.Base(file))
}

// atLeast and atMost add a row to the report. The unit is appended to each number.
func (b *bench) atLeast(what string, target, value float64, unit, details string) {
	b.row(what, "≥ "+number(target)+unit, number(value)+unit, value >= target, details)
}

func (b *bench) atMost(what string, target, value float64, unit, details string) {
	b.row(what, "≤ "+number(target)+unit, number(value)+unit, value <= target, details)
}

func (b *bench) row(what, target, value string, met bool, details string) {
	line := fmt.Sprintf("| %s | %s | %s | %s | %s |\n", what, target, value, map[bool]string{true: "yes", false: "**no**"}[met], details)
	b.table.WriteString(line)
	fmt.Print(line)
}

// number formats a number with three significant digits, or more if it is large.
func number(n float64) string {
	if n >= 100 {
		return fmt.Sprintf("%.0f", n)
	}
	return fmt.Sprintf("%.3g", n)
}

// scaled returns the size of a load, as a positive multiple of 1,000.
func scaled(n int) int { return max(int(float64(n)**scale)/1000, 1) * 1000 }

func (b *bench) check(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// until is like connecttest.Eventually, but polls more often.
func (b *bench) until(problem string, done func() bool) {
	b.Helper()
	for deadline := time.Now().Add(3 * time.Minute); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			b.Fatal(problem)
		}
	}
}

// endOffset returns the end offset of a single-partition topic, or 0 if the topic does not exist.
func (b *bench) endOffset(topic string) int64 {
	offsets, _ := b.admin.ListEndOffsets(b.Context(), topic)
	found, _ := offsets.Lookup(topic, 0)
	return max(found.Offset, 0)
}

// registryURL returns the address of the node's schema registry.
func (b *bench) registryURL() string { return strings.TrimSuffix(b.node.URL, "/connect") + "/registry" }

// columns are the columns that every table has.
const columns = "id bigint PRIMARY KEY, customer int, price numeric(10,2), ordered timestamp, status text, note text"

// rows returns count rows in COPY text format, with ids starting at 1. Each row is size bytes long. The notes consist
// of random words, so they compress about as well as real text.
func rows(count, size int) []byte {
	random := rand.New(rand.NewPCG(1, 2))
	words := make([][]byte, 5000)
	for i := range words {
		for range 2 + random.IntN(8) {
			words[i] = append(words[i], byte('a'+random.IntN(26)))
		}
	}
	text := make([]byte, 0, count*size+100)
	for id := 1; id <= count; id++ {
		text = fmt.Appendf(text, "%d\t%d\t%d.%02d\t%s\t%s\t", id, random.IntN(100_000), random.IntN(1000), random.IntN(100),
			time.Unix(1.7e9+int64(id), 0).UTC().Format(time.DateTime), []string{"new", "paid", "sent"}[random.IntN(3)])
		for len(text) < id*size {
			text = append(append(text, words[random.IntN(len(words))]...), ' ')
		}
		text = append(text[:id*size-1], '\n')
	}
	return text
}

// createTable creates a table and fills it with rows given in COPY text format.
func createTable(db *connecttest.Postgres, name string, text []byte) {
	db.Run("CREATE TABLE " + name + " (" + columns + ")")
	db.Psql(bytes.NewReader(text), `\copy `+name+" from stdin")
	db.Run("VACUUM ANALYZE " + name + ";\nCHECKPOINT") // so that the first reader does no extra work
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }
