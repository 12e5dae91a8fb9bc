package jdbc_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// testWithoutOptions runs the tests of sinks that have only connection settings.
func testWithoutOptions(t *testing.T, s system) {
	for name, test := range map[string]func(*testing.T, system){
		"copy": testPlainCopy, "view": testPlainView, "history": testHistoryTable, "keyless": testKeylessChanges, "null": testNullStays,
		"rounding": testNoRounding, "retyped": testRetyped, "collation": testMergedKeys, "placeholder": testPlaceholderWithoutRow,
		"namesakes": testNamesakes, "former": testFormerDefaults,
	} {
		t.Run(name, func(t *testing.T) { test(t, s) })
	}
}

// text is a string field for event.
type text string

// event returns a change event of the table public.NAME. The fields are as for changed, and the first one is the key.
func event(table, op string, fields ...any) *connect.Record {
	row := &connect.Struct{Schema: optional(structOf())}
	for i := 0; i < len(fields); i += 2 {
		name, value := fields[i].(string), fields[i+1]
		var schema *connect.Schema
		switch v := value.(type) {
		case text:
			value, schema = string(v), of(connect.TypeString)
		case pairing:
			value, schema = v.value, v.schema
		default:
			plain := changed(table, name, value).Value.(*connect.Struct)
			value, schema = plain.Values[0], plain.Schema.Fields[0].Schema
		}
		row.Schema.Fields, row.Values = append(row.Schema.Fields, connect.Field{Name: name, Schema: schema}), append(row.Values, value)
	}
	topic := "shop.public." + table
	source := structOf(debezium.Field("schema", connect.TypeString), debezium.Field("table", connect.TypeString))
	envelope := structOf(connect.Field{Name: "after", Schema: row.Schema}, debezium.Field("op", connect.TypeString),
		connect.Field{Name: "source", Schema: source})
	envelope.Name = topic + ".Envelope"
	value := connect.NewStruct(envelope).Set("op", op).Set("source", &connect.Struct{Schema: source, Values: []any{"public", table}})
	if op != "d" {
		value.Set("after", row)
	}
	r := record(topic, 0, nil, value)
	r.Origin, r.KeySchema = topic, structOf(row.Schema.Fields[0])
	r.KeySchema.Name = topic + ".Key"
	r.Key = &connect.Struct{Schema: r.KeySchema, Values: row.Values[:1]}
	return r
}

func tombstone(table string, key ...any) *connect.Record {
	r := event(table, "d", key...)
	r.ValueSchema, r.Value = nil, nil
	return r
}

func openSinkOn(t *testing.T, h host.Host, s system, options map[string]string) connect.Sink {
	t.Helper()
	plugin, config := complete(t, s, "JdbcSinkConnector", options)
	sink, err := plugin.Sink(host.With(t.Context(), h), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { sink.Close() })
	return sink
}

func expectFailure(t *testing.T, sink connect.Sink, want string, records ...*connect.Record) string {
	t.Helper()
	err := sink.Put(t.Context(), records)
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("got %v, want an error with %q", err, want)
	}
	return err.Error()
}

// statementIn returns the statement that an error tells the user to run.
func statementIn(t *testing.T, message string) string {
	t.Helper()
	_, remedy, found := strings.Cut(message, "; run ")
	if !found {
		t.Fatalf("no statement in %s", message)
	}
	statement, _, _ := strings.Cut(remedy, ", and restart")
	return statement
}

func testPlainCopy(t *testing.T, s system) {
	const table = "copied"
	put(t, openSink(t, s, nil), tombstone(table, "id", 9), event(table, "r", "id", 1, "n", 1), event(table, "c", "id", 2, "n", 2),
		event(table, "c", "id", 3, "n", 3), event(table, "u", "id", 1, "n", 5), event(table, "d", "id", 2), tombstone(table, "id", 2))
	s.expect(t, "SELECT * FROM copied ORDER BY id", "1|5 3|3")

	// After compaction, a restarted task can begin with a tombstone. Then the source renames a column.
	put(t, openSink(t, s, nil), tombstone(table, "id", 3), event(table, "u", "id", 1, "m", 5), event(table, "c", "id", 0, "m", 6))
	s.expect(t, "SELECT id, m FROM copied ORDER BY id", "0|6 1|5")
}

func testPlainView(t *testing.T, s system) {
	keys := structOf(debezium.Optional("country", connect.TypeString))
	keys.Name = wire.QueryKeyType
	values := structOf(debezium.Optional("n", connect.TypeInt64))
	result := func(country, n any) *connect.Record {
		r := record("reports.revenue", 0, &connect.Struct{Schema: keys, Values: []any{country}}, nil)
		r.KeySchema = keys
		if n != nil {
			r.ValueSchema, r.Value = values, &connect.Struct{Schema: values, Values: []any{n}}
		}
		return r
	}
	put(t, openSink(t, s, nil), result("no", int64(1)), result("it", int64(2)), result(nil, int64(3)),
		result("no", int64(4)), result("it", nil))
	s.expect(t, "SELECT COALESCE(country, '-'), n FROM revenue ORDER BY n", "-|3 no|4")
}

