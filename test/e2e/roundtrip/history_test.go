//go:build integration

package roundtrip

// Each history is a table whose rows, columns and key change, while its connectors are paused, stopped and interrupted. They have only
// their connection settings. At the end, a fold of the topic, a view, two JDBC copies and an Iceberg table must equal the table, and no
// warning may be left. Only a changed key, or a type that a copy cannot take, may stop a connector. The test then does what the error says.
//
//	test/integration ./test/e2e/roundtrip -run TestHistories/postgres -histories 200 -seed 7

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

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/icebergtest"
	"github.com/gregorhq/gregor/internal/connect/testkit/tables"
	"github.com/gregorhq/gregor/test/harness"
)

var (
	histories = flag.Int("histories", 12, "the number of tables that change, for each database and converter")
	without   = flag.String("without", "", "turn off values, compaction or repairs, to see that histories fail")
)

// turnedOff has the source's options for each value of -without.
var turnedOff = map[string]map[string]string{
	"values": {"value.converter.replace.null.with.default": "true", "value.converter.ignore.default.for.nullables": "false",
		"unavailable.value.placeholder": "__debezium_unavailable_value"},
	"compaction": {"topic.creation.default.cleanup.policy": "delete"},
	"repairs":    {"skipped.operations": "t"},
}

const (
	// largestEra is the number of histories that share a database, a broker and connectors.
	largestEra = 25
	rounds     = 8
)

// plainJSON is the converter of a worker without settings.
var plainJSON = converter{"JsonConverter", map[string]string{"schemas.enable": "false"}}

