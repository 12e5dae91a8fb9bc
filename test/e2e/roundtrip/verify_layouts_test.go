//go:build integration

package roundtrip

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/incremental"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/tables"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/connect/verify"
)

var layoutCount = flag.Int("layouts", 16, "the number of generated layouts that are verified and repaired; half are in PostgreSQL")

// layoutsAtOnce is the number of layouts that share a database and a source.
const layoutsAtOnce = 10

func TestVerifyPostgreSQLLayouts(t *testing.T) {
	t.Parallel()
	s := startPostgres(t)
	s.(postgresServer).Run("CREATE ROLE reader LOGIN REPLICATION")
	japanese := max(*layoutCount/20, 1)
	count := *layoutCount/2 - japanese
	for first := 0; first < count; first += layoutsAtOnce {
		viaRoot, shapes := first/layoutsAtOnce%2 == 1, []string{"plain", "inherited", "partitions", "merged"}
		if viaRoot {
			shapes = []string{"root", "inherited", "plain"}
		}
		t.Run(fmt.Sprint("from ", first), func(t *testing.T) {
			r := startLayoutRun(t, s, fmt.Sprint("layouts", first), "UTF8", viaRoot)
			r.repairLayouts(generateLayouts(first, min(layoutsAtOnce, count-first), shapes, postgresKeys), 1+first/layoutsAtOnce%3)
		})
	}
	t.Run("EUC_JP", func(t *testing.T) {
		r := startLayoutRun(t, s, "japanese", "EUC_JP", true)
		r.repairLayouts(generateLayouts(0, japanese, []string{"plain", "inherited"}, japaneseKeys), 1)
	})
	t.Run("damaged index", func(t *testing.T) { testDamagedIndex(t, s) })
	t.Run("moved rows", func(t *testing.T) { testMovedRows(t, s) })
	t.Run("saved rows", func(t *testing.T) { testSavedRows(t, s) })
	t.Run("unique indexes", func(t *testing.T) { testUniqueIndexes(t, s) })
}

func TestVerifyMariaDBLayouts(t *testing.T) { t.Parallel(); testMySQLLayouts(t, startMariaDB(t)) }
func TestVerifyMySQLLayouts(t *testing.T)   { t.Parallel(); testMySQLLayouts(t, startMySQL(t)) }

func testMySQLLayouts(t *testing.T, s server) {
	count := *layoutCount / 4
	for first := 0; first < count; first += layoutsAtOnce {
		t.Run(fmt.Sprint("from ", first), func(t *testing.T) {
			all := generateLayouts(first, min(layoutsAtOnce, count-first), []string{"mysql", "mysql", "mysql partitions"}, mysqlKeys)
			startLayoutRun(t, s, fmt.Sprint("layouts", first), "", false).repairLayouts(all, 1+first/layoutsAtOnce%3)
		})
	}
	t.Run("partial grants", func(t *testing.T) { testPartialGrants(t, s) })
	t.Run("unique indexes", func(t *testing.T) { testUniqueIndexes(t, s) })
}

// startLayoutRun creates a database, in which the user "reader" may read the log, but no table yet.
func startLayoutRun(t *testing.T, s server, name, encoding string, viaRoot bool) *copyRun {
	s = unmanaged(s)
	g := &group{server: s, name: name, zone: "UTC", converter: converters[0], viaRoot: viaRoot}
	r := &copyRun{trip: &trip{group: g, T: t, broker: gregortest.Start(t).Addr(), log: &errorLog{}}}
	if p, isPostgres := s.(postgresServer); isPostgres {
		p.Run(fmt.Sprintf("CREATE DATABASE %s ENCODING '%s' LOCALE 'C' TEMPLATE template0", name, encoding))
		const options = "sslmode=disable&default_query_exec_mode=exec&client_encoding=UTF8"
		address := fmt.Sprintf("postgres://postgres@127.0.0.1:%d/%s?%s", p.Port, name, options)
		r.db = open(t, "pgx", address, append(slices.Clone(postgresSetup), "CREATE SCHEMA "+g.copies())...)
		t.Cleanup(func() { // a server has few slots
			connecttest.Eventually(t, func() bool {
				_, err := p.Query("DROP DATABASE " + name + " WITH (FORCE)")
				return err == nil
			}, "the database is still in use")
		})
	} else {
		r.db = s.create(t, g)
		r.execute("DROP USER IF EXISTS ''@localhost") // MariaDB would prefer it
		r.execute("CREATE USER IF NOT EXISTS reader", "GRANT RELOAD, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO reader")
	}
	r.start()
	return r
}

