//go:build integration

package roundtrip

// Each history is a table whose rows, columns and key change, while its source and its sink are paused, stopped and
// interrupted. At the end, the database must find the copy equal, unless a mismatch or a failed task names the table. The test
// then does what the message says, after which the copy must be equal in any case.

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/tables"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/connect/verify"
)

var histories = flag.Int("histories", 12, "the number of tables that change, for each database")

const (
	// largestEra is the number of histories that share a database, a broker and connectors.
	largestEra = 25
	rounds     = 8
)

func TestHistories(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*testing.T) server{"postgres": startPostgres, "mysql": startMySQL} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t)
			var running sync.WaitGroup
			slots := make(chan struct{}, groupsAtOnce)
			size := min(largestEra, (*histories+1)/2)
			for number := 0; number*size < *histories; number++ {
				slots <- struct{}{}
				running.Go(func() {
					defer func() { <-slots }()
					t.Run(fmt.Sprint(number), func(t *testing.T) { startEra(t, s, number, min(size, *histories-number*size)).run() })
				})
			}
			running.Wait()
		})
	}
}

// era is the histories of one source.
type era struct {
	*trip
	random    *rand.Rand
	histories map[string]*history // by table
	// routed is set if the topics have the tables' names and one partition, and the sinks apply truncations.
	routed bool
	failed map[string]bool // the tables that a failed task has named
}

// sinkOf returns the sink for a table. A changed key stops a sink, so the other tables have one of their own.
func sinkOf(h *history) string {
	return map[bool]string{false: "sink", true: "rekeyed"}[h.gravest == rekeying]
}

func (e *era) topicOf(table string) string {
	if e.routed {
		return table
	}
	return "db." + e.schema(e.group) + "." + table
}

func (e *era) tables() []string { return slices.Sorted(maps.Keys(e.histories)) }

func startEra(t *testing.T, s server, number, count int) *era {
	g := &group{server: s, name: fmt.Sprint("era", number), zone: "UTC", converter: converters[(number+number/2)%2]}
	e := &era{
		trip:   &trip{group: g, T: t, db: s.create(t, g), broker: gregortest.Start(t).Addr(), log: &errorLog{}},
		random: rand.New(rand.NewPCG(*seed, uint64(number))), histories: map[string]*history{},
		routed: number%2 == 1, failed: map[string]bool{},
	}
	e.start()
	e.check(connecttest.Call("PUT", e.registry+"/config", map[string]string{"compatibility": "NONE"}))
	e.execute("CREATE TABLE barrier (n int PRIMARY KEY)")
	for i := range count {
		h := &history{
			name: fmt.Sprintf("t%02d", i), random: rand.New(rand.NewPCG(e.random.Uint64(), 0)), postgres: s.database() == tables.PostgreSQL,
			gravest: []gravity{harmless, rekeying, repairable, repairable}[i%4],
		}
		e.histories[h.name] = h
		e.execute(h.create()...)
	}
	e.startConnectors()
	return e
}

func (e *era) startConnectors() {
	router := map[string]string{
		"transforms": "bare", "transforms.bare.type": "org.apache.kafka.connect.transforms.RegexRouter",
		"transforms.bare.regex": `.*\.(.*)`, "transforms.bare.replacement": "$1",
	}
	source := map[string]string{
		"topic.prefix": "db", "errors.tolerance": "none", "table.exclude.list": `.*\.off_.*`,
		"max.batch.size":                    fmt.Sprint(5 + e.random.IntN(50)),
		"topic.creation.default.partitions": "3", "topic.creation.default.replication.factor": "1",
		"publication.autocreate.mode": []string{"filtered", "all_tables"}[e.random.IntN(2)],
	}
	sink := map[string]string{
		"connector.class": "JdbcSinkConnector", "errors.tolerance": "none", "table.name.format": e.copies() + ".${topic}",
		"insert.mode": "upsert", "pk.mode": "record_key", "delete.enabled": "true", "auto.create": "true", "auto.evolve": "true",
		"replace.null.with.default": "false", "truncate.enabled": "true",
	}
	if e.database() != tables.PostgreSQL || *isManaged { // only a superuser can publish all tables
		delete(source, "publication.autocreate.mode")
	}
	if e.routed {
		maps.Copy(source, router)
		source["skipped.operations"], source["topic.creation.default.partitions"] = "none", "1"
	} else {
		maps.Copy(sink, router)
	}
	e.connector("source", e.capture(e.group), source)
	e.awaitSource()
	for name, topics := range e.sinkTopics() {
		e.connector(name, e.login(e.group), sink, map[string]string{"topics": strings.Join(topics, ",")})
	}
}

func (e *era) sinkTopics() map[string][]string {
	topics := map[string][]string{}
	for _, table := range e.tables() {
		sink := sinkOf(e.histories[table])
		topics[sink] = append(topics[sink], e.topicOf(table))
	}
	return topics
}

func (e *era) tell(connector, verb string) {
	e.Helper()
	method := map[bool]string{false: "PUT", true: "POST"}[strings.Contains(verb, "restart")]
	e.check(connecttest.Call(method, e.url+"/connectors/"+connector+"/"+verb, nil))
}

