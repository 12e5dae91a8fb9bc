//go:build integration

package roundtrip

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/cli"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/incremental"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/tables"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/connect/verify"
	"github.com/gregorhq/gregor/test/harness"
)

// verifyTable returns the result of a verification by the connector "source".
func (r *trip) verifyTable(table, sink string, repair bool) verify.Verification {
	r.Helper()
	url := r.url + "/connectors/source/verifications"
	var all []verify.Verification
	body := map[string]any{"tables": []string{r.schema(r.group) + "." + table}, "sink": sink, "repair": repair}
	r.check(workertest.Call("POST", url, body, &all))
	id := all[0].ID
	var result verify.Verification
	r.await("source", func() bool {
		all = nil
		r.check(workertest.Call("GET", url, nil, &all))
		result = all[slices.IndexFunc(all, func(v verify.Verification) bool { return v.ID == id })]
		return result.State.Ended()
	})
	return result
}

// listed returns the kind of each listed key.
func listed(c verify.Copy) map[string]verify.Kind {
	kinds := map[string]verify.Kind{}
	for _, k := range c.Keys {
		kinds[k.Key] = k.Kind
	}
	return kinds
}

// copyRun copies the table t to the table t of another schema. Its rows have the ids from 0.
type copyRun struct {
	*trip
	topic, copy string
}

func startCopyRun(t *testing.T, s server, name string, c converter, rows int, source, sink map[string]string) *copyRun {
	g := &group{server: s, name: name, zone: "UTC", converter: c}
	r := &copyRun{trip: &trip{group: g, T: t, db: s.create(t, g), broker: gregortest.Start(t).Addr(), log: &errorLog{}}}
	r.topic, r.copy = "db."+s.schema(g)+".t", g.copies()+".t"
	r.start()
	r.execute("CREATE TABLE t (id int PRIMARY KEY, version int, secret varchar(20), large text)")
	if s.database() == tables.PostgreSQL {
		r.execute("ALTER TABLE t ALTER large SET STORAGE EXTERNAL")
	}
	var values []string
	for id := range rows {
		values = append(values, fmt.Sprintf("(%d, 0, 's%[1]d', repeat('x', %d))", id, 1+id%3*1200))
	}
	r.execute("INSERT INTO t VALUES " + strings.Join(values, ", "))
	r.connector("source", r.capture(g), map[string]string{
		"topic.prefix": "db", "errors.tolerance": "none", debezium.ChunkSizeOption: "100", "column.mask.with.3.chars": s.schema(g) + ".t.secret",
		"topic.creation.default.partitions": "3", "topic.creation.default.replication.factor": "1",
	}, source)
	r.connector("sink", r.login(g), map[string]string{
		"connector.class": "JdbcSinkConnector", "topics": r.topic, "errors.tolerance": "none", "table.name.format": r.copy,
		"insert.mode": "upsert", "pk.mode": "record_key", "delete.enabled": "true", "auto.create": "true", "auto.evolve": "true",
	}, sink)
	r.awaitCopy(rows)
	return r
}

func (r *copyRun) awaitCopy(rows int) {
	r.Helper()
	r.await("sink", func() bool {
		count := -1
		_ = r.db.QueryRow("SELECT count(*) FROM " + r.copy).Scan(&count) // the sink creates the table
		return count == rows
	})
}

// unlogged runs statements whose changes the source does not get.
func (r *trip) unlogged(statements ...string) {
	if r.database() == tables.PostgreSQL {
		r.execute("ALTER PUBLICATION dbz_publication SET (publish = '')")
		r.execute(statements...)
		r.execute("ALTER PUBLICATION dbz_publication SET (publish = 'insert, update, delete, truncate')")
		return
	}
	r.execute(slices.Concat([]string{"SET sql_log_bin = 0"}, statements, []string{"SET sql_log_bin = 1"})...)
}

