//go:build integration && queries

package main

// A release stores the queries of the tests and the manual of 0.8 on two nodes, with its newest plan version, and processes the first
// half of their records. One node is then upgraded. The other one only restarts, and is the control. After the second half, both must
// have the same results.
//
// Each line of testdata/queries-0.8.jsonl is a schema, a topic or a query. A query with Tables is what 0.8 stored while its tests ran, on
// some of their records. The others are from its manual and its slow suites, on generated records. Topics have been renamed, so that all
// share a node, and idle timeouts are off, so that only records close windows. The inputs of the generated joins end with much newer
// records of many keys, which move time in every partition, since a row whose key is NULL may wait in any of them.
//
// testdata/queries-0.9.jsonl has what only 0.9 can run: nested queries from the generator of package sql/connector, with regular joins, ranks
// and sequences. Its topics have a third part, for which the upgraded node goes back to 0.9, as a task does that moves to an older worker.

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/test/harness"
)

var (
	storedBy    = flag.String("stored-by", "", "path of the binary of a release, from 0.8 on")
	planVersion = flag.Int("plan-version", 1, "the newest plan `version` of that release")
	continuedBy = flag.String("continued-by", "../../../bin/gregor", "path of the binary that continues its queries")
)

type corpus struct {
	Topics  []storedTopic
	Schemas []sr.SubjectSchema
	Queries []storedQuery
}

type storedTopic struct {
	Name, Policy string
	Partitions   int32
	Halves       [3][]storedRecord
}

// storedRecord has its key and value as text, or else as bytes.
type storedRecord struct {
	Partition            int32
	Time                 int64
	Key, Value           *string
	KeyBytes, ValueBytes []byte
	Headers              []struct {
		Key   string
		Value []byte
	}
}

type storedQuery struct {
	Name, SQL, Tables, From string
	Outputs                 []string // with any topic for dead letters
	PrecedesRecords         bool     // it starts from the latest offsets, or 0.8 would refuse it for the disorder of its records
}

func TestStoredQueriesContinue(t *testing.T) {
	if *storedBy == "" {
		t.Fatal(`run this test with "make upgrade-queries"`)
	}
	t.Run("0.8", func(t *testing.T) { continueQueries(t, readCorpus(t, "0.8"), false) })
	if *planVersion > 1 {
		t.Run("0.9", func(t *testing.T) { continueQueries(t, readCorpus(t, "0.9"), true) })
	}
}

func continueQueries(t *testing.T, stored corpus, goesBack bool) {
	control, upgraded := startQueryNode(t, stored), startQueryNode(t, stored)
	both := []*queryNode{control, upgraded}
	for _, n := range both {
		n.writeFirstHalf()
	}
	for _, n := range both {
		n.awaitQueries()
	}
	before, firstResults := upgraded.configs(), upgraded.results()

	control.restart(*storedBy)
	upgraded.restart(upgraded.Binary)
	writeToBoth(both, 1)
	compareResults(t, "after the upgrade", control, upgraded)
	if goesBack {
		upgraded.restart(*storedBy)
		writeToBoth(both, 2)
		compareResults(t, "back on the release", control, upgraded)
		upgraded.restart(upgraded.Binary)
	}
	checkCoverage(t, control, firstResults, control.results())

	if planversion.Version(*planVersion).IsClosed() {
		upgraded.applyExports(before)
	} else {
		upgraded.replaceQueries()
	}
	upgraded.awaitQueries()
	compareResults(t, "after the replacement", control, upgraded)
	for name, config := range upgraded.configs() {
		if version := config[wire.QueryAssignedPrefix+"version"]; version != planversion.Version(*planVersion).Stored() {
			t.Errorf("after the replacement, %s has the plan version %q", name, version)
		}
		if got, want := config[wire.QueryApplicationOption], before[name][wire.QueryApplicationOption]; got != want {
			t.Errorf("after the replacement, %s has the application %q instead of %q", name, got, want)
		}
	}
}

// writeToBoth writes the tables first. A lookup finds the row that is current, so they must not race with the streams.
func writeToBoth(both []*queryNode, part int) {
	for _, ofTables := range []bool{true, false} {
		for _, n := range both {
			n.write(part, func(topic storedTopic) bool { return topic.isCompacted() == ofTables })
		}
		for _, n := range both {
			n.awaitQueries()
		}
	}
}

func readCorpus(t *testing.T, release string) (c corpus) {
	text, err := os.ReadFile("testdata/queries-" + release + ".jsonl")
	if err != nil {
		t.Fatal(err)
	}
	for line := range bytes.Lines(text) {
		var entry struct {
			Schema *sr.SubjectSchema
			Topic  *storedTopic
			Query  storedQuery
		}
		if err := json.Unmarshal(line, &entry); err != nil {
			t.Fatal(err)
		}
		switch {
		case entry.Schema != nil:
			c.Schemas = append(c.Schemas, *entry.Schema)
		case entry.Topic != nil:
			c.Topics = append(c.Topics, *entry.Topic)
		default:
			c.Queries = append(c.Queries, entry.Query)
		}
	}
	return c
}

// compareResults gives the nodes some time to agree, because a LEFT JOIN may write a row without a match after its lag is zero.
func compareResults(t *testing.T, when string, control, upgraded *queryNode) {
	err := harness.AwaitEvery(t.Context(), time.Second, 20*time.Second, func() error { return differences(control, upgraded) })
	if err != nil {
		t.Errorf("%s: %v", when, err)
	}
}

// differences leaves out the results of a query that has failed, which depend on when it last committed.
func differences(control, upgraded *queryNode) error {
	var all []error
	got, want := upgraded.results(), control.results()
	for _, q := range control.queries {
		failure, wantedFailure := upgraded.failures[q.Name], control.failures[q.Name]
		rows, wantedRows := got[q.Name], want[q.Name]
		if (failure == "") != (wantedFailure == "") {
			all = append(all, fmt.Errorf("%s has the failure %q, and under the release %q:\n%s", q.Name, failure, wantedFailure, q.SQL))
		} else if failure == "" && !slices.Equal(rows, wantedRows) {
			all = append(all, fmt.Errorf("%s has %d results, and under the release %d:\n%s\nextra: %.300q\nmissing: %.300q",
				q.Name, len(rows), len(wantedRows), q.SQL, someBeyond(rows, wantedRows), someBeyond(wantedRows, rows)))
		}
	}
	return errors.Join(all...)
}

func someBeyond(rows, others []string) []string {
	rows = slices.DeleteFunc(slices.Clone(rows), func(row string) bool { return slices.Contains(others, row) })
	return rows[:min(len(rows), 3)]
}

// checkCoverage makes sure that the comparison can fail.
func checkCoverage(t *testing.T, control *queryNode, first, last map[string][]string) {
	var filled, changed int
	for _, q := range control.queries {
		if control.failures[q.Name] != "" || len(last[q.Name]) == 0 {
			continue
		}
		filled++
		if !slices.Equal(first[q.Name], last[q.Name]) {
			changed++
		}
	}
	all := len(control.queries)
	t.Logf("of %d queries, %d fail under the release, %d have results, and %d have new ones in the second half",
		all, len(control.failures), filled, changed)
	if changed < all*2/3 {
		t.Error("too few queries have results to prove much")
	}
}
