package jdbc_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/connector/jdbc"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

func (s system) is(database string) bool { return strings.HasPrefix(s.url, "jdbc:"+database) }

// field returns the values of a field, separated by spaces.
func field(records []connect.SourceRecord, name string) string {
	var all []string
	for _, r := range records {
		if r.Err != nil {
			all = append(all, "error")
		} else {
			all = append(all, fmt.Sprint(r.Value.(*connect.Struct).Get(name)))
		}
	}
	return strings.Join(all, " ")
}

// poll returns the rows of a number of polls.
func poll(t *testing.T, source connect.Source, times int) (all []connect.SourceRecord) {
	t.Helper()
	for range times {
		records, err := source.Poll(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, records...)
	}
	return all
}

// testWholeSeconds polls between writes that get the same timestamp. Later updates have smaller ids.
func testWholeSeconds(t *testing.T, s system) {
	s.run(t, "CREATE TABLE seconds (id bigint NOT NULL, at "+map[bool]string{true: "timestamp", false: "timestamp(0)"}[s.is("sqlite")]+" NOT NULL DEFAULT CURRENT_TIMESTAMP)")
	var sources [2]connect.Source
	var got [2][]connect.SourceRecord
	for i, mode := range []string{"timestamp", "timestamp+incrementing"} {
		sources[i] = openSource(t, s, nil, map[string]string{"mode": mode, "timestamp.column.name": "at", "incrementing.column.name": "id", "topic.prefix": "", "table.whitelist": "seconds"})
	}
	const count = 25
	for id := count; id > 0; id-- {
		s.run(t, fmt.Sprintf("INSERT INTO seconds (id) VALUES (%d)", id))
		for i, source := range sources {
			got[i] = append(got[i], poll(t, source, 2)...)
		}
	}
	for i, source := range sources {
		ids := strings.Fields(field(append(got[i], read(t, source, map[string]map[string]any{}, count-len(got[i]))...), "id"))
		if slices.Sort(ids); len(ids) != count || len(slices.Compact(ids)) != count {
			t.Errorf("got %v", ids)
		}
	}
}

// testRepeatedIDs reads rows that share their id, fewer and more of them than a batch holds.
func testRepeatedIDs(t *testing.T, s system) {
	s.run(t, "CREATE TABLE line_items (id bigint NOT NULL, n int NOT NULL)")
	var rows []string
	for id, count := range []int{3, 3, 1, 11, 4, 5, 3} {
		for range count {
			rows = append(rows, fmt.Sprintf("(%d, %d)", id, len(rows)))
		}
	}
	s.run(t, "INSERT INTO line_items VALUES "+strings.Join(rows, ", "))
	options := map[string]string{"mode": "incrementing", "incrementing.column.name": "id", "topic.prefix": "x", "table.whitelist": "line_items", "batch.max.rows": "4"}
	if !s.is("sqlite") {
		options["query"] = "SELECT o.id, l.n FROM (SELECT DISTINCT id FROM line_items) o JOIN (SELECT id AS of_order, n FROM line_items) l ON l.of_order = o.id"
	}
	for first := range len(rows) { // the source restarts after this many rows
		positions := map[string]map[string]any{}
		source := openSource(t, s, positions, options)
		got := read(t, source, positions, first)
		source.Close()
		source = openSource(t, s, positions, options)
		for positions[fmt.Sprint(sourceOf(got))]["incrementing"] != int64(6) {
			got = append(got, read(t, source, positions, 1)...)
		}
		source.Close()
		numbers := strings.Fields(field(got, "n"))
		if slices.Sort(numbers); first == 0 && len(numbers) != len(rows) || len(slices.Compact(numbers)) != len(rows) {
			t.Errorf("with a restart after %d rows, got %s", first, field(got, "n"))
		}
	}
}

func sourceOf(records []connect.SourceRecord) map[string]any {
	if len(records) == 0 {
		return nil
	}
	return records[0].Source
}