func TestHistories(t *testing.T) {
	t.Parallel()
	judge := icebergtest.StartPyIceberg(t)
	for name, start := range map[string]func(*testing.T) server{"postgres": startPostgres, "mariadb": startMariaDB} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t)
			var running sync.WaitGroup
			slots := make(chan struct{}, 2)
			size := min(largestEra, (*histories+1)/2)
			for number := 0; number/2*size < *histories; number++ {
				slots <- struct{}{}
				running.Go(func() {
					defer func() { <-slots }()
					t.Run(fmt.Sprint(number), func(t *testing.T) { startEra(t, s, judge, number, min(size, *histories-number/2*size)).run() })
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
	copies    copies
	// ages is set if the cluster's retention is two seconds, so that the topics lose their history.
	ages  bool
	stops map[string]int // by the text of the error
}

// sinkOf returns the JDBC sink for a table. A changed key stops a sink, so the other tables have one of their own.
func sinkOf(h *history) string {
	return map[bool]string{false: "sink", true: "rekeyed"}[h.gravest == rekeying]
}

func (e *era) tables() []string { return slices.Sorted(maps.Keys(e.histories)) }

func startEra(t *testing.T, s server, judge *icebergtest.PyIceberg, number, count int) *era {
	g := &group{server: s, name: fmt.Sprint("era", number), zone: "UTC", converter: []converter{plainJSON, {class: "AvroConverter"}}[number%2]}
	e := &era{random: rand.New(rand.NewPCG(*seed, uint64(number))), histories: map[string]*history{}, ages: number/2%2 == 1, stops: map[string]int{}}
	settings := []gregortest.Option{gregortest.With("num.partitions", "3")}
	if e.ages {
		settings = append(settings, gregortest.With("log.retention.ms", "2000"), gregortest.With("log.retention.check.interval.ms", "200"),
			gregortest.With("log.cleaner.backoff.ms", "200"))
	}
	e.trip = &trip{group: g, T: t, db: s.create(t, g), broker: gregortest.Start(t, settings...).Addr(), log: &errorLog{}}
	e.start()
	e.copies = e.newCopies(judge)
	e.check(connecttest.Call("PUT", e.registry+"/config", map[string]string{"compatibility": "NONE"}))
	e.execute("CREATE TABLE barrier (n int PRIMARY KEY)", "CREATE TABLE off_parent (id int PRIMARY KEY)",
		"INSERT INTO off_parent VALUES (0), (1), (2)")
	for i := range count {
		h := &history{
			name: fmt.Sprintf("t%02d", i), random: rand.New(rand.NewPCG(e.random.Uint64(), 0)), postgres: s.database() == tables.PostgreSQL,
			gravest: []gravity{harmless, rekeying, repairable, repairable}[i%4],
		}
		e.histories[h.name] = h
		e.execute(h.create()...)
	}
	e.startSource()
	e.awaitSource()
	e.startCopies()
	return e
}

func (e *era) startSource() {
	source := e.capture(e.group)
	delete(source, "publication.autocreate.mode")
	e.connector("source", source, turnedOff[*without], map[string]string{
		"topic.prefix": e.name, "errors.tolerance": "none", "table.exclude.list": `.*\.off_.*`, "max.batch.size": fmt.Sprint(5 + e.random.IntN(50)),
	})
}

// awaitSource waits until the source has read the whole log, and has no repair left. The new column makes it look at the catalog.
func (e *era) awaitSource() {
	e.Helper()
	n := e.random.Int32()
	e.execute(fmt.Sprintf("ALTER TABLE barrier ADD c%d int", n), fmt.Sprintf("INSERT INTO barrier (n) VALUES (%d)", n))
	harness.Retry(e, func() error {
		if err := e.helpSource(); err != nil {
			return err
		}
		if rows := e.fold("barrier", []string{"n"}).rows; !slices.Contains(rows, fmt.Sprint(n)) {
			return fmt.Errorf("the source has not reached the row %d: %+v\n%s", n, e.status("source"), e.log.tail())
		}
		if s := e.status("source"); len(s.Repairs) > 0 {
			return fmt.Errorf("the source is still repairing: %+v", s)
		}
		return nil
	})
}

func (e *era) run() {
	for range rounds {
		e.playRound()
	}
	for _, table := range e.tables() { // a copy gets a new column without a default with the next row
		h := e.histories[table]
		e.execute(h.note(h.insert(1))...)
	}
	e.awaitSource()
	e.rebuildQuietTables()
	e.startLateCopy()
	e.expectEqualCopies()
	harness.Retry(e, func() error { // a repair writes its last rows before its end
		if mismatches := e.status("source").Mismatches; len(mismatches) > 0 {
			return fmt.Errorf("the source warns of %+v", mismatches)
		}
		return nil
	})
	e.repairAll(host.AnyRows) // it gives old rows the columns that were added without a default
	e.expectIdleRepair(host.AnyRows)
	e.Logf("%d tables; connectors stopped %d times", len(e.histories), len(e.stops))
}

// playRound advances each history, with something that happens to a connector before or halfway.
func (e *era) playRound() {
	halfway := func() {}
	switch event := e.random.IntN(8); event {
	case 0:
		e.stop("source")
		defer e.tell("source", "resume")
	case 1, 2, 3:
		connector := []string{"source", "sink", "lake"}[event-1]
		e.tell(connector, "pause")
		defer e.tell(connector, "resume")
	case 4:
		halfway = func() { e.tell("source", "restart?includeTasks=true"); e.tell("sink", "restart?includeTasks=true") }
	case 5:
		halfway = e.cutConnections
	case 6, 7:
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
	if e.random.IntN(3) == 0 {
		e.deleteParent()
	}
}

// deleteParent deletes a third of the rows in each table that has the foreign key.
func (e *era) deleteParent() {
	id := e.random.IntN(3)
	statements := []string{fmt.Sprint("DELETE FROM off_parent WHERE id = ", id), fmt.Sprintf("INSERT INTO off_parent VALUES (%d)", id)}
	for _, h := range e.histories {
		h.note(statements...)
	}
	e.execute(statements...)
}

// cutConnections makes the database end the connectors' sessions, whatever they are doing.
func (e *era) cutConnections() {
	if e.database() == tables.PostgreSQL {
		e.execute("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name LIKE 'gregor%' AND datname IN " +
			fmt.Sprintf("('%s', '%s')", e.name, e.copies.early.name))
		return
	}
	for _, id := range e.column("SELECT id FROM information_schema.processlist WHERE command LIKE 'Binlog Dump%'") {
		_, _ = e.db.Exec("KILL " + id) // it may have ended
	}
}

func (e *era) blame(table, format string, args ...any) {
	e.Helper()
	e.Errorf("%s: %s\n%s", table, fmt.Sprintf(format, args...), strings.Join(e.histories[table].statements, ";\n"))
}

// noteStop returns an error if a stop comes back although its remedy was followed, or if a table's history does not allow it.
func (e *era) noteStop(trace, table string, allowedFrom gravity) error {
	if h := e.histories[table]; h == nil || h.made < allowedFrom {
		return harness.Permanent(fmt.Errorf("a connector has stopped without a cause: %s", trace))
	}
	if e.stops[trace]++; e.stops[trace] > 2*rounds {
		return harness.Permanent(fmt.Errorf("the remedy has not helped: %s", trace))
	}
	return nil
}

var changedKey = regexp.MustCompile(`run "gregor topic delete \S+\.(t\d+)", drop their tables`)

// helpSource follows the remedy of a source that has stopped.
func (e *era) helpSource() error {
	trace := e.failure("source")
	if trace == "" {
		return nil
	}
	table := append(changedKey.FindStringSubmatch(trace), "", "")[1]
	if err := e.noteStop(trace, table, rekeying); err != nil {
		return err
	}
	e.rebuild(table)
	return nil
}

// rebuildQuietTables follows the same remedy for the tables that have got another key, and no change event since.
func (e *era) rebuildQuietTables() {
	var quiet []string
	for _, m := range e.status("source").Mismatches {
		table := strings.TrimPrefix(m.Table, e.schema(e.group)+".")
		if m.Rebuild && e.histories[table].made == rekeying && e.compareTopic(e.histories[table]) != nil {
			quiet = append(quiet, table)
		}
	}
	if quiet != nil {
		e.rebuild(quiet...)
	}
}

func (e *era) rebuild(tables ...string) {
	e.stop("rekeyed")
	for _, table := range tables {
		_, err := e.cluster.DeleteTopic(e.Context(), e.topicOf(table))
		e.check(err)
		execute(e.T, e.copies.early.db, "DROP TABLE IF EXISTS "+table)
	}
	e.tell("rekeyed", "resume")
	e.restart("source")
}

var lakeSetting = regexp.MustCompile(`(iceberg\.topic\.\S+?)=([\w.:,]*\w)`)

// helpSinks follows the remedies of the sinks that have stopped.
func (e *era) helpSinks() error {
	for _, sink := range []string{"sink", "rekeyed", "late"} {
		if trace := e.failure(sink); trace != "" {
			return harness.Permanent(fmt.Errorf("the sink %s has failed: %s", sink, trace))
		}
	}
	patch := map[string]string{}
	for _, task := range e.status("lake").Tasks {
		for _, t := range slices.DeleteFunc(task.Tables, func(t host.TableStatus) bool { return !t.Stopped }) {
			text := strings.Join(t.Warnings, "; ")
			settings := lakeSetting.FindAllStringSubmatch(text, -1)
			if settings == nil {
				return harness.Permanent(fmt.Errorf("an Iceberg table has stopped: %s", text))
			}
			if e.copies.lakeOptions[settings[0][1]] == settings[0][2] {
				continue // the status is older than the remedy
			}
			if err := e.noteStop(text, t.Topic[strings.LastIndexByte(t.Topic, '.')+1:], repairable); err != nil {
				return err
			}
			for _, s := range settings {
				patch[s[1]], e.copies.lakeOptions[s[1]] = s[2], s[2]
			}
		}
	}
	if len(patch) == 0 {
		return nil
	}
	return connecttest.Call("PATCH", e.url+"/connectors/lake/config", patch)
}

// repairAll has each table repaired once more, and returns where the topics have ended before and after that.
func (e *era) repairAll(extent host.Extent) (before, after map[string]int64) {
	var topics, names []string
	for _, table := range e.tables() {
		topics, names = append(topics, e.topicOf(table)), append(names, e.schema(e.group)+"."+table)
	}
	e.stop("source")
	before = e.stableEnds(topics...)
	e.requestRepairs(extent, names...)
	e.tell("source", "resume")
	e.awaitSource()
	return before, e.stableEnds(topics...)
}

func (e *era) expectIdleRepair(extent host.Extent) {
	e.Helper()
	before := e.stableEnds()
	e.repairAll(extent)
	for _, table := range e.tables() {
		for _, r := range e.records(e.topicOf(table)) {
			if r.Offset >= before[fmt.Sprint(r.Topic, "/", r.Partition)] {
				e.blame(table, "another repair has written %+v", e.decoder()(r.Value))
			}
		}
	}
	if mismatches := e.status("source").Mismatches; len(mismatches) > 0 {
		e.Errorf("after another repair, the source warns of %+v", mismatches)
	}
}