// copyAll starts a source with the user "reader", and a sink for some tables. copies has the other names in the copy.
func (r *copyRun) copyAll(names []string, copies, source map[string]string) {
	var topics []string
	for _, name := range names {
		topics = append(topics, r.topicOf(name))
	}
	if r.database() == tables.PostgreSQL {
		r.execute(fmt.Sprintf("CREATE PUBLICATION dbz_publication FOR TABLE %s WITH (publish_via_partition_root = %t)",
			"ONLY "+strings.Join(names, ", ONLY "), r.viaRoot))
	}
	r.connector("source", r.capture(r.group), map[string]string{
		"topic.prefix": "db", "errors.tolerance": "none", "database.user": "reader", debezium.ChunkSizeOption: "1",
	}, source)
	sink := map[string]string{
		"connector.class": "JdbcSinkConnector", "topics": strings.Join(topics, ","), "errors.tolerance": "none",
		"table.name.format": r.copies() + ".${topic}", "insert.mode": "upsert", "pk.mode": "record_key", "delete.enabled": "true",
	}
	route := func(name, from, to string) {
		sink["transforms"] = strings.TrimPrefix(sink["transforms"]+","+name, ",")
		sink["transforms."+name+".type"] = "org.apache.kafka.connect.transforms.RegexRouter"
		sink["transforms."+name+".regex"], sink["transforms."+name+".replacement"] = from, to
	}
	route("plain", `.*\.(.*)`, "$1")
	for from, to := range copies {
		route(from, from, to)
	}
	_, _ = r.cluster.CreateTopics(r.Context(), 1, 1, nil, topics...) // the source may be first; an empty table gets no topic
	r.connector("sink", r.login(r.group), sink)
}

func (r *copyRun) topicOf(table string) string { return "db." + r.schema(r.group) + "." + table }

// verifyAll returns the result for each table, by its name without the schema.
func (r *trip) verifyAll(request map[string]any) map[string]verify.Verification {
	r.Helper()
	url := r.url + "/connectors/source/verifications"
	var requests []verify.Verification
	r.check(workertest.Call("POST", url, request, &requests))
	results := map[string]verify.Verification{}
	for ended := 0; ; { // the patience of await is for each table
		var own []verify.Verification
		isWaiting := func(v verify.Verification) bool { return !v.State.Ended() }
		r.await("source", func() bool {
			own = nil
			r.check(workertest.Call("GET", url, nil, &own))
			own = slices.DeleteFunc(own, func(v verify.Verification) bool { return !strings.HasPrefix(v.ID, requests[0].ID) })
			return len(slices.DeleteFunc(slices.Clone(own), isWaiting)) > ended
		})
		if ended = len(slices.DeleteFunc(slices.Clone(own), isWaiting)); !verify.Finished(own) {
			continue
		}
		for _, v := range own {
			if v.Table != "" {
				results[v.Table[strings.IndexByte(v.Table, '.')+1:]] = v
			}
		}
		return results
	}
}

// values returns v by n for a table's own rows.
func (r *copyRun) values(table string) map[int]int {
	r.Helper()
	if r.database() == tables.PostgreSQL {
		var isPartitioned bool
		r.check(r.db.QueryRow("SELECT relkind = 'p' FROM pg_class WHERE oid = '" + table + "'::regclass").Scan(&isPartitioned))
		if !isPartitioned {
			table = "ONLY " + table
		}
	}
	rows, err := r.db.Query("SELECT n, COALESCE(v, -1) FROM " + table)
	r.check(err)
	defer rows.Close()
	values := map[int]int{}
	for rows.Next() {
		var n, v int
		r.check(rows.Scan(&n, &v))
		values[n] = v
	}
	r.check(rows.Err())
	return values
}

func (r *copyRun) awaitSame(table, copy string) {
	r.Helper()
	r.await("sink", func() bool { return maps.Equal(r.values(table), r.values(r.copies()+"."+copy)) })
}

