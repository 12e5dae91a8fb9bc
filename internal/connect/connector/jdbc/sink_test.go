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
	moved := row(4, 1, unsent)
	moved.Headers = []connect.Header{{Name: "__debezium.oldkey"}}
	expectRejected(t, sink, 0, "field doc: the source did not send", moved, row(1, 4, unsent))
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

func TestSQLiteKeepsNumbers(t *testing.T) {
	s := newSQLite(t)
	s.run(t, "CREATE TABLE t (ID int, n numeric)")
	long, _ := connect.ParseDecimal("0.12345678901234567890")
	sink := openSink(t, s, map[string]string{"precision.loss": "fail"})
	expectRejected(t, sink, 1, "field n: SQLite keeps only 15 digits", object("t", "id", int64(1), "n", 1.5), object("t", "id", int64(2), "n", long))
	expectRejected(t, sink, 0, "field n: the database cannot store NaN", object("t", "n", math.NaN()))
	s.expect(t, "SELECT * FROM t", "1|1.5")
}