// expectSame lets the database compare the table with its copy.
func (r *copyRun) expectSame() {
	r.Helper()
	var differing int
	r.check(r.db.QueryRow(fmt.Sprintf(`SELECT count(*) FROM (SELECT id FROM (SELECT id, version, large FROM t
		UNION ALL SELECT id, version, large FROM %s) both_tables GROUP BY id, version, large HAVING count(*) <> 2) odd`, r.copy)).Scan(&differing))
	if differing > 0 {
		r.Fatalf("%d rows are only in the table or only in its copy", differing)
	}
}

func (r *copyRun) expectEqual(v verify.Verification) {
	r.Helper()
	if !v.Equal {
		r.Fatalf("the result is %+v", v)
	}
}

// keepChanging updates, deletes and inserts the rows with odd ids.
func (r *copyRun) keepChanging(rows int) (stop func()) {
	var stopped atomic.Bool
	var writing sync.WaitGroup
	random := rand.New(rand.NewPCG(*seed, 2))
	writing.Go(func() {
		for !stopped.Load() {
			id := 2*random.IntN(rows/2) + 1
			for _, statement := range [][]string{
				{fmt.Sprintf("UPDATE t SET version = version + 1 WHERE id %% 200 = %d", id%200)},
				{fmt.Sprintf("DELETE FROM t WHERE id = %d", id)},
				{fmt.Sprintf("DELETE FROM t WHERE id = %d", id), fmt.Sprintf("INSERT INTO t VALUES (%d, 7, 'new', repeat('y', 2500))", id)},
			}[random.IntN(3)] {
				if _, err := r.db.Exec(statement); err != nil {
					r.Error(err)
					return
				}
			}
		}
	})
	return func() {
		stopped.Store(true)
		writing.Wait()
	}
}

// plant makes 100 differences in rows with even ids, and returns them for the topic and for the sink.
func (r *copyRun) plant(rows int) (inTopic, inSink map[string]verify.Kind) {
	inTopic, inSink = map[string]verify.Kind{}, map[string]verify.Kind{}
	var unlogged []string
	for i, half := range rand.New(rand.NewPCG(*seed, 3)).Perm(rows / 2)[:100] {
		id, table, kind := 2*half, []string{"t", r.copy}[i%2], verify.Different
		statement := fmt.Sprintf("UPDATE %s SET version = -1 WHERE id = %d", table, id)
		switch i / 2 % 4 {
		case 0:
			statement, kind = fmt.Sprintf("DELETE FROM %s WHERE id = %d", table, id), []verify.Kind{verify.Extra, verify.Missing}[i%2]
		case 1:
			id += rows
			statement = fmt.Sprintf("INSERT INTO %s (id, version, large) VALUES (%d, 0, '')", table, id)
			kind = []verify.Kind{verify.Missing, verify.Extra}[i%2]
		case 2:
			statement = fmt.Sprintf("UPDATE %s SET large = concat(large, ' ') WHERE id = %d", table, id)
		}
		key := fmt.Sprint("id=", id)
		if inSink[key] = kind; table == "t" {
			inTopic[key] = kind
		}
		unlogged = append(unlogged, statement)
	}
	r.unlogged(unlogged...)
	return inTopic, inSink
}

func TestVerifyFindsAndRepairsPlantedDifferences(t *testing.T) {
	startMySQL := func(t *testing.T) server { return mariadbServer{MariaDB: connecttest.StartMySQL(t)} }
	for i, start := range []func(*testing.T) server{startPostgres, startMariaDB, startMySQL} {
		t.Run([]string{"postgres", "mariadb", "mysql"}[i], func(t *testing.T) {
			const rows = 2000
			r := startCopyRun(t, start(t), "shop", converters[(i+1)%len(converters)], rows, nil, nil)
			inTopic, inSink := r.plant(rows)
			stop := r.keepChanging(rows)
			defer stop()
			v := r.verifyTable("t", "sink", false)
			if v.Equal || len(v.Copies) != 2 || v.Resent+v.Deleted > 0 {
				t.Fatalf("the result is %+v", v)
			}
			for i, want := range []map[string]verify.Kind{inTopic, inSink} {
				if c := v.Copies[i]; !maps.Equal(listed(c), want) || c.Unequal() != int64(len(want)) {
					t.Fatalf("the %s has\n%v\ninstead of\n%v", c.Kind, listed(c), want)
				}
			}
			v = r.verifyTable("t", "sink", true)
			if extra := v.Found[1].Extra; !v.Equal || v.Deleted != extra || v.Resent != 100-extra {
				t.Fatalf("the result of the repair is %+v", v)
			}
			stop()
			r.expectEqual(r.verifyTable("t", "sink", false))
			r.expectSame()
		})
	}
}

