package sql

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/sql/value"
)

// reads runs a script, and returns how often its last statement has read a topic of some length.
func (n *node) reads(want outcome, records int) int {
	n.Helper()
	n.check(want)
	return int(n.options.Progress.Read.Load()) / records
}

// A key's records are in any partition, and have rows of any length. Some outdated ones do not fit.
func TestTableThatOutgrowsTheMemoryHasItsCurrentRows(t *testing.T) {
	const records, keys = 20_000, 4000
	n, random := start(t), rand.New(rand.NewPCG(1, 0))
	n.create("t", 3, "")
	var all []*kgo.Record
	current := map[int]int{}
	for i := range records {
		id, v := random.IntN(keys), random.IntN(1<<random.IntN(30))
		r := &kgo.Record{Topic: "t", Partition: random.Int32N(3), Key: fmt.Append(nil, id), Timestamp: time.UnixMilli(int64(i + 1))}
		if delete(current, id); random.IntN(5) > 0 {
			r.Value, current[id] = fmt.Appendf(nil, `{"id":%d,"v":%d}`, id, v), v
		}
		if i%10 == 0 {
			misfit := *r
			misfit.Value = fmt.Appendf(nil, `{"id":%d,"v":"none"}`, id)
			all = append(all, &misfit)
		}
		all = append(all, r)
	}
	n.must(n.client.ProduceSync(t.Context(), all...).FirstErr())
	var rows, odd []string
	for id, v := range current {
		if rows = append(rows, fmt.Sprint(id, v)); v%2 == 1 {
			odd = append(odd, fmt.Sprint(id, v))
		}
	}
	joined := func(rows []string) string { return strings.Join(slices.Sorted(slices.Values(rows)), "; ") }
	for _, key := range []string{"", ", PRIMARY KEY (id)"} {
		declared := "CREATE TEMPORARY TABLE t (v BIGINT" + key + ") WITH ('read' = 'table'); "
		for memory, isEnough := range map[int64]bool{64 << 20: true, 400_000: false} {
			n.options.Memory = memory
			for query, want := range map[string]string{
				"SELECT id, v FROM t":                     joined(rows),
				"SELECT id, v FROM t WHERE v % 2 = 1":     joined(odd),
				"SELECT v FROM t ORDER BY v DESC LIMIT 1": fmt.Sprint(slices.Max(slices.Collect(maps.Values(current)))),
			} {
				if reads := n.reads(outcome{script: declared + query, rows: want}, len(all)); (reads == 1) != isEnough {
					t.Errorf("%s has read its topic %d times, with %d bytes", declared+query, reads, memory)
				}
			}
		}
	}
}

func TestFilterAndLimitNeedLittleOfATable(t *testing.T) {
	const records = 4000
	n := start(t)
	n.topic("t", compacted, numbered(records, 1000)...)
	n.options.Memory = 200_000
	n.check(outcome{script: "SELECT MAX(pad) FROM t", err: "finding the current rows of t needs more than the query's 200 kB"},
		outcome{script: "SELECT n, CHAR_LENGTH(pad) FROM t WHERE n = 77", rows: "77 1000"})
	if reads := n.reads(outcome{script: "SELECT CHAR_LENGTH(pad) FROM t LIMIT 2", rows: "1000; 1000"}, records); reads != 1 {
		t.Errorf("a first page has taken %d reads", reads)
	}
}

func TestReadsOfATableCountASkippedRecordOnce(t *testing.T) {
	n := start(t)
	n.topic("t", "", append(numbered(4000, 0), `{"n":-1}`)...)
	n.options.Memory = 50_000
	n.check(outcome{script: tolerant + reading("t", "table") + "SELECT COUNT(n) FROM t", rows: "4000", warning: "skipped 1 "})
}

// writingLines calls write at its first row.
type writingLines struct {
	lines
	write func()
}

func (l *writingLines) Row(row []value.Value) error {
	if l.all == nil {
		l.write()
	}
	return l.lines.Row(row)
}

// The transaction leaves a hole, after which one read of a compacted topic goes on to its present ends.
func TestReadsOfATableSeeOneState(t *testing.T) {
	const keys = 4000
	n := start(t)
	n.topic("t", compacted, numbered(keys, 0)...)
	writer := n.connect(kgo.TransactionalID("hole"))
	n.must(writer.BeginTransaction())
	n.produce(writer, "t", 0, numbered(1, 0)...)
	n.must(writer.EndTransaction(t.Context(), kgo.TryCommit))
	n.options.Memory = 50_000
	out := &writingLines{write: func() { n.produce(n.client, "t", 0, numbered(keys, 1)...) }}
	_, err := n.runTo(out, "SELECT CHAR_LENGTH(pad) FROM t")
	if n.must(err); len(out.all) != keys || slices.Contains(out.all, "1") {
		t.Errorf("of %d rows, %d are later than the first", len(out.all), strings.Count(out.String(), "1"))
	}
}