func testSelection(t *testing.T, s system) {
	s.run(t, "CREATE TABLE pick_a (n int); CREATE TABLE pick_b (n int); CREATE VIEW pick_v AS SELECT n FROM pick_a; INSERT INTO pick_a VALUES (1); INSERT INTO pick_b VALUES (1)")
	for want, options := range map[string]map[string]string{
		"pick_v":        {"table.whitelist": "pick_v", "table.types": "VIEW"},
		"pick_a":        {"table.whitelist": "pick_a,pick_v"},
		"pick_a pick_b": {"table.include.list": ".*pick_."},
		"pick_b pick_v": {"table.include.list": "pick_.", "table.exclude.list": ".*_a", "table.types": "table, view"},
	} {
		options["mode"], options["topic.prefix"], options["poll.interval.ms"] = "bulk", "", "3600000"
		var topics []string
		source := openSource(t, s, nil, options)
		for _, r := range poll(t, source, len(strings.Fields(want))) {
			topics = append(topics, r.Topic)
		}
		if slices.Sort(topics); strings.Join(topics, " ") != want || len(pollNow(t, source)) > 0 {
			t.Errorf("%v: got %v, or more", options, topics)
		}
	}
}

// pollNow is like poll, but does not wait long for a query that is not due.
func pollNow(t *testing.T, source connect.Source) []connect.SourceRecord {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	records, err := source.Poll(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return records
}

// TestSQLiteComparesTimesNotText reads timestamps whose text sorts in another order, each exactly once.
func TestSQLiteComparesTimesNotText(t *testing.T) {
	s := newSQLite(t)
	s.run(t, `CREATE TABLE t (id int, at timestamp NOT NULL); INSERT INTO t VALUES (1, '2020-12-01T10:00:00Z'), (2, '2020-12-01 10:00:01.000'),
		(3, '2020-12-01 05:00:02-05:00'), (4, 1606816803), (5, 1606816804000), (6, '2020-12-01T10:00:05.000001')`)
	positions := map[string]map[string]any{}
	options := map[string]string{"mode": "timestamp", "timestamp.column.name": "at", "topic.prefix": "", "batch.max.rows": "1", "poll.interval.ms": "0"}
	var got []connect.SourceRecord
	for range 6 {
		source := openSource(t, s, positions, options)
		got = append(got, read(t, source, positions, 1)...)
		source.Close()
	}
	if ids := field(append(got, poll(t, openSource(t, s, positions, options), 5)...), "id"); ids != "1 2 3 4 5 6" {
		t.Errorf("got %s", ids)
	}
}

// TestStartNowIsStored checks that a restart before the first row does not move timestamp.initial=-1.
func TestStartNowIsStored(t *testing.T) {
	s := newSQLite(t)
	s.run(t, "CREATE TABLE t (id int, at timestamp NOT NULL DEFAULT CURRENT_TIMESTAMP); INSERT INTO t VALUES (1, '2020-01-01')")
	positions := map[string]map[string]any{}
	options := map[string]string{"mode": "timestamp", "timestamp.column.name": "at", "topic.prefix": "", "timestamp.initial": "-1"}
	if first := read(t, openSource(t, s, positions, options), positions, 1); first[0].Topic != "" || first[0].Position["timestamp"] == nil {
		t.Fatalf("got %v, want only a position", first)
	}
	s.run(t, "INSERT INTO t (id) VALUES (2)")
	if ids := field(read(t, openSource(t, s, positions, options), positions, 1), "id"); ids != "2" {
		t.Errorf("got %s", ids)
	}
}

// TestConfluentOptionsAreKnown checks usual configurations of Confluent's connectors, and options that must not be
// ignored.
func TestConfluentOptionsAreKnown(t *testing.T) {
	for i, settings := range []map[string]connect.Treatment{
		{"max.retries=10": connect.Harmless, "quote.sql.identifiers=ALWAYS": connect.Harmless, "connection.attempts=3": connect.Harmless,
			"quote.sql.identifiers=never": connect.Refused, "timestamp.fields.list=at": connect.Refused, "connection.sslmode=require": connect.Protective},
		{"dialect.name=PostgreSqlDatabaseDialect": connect.Harmless, "connection.loginTimeout=10": connect.Harmless, "connection.useSSL=false": connect.Harmless,
			"timestamp.granularity=nanos_long": connect.Refused, "query.masked=SELECT 1": connect.Protective, "connection.trustStore=x": connect.Protective},
	} {
		for setting, want := range settings {
			key, value, _ := strings.Cut(setting, "=")
			if got, _, _ := worker.Treat(jdbc.Plugins("1")[i].Others, key, value); got != want {
				t.Errorf("%s is %q, want %s", setting, got, want)
			}
		}
	}
}
