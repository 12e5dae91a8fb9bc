package jdbc_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// pairing is a value for a column of some type.
type pairing struct {
	column  string
	schema  *connect.Schema
	value   any
	outcome string // "kept"; "lost" if the sink foresees that; or "changed" if only a verification finds out
}

func decimalFor(column, text, outcome string) pairing {
	d, _ := connect.ParseDecimal(text)
	return pairing{column, connect.DecimalSchema(d.Scale), d, outcome}
}

func textFor(column, text, outcome string) pairing {
	return pairing{column, of(connect.TypeString), text, outcome}
}

// commonPairings are right for all databases.
var commonPairings = []pairing{
	decimalFor("double precision", "12345678901234567890.0123456789", "lost"),
	decimalFor("double precision", "1234567.890", "kept"),
	{"double precision", of(connect.TypeInt64), int64(9007199254740993), "lost"},
	{"double precision", of(connect.TypeInt64), int64(1 << 62), "kept"},
	textFor("int", "007", "lost"),
	textFor("int", "+49", "lost"),
	textFor("int", "-70", "kept"),
	textFor("decimal(10,2)", "1.500", "kept"),
}

func TestSQLiteLosses(t *testing.T) { testLosses(t, newSQLite(t)) }

// testLosses checks that precision.loss and a verification notice when a column does not keep a value, and only then.
func testLosses(t *testing.T, s system, own ...pairing) {
	lenient, strict := openSink(t, s, upserts()), openSink(t, s, upserts("precision.loss", "fail"))
	verifying := openSink(t, s, upserts()).(debezium.Target)
	for i, p := range slices.Concat(commonPairings, own) {
		table := fmt.Sprint("loss", i)
		s.run(t, fmt.Sprintf("CREATE TABLE %s (id int PRIMARY KEY, v %s)", table, p.column))
		schema := structOf(connect.Field{Name: "id", Schema: of(connect.TypeInt32)}, connect.Field{Name: "v", Schema: p.schema})
		records := []*connect.Record{record(table, 0, nil, &connect.Struct{Schema: schema, Values: []any{int32(1), p.value}})}
		if err := strict.Put(t.Context(), records); (err != nil) != (p.outcome == "lost") {
			t.Errorf("%v is %s in %s, but with precision.loss=fail, the result is %v", p.value, p.outcome, p.column, err)
		}
		put(t, lenient, records...)
		compared, err := verifying.OpenTable(t.Context(), records[0])
		if err != nil {
			t.Fatal(err)
		}
		want, err := compared.Render(t.Context(), records)
		if err != nil {
			t.Fatal(err)
		}
		isEqual := false
		err = compared.Scan(t.Context(), func(found debezium.StoredRow) error {
			isEqual = slices.Equal(found.Values, want[0].Values)
			return nil
		})
		if compared.Close(); err != nil || isEqual != (p.outcome == "kept") {
			t.Errorf("%v is %s in %s, but a verification finds it equal: %t, %v", p.value, p.outcome, p.column, isEqual, err)
		}
	}
}

// TestLossInKeyIsError writes both passes of an hour that occurs twice to a column without a time zone.
func TestLossInKeyIsError(t *testing.T) {
	s := newSQLite(t)
	s.run(t, "CREATE TABLE hours (id timestamp PRIMARY KEY, v timestamp); CREATE TABLE codes (id int)")
	first := time.Date(2024, 11, 3, 5, 30, 0, 0, time.UTC)
	second := first.Add(time.Hour)
	sink := openSink(t, s, upserts("db.timezone", "America/New_York"))
	const want = "rows with different keys could become one"
	expectRejected(t, sink, 1, want, object("hours", "id", first, "v", second), object("hours", "id", second, "v", nil))
	s.expect(t, "SELECT count(v) FROM hours", "1")
	expectRejected(t, openSink(t, s, upserts("insert.mode", "update")), 0, want, object("codes", "id", "007"))
}

func TestDeletionsFromSeveralTopicsAreReported(t *testing.T) {
	s := newSQLite(t)
	s.run(t, "CREATE TABLE a (id int PRIMARY KEY)")
	for name, test := range map[string]struct {
		format, deletes string
		routes          map[string]string
		origins         []string
		warns           bool
	}{
		"one name":         {"a", "true", map[string]string{"a": "a", "b": "b"}, []string{"a"}, true},
		"routed by name":   {"${topic}", "true", map[string]string{"a": "a", "b": "a"}, []string{"a"}, true},
		"routed by value":  {"${topic}", "true", nil, []string{"a", "b"}, true},
		"separate tables":  {"${topic}", "true", map[string]string{"a": "a", "b": "b"}, []string{"a", "a"}, false},
		"without deletion": {"a", "false", map[string]string{"a": "a", "b": "b"}, []string{"a"}, false},
	} {
		var warning string
		h := host.Host{OnWarning: func(text string) { warning = text }, Routes: func() map[string]string { return test.routes }}
		options := upserts("pk.mode", "record_key", "table.name.format", test.format, "delete.enabled", test.deletes)
		plugin, config := complete(t, s, "JdbcSinkConnector", options)
		sink, err := plugin.Sink(host.With(t.Context(), h), config)
		if err != nil {
			t.Fatal(err)
		}
		for _, origin := range test.origins {
			r := object("a", "id", int64(1))
			r.Key, r.Origin = int64(1), origin
			put(t, sink, r)
		}
		if sink.Close(); strings.Contains(warning, "publish.via.partition.root") != test.warns {
			t.Errorf("%s: got the warning %q", name, warning)
		}
	}
}