func TestVerifyAfterEvents(t *testing.T) {
	s := startPostgres(t)
	schemaless := converter{"JsonConverter", map[string]string{"schemas.enable": "false"}}
	unwrap := map[string]string{
		"transforms": "row", "transforms.row.type": "io.debezium.transforms.ExtractNewRecordState",
		"transforms.row.add.fields": "op,lsn,source.ts_ms", "transforms.row.add.fields.prefix": "change_",
	}
	for name, test := range map[string]func(t *testing.T, start func(c converter, source, sink map[string]string) *copyRun){
		"unwrapped": func(t *testing.T, start func(converter, map[string]string, map[string]string) *copyRun) {
			offsets := map[string]string{
				"transforms": "at", "transforms.at.type": "org.apache.kafka.connect.transforms.InsertField$Value", "transforms.at.offset.field": "at",
			}
			r := start(converters[0], unwrap, offsets)
			r.execute("UPDATE t SET version = 1 WHERE id < 5", "DELETE FROM t WHERE id = 9")
			r.expectEqual(r.verifyTable("t", "sink", false))
			r.unlogged("DELETE FROM t WHERE id = 1", "UPDATE t SET version = 2 WHERE id = 2")
			if v := r.verifyTable("t", "sink", true); !v.Equal || v.Deleted != 1 || v.Resent != 1 {
				t.Fatalf("the result is %+v", v)
			}
			r.expectSame()
		},
		"warnings": func(t *testing.T, start func(converter, map[string]string, map[string]string) *copyRun) {
			r := start(converters[0], nil, nil)
			r.connector("second", r.login(r.group), map[string]string{
				"connector.class": "JdbcSinkConnector", "topics": r.topic, "table.name.format": r.copy + "2",
				"insert.mode": "upsert", "pk.mode": "record_key", "auto.create": "true",
			})
			r.await("second", func() bool { _, err := r.db.Exec("SELECT FROM " + r.copy + "2"); return err == nil })
			r.execute("DELETE FROM " + r.copy + " WHERE id = 1")
			for _, step := range []struct {
				sink   string
				repair bool
				want   string
			}{
				{"second", false, ""}, {"sink", false, "second sink"}, {"", true, "second sink"},
				{"sink", true, "second"}, {"second", false, ""},
			} {
				r.verifyTable("t", step.sink, step.repair)
				harness.Retry(t, func() error { // the result is stored under another key, and can be read first
					var waiting []string
					for _, m := range r.mismatches() {
						waiting = append(waiting, m.Sinks...)
					}
					if got := strings.Join(waiting, " "); got != step.want {
						return fmt.Errorf("after %+v, the warning waits for %q", step, got)
					}
					return nil
				})
			}
		},
		"command": func(t *testing.T, start func(converter, map[string]string, map[string]string) *copyRun) {
			r := start(converters[0], nil, nil)
			r.execute("UPDATE " + r.copy + " SET version = 9 WHERE id = 4")
			for _, step := range []struct {
				args, answer string
				status       int
				want         string
			}{
				{"verify source --last", "", 1, "there is no result"},
				{"verify source", "", 0, `public.t +topic db.public.t +10 +0 +0 +0 +0 +equal`},
				{"verify source --sink source", "", 1, "cannot be compared"},
				{"verify source public.absent", "", 1, "(?s)not checked.*follows no table public.absent"},
				{"verify source --sink sink", "", 1, "id=4 +different +version"},
				{"status source", "", 0, "gregor connector verify source public.t --repair --sink sink"},
				{"verify source public.t --dismiss", "", 0, "dismissed"},
				{"verify source public.t --dismiss", "", 1, "has reported no change"},
				{"verify source --sink sink --repair", "no", 1, "nothing was changed"},
				{"verify source public.t --sink sink --last", "", 1, "differs"},
				{"verify source --sink sink --repair", "yes", 0, "(?s)repaired.*written 1 row again.*saved 1 .*gregor-repairs.db.public.t"},
				{"verify source --no-save", "", 2, "needs --repair"},
				{"verify source --sink sink -o json", "", 0, `"equal": true`},
			} {
				var out strings.Builder
				args := append([]string{"connector", "--connect", r.url}, strings.Fields(step.args)...)
				status := cli.Main(nil, command.ProcessEnvironment(), args, strings.NewReader(step.answer+"\n"), &out, &out)
				if status != step.status || !regexp.MustCompile(step.want).MatchString(out.String()) {
					t.Fatalf("%+v exits with %d, and prints:\n%s", step, status, &out)
				}
			}
			r.expectSame()
		},
		"sqlite": func(t *testing.T, start func(converter, map[string]string, map[string]string) *copyRun) {
			r, file := start(converters[0], nil, nil), filepath.Join(t.TempDir(), "copy.db")
			r.execute("ALTER TABLE t ADD ratio float8, ADD raw bytea", `UPDATE t SET ratio = 0.1, raw = '', large = '' WHERE id < 5`)
			r.connector("lite", map[string]string{
				"connector.class": "JdbcSinkConnector", "topics": r.topic, "table.name.format": "t", "connection.url": "jdbc:sqlite:" + file,
				"insert.mode": "upsert", "pk.mode": "record_key", "delete.enabled": "true", "auto.create": "true", "auto.evolve": "true",
			})
			r.expectEqual(r.verifyTable("t", "lite", false))
			execute(t, open(t, "sqlite", "file:"+file+"?_pragma=busy_timeout(10000)"), "UPDATE t SET large = NULL WHERE id = 0",
				"UPDATE t SET raw = NULL WHERE id = 1", "UPDATE t SET ratio = 0.10000000000000002 WHERE id = 2", "INSERT INTO t (id) VALUES (99)")
			if v := r.verifyTable("t", "lite", true); !v.Equal || v.Resent != 3 || v.Deleted != 1 {
				t.Fatalf("the result is %+v", v)
			}
		},
		"trimmed": func(t *testing.T, start func(converter, map[string]string, map[string]string) *copyRun) {
			r := start(converters[1], uncompacted, nil)
			r.expectEqual(r.verifyTable("t", "sink", false)) // the sink has committed all records
			ends, err := r.cluster.ListEndOffsets(t.Context(), r.topic)
			r.check(err)
			_, err = r.cluster.DeleteRecords(t.Context(), ends.Offsets())
			r.check(err)
			if v := r.verifyTable("t", "", false); v.Equal || v.Copies[0].Undecided != 10 {
				t.Fatalf("without the sink, the result is %+v", v)
			}
			if v := r.verifyTable("t", "sink", false); !v.Equal || v.Copies[0].Expired != 10 {
				t.Fatalf("with the sink, the result is %+v", v)
			}
		},
		"foreign": func(t *testing.T, start func(converter, map[string]string, map[string]string) *copyRun) {
			r := start(converters[0], uncompacted, nil)
			r.check(connecttest.Call("PUT", r.url+"/connectors/sink/stop", nil))
			r.await("sink", func() bool { return r.sinkMembers() == 0 })
			client, err := kgo.NewClient(kgo.SeedBrokers(r.broker), kgo.ConsumeTopics(r.topic))
			r.check(err)
			defer client.Close()
			first := client.PollRecords(t.Context(), 1).Records()[0]
			r.check(client.ProduceSync(t.Context(), &kgo.Record{Topic: r.topic, Key: first.Key, Value: []byte("not JSON")}).FirstErr())
			if v := r.verifyTable("t", "sink", false); v.State != incremental.Failed || !strings.Contains(v.Error, "paused or stopped") {
				t.Fatalf("with a stopped sink, the result is %+v", v)
			}
			if v := r.verifyTable("t", "", true); !v.Equal || v.Found[0].Different != 1 {
				t.Fatalf("after a value that is no row, the result is %+v", v)
			}
			r.check(client.ProduceSync(t.Context(), &kgo.Record{Topic: r.topic, Value: first.Value}).FirstErr())
			if v := r.verifyTable("t", "", true); v.Equal || v.Copies[0].Undecided != 1 {
				t.Fatalf("after a record without a key, the result is %+v", v)
			}
		},
		"shared": func(t *testing.T, start func(converter, map[string]string, map[string]string) *copyRun) {
			r := start(converters[0], map[string]string{
				"transforms": "one", "transforms.one.type": "org.apache.kafka.connect.transforms.RegexRouter",
				"transforms.one.regex": `db\.public\..*`, "transforms.one.replacement": "db.public.t",
			}, nil)
			r.execute("CREATE TABLE u (LIKE t INCLUDING ALL)", "ALTER PUBLICATION dbz_publication SET TABLE t, u", "INSERT INTO u VALUES (100, 0)")
			r.expectEqual(r.verifyTable("t", "sink", true))
			r.unlogged("DELETE FROM u")
			v := r.verifyTable("t", "sink", true)
			if v.Equal || v.Deleted > 0 || v.Copies[0].Undecided != 1 || v.Copies[1].Undecided != 1 {
				t.Fatalf("the result is %+v", v)
			}
		},
		"shards": func(t *testing.T, start func(converter, map[string]string, map[string]string) *copyRun) {
			r := start(converters[0], nil, nil)
			r.execute("CREATE TABLE u (LIKE t INCLUDING ALL)", "ALTER PUBLICATION dbz_publication SET TABLE t, u", "INSERT INTO u VALUES (100, 0)")
			otherAddress := strings.NewReplacer("127.0.0.1", "localhost", "verify-full", "verify-ca").Replace(r.login(r.group)["connection.url"])
			r.connector("other", r.login(r.group), map[string]string{
				"connector.class": "JdbcSinkConnector", "topics": "db.public.u", "table.name.format": r.copy, "connection.url": otherAddress,
			})
			r.awaitCopy(11)
			r.expectEqual(r.verifyTable("t", "sink", true))
			r.unlogged("DELETE FROM u")
			if v := r.verifyTable("t", "sink", true); v.Deleted > 0 || v.Copies[1].Undecided != 1 {
				t.Fatalf("with a second sink for the table, the result is %+v", v)
			}
			twin := &group{server: s, name: "twin", zone: "UTC"}
			execute(t, s.create(t, twin), "CREATE TABLE t (id int PRIMARY KEY)", "INSERT INTO t VALUES (200)")
			r.connector("twin", r.capture(twin), map[string]string{"topic.prefix": "db"})
			r.awaitCopy(12)
			for range 2 {
				if v := r.verifyTable("t", "", true); v.Deleted > 0 || v.Copies[0].Undecided != 1 {
					t.Fatalf("with a second source for the topic, the result is %+v", v)
				}
				_ = connecttest.Call("DELETE", r.url+"/connectors/twin", nil) // its records stay
			}
		},
		"lasting": func(t *testing.T, start func(converter, map[string]string, map[string]string) *copyRun) {
			r := start(converters[0], nil, nil)
			r.execute("ALTER PUBLICATION dbz_publication SET (publish = 'insert, update')", "DELETE FROM t WHERE id = 1")
			r.await("source", func() bool { return len(r.mismatches()) > 0 })
			r.expectEqual(r.verifyTable("t", "sink", true))
			if got := r.mismatches(); len(got) != 1 || !strings.Contains(got[0].Reason, "leaves out DELETE") {
				t.Fatalf("the mismatches are %+v", got)
			}
		},
		"reencoded": func(t *testing.T, start func(converter, map[string]string, map[string]string) *copyRun) {
			r := start(converters[0], nil, nil)
			r.execute("ALTER TABLE t ALTER id SET DEFAULT 5", "UPDATE t SET version = 1")
			connecttest.Eventually(t, func() bool { return strings.Contains(r.failure("source"), "other bytes") }, "the source has not stopped")
			_, err := r.cluster.DeleteTopic(t.Context(), r.topic)
			r.check(err)
			r.restart("source")
			r.await("source", func() bool { return len(r.status("source").Tasks) > 0 && len(r.records(r.topic)) == 10 })
			r.expectEqual(r.verifyTable("t", "sink", false))
			r.await("source", func() bool { return len(r.mismatches()) == 0 })
		},
		"nulls": func(t *testing.T, start func(converter, map[string]string, map[string]string) *copyRun) {
			r := start(converters[0], nil, map[string]string{"replace.null.with.default": "true"})
			r.execute("ALTER TABLE t ADD state text DEFAULT 'open'", "UPDATE t SET state = NULL WHERE id = 3")
			r.await("sink", func() bool { _, err := r.db.Exec("SELECT state FROM " + r.copy); return err == nil })
			v := r.verifyTable("t", "sink", true)
			if v.Equal || v.Copies[0].Unequal() > 0 || v.Copies[1].Different != 1 || !strings.Contains(v.Copies[1].Notes[0], "replace.null") {
				t.Fatalf("the result is %+v", v)
			}
		},
		"dropped": func(t *testing.T, start func(converter, map[string]string, map[string]string) *copyRun) {
			r := start(converters[2], nil, nil)
			r.execute("DROP TABLE " + r.copy)
			if v := r.verifyTable("t", "sink", false); v.Equal || v.Copies[1].Missing != 10 {
				t.Fatalf("the result is %+v", v)
			}
			r.check(connecttest.Call("POST", r.url+"/connectors/sink/tasks/0/restart", nil))
			r.expectEqual(r.verifyTable("t", "sink", true))
			r.expectSame()
		},
		"schemaless": func(t *testing.T, start func(converter, map[string]string, map[string]string) *copyRun) {
			g := &group{server: s, name: "schemaless", zone: "UTC", converter: schemaless}
			r := &copyRun{trip: &trip{group: g, T: t, db: s.create(t, g), broker: gregortest.Start(t).Addr(), log: &errorLog{}}}
			r.start()
			r.execute("CREATE TABLE t (price numeric(5, 2), day date, PRIMARY KEY (price, day))",
				"INSERT INTO t VALUES (-1.5, '2024-02-29'), (2, '1969-12-31')")
			r.connector("source", r.capture(g), map[string]string{"topic.prefix": "db"})
			r.expectEqual(r.verifyTable("t", "", false))
			r.unlogged("TRUNCATE t")
			if v := r.verifyTable("t", "", true); !v.Equal || v.Deleted != 2 {
				t.Fatalf("the result is %+v", v)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			test(t, func(c converter, source, sink map[string]string) *copyRun {
				return startCopyRun(t, s, name+"_db", c, 10, source, sink)
			})
		})
	}
}

func (r *copyRun) mismatches() []diagnose.Mismatch {
	var status struct{ Mismatches []diagnose.Mismatch }
	r.check(workertest.Call("GET", r.url+"/connectors/source/status", nil, &status))
	return status.Mismatches
}

func (r *copyRun) sinkMembers() int {
	groups, err := r.cluster.DescribeGroups(r.Context(), "connect-sink")
	r.check(err)
	return len(groups["connect-sink"].Members)
}