// expectNoneDeleted fails if the topic has a deletion for a row that the table has, even one that a later record has undone.
func (r *copyRun) expectNoneDeleted(table string) {
	r.Helper()
	live, numbers := r.values(table), map[string]int{}
	for _, record := range r.records(r.topicOf(table)) {
		var change struct {
			Payload struct{ After *struct{ N int } }
		}
		if record.Value != nil {
			r.check(json.Unmarshal(record.Value, &change))
		}
		n, isKnown := numbers[string(record.Key)]
		_, isLive := live[n]
		if after := change.Payload.After; after != nil {
			numbers[string(record.Key)] = after.N
		} else if isKnown && isLive {
			r.Errorf("the row %d of %s was deleted in the topic", n, table)
		}
	}
}

// repairLayouts copies tables, and then deletes and changes some of their rows without records. After a repair, the database must find
// that no copy has lost a row of the source. Where the source may read everything, the copy must be equal.
func (r *copyRun) repairLayouts(all []*layout, chunkSize int) {
	var names, damage, restrictions []string
	copies := map[string]string{}
	for _, l := range all {
		for _, statement := range l.create {
			r.execute(strings.ReplaceAll(statement, "@", l.name), strings.ReplaceAll(statement, "@", r.copies()+"."+l.name))
		}
		for _, statement := range l.fill {
			r.execute(strings.ReplaceAll(statement, "@", l.name))
		}
		for _, table := range l.tables {
			r.execute("GRANT SELECT ON " + table + " TO reader")
			// Keys that only a shared copy has stay undecided, so those tables lose no rows.
			if n := slices.Sorted(maps.Keys(r.values(table))); len(n) > 2 && l.copies == nil {
				damage = append(damage, fmt.Sprintf("DELETE FROM %s WHERE n = %d", table, n[1]))
			}
			damage = append(damage, "UPDATE "+table+" SET v = 1 WHERE n % 5 = 0")
		}
		names, restrictions = append(names, l.tables...), append(restrictions, l.restrict...)
		maps.Copy(copies, l.copies)
	}
	r.copyAll(names, copies, map[string]string{debezium.ChunkSizeOption: strconv.Itoa(chunkSize)})
	for _, table := range names {
		r.awaitSame(cmp.Or(copies[table], table), cmp.Or(copies[table], table))
	}
	r.unlogged(damage...)
	r.execute(restrictions...)
	results := r.verifyAll(map[string]any{"sink": "sink", "repair": true})
	var repaired, unchecked int
	var deleted int64
	for _, l := range all {
		for _, table := range l.tables {
			v, whole := results[table], cmp.Or(copies[table], table)
			want, have := r.values(whole), r.values(r.copies()+"."+whole)
			r.expectNoneDeleted(table)
			for n := range want {
				if _, isKept := have[n]; !isKept {
					r.Errorf("%s\nhas lost the row %d in the copy of %s", l.create[0], n, table)
				}
			}
			namesRemedy := strings.Contains(v.Error, "grant") || strings.Contains(v.Error, "BYPASSRLS")
			switch {
			case l.restrict != nil && v.State == incremental.Failed && namesRemedy:
				unchecked++
			case l.restrict == nil && v.Equal && maps.Equal(want, have):
				repaired, deleted = repaired+1, deleted+v.Deleted
			default:
				r.Errorf("%s\n%q\n%s has %v, and its copy %v; the result is %+v", l.create[0], l.restrict, table, want, have, v)
			}
		}
	}
	r.Logf("%d layouts: %d tables equal after %d deletions, %d not checked", len(all), repaired, deleted, unchecked)
}

// plainTable creates a table and its copy.
func (r *copyRun) plainTable(name string, rows int) {
	for _, table := range []string{name, r.copies() + "." + name} {
		r.execute("CREATE TABLE " + table + " (id int PRIMARY KEY, n int, v int)")
	}
	for n := range rows {
		r.execute(fmt.Sprintf("INSERT INTO %s VALUES (%d, %[2]d, 0)", name, n))
	}
}

func (r *copyRun) expectUnchecked(v verify.Verification, want string) {
	r.Helper()
	if v.State != incremental.Failed || !strings.Contains(v.Error, want) {
		r.Fatalf("the result lacks %q: %+v", want, v)
	}
}

