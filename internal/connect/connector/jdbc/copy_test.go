package jdbc_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// testDefaults checks that a row without a field equals a row that has the field's default as its value.
func testDefaults(t *testing.T, s system) {
	price, _ := connect.ParseDecimal("-1.50")
	narrow := structOf(connect.Field{Name: "id", Schema: of(connect.TypeInt32)})
	wide := &connect.Struct{Schema: structOf(narrow.Fields[0]), Values: []any{int32(2)}}
	equal := "a.id = 1 AND b.id = 2"
	add := func(schema *connect.Schema, value any) {
		name, own := fmt.Sprint("c", len(wide.Values)), *schema
		own.Default, own.Optional = value, false
		wide.Schema.Fields = append(wide.Schema.Fields, connect.Field{Name: name, Schema: &own})
		wide.Values = append(wide.Values, value)
		equal += fmt.Sprintf(" AND a.%s = b.%[1]s", name)
	}
	add(of(connect.TypeString), `it's \' ? $1 😀`)
	add(of(connect.TypeString), "")
	add(of(connect.TypeBytes), []byte{0, 255, '\''})
	add(of(connect.TypeBoolean), true)
	add(of(connect.TypeInt64), int64(-7))
	add(of(connect.TypeFloat64), 1e-30)
	add(connect.DecimalSchema(2), price)
	add(connect.TimestampSchema(), time.UnixMilli(1700000000123).UTC())
	short := connect.NewStruct(narrow).Set("id", int32(1))
	sink := openSink(t, s, upserts("auto.create", "true", "auto.evolve", "true"))
	for table, rows := range map[string][]*connect.Struct{"gained": {short, wide}, "shrunk": {wide, short}} {
		put(t, sink, record(table, 0, nil, rows[0]))
		put(t, sink, record(table, 1, nil, rows[1]))
		s.expect(t, fmt.Sprintf("SELECT count(*) FROM %s a, %[1]s b WHERE %s", table, equal), "1")
	}
}

// testDistinctKeys checks that a record changes only the row with its key.
func testDistinctKeys(t *testing.T, s system) {
	sink := openSink(t, s, upserts("auto.create", "true", "insert.mode", "UPSERT", "pk.mode", "RECORD_VALUE"))
	schema := structOf(connect.Field{Name: "id", Schema: of(connect.TypeString)})
	for _, key := range []string{"a", "a ", "A", "a"} {
		put(t, sink, record("spaced", 0, nil, connect.NewStruct(schema).Set("id", key)))
	}
	s.expect(t, "SELECT count(*) FROM spaced", "3")
	s.run(t, "CREATE TABLE mails (id int PRIMARY KEY, mail varchar(9) UNIQUE, name text)")
	row := func(id int64, name string) *connect.Record {
		return object("mails", "id", id, "mail", "e", "name", name)
	}
	want := "unique"
	if s.is("sqlite") {
		want = "UNIQUE"
	}
	expectRejected(t, sink, 2, want, row(5, "Ann"), row(5, "Eve"), row(6, "Fay"))
	s.expect(t, "SELECT * FROM mails", "5|e|Eve")
}

func truncationOf(table, topic string) *connect.Record {
	text := of(connect.TypeString)
	source := structOf(connect.Field{Name: "table", Schema: text})
	schema := structOf(connect.Field{Name: "after", Schema: structOf()}, connect.Field{Name: "op", Schema: text},
		connect.Field{Name: "source", Schema: source})
	schema.Name = topic + ".Envelope"
	return record(topic, 0, nil, connect.NewStruct(schema).Set("op", "t").Set("source", connect.NewStruct(source).Set("table", table)))
}

func testTruncation(t *testing.T, s system) {
	broker := gregortest.Start(t)
	h := host.Host{Client: func(...kgo.Opt) (*kgo.Client, error) { return kgo.NewClient(kgo.SeedBrokers(broker.Addr())) }}
	client, err := h.Client()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for topic, partitions := range map[string]int32{"emptied": 1, "spread": 2} {
		if _, err := kadm.NewClient(client).CreateTopic(t.Context(), partitions, 1, nil, topic); err != nil {
			t.Fatal(err)
		}
	}
	open := func(more ...string) connect.Sink {
		p, config := complete(t, s, "JdbcSinkConnector", upserts(append(more, "truncate.enabled", "true")...))
		sink, err := p.Sink(host.With(t.Context(), h), config)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { sink.Close() })
		return sink
	}
	truncation := truncationOf("emptied", "emptied")
	put(t, open("auto.create", "true"), truncation)
	s.run(t, "CREATE TABLE emptied (id int PRIMARY KEY)")
	records := []*connect.Record{object("emptied", "id", int64(1)), truncation, object("emptied", "id", int64(2))}
	for committed := range records { // a replay can start at any record
		put(t, open(), records[committed:]...)
		s.expect(t, "SELECT * FROM emptied", "2")
	}
	expectRejected(t, openSink(t, s, upserts()), 0, "set truncate.enabled=true", truncation)
	expectRejected(t, open("insert.mode", "update"), 0, "set insert.mode=upsert", truncation)
	expectRejected(t, open("table.name.format", "emptied", "topics", "emptied,spread"), 0, "other topics", truncation)
	expectRejected(t, open("table.name.format", "emptied", "topics", "spread"), 0, "2 partitions", truncationOf("spread", "spread"))
	expectRejected(t, open(), 0, "other tables", truncationOf("shard1", "emptied"))
	s.expect(t, "SELECT * FROM emptied", "2")
}

func TestChangeRecordsNeedSchemas(t *testing.T) {
	s := newSQLite(t)
	s.run(t, "CREATE TABLE t (id int)")
	event := object("t", "before", nil, "after", map[string]any{"id": int64(1)}, "op", "c")
	err := openSink(t, s, nil).Put(t.Context(), []*connect.Record{event})
	if err == nil || !strings.Contains(err.Error(), "a converter with schemas") {
		t.Errorf("got %v", err)
	}
}
