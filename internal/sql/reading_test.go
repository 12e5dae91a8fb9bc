package sql

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// numbered returns records with the keys and the fields n from 0, and some padding.
func numbered(count, padding int) (records []string) {
	for i := range count {
		records = append(records, fmt.Sprintf(`%d => {"n":%[1]d,"pad":"%s"}`, i, strings.Repeat("x", padding)))
	}
	return records
}

func TestOnlyCommittedRecordsCount(t *testing.T) {
	n := start(t)
	n.create("t", 1, "")
	producer := n.connect(kgo.TransactionalID("p"))
	write := func(record string) {
		n.must(producer.BeginTransaction())
		n.produce(producer, "t", 0, record)
	}
	write(`{"a":1}`)
	n.must(producer.EndTransaction(t.Context(), kgo.TryCommit))
	write(`{"a":"aborted"}`)
	n.must(producer.EndTransaction(t.Context(), kgo.TryAbort))
	write(`{"a":2}`)
	n.produce(n.client, "t", 0, `{"a":4}`)
	n.check(outcome{script: "SELECT SUM(a) FROM t", rows: "1", warning: "lacks the last 2 offsets of t"})
	n.must(producer.EndTransaction(t.Context(), kgo.TryCommit))
	n.check(outcome{script: "SELECT SUM(a) FROM t", rows: "7"})
}

func TestMissingColumnNamesTheOpenTransaction(t *testing.T) {
	n := start(t)
	n.create("t", 1, "")
	n.check(outcome{script: "SELECT i FROM t", err: "the topic has no records"})
	producer := n.connect(kgo.TransactionalID("p"))
	n.must(producer.BeginTransaction())
	n.produce(producer, "t", 0, `{"i":1}`)
	n.produce(n.client, "t", 0, `{"i":2}`)
	n.check(
		outcome{script: "SELECT i FROM t", err: `the records of t are in or behind an open transaction, which "gregor txn list" shows`},
		outcome{script: "SELECT * FROM t", warning: "no columns can be taken from the records of t"},
	)
}

func TestQueryReadsUpToTheEndsAtItsStart(t *testing.T) {
	n := start(t)
	n.topic("t", "", "1", "2")
	out := &lines{began: func() { n.produce(n.client, "t", 0, "3") }}
	if _, err := n.runTo(out, "SELECT * FROM t"); err != nil || out.String() != "1; 2" {
		t.Errorf("got %s, %v", out, err)
	}
}

// awaitCleaning writes to the key "filler", which closes segments, until the record at an offset is gone.
func (n *node) awaitCleaning(topic string, offset int64) {
	cluster := &tables.Cluster{Client: n.client, Timeout: time.Minute}
	found, err := cluster.Topic(n.Context(), syntax.Name{Text: topic})
	n.must(err)
	for began := time.Now(); time.Since(began) < 30*time.Second; time.Sleep(50 * time.Millisecond) {
		n.must(n.client.ProduceSync(n.Context(), &kgo.Record{Topic: topic, Key: []byte("filler"), Value: []byte(`{}`)}).FirstErr())
		sample, err := cluster.Sample(n.Context(), found)
		n.must(err)
		if !slices.ContainsFunc(sample, func(r tables.Record) bool { return r.Offset == offset }) {
			return
		}
	}
	n.Errorf("%s still has the offset %d", topic, offset)
}

func TestCompactionDuringTheScanLosesNoRow(t *testing.T) {
	n := start(t, gregortest.With("log.cleaner.backoff.ms", "50"))
	n.topic("s", "", `{"k":"a"}`, `{"k":"b"}`)
	for topic, query := range map[string]string{
		"first":  "SELECT _key, v FROM first WHERE v > 0",
		"joined": "SELECT k, v FROM s JOIN joined ON k = joined._key",
	} {
		n.topic(topic, compacted+" segment.ms=50 min.cleanable.dirty.ratio=0", `a => {"v":1}`, `b => {"v":2}`)
		out := &lines{began: func() {
			n.produce(n.client, topic, 0, `b => {"v":3}`)
			n.awaitCleaning(topic, 1)
		}}
		if warnings, err := n.runTo(out, query); err != nil || warnings != nil || out.String() != "a 1; b 3" {
			t.Errorf("%s gives %s, %q, %v", query, out, warnings, err)
		}
	}
}

// commit writes a record in a transaction, whose marker is an offset without a record.
func (n *node) commit(producer *kgo.Client, topic, record string) {
	n.must(producer.BeginTransaction())
	n.produce(producer, topic, 0, record)
	n.must(producer.EndTransaction(n.Context(), kgo.TryCommit))
	for { // the marker follows the response, and a sample needs the first one
		stable, err := admin.New(n.client, time.Minute).StableOffsets(n.Context(), topic)
		n.must(err)
		if admin.OrUnknown(stable.Known(topic, 0)) > 0 {
			return
		}
		time.Sleep(time.Millisecond)
	}
}

func TestTableKeepsItsEndsIfCompactionRemovedNothing(t *testing.T) {
	n := start(t)
	n.topic("whole", compacted, `a => 1`)
	n.create("uncompacted", 1, "")
	n.commit(n.connect(kgo.TransactionalID("p")), "uncompacted", `a => 1`)
	for _, topic := range []string{"whole", "uncompacted"} {
		out := &lines{began: func() { n.produce(n.client, topic, 0, `a => 2`) }}
		if _, err := n.runTo(out, reading(topic, "table")+"SELECT * FROM "+topic); err != nil || out.String() != "1" {
			t.Errorf("%s gives %s, %v", topic, out, err)
		}
	}
}

