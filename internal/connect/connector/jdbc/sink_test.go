package jdbc_test

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// upserts returns the options of a sink that keeps one row for each value of the field id.
func upserts(more ...string) map[string]string {
	options := map[string]string{"insert.mode": "upsert", "pk.mode": "record_value", "pk.fields": "id"}
	for i := 0; i < len(more); i += 2 {
		options[more[i]] = more[i+1]
	}
	return options
}

// object returns a record without a schema. The arguments are the names and values of its fields.
func object(table string, fields ...any) *connect.Record {
	r, value := record(table, 0, nil, nil), map[string]any{}
	for i := 0; i < len(fields); i += 2 {
		value[fields[i].(string)] = fields[i+1]
	}
	r.Value = value
	return r
}

// expectRejected checks that a sink rejects only the record with the given index, with an error that contains want.
func expectRejected(t *testing.T, sink connect.Sink, index int, want string, records ...*connect.Record) {
	t.Helper()
	var rejected connect.Rejected
	if err := sink.Put(t.Context(), records); !errors.As(err, &rejected) || len(rejected) != 1 || !strings.Contains(fmt.Sprint(rejected[index]), want) {
		t.Errorf("got %v, want record %d to be rejected with %q", err, index, want)
	}
}

// testUnsent checks that the placeholder for an unchanged value never replaces the value.
func testUnsent(t *testing.T, s system) {
	const unsent = string(debezium.DefaultPlaceholder)
	s.run(t, "CREATE TABLE unsent (id int PRIMARY KEY, n int, doc json NOT NULL)")
	row := func(id, n int64, doc string) *connect.Record { return object("unsent", "id", id, "n", n, "doc", doc) }
	sink := openSink(t, s, upserts())
	put(t, sink, row(1, 1, "[1]"), row(1, 2, unsent), row(2, 1, "[2]"), row(2, 1, unsent), row(3, 1, unsent), row(1, 3, unsent))
	s.expect(t, "SELECT * FROM unsent ORDER BY id", "1|3|[1] 2|1|[2]")
	put(t, openSink(t, s, upserts("insert.mode", "update")), row(2, 5, unsent))
	put(t, sink, row(4, 1, unsent), row(1, 4, unsent))
	expectRejected(t, openSink(t, s, nil), 0, "field doc: the source did not send", object("unsent", "id", int64(5), "doc", []byte(unsent)))
	s.expect(t, "SELECT * FROM unsent ORDER BY id", "1|4|[1] 2|5|[2]")
}

func testGenerated(t *testing.T, s system) {
	s.run(t, "CREATE TABLE computed (id int PRIMARY KEY, b int GENERATED ALWAYS AS (id * 2) STORED)")
	put(t, openSink(t, s, nil), object("computed", "id", int64(1), "b", int64(2)))
	put(t, openSink(t, s, upserts()), object("computed", "id", int64(2), "b", int64(4)))
	s.expect(t, "SELECT * FROM computed ORDER BY id", "1|2 2|4")
}

// testDeletionFirst checks that a deletion does not create a table that has only the key.
func testDeletionFirst(t *testing.T, s system) {
	schema := structOf(connect.Field{Name: "n", Schema: of(connect.TypeInt32)})
	sink := openSink(t, s, upserts("pk.mode", "record_key", "delete.enabled", "true", "auto.create", "true"))
	put(t, sink, record("late", 0, int32(1), nil), record("late", 1, int32(2), connect.NewStruct(schema).Set("n", int32(5))))
	s.expect(t, "SELECT * FROM late", "2|5")
}

// testSpelling changes keys in ways that the key's column ignores. The deletion of the old key arrives last.
func testSpelling(t *testing.T, s system) {
	types := []string{"varchar(4)", "char(4)", "varchar(4) CHARACTER SET latin1"}
	if s.is("sqlite") {
		types = []string{"text COLLATE NOCASE"}
	} else if s.is("postgresql") {
		s.run(t, "CREATE EXTENSION IF NOT EXISTS citext")
		types = []string{"citext"}
	}
	id := connect.Field{Name: "id", Schema: of(connect.TypeString)}
	n := connect.Field{Name: "n", Schema: of(connect.TypeInt32)}
	value := structOf(connect.Field{Name: "v", Schema: of(connect.TypeInt32)})
	for i, dataType := range types {
		for j, key := range []*connect.Schema{structOf(id, n), structOf(n, id)} {
			table := fmt.Sprintf("spelled%d%d", i, j)
			s.run(t, fmt.Sprintf("CREATE TABLE %s (id %s, n int, v int, PRIMARY KEY (id, n))", table, dataType))
			keyOf := func(id string) any { return connect.NewStruct(key).Set("id", id).Set("n", int32(0)) }
			deletion := func(id string) *connect.Record { return record(table, 0, keyOf(id), nil) }
			row := func(id string, v int32) *connect.Record {
				return record(table, 0, keyOf(id), connect.NewStruct(value).Set("v", v))
			}
			open := func(mode string) connect.Sink {
				return openSink(t, s, upserts("insert.mode", mode, "pk.mode", "record_key", "pk.fields", "", "delete.enabled", "true",
					"precision.loss", "warn"))
			}
			put(t, open("upsert"), row("X", 1), deletion("x")) // these are no change records
			key.Name = table + ".Key"
			put(t, open("upsert"), row("Ké", 1), row("ké", 2), row("L", 1), row("Mé    ", 1))
			put(t, open("update"), row("l", 3))
			put(t, open("upsert"), deletion("Ké"), deletion("L"), deletion("Mé    "))
			s.expect(t, "SELECT v FROM "+table+" ORDER BY v", "2 3")
			put(t, open("upsert"), deletion("ké"), deletion("l"))
			s.expect(t, "SELECT count(*) FROM "+table, "0")
		}
	}
}

// testDrops drops a column, and then the table, under a running sink.
func testDrops(t *testing.T, s system) {
	schema := structOf(connect.Field{Name: "id", Schema: of(connect.TypeInt32)},
		connect.Field{Name: "v", Schema: optional(of(connect.TypeInt32))})
	row := func(id int32) *connect.Record {
		return record("drops", 0, nil, connect.NewStruct(schema).Set("id", id).Set("v", id))
	}
	options := upserts("auto.create", "true", "auto.evolve", "true")
	sink := openSink(t, s, options)
	put(t, sink, row(1))
	s.run(t, "ALTER TABLE drops DROP COLUMN v")
	put(t, sink, row(2))
	s.expect(t, "SELECT id, COALESCE(v, 0) FROM drops ORDER BY id", "1|0 2|2")
	s.run(t, "DROP TABLE drops")
	for range 2 {
		if err := sink.Put(t.Context(), []*connect.Record{row(3)}); !strings.Contains(fmt.Sprint(err), "--repair") {
			t.Errorf("got %v", err)
		}
	}
	put(t, openSink(t, s, options), row(3))
	s.expect(t, "SELECT * FROM drops", "3|3")
}

func TestSQLiteKeepsNumbers(t *testing.T) {
	s := newSQLite(t)
	s.run(t, "CREATE TABLE t (ID int, n numeric)")
	long, _ := connect.ParseDecimal("0.12345678901234567890")
	sink := openSink(t, s, map[string]string{"precision.loss": "fail"})
	expectRejected(t, sink, 1, "field n: SQLite keeps only 15 digits", object("t", "id", int64(1), "n", 1.5), object("t", "id", int64(2), "n", long))
	expectRejected(t, sink, 0, "field n: the database cannot store NaN", object("t", "n", math.NaN()))
	s.expect(t, "SELECT * FROM t", "1|1.5")
}
