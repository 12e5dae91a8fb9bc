//go:build integration

package flink

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/compat/flink/flinksql"
	"github.com/gregorhq/gregor/test/harness"
)

var patternCount = flag.Int("patterns", 200, "the number of patterns")

const (
	tickColumns   = "id BIGINT, k BIGINT, kind STRING, v BIGINT, " + eventTime
	patternsInJob = 25
)

// Gregor backtracks as the standard says. Flink's greedy variables never give a row back, and of several ways to match, it takes the one
// that ends first. So the patterns are those on which both must agree:
//
//   - A variable whose number of rows can vary takes a kind of row that no variable takes which can come directly after it. Only a
//     reluctant one may share rows with those, if all later variables have fixed numbers.
//   - The last variable takes at least one row, and is not greedy. No optional variable follows a greedy or an optional one. There is no
//     ?? and no PREV. Flink rejects most of these.
//   - The times in a partition differ, and its last row fits no variable, since Flink holds a match back while an earlier one is open.
func TestPatternsGiveFlinksRows(t *testing.T) {
	c := harness.StartCluster(t, *gregor, 1)
	fillTicks(c, dice{rand.New(rand.NewPCG(*seed, 0))})
	t.Setenv("JAVA_TOOL_OPTIONS", "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC") // the jobs are too short to repay an optimizing compiler
	flink := flinksql.Start(t, c.Nodes[0].Address)
	flink.Set("parallelism.default", "1")
	flink.Set("state.backend.type", "hashmap")
	flink.DeclareStream("endless", "ticks", tickColumns)
	flink.Run("CREATE TEMPORARY TABLE ticks WITH ('scan.bounded.mode' = 'latest-offset') LIKE endless")

	var all []pattern
	for n := range *patternCount {
		all = append(all, newPattern(dice{rand.New(rand.NewPCG(*seed, uint64(n+1)))}, n))
	}
	// The first job also shows that the patterns tell Flink's rules from the other ones that it might have.
	first := all[:min(len(all), patternsInJob)]
	skippingPast := matchOnGregor(c, selects(first, func(p *pattern) { p.skip = skipPast }))
	withBound := matchOnGregor(c, selects(first, func(p *pattern) { p.withinFraction = ".001" }))
	var matching, matches, showDefault, showBound int
	for some := range slices.Chunk(all, patternsInJob) {
		ours := matchOnGregor(c, selects(some, nil))
		theirs := byPattern(flink.Select(strings.Join(selects(some, nil), " UNION ALL ")))
		for _, p := range some {
			got, want := ours[p.name], theirs[p.name]
			if !slices.Equal(got, want) {
				t.Errorf("SEED=%d: %s\nGregor has %d rows, and Flink %d; only Gregor has %q; only Flink has %q",
					*seed, p, len(got), len(want), someExcept(got, want), someExcept(want, got))
			}
			matching, matches = matching+min(len(want), 1), matches+len(want)
			if other := skippingPast[p.name]; other != nil && p.skip == "" && !slices.Equal(other, want) {
				showDefault++
			}
			if other := withBound[p.name]; other != nil && !slices.Equal(other, want) {
				showBound++
			}
		}
		t.Logf("compared the patterns %s to %s", some[0].name, some[len(some)-1].name)
	}
	t.Logf("SEED=%d: %d patterns, of which %d have %d matches; of the first %d, %d depend on the default skip, and %d on the bound of WITHIN",
		*seed, len(all), matching, matches, len(first), showDefault, showBound)
	if matching < len(all)*3/4 || showDefault == 0 || showBound == 0 {
		t.Error("the patterns show too little")
	}
}

// fillTicks writes runs of each kind. Times are whole seconds, so that many rows are on the bound of WITHIN.
func fillTicks(c *harness.Cluster, d dice) {
	const rowsOfKey = 150
	c.Run("gregor topic create ticks -p %d", partitions)
	var all []*kgo.Record
	for key := range partitions {
		at, kind := starts[0], kinds[0]
		for row := range rowsOfKey {
			if at = at.Add(time.Duration(pick(d, 1, 1, 2)) * time.Second); row == rowsOfKey-1 {
				kind = "end"
			} else if !d.oneIn(4) {
				kind = pick(d, kinds...)
			}
			v := fmt.Sprint(d.IntN(10))
			if d.oneIn(12) {
				v = "null"
			}
			all = append(all, &kgo.Record{Topic: "ticks", Partition: int32(key),
				Value: fmt.Appendf(nil, `{"id":%d,"k":%d,"kind":%q,"v":%s,"at_ms":%d}`, len(all), key, kind, v, at.UnixMilli())})
		}
	}
	client := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer client.Close()
	c.Check(client.ProduceSync(c.Context(), all...).FirstErr())
}

// selects returns the statements of some patterns, after a change that may be nil.
func selects(patterns []pattern, change func(*pattern)) (all []string) {
	for _, p := range patterns {
		if change != nil {
			change(&p)
		}
		all = append(all, p.String())
	}
	return all
}

func matchOnGregor(c *harness.Cluster, selects []string) map[string][]string {
	var rows []string
	for line := range bytes.Lines(runOnGregor(c, "CREATE TEMPORARY TABLE ticks ("+tickColumns+"); "+strings.Join(selects, ";\n"))) {
		var row map[string]json.RawMessage
		c.Check(json.Unmarshal(line, &row))
		values := []string{string(row["n"]), string(row["k"])}
		for _, name := range measureNames {
			values = append(values, string(row[name]))
		}
		rows = append(rows, strings.Join(values, ", "))
	}
	return byPattern(rows)
}

func byPattern(rows []string) map[string][]string {
	all := map[string][]string{}
	for _, row := range slices.Sorted(slices.Values(rows)) {
		name, values, _ := strings.Cut(row, ", ")
		all[name] = append(all[name], values)
	}
	return all
}

func someExcept(rows, others []string) []string {
	rest := slices.DeleteFunc(slices.Clone(rows), func(row string) bool { return slices.Contains(others, row) })
	return rest[:min(len(rest), 3)]
}