func testHistoryTable(t *testing.T, s system) {
	s.run(t, "CREATE TABLE past (id int, n int, UNIQUE (id, n))")
	sink := openSink(t, s, nil)
	put(t, sink, event("past", "c", "id", 1, "n", 1), event("past", "u", "id", 1, "n", 2))
	s.expect(t, "SELECT * FROM past ORDER BY n", "1|1 1|2")
	expectRejected(t, sink, 0, "no primary key or unique index on (id)", event("past", "d", "id", 1))

	s.run(t, "CREATE TABLE indexed (n int, id int UNIQUE)")
	put(t, sink, event("indexed", "c", "id", 1, "n", 1), event("indexed", "u", "id", 1, "n", 2))
	s.expect(t, "SELECT id, n FROM indexed", "1|2")

	asked := openSink(t, s, map[string]string{"insert.mode": "insert"})
	put(t, asked, event("asked", "c", "id", 1, "n", 1), event("asked", "u", "id", 1, "n", 2))
	s.expect(t, "SELECT * FROM asked ORDER BY n", "1|1 1|2")
}

// testKeylessChanges checks that an update does not add a second row to the copy of a table without a key.
func testKeylessChanges(t *testing.T, s system) {
	keyless := func(op string, n int) *connect.Record {
		r := event("keyless", op, "n", n)
		r.KeySchema, r.Key = nil, nil
		return r
	}
	expectRejected(t, openSink(t, s, nil), 2, "message.key.columns", keyless("r", 1), keyless("c", 1), keyless("u", 2))
	put(t, openSink(t, s, map[string]string{"insert.mode": "insert"}), keyless("u", 2))
	s.expect(t, "SELECT * FROM keyless ORDER BY n", "1 1 2")
}

func testNullStays(t *testing.T, s system) {
	null := pairing{schema: &connect.Schema{Type: connect.TypeInt32, Optional: true, Default: int32(7)}}
	put(t, openSink(t, s, nil), event("opted", "c", "id", 1, "n", null))
	s.expect(t, "SELECT id FROM opted WHERE n IS NULL", "1")

	s.run(t, "CREATE TABLE demanding (id int PRIMARY KEY, n int NOT NULL)")
	r := event("demanding", "c", "id", 1, "n", null)
	expectRejected(t, openSink(t, s, map[string]string{"auto.evolve": "false"}), 0, "let it be null", r)
	put(t, openSink(t, s, map[string]string{"auto.evolve": "false", "precision.loss": "warn"}), r)
	s.expect(t, "SELECT * FROM demanding", "1|7")
}

func testNoRounding(t *testing.T, s system) {
	if s.is("sqlite") {
		s.run(t, "CREATE TABLE prices (id int PRIMARY KEY, price numeric)")
		expectFailure(t, openSink(t, s, nil), "precision.loss=allow", event("prices", "c", "id", 1, "price", "0.12345678901234567890"))
		return
	}
	s.run(t, "CREATE TABLE prices (id int PRIMARY KEY, price decimal(10,2))")
	records := []*connect.Record{event("prices", "c", "id", 1, "price", "0.250"), event("prices", "c", "id", 2, "price", "0.004")}
	message := expectFailure(t, openSink(t, s, nil), "keeps only 2 digits", records...)
	s.expect(t, "SELECT id FROM prices", "1")
	s.run(t, statementIn(t, message))
	put(t, openSink(t, s, nil), records...)
	s.expect(t, "SELECT id FROM prices WHERE price = 0.004", "2")
}

// testRetyped changes the type of a column in the source. The copy must hold both values, also if the first one arrives again.
func testRetyped(t *testing.T, s system) {
	day := pairing{schema: connect.DateSchema(), value: time.Date(2026, 2, 3, 0, 0, 0, 0, time.UTC)}
	moment := pairing{schema: connect.TimestampSchema(), value: time.Date(2026, 2, 3, 4, 5, 6, 0, time.UTC)}
	yes := pairing{schema: of(connect.TypeBoolean), value: true}
	for i, test := range []struct {
		before, after any
		holds         string
		needsAlter    bool
	}{
		{1, text("abc"), "v = 'abc'", false},
		{1, text("007"), "v = '007' AND length(v) = 3", true},
		{"1.5", text("n/a"), "v = 'n/a'", false},
		{yes, text("perhaps"), "v = 'perhaps'", false},
		{day, text("soon"), "v = 'soon'", false},
		{day, moment, "v = '2026-02-03 04:05:06'", true},
		{int64(1), 0.5, "v = 0.5", false},
		{0.5, "12345678901234567890.123", "v - 12345678901234567890 = 0.123", true},
		{text("a"), 5, "v = '5'", false},
	} {
		table := fmt.Sprint("retyped", i)
		first, second := event(table, "c", "id", 1, "v", test.before), event(table, "c", "id", 2, "v", test.after)
		sink := openSink(t, s, nil)
		if test.needsAlter && s.is("sqlite") {
			expectRejected(t, sink, 1, "give it a type that holds them", first, second)
			continue
		}
		put(t, sink, first, second, first)
		s.expect(t, "SELECT id FROM "+table+" WHERE "+test.holds, "2")
	}
}