// testDamagedIndex has a row that the primary key's index lacks, so that chunks skip it.
func testDamagedIndex(t *testing.T, s server) {
	r := startLayoutRun(t, s, "damaged", "UTF8", false)
	r.plainTable("t", 20)
	const ready = "UPDATE pg_index SET indisready = %t WHERE indrelid = 'public.t'::regclass"
	r.execute(fmt.Sprintf(ready, false), "INSERT INTO t VALUES (50, 50, 0)", fmt.Sprintf(ready, true), "GRANT SELECT ON t TO reader")
	r.execute("ALTER DATABASE damaged SET enable_sort = off", "ALTER DATABASE damaged SET jit = off")
	r.copyAll([]string{"t"}, nil, nil)
	r.awaitSame("t", "t")
	const miscounted = "they have 20 rows, but public.t has 21"
	r.expectUnchecked(r.verifyTable("t", "sink", true), miscounted)

	url := r.url + "/connectors/source/snapshots"
	var snapshots []incremental.Snapshot
	r.check(workertest.Call("POST", url, map[string]any{"tables": []string{"public.t"}}, nil))
	r.await("source", func() bool { return workertest.Call("GET", url, nil, &snapshots) == nil && snapshots[0].State.Ended() })
	if n := snapshots[0]; n.State != incremental.Failed || !strings.Contains(n.Error, miscounted) {
		t.Fatalf("the snapshot is %+v", n)
	}

	// Rows that come and go explain the count, so only the second query can save the row.
	var stopped atomic.Bool
	ended := make(chan error)
	go func() {
		var err error
		for err == nil && !stopped.Load() {
			_, err = r.db.Exec("DO 'BEGIN INSERT INTO t VALUES (99, 99, 0); DELETE FROM t WHERE id = 99; PERFORM pg_sleep(0.005); END'")
		}
		ended <- err
	}()
	var v verify.Verification
	connecttest.Eventually(t, func() bool { v = r.verifyTable("t", "sink", true); return v.State == incremental.Done }, "the count is wrong")
	stopped.Store(true)
	r.check(<-ended)
	for _, c := range v.Copies {
		if v.Deleted > 0 || listed(c)["id=50"] != verify.Undecided || !strings.Contains(c.Notes[0], "second query") {
			t.Fatalf("the result is %+v", v)
		}
	}
	r.execute("REINDEX TABLE t")
	r.expectEqual(r.verifyTable("t", "sink", true))
	r.expectNoneDeleted("t")
}

// testMovedRows repairs one copy of two partitions that have swapped their rows.
func testMovedRows(t *testing.T, s server) {
	r := startLayoutRun(t, s, "moved", "UTF8", false)
	r.execute("CREATE TABLE t (id int NOT NULL, n int, v int) PARTITION BY LIST (v)",
		"CREATE TABLE a PARTITION OF t (PRIMARY KEY (id)) FOR VALUES IN (0)",
		"CREATE TABLE b PARTITION OF t (PRIMARY KEY (id)) FOR VALUES IN (1)",
		"CREATE TABLE moved_copy.t (id int PRIMARY KEY, n int, v int)", "GRANT SELECT ON a, b TO reader",
		"INSERT INTO t SELECT n, n, n % 2 FROM generate_series(1, 6) n")
	r.copyAll([]string{"a", "b"}, map[string]string{"a": "t", "b": "t"}, nil)
	r.awaitSame("t", "t")
	r.execute("UPDATE t SET v = 1 - v")
	for _, v := range r.verifyAll(map[string]any{"sink": "sink", "repair": true}) {
		r.expectEqual(v)
	}
	r.awaitSame("t", "t")
}