func TestScanEndsAlthoughWritesNeverPause(t *testing.T) {
	for delay, want := range map[time.Duration]outcome{50 * time.Millisecond: {rows: "1"}, time.Second: {err: "rows of t may be missing"}} {
		t.Run(delay.String(), func(t *testing.T) {
			n := start(t)
			n.create("t", 1, compacted)
			producer := n.connect(kgo.TransactionalID("p"))
			large := numbered(1, 300_000)[0] // the worker pauses at each
			n.commit(producer, "t", large)
			n.options.Pause = func(context.Context) error {
				n.commit(producer, "t", large)
				time.Sleep(delay)
				return nil
			}
			want.script = "SELECT COUNT(*) FROM t"
			n.check(want)
		})
	}
}

func TestGapFailsTheQuery(t *testing.T) {
	n := start(t)
	n.topic("t", "", numbered(10, 0)...)
	_, err := n.runTo(&lines{began: func() { n.trim("t", 5) }}, tolerant+"SELECT COUNT(*) FROM t")
	if err == nil || !strings.Contains(err.Error(), "the result would be incomplete") {
		t.Errorf("got %v", err)
	}
}

func TestLimitEndsTheScan(t *testing.T) {
	n := start(t)
	n.topic("t", "", numbered(40, 500_000)...)
	n.check(outcome{script: "SELECT n FROM t WHERE n > 0 LIMIT 2", rows: "1; 2"})
	if read := n.options.Progress.Read.Load(); read >= 40 {
		t.Errorf("read %d records", read)
	}
}

func TestSeeksReadLess(t *testing.T) {
	n := start(t)
	n.create("t", 2, "")
	n.produce(n.client, "t", 0, numbered(100, 0)...)
	n.produce(n.client, "t", 1, numbered(100, 0)...)
	for _, c := range []struct {
		where      string
		rows, read int64
	}{
		{"_partition = 1", 100, 100},
		{"_offset >= 90 AND n < 95", 10, 20},
		{"_kafka_partition IN (0, 7) AND _offset BETWEEN 10 AND 12", 3, 3},
		{"_timestamp >= '1970-01-01 00:01:31'", 20, 20},
		{"_timestamp > '2000-01-01'", 0, 0},
		{"_timestamp < '1970-01-01 00:00:03'", 4, 200},
		{"_offset = 1 OR n = 2", 4, 200},
	} {
		n.check(outcome{script: "SELECT COUNT(*) FROM t WHERE " + c.where, rows: fmt.Sprint(c.rows)})
		if p := n.options.Progress; p.Read.Load() != c.read || p.Total.Load() != c.read {
			t.Errorf("%s reads %d of %d offsets, want %d", c.where, p.Read.Load(), p.Total.Load(), c.read)
		}
	}
}

func TestLiveQueryFollowsAnAddedPartition(t *testing.T) {
	n := start(t)
	n.topic("t", "", `{"a":1}`)
	waits := 0
	out := &lines{waits: func() {
		if waits++; waits == 1 {
			n.produce(n.client, "t", 0, `{"a":-2}`, `{"a":3}`)
			_, err := n.admin.CreatePartitions(t.Context(), 1, "t")
			n.must(err)
			n.produce(n.connect(), "t", 1, `{"a":4}`)
		}
	}}
	if _, err := n.runTo(out, "SELECT _partition, a FROM t WHERE a > 0 EMIT CHANGES LIMIT 3"); err != nil || out.String() != "0 1; 0 3; 1 4" {
		t.Errorf("got %s, %v", out, err)
	}
}

func TestMemoryErrorNamesTheOperator(t *testing.T) {
	n := start(t)
	n.topic("t", "", numbered(2000, 0)...)
	n.topic("wide", "", numbered(2000, 300)...)
	n.options.Memory = 32_000
	const exceeds = " needs more than the query's 32 kB of memory; raise --memory"
	n.check(
		outcome{script: tolerant + "SELECT n, COUNT(*) FROM t GROUP BY n", err: "GROUP BY" + exceeds},
		outcome{script: "SELECT COUNT(DISTINCT n) FROM t", err: "GROUP BY" + exceeds},
		outcome{script: "SELECT ARRAY_AGG(n) FROM t", err: "GROUP BY" + exceeds},
		outcome{script: "SELECT MEDIAN(n) FROM t", err: "GROUP BY" + exceeds},
		outcome{script: "SELECT MEDIAN(n % 2), LAST_VALUE(n ORDER BY n) FROM t", rows: "0.5 1999"},
		outcome{script: "SELECT 1 FROM SESSION(TABLE t, DESCRIPTOR(_timestamp), INTERVAL '0.5' SECOND) GROUP BY window_start, window_end", err: "GROUP BY" + exceeds},
		outcome{script: "SELECT n FROM t ORDER BY n", err: "ORDER BY" + exceeds},
		outcome{script: "SELECT DISTINCT n FROM t", err: "DISTINCT" + exceeds},
		outcome{script: "SELECT 1 FROM t a JOIN t b ON a.n = b.n", err: "the join with t" + exceeds},
		outcome{script: reading("wide", "table") + "SELECT pad FROM wide", err: "finding the current rows of wide" + exceeds},
		outcome{script: "SELECT n FROM t ORDER BY n DESC LIMIT 2", rows: "1998; 1999"},
		outcome{script: "SELECT n % 2, COUNT(*) FROM t GROUP BY 1", rows: "0 1000; 1 1000"},
	)
}
