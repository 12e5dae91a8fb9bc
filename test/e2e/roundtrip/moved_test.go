//go:build integration

package roundtrip

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/test/harness"
)

// TestMovedRows moves rows between partitions. A sink for the partitions' topics must warn, and the setup that it names must work.
func TestMovedRows(t *testing.T) {
	t.Parallel()
	s := startPostgres(t)
	g := &group{server: s, name: "moved", zone: "UTC", converter: converters[0], viaRoot: true}
	r := &trip{group: g, T: t, db: s.create(t, g), broker: gregortest.Start(t).Addr(), log: &errorLog{}}
	r.start()
	r.execute("CREATE TABLE t (id int NOT NULL, state int) PARTITION BY LIST (state)",
		"CREATE TABLE t0 PARTITION OF t (PRIMARY KEY (id)) FOR VALUES IN (0)",
		"CREATE TABLE t1 PARTITION OF t (PRIMARY KEY (id)) FOR VALUES IN (1)",
		"INSERT INTO t SELECT i, i % 2 FROM generate_series(1, 6) i")
	r.connector("source", r.capture(g), map[string]string{"topic.prefix": "root", "message.key.columns": "public.t:id"})
	r.connector("parts", r.capture(g), map[string]string{
		"topic.prefix": "parts", "publish.via.partition.root": "false", "slot.name": "parts", "publication.name": "parts",
	})
	for name, topics := range map[string]string{"whole": "root.public.t", "split": "parts.public.t0,parts.public.t1"} {
		r.connector(name, r.login(g), map[string]string{
			"connector.class": "JdbcSinkConnector", "topics": topics, "table.name.format": g.copies() + "." + name,
			"insert.mode": "upsert", "pk.mode": "record_key", "delete.enabled": "true", "auto.create": "true",
			"errors.tolerance": "none", "tasks.max": fmt.Sprint(1 + strings.Count(topics, ",")),
		})
	}
	warnings := func(name string) string {
		var status struct{ Tasks []struct{ Warnings []string } }
		_ = workertest.Call("GET", r.url+"/connectors/"+name+"/status", nil, &status) // a new connector has none
		return fmt.Sprint(status)
	}
	hasRows := func(count int) func() bool {
		return func() bool {
			var equal int
			_ = r.db.QueryRow("SELECT count(*) FROM t JOIN " + g.copies() + ".whole USING (id, state)").Scan(&equal) // the sink creates it
			return equal == count
		}
	}
	r.await("split", func() bool { return strings.Contains(warnings("split"), "publish.via.partition.root=true") })
	r.await("whole", hasRows(6))
	r.execute("UPDATE t SET state = 1 - state", "INSERT INTO t VALUES (7, 0)")
	r.await("whole", hasRows(7))
	if got := warnings("whole"); strings.Contains(got, "deletions") {
		t.Errorf("a sink with one topic warns: %s", got)
	}
}

// TestMergedCopyLosesNoMovedRow lets a sink read a row's arrival in one partition's topic before its deletion from the other's.
func TestMergedCopyLosesNoMovedRow(t *testing.T) {
	t.Parallel()
	r := startPlainTrip(t, startPostgres(t), "merged")
	r.execute("CREATE TABLE t (id int NOT NULL, state int) PARTITION BY LIST (state)",
		"CREATE TABLE t0 PARTITION OF t (PRIMARY KEY (id)) FOR VALUES IN (0)",
		"CREATE TABLE t1 PARTITION OF t (PRIMARY KEY (id)) FOR VALUES IN (1)", "INSERT INTO t VALUES (1, 0), (2, 1)")
	r.connector("source", r.capture(r.group), intolerant, map[string]string{"topic.prefix": r.name})
	table := r.copies() + ".t"
	read := func(topics ...string) {
		options := map[string]string{"table.name.format": table, "topics": strings.Join(topics, ",")}
		r.connector("sink", jdbcSink, r.login(r.group), intolerant, options)
	}
	copied := func() []string {
		rows, _ := r.textsIn(r.db, table, []string{"id", "state"}) // the sink creates it
		return rows
	}
	read(r.topicOf("t0"), r.topicOf("t1"))
	r.await("sink", func() bool { return len(copied()) == 2 })
	r.await("sink", func() bool {
		committed, _ := r.cluster.FetchOffsets(r.Context(), "connect-sink")
		return committed[r.topicOf("t0")][0].At > 0
	})
	r.stop("sink")
	read(r.topicOf("t1")) // the other topic lags
	r.tell("sink", "resume")
	r.execute("UPDATE t SET state = 1")
	want := []string{"1|1", "2|1"}
	r.await("sink", func() bool { return slices.Equal(copied(), want) })

	read(r.topicOf("t0"), r.topicOf("t1"))
	harness.Retry(t, func() error {
		trace := r.failure("sink")
		if got := copied(); !slices.Equal(got, want) {
			return harness.Permanent(fmt.Errorf("the copy has %q, want %q", got, want))
		} else if !strings.Contains(trace, "publish.via.partition.root=true") {
			return fmt.Errorf("the sink has not stopped at the deletion: %s", trace)
		}
		return nil
	})
}