func testSavedRows(t *testing.T, s server) {
	r := startLayoutRun(t, s, "saved", "UTF8", false)
	r.plainTable("t", 4)
	r.execute("GRANT SELECT ON t TO reader", "ALTER TABLE saved_copy.t ADD own text")
	r.copyAll([]string{"t"}, nil, nil)
	r.awaitSame("t", "t")
	r.unlogged("DELETE FROM t WHERE id = 1", "UPDATE saved_copy.t SET v = 7 WHERE id = 2", "DELETE FROM saved_copy.t WHERE id = 3",
		"INSERT INTO saved_copy.t VALUES (9, 9, NULL, 'only here')")

	const topic = "gregor-repairs.db.public.t"
	_, err := r.cluster.CreateTopic(t.Context(), 1, 1, map[string]*string{"max.message.bytes": new("100")}, topic)
	r.check(err)
	r.expectUnchecked(r.verifyTable("t", "sink", true), "--no-save")
	if got := r.values("saved_copy.t"); !maps.Equal(got, map[int]int{0: 0, 1: 0, 2: 7, 9: -1}) {
		t.Fatalf("without a place for the old rows, the copy has become %v", got)
	}
	_, err = r.cluster.DeleteTopic(t.Context(), topic)
	r.check(err)

	v := r.verifyTable("t", "sink", true)
	if !v.Equal || v.Saved != 4 || v.SavedTo != topic {
		t.Fatalf("the result is %+v", v)
	}
	saved, original := r.records(topic), r.records(r.topicOf("t"))[1]
	if !slices.Equal(saved[0].Key, original.Key) || !slices.Equal(saved[0].Value, original.Value) {
		t.Errorf("the saved record is %s", saved[0].Value)
	}
	var rows []string
	for _, record := range saved[1:] {
		rows = append(rows, fmt.Sprintf("%s %s %s", record.Key, record.Value, record.Headers[1].Value))
	}
	want := []string{
		`id=1 {"id":"1","n":"1","own":null,"v":"0"} table saved_copy.t, sink sink`,
		`id=2 {"id":"2","n":"2","own":null,"v":"7"} table saved_copy.t, sink sink`,
		`id=9 {"id":"9","n":"9","own":"only here","v":null} table saved_copy.t, sink sink`,
	}
	if slices.Sort(rows); !slices.Equal(rows, want) {
		t.Errorf("the saved rows are %q", rows)
	}

	r.unlogged("DELETE FROM t WHERE id = 0")
	if v := r.verifyAll(map[string]any{"sink": "sink", "repair": true, "no_save": true})["t"]; !v.Equal || v.Deleted != 1 || v.Saved > 0 {
		t.Fatalf("without saving, the result is %+v", v)
	}
}

// testPartialGrants has a user who may read some columns of t, and nothing of u.
func testPartialGrants(t *testing.T, s server) {
	r := startLayoutRun(t, s, "partial", "", false)
	r.plainTable("t", 2)
	r.plainTable("u", 1)
	r.execute("GRANT SELECT (id, n) ON t TO reader")
	r.copyAll([]string{"t", "u"}, nil, nil)
	connecttest.Eventually(t, func() bool {
		var status struct{ Tasks []struct{ Trace string } }
		_ = workertest.Call("GET", r.url+"/connectors/source/status", nil, &status)
		return len(status.Tasks) > 0 && strings.Contains(status.Tasks[0].Trace, "may not read all columns of partial.t")
	}, "the snapshot has not failed")
	reconfigure := func(option, value string) {
		r.check(connecttest.Call("DELETE", r.url+"/connectors/source", nil))
		r.connector("source", r.capture(r.group), map[string]string{"topic.prefix": "db", "database.user": "reader", option: value})
	}

	// The excluded column could be the hidden one, so the snapshot cannot tell.
	reconfigure("column.exclude.list", `.*\.password`)
	r.await("sink", func() bool { return len(r.values("partial_copy.t")) == 2 })
	r.expectUnchecked(r.verifyTable("t", "sink", false), "may not read all columns of partial.t")
	r.expectUnchecked(r.verifyTable("u", "sink", false), "grant it SELECT ON `partial`.`u`")
	r.execute("UPDATE t SET v = 1 WHERE id = 1", "INSERT INTO u VALUES (5, 5, 0)")
	r.await("source", func() bool { return len(r.mismatches()) == 2 })
	for i, want := range []string{"may not read the column v", "may not read the table"} {
		if got := r.mismatches()[i].Reason; !strings.Contains(got, want) {
			t.Errorf("the warning is %q", got)
		}
	}
	results := r.verifyAll(map[string]any{"sink": "sink", "repair": true})
	r.expectUnchecked(results["t"], "may not read the column v of partial.t")
	r.expectUnchecked(results["u"], "may not read partial.u")

	for option, value := range map[string]string{"column.exclude.list": `.*\.v`, "column.include.list": `.*\.(id|n)`} {
		reconfigure(option, value)
		r.expectEqual(r.verifyTable("t", "", false))
	}

	r.execute("GRANT SELECT ON partial.* TO reader")
	reconfigure("errors.tolerance", "none")
	for _, v := range r.verifyAll(map[string]any{"sink": "sink", "repair": true}) {
		r.expectEqual(v)
	}
	r.awaitSame("t", "t")
	r.awaitSame("u", "u")
	r.await("source", func() bool { return len(r.mismatches()) == 0 })
}
