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
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/test/bench/steady"
	"github.com/gregorhq/gregor/test/bench/targets"
	"github.com/gregorhq/gregor/test/harness"
)

var (
	gregor  = flag.String("gregor", "../../../bin/gregor", "path of the gregor binary")
	results = flag.String("results", "../reports", "directory for the report")
	only    = flag.String("loads", "registry,cdc,jdbc,s3,iceberg,upserts", "comma-separated loads to run")
	scale   = flag.Float64("scale", 1, "multiplier for the size of each load")

	minWarmUp = flag.Duration("min-warmup", 20*time.Second, "shortest time that Kafka Connect copies rows before it is measured")
	maxWarmUp = flag.Duration("max-warmup", 2*time.Minute, "time after which Kafka Connect is measured even if it is not steady")
)

// rounds is the number of times that each copy is measured. The report shows the median.
const rounds = 3

var loads = map[string]func(*bench){
	"cdc": (*bench).cdc, "jdbc": (*bench).jdbc, "s3": (*bench).s3, "registry": (*bench).registry, "memory": (*bench).memory,
	"iceberg": (*bench).iceberg, "upserts": (*bench).upserts,
}

// bench holds the servers for one load.
type bench struct {
	*testing.T
	*targets.Report
	node  *connecttest.Process
	admin *kadm.Client
}

// TestTargets runs the loads and writes the report. It fails if data is copied incorrectly, but not if a target is
// missed.
func TestTargets(t *testing.T) {
	report, err := targets.New(*gregor)
	if err != nil {
		t.Fatal(err)
	}
	for name := range strings.SplitSeq(*only, ",") {
		if loads[name] == nil {
			t.Fatalf("unknown load %q: use cdc, jdbc, s3, iceberg, upserts, registry or memory", name)
		}
		t.Run(name, func(t *testing.T) {
			node := connecttest.StartNode(t, *gregor, "--set", "group.initial.rebalance.delay.ms=0")
			client, err := kgo.NewClient(kgo.SeedBrokers(node.Address), kgo.MetadataMinAge(10*time.Millisecond))
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			loads[name](&bench{t, report, node, kadm.NewClient(client)})
		})
	}
	if t.Failed() {
		return
	}
	if err := report.Write(*results, "connect", "Connectors and the schema registry", *scale); err != nil {
		t.Fatal(err)
	}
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
	if harness.AwaitEvery(b.Context(), 10*time.Millisecond, 3*time.Minute, harness.Until("done", done)) != nil {
		b.Fatal(problem)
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

func median(values []float64) float64 { return steady.Summarize(values).Median }