type connectorStatus struct {
	Tasks      []diagnose.Task
	Mismatches []diagnose.Mismatch
}

func (e *era) status(connector string) (s connectorStatus) {
	_ = workertest.Call("GET", e.url+"/connectors/"+connector+"/status", nil, &s) // a new connector has none
	return s
}

func (e *era) stop(connector string) {
	e.tell(connector, "stop")
	connecttest.Eventually(e, func() bool { return len(e.status(connector).Tasks) == 0 }, connector+" has not stopped")
}

// awaitSource waits until the source has read the whole log. The new column makes it look at the catalog.
func (e *era) awaitSource() {
	e.Helper()
	n := e.random.Int32()
	e.execute(fmt.Sprintf("ALTER TABLE barrier ADD c%d int", n), fmt.Sprintf("INSERT INTO barrier (n) VALUES (%d)", n))
	if v := e.verifyTable("barrier", "", false); !v.Equal {
		e.Fatalf("the result is %+v", v)
	}
}

func (e *era) run() {
	for range rounds {
		e.playRound()
	}
	for _, table := range e.tables() { // a copy gets new columns with the next row
		h := e.histories[table]
		e.execute(h.note(h.insert(1))...)
	}
	e.awaitSource()
	mismatches := e.mismatches()
	e.rebuild(mismatches)
	e.awaitSinks()
	for _, table := range e.tables() {
		m, isReported := mismatches[table]
		if isReported && e.histories[table].made == harmless {
			e.blame(table, "a harmless history has the mismatch %q", m.Reason)
		}
		if !isReported && !e.failed[table] {
			e.expectEqual(table, "no problem names the table")
		}
	}
	e.repair(mismatches)
	for _, table := range e.tables() {
		e.expectEqual(table, "after the remedy")
	}
	for table, m := range e.mismatches() {
		e.blame(table, "after the remedy, the mismatch %q remains", m.Reason)
	}
	e.Logf("of %d tables, %d had a mismatch, and %d stopped a sink", len(e.histories), len(mismatches), len(e.failed))
}

// playRound advances each history, with something that happens to a connector before or halfway.
func (e *era) playRound() {
	halfway := func() {}
	switch event := e.random.IntN(7); event {
	case 0:
		e.stop("source")
		defer e.tell("source", "resume")
	case 1, 2:
		connector := []string{"source", "sink"}[event-1]
		e.tell(connector, "pause")
		defer e.tell(connector, "resume")
	case 3:
		halfway = func() { e.tell("source", "restart?includeTasks=true"); e.tell("sink", "restart?includeTasks=true") }
	case 4:
		halfway = e.cutConnections
	case 5:
		defer e.awaitSource()
	}
	for i, table := range e.tables() {
		if i == len(e.histories)/2 {
			halfway()
		}
		h := e.histories[table]
		for range 1 + h.random.IntN(2) {
			e.execute(h.step()...)
		}
	}
}

// cutConnections makes the database end the connectors' sessions, whatever they are doing.
func (e *era) cutConnections() {
	if e.database() == tables.PostgreSQL {
		e.execute("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()")
		return
	}
	for _, id := range e.column("SELECT id FROM performance_schema.processlist WHERE id <> connection_id() " +
		"AND (db = database() OR command LIKE 'Binlog Dump%')") {
		_, _ = e.db.Exec("KILL " + id) // it may have ended
	}
}

// column returns the first column of a query's rows.
func (e *era) column(query string) (values []string) {
	e.Helper()
	rows, err := e.db.Query(query)
	e.check(err)
	defer rows.Close()
	for rows.Next() {
		values = append(values, "")
		e.check(rows.Scan(&values[len(values)-1]))
	}
	e.check(rows.Err())
	return values
}

func (e *era) mismatches() map[string]diagnose.Mismatch {
	byTable := map[string]diagnose.Mismatch{}
	for _, m := range e.status("source").Mismatches {
		table := strings.TrimPrefix(m.Table, e.schema(e.group)+".")
		if e.histories[table] == nil {
			e.Fatalf("got the mismatch %+v", m)
		}
		byTable[table] = m
	}
	return byTable
}

func (e *era) blame(table, format string, args ...any) {
	e.Helper()
	e.Errorf("%s: %s\n%s", table, fmt.Sprintf(format, args...), strings.Join(e.histories[table].statements, ";\n"))
}

// expectEqual lets the database compare a table with the same columns of its copy.
func (e *era) expectEqual(table, when string) {
	e.Helper()
	h := e.histories[table]
	var values, names []string
	for _, c := range h.columns {
		form := map[bool]string{false: "CAST(%s AS BINARY) AS %[1]s", true: "%s::text AS %[1]s"}[h.postgres]
		values, names = append(values, fmt.Sprintf(form, c.name)), append(names, c.name)
	}
	var differing int
	err := e.db.QueryRow(fmt.Sprintf(`SELECT count(*) FROM (SELECT 1 FROM (SELECT %s FROM %s UNION ALL SELECT %[1]s FROM %[3]s.%[2]s) pair
		GROUP BY %[4]s HAVING count(*) <> 2) odd`,
		strings.Join(values, ", "), table, e.copies(), strings.Join(names, ", "))).Scan(&differing)
	if differing > 0 || err != nil {
		e.blame(table, "%s, but %d rows are only in the table or only in its copy (%v)", when, differing, err)
	}
}