// testMergedKeys sends two keys that the copy's column takes for one.
func testMergedKeys(t *testing.T, s system) {
	dataType := "varchar(9) COLLATE utf8mb4_general_ci"
	if s.is("sqlite") {
		dataType = "text COLLATE NOCASE"
	} else if s.is("postgresql") {
		s.run(t, "CREATE EXTENSION IF NOT EXISTS citext")
		dataType = "citext"
	}
	s.run(t, "CREATE TABLE folded (id "+dataType+" PRIMARY KEY, n int)")
	row := func(id text, n int) *connect.Record { return event("folded", "c", "id", id, "n", n) }
	sink := openSink(t, s, nil)
	put(t, sink, row("a", 1), row("b", 1), row("a", 2), row("a", 2))
	renamed := row("B", 3)
	renamed.Headers = []connect.Header{{Name: "__debezium.oldkey"}}
	put(t, sink, renamed, event("folded", "d", "id", text("b")))
	expectRejected(t, sink, 1, "would become one", row("c", 4), row("C", 5))
	message := expectFailure(t, sink, "would become one", row("A", 6))
	s.expect(t, "SELECT * FROM folded ORDER BY n", "a|2 B|3 c|4")
	if !s.is("sqlite") {
		s.run(t, statementIn(t, message))
		put(t, openSink(t, s, nil), row("A", 6))
		s.expect(t, "SELECT * FROM folded ORDER BY n", "a|2 B|3 c|4 A|6")
	}
}

// testPlaceholderWithoutRow sends the records of rows that were gone when the source looked for their large values.
func testPlaceholderWithoutRow(t *testing.T, s system) {
	const unsent = text(debezium.DefaultPlaceholder)
	h := host.Host{OnSkip: func(_ string, reason error) { t.Errorf("reported as skipped: %v", reason) }}
	moved := event("toasted", "c", "id", 3, "n", 3, "doc", unsent)
	moved.Headers = []connect.Header{{Name: "__debezium.oldkey"}}
	put(t, openSinkOn(t, h, s, nil), event("toasted", "u", "id", 2, "n", 2, "doc", unsent),
		event("toasted", "c", "id", 1, "n", 1, "doc", text("long")), event("toasted", "u", "id", 1, "n", 2, "doc", unsent),
		moved, event("toasted", "d", "id", 2), event("toasted", "d", "id", 3))
	s.expect(t, "SELECT * FROM toasted", "1|2|long")
}

// testNamesakes reads two tables that have the same name in different schemas.
func testNamesakes(t *testing.T, s system) {
	routes := map[string]string{"shop.public.twin": "shop.public.twin", "shop.other.twin": "shop.other.twin"}
	h := host.Host{Routes: func() map[string]string { return routes }}
	r := event("twin", "c", "id", 1)
	expectFailure(t, openSinkOn(t, h, s, nil), "shop.other.twin and shop.public.twin", r)

	merged := openSinkOn(t, h, s, map[string]string{"table.name.format": "twin"})
	expectRejected(t, merged, 1, "set delete.enabled=true", r, event("twin", "d", "id", 1))
	s.expect(t, "SELECT * FROM twin", "1")
}

// testFormerDefaults checks that a sink with the options of connect.Option.Former treats change events as 0.9 did.
func testFormerDefaults(t *testing.T, s system) {
	plugin, _ := complete(t, s, "JdbcSinkConnector", nil)
	former := map[string]string{}
	for _, o := range plugin.Options {
		if o.Former != "" {
			former[o.Name] = o.Former
		}
	}
	stored := func(r *connect.Record) *connect.Record {
		r.Topic, r.Origin = "former", "former"
		return r
	}
	sink := openSink(t, s, former)
	expectFailure(t, sink, "RegexRouter", event("former", "c", "id", 1))
	expectFailure(t, sink, "set auto.create=true", stored(event("former", "c", "id", 1)))
	s.run(t, "CREATE TABLE former (id int PRIMARY KEY, n int)")
	put(t, sink, stored(event("former", "c", "id", 1, "n", text("007"))))
	expectRejected(t, sink, 0, "former", stored(event("former", "u", "id", 1, "n", 2)))
	expectRejected(t, sink, 0, "set delete.enabled=true", stored(event("former", "d", "id", 1)))
	expectFailure(t, sink, "set auto.evolve=true", stored(event("former", "c", "id", 2, "more", nil)))
	s.expect(t, "SELECT * FROM former", "1|7")
}