// rebuild follows the first part of the remedy for a changed key.
func (e *era) rebuild(mismatches map[string]diagnose.Mismatch) {
	e.stop("rekeyed")
	for table, m := range mismatches {
		if !m.Rebuild {
			continue
		}
		if e.histories[table].made != rekeying {
			e.blame(table, "the key has not changed, but the mismatch %q asks for a rebuild", m.Reason)
			e.FailNow()
		}
		_, err := e.cluster.DeleteTopic(e.Context(), e.topicOf(table))
		e.check(err)
		e.execute("DROP TABLE IF EXISTS " + e.copies() + "." + table)
	}
	e.tell("rekeyed", "resume")
}

// repair runs the command of each mismatch's remedy. It runs it again if a sink has failed meanwhile.
func (e *era) repair(mismatches map[string]diagnose.Mismatch) {
	url := e.url + "/connectors/source/verifications"
	for left := slices.Sorted(maps.Keys(mismatches)); len(left) > 0; e.awaitSinks() {
		for _, table := range left {
			m := mismatches[table]
			if sink := sinkOf(e.histories[table]); !slices.Equal(m.Sinks, []string{sink}) {
				e.Fatalf("the remedy for %s names the sinks %v, not %s", table, m.Sinks, sink)
			}
			e.check(connecttest.Call("POST", url, map[string]any{"tables": []string{m.Table}, "sink": m.Sinks[0], "repair": true}))
		}
		left = slices.DeleteFunc(left, func(table string) bool {
			var latest verify.Verification
			e.await("source", func() bool {
				var all []verify.Verification
				e.check(workertest.Call("GET", url, nil, &all))
				all = verify.Latest(all)
				latest = all[slices.IndexFunc(all, func(v verify.Verification) bool { return v.Table == mismatches[table].Table })]
				return latest.State.Ended()
			})
			sinkHasFailed := strings.Contains(latest.Error, "has failed")
			if !latest.Equal && !sinkHasFailed {
				e.blame(table, "after the mismatch %q, the result of the repair is %+v", mismatches[table].Reason, latest)
			}
			return !sinkHasFailed
		})
	}
}

// awaitSinks waits until the sinks have written all records. It helps those that fail.
func (e *era) awaitSinks() {
	for sink, topics := range e.sinkTopics() {
		helped := map[string]int{}
		e.await("source", func() bool {
			if tasks := e.status(sink).Tasks; len(tasks) > 0 && tasks[0].State == "FAILED" {
				if helped[tasks[0].Trace]++; helped[tasks[0].Trace] > 3 {
					e.Fatalf("the remedy has not helped: %s", tasks[0].Trace)
				}
				e.help(tasks[0].Trace)
				e.stop(sink)
				e.tell(sink, "resume")
			}
			return e.hasCommitted(sink, topics)
		})
	}
}

func (e *era) hasCommitted(sink string, topics []string) bool {
	ends, _ := e.cluster.ListEndOffsets(e.Context(), topics...) // some do not exist
	committed, err := e.cluster.FetchOffsets(e.Context(), "connect-"+sink)
	isDone := err == nil && len(ends) > 0
	ends.Each(func(end kadm.ListedOffset) {
		at, _ := committed.Lookup(end.Topic, end.Partition)
		isDone = isDone && at.At >= end.Offset
	})
	return isDone
}

var (
	failedTable  = regexp.MustCompile(`_copy\.(t\d+)`)
	sinkRemedies = regexp.MustCompile(`let it be null|change its type`)
)

// help follows the remedy of a failed sink, for all columns of the copy that may need it.
func (e *era) help(trace string) {
	named := failedTable.FindStringSubmatch(trace)
	if named == nil {
		e.Fatalf("a sink has failed without naming a table: %s", trace)
	}
	table, h := named[1], e.histories[named[1]]
	if h.made == harmless || !sinkRemedies.MatchString(trace) {
		e.blame(table, "the sink has failed: %s", trace)
		e.FailNow()
	}
	e.failed[table] = true
	for _, name := range e.column(fmt.Sprintf("SELECT column_name FROM information_schema.columns WHERE table_schema = '%s' "+
		"AND table_name = '%s' AND column_name NOT IN ('%s', '%s')", e.copies(), table, h.columns[0].name, h.columns[1].name)) {
		form := map[bool]string{false: "MODIFY %s %s", true: "ALTER %s TYPE %s, ALTER %[1]s DROP NOT NULL"}[h.postgres]
		dataType := map[bool]string{false: "bigint", true: "text"}[h.wasText[name]]
		e.execute("ALTER TABLE " + e.copies() + "." + table + " " + fmt.Sprintf(form, name, dataType))
	}
}
