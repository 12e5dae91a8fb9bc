package jdbc_test

import (
	"fmt"
	"regexp"
	"slices"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// typedValue is a value of a source's column.
type typedValue struct {
	schema *connect.Schema
	value  any
	text   string // as PostgreSQL prints it
}

var (
	anInteger  = typedValue{of(connect.TypeInt32), int32(90), "90"}
	anInterval = typedValue{debezium.Named(connect.TypeInt64, "time.MicroDuration"), int64(90e6), "00:01:30"}
	aDocument  = typedValue{debezium.Named(connect.TypeString, "data.Json"), `{"a": 2}`, `{"a": 2}`}
	aTimestamp = typedValue{debezium.Named(connect.TypeInt64, "time.MicroTimestamp"), int64(1704164645e6), "2024-01-02 03:04:05"}
	anInstant  = typedValue{debezium.Named(connect.TypeString, "time.ZonedTimestamp"), "2024-01-02T03:04:05Z", "2024-01-02 03:04:05+00"}
	aDate      = typedValue{debezium.Named(connect.TypeInt32, "time.Date"), int32(19724), "2024-01-02"}
	aTime      = typedValue{debezium.Named(connect.TypeInt64, "time.MicroTime"), int64(3600e6), "01:00:00"}
	aBoolean   = typedValue{of(connect.TypeBoolean), true, "true"}
	someBytes  = typedValue{of(connect.TypeBytes), []byte("abc"), `\x616263`}
	someBits   = typedValue{
		&connect.Schema{Type: connect.TypeBytes, Name: "io.debezium.data.Bits", Parameters: map[string]string{"length": "3"}}, []byte{5}, "101",
	}
	aUUID = typedValue{
		debezium.Named(connect.TypeString, "data.Uuid"), "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11",
	}
)

func aText(text string) typedValue { return typedValue{of(connect.TypeString), text, text} }

func listOf(item typedValue) typedValue {
	return typedValue{&connect.Schema{Type: connect.TypeArray, Items: item.schema}, []any{item.value}, "{" + item.text + "}"}
}

// in returns a flattened change record with the value in its field v.
func (v typedValue) in(table string, id int32) *connect.Record {
	key := connect.Field{Name: "id", Schema: of(connect.TypeInt32)}
	schema := structOf(key, connect.Field{Name: "v", Schema: v.schema})
	r := record(table, 0, nil, &connect.Struct{Schema: schema, Values: []any{id, v.value}})
	r.KeySchema = &connect.Schema{Type: connect.TypeStruct, Name: table + ".Key", Fields: []connect.Field{key}}
	r.Key = &connect.Struct{Schema: r.KeySchema, Values: []any{id}}
	return r
}

// restartedSink starts a new task for each batch.
type restartedSink struct {
	system
	options map[string]string
	notes   *memoryNotes
}

func newRestartedSink(s system, options map[string]string) restartedSink {
	return restartedSink{s, options, &memoryNotes{notes: map[connect.Partition]string{}}}
}

func (s restartedSink) put(t *testing.T, records ...*connect.Record) error {
	s.notes.batch = records
	sink := openSinkOn(t, host.Host{Notes: s.notes}, s.system, s.options)
	defer sink.Close()
	return sink.Put(t.Context(), records)
}

func (s restartedSink) mustPut(t *testing.T, records ...*connect.Record) {
	t.Helper()
	if err := s.put(t, records...); err != nil {
		t.Fatal(err)
	}
}

// expectVerified checks that a verification finds exactly the records in their table.
func expectVerified(t *testing.T, s system, records ...*connect.Record) {
	t.Helper()
	sink := openSink(t, s, nil)
	defer sink.Close()
	compared, err := sink.(debezium.Target).OpenTable(t.Context(), records[0])
	if err != nil {
		t.Fatal(err)
	}
	defer compared.Close()
	want, err := compared.Render(t.Context(), records)
	if err != nil {
		t.Fatal(err)
	}
	err = compared.Scan(t.Context(), func(found debezium.StoredRow) error {
		if !slices.ContainsFunc(want, func(w debezium.StoredRow) bool { return slices.Equal(w.Values, found.Values) }) {
			t.Errorf("a verification finds %v, and wants one of %v", found, want)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// testRetypedColumns restarts the task between the two types, and replays the older record, as after a crash.
func testRetypedColumns(t *testing.T, s system) {
	pairs := [][2]typedValue{
		{anInteger, aText("1e2")}, {aDate, aText("2024-1-2")}, {aTime, aText("1:00")}, {aTimestamp, aText("2024-01-02T03:04")},
		{aTime, anInteger}, {aDate, anInteger}, {anInteger, aDate}, {anInteger, aTime}, {aTimestamp, aTime}, {aUUID, aText("a ")},
	}
	if s.is("postgresql") {
		pairs = append(pairs, [][2]typedValue{
			{anInteger, anInterval}, {anInterval, anInteger}, {aText("x"), anInterval}, {aTime, anInterval}, {anInterval, aTime},
			{aDocument, aText(`{"b":1,   "a":2}`)}, {someBytes, aText("abc")}, {anInterval, aText("90s")}, {aBoolean, aText("yes")},
			{aUUID, aText("A0EEBC999C0B4EF8BB6D6BB9BD380A11")}, {aTimestamp, anInstant}, {aDate, anInstant}, {aText("x"), anInstant},
			{anInteger, aBoolean}, {aBoolean, anInteger}, {anInteger, someBits}, {someBits, anInteger}, {anInteger, someBytes},
			{listOf(anInteger), listOf(aText("01"))}, {listOf(anInteger), listOf(anInterval)}, {anInteger, aDocument},
		}...)
	}
	for i, pair := range pairs {
		from, to, table := pair[0], pair[1], fmt.Sprint("retyped", i)
		t.Run(from.text+" to "+to.text, func(t *testing.T) {
			sink := newRestartedSink(s, nil)
			sink.mustPut(t, from.in(table, 1))
			sink.mustPut(t, to.in(table, 2))
			sink.mustPut(t, from.in(table, 1), to.in(table, 2), to.in(table, 1))
			query := "SELECT v FROM " + table
			if s.is("postgresql") {
				query = "SELECT v::text FROM " + table
			}
			s.expect(t, query, to.text+" "+to.text)
			expectVerified(t, s, to.in(table, 1), to.in(table, 2))
		})
	}
}

func testRetypedTimestamps(t *testing.T, s system) {
	sink := newRestartedSink(s, map[string]string{"db.timezone": "Asia/Tokyo"})
	sink.mustPut(t, aTimestamp.in("zoned", 1), anInstant.in("zoned", 2))
	s.expect(t, "SELECT pg_typeof(v), v = '2024-01-02 03:04:05Z' FROM zoned GROUP BY v", "timestamp with time zone|t")
}

// testChosenTypes has tables whose types have always differed from the source's.
func testChosenTypes(t *testing.T, s system) {
	for i, c := range []struct {
		column string
		value  typedValue
		want   string
	}{
		{"bigint", anInterval, "90000000"}, {"jsonb", aText(`{"b":1,"a":2}`), `{"a": 2, "b": 1}`}, {"timestamp", anInstant, aTimestamp.text},
	} {
		table := fmt.Sprint("chosen", i)
		s.run(t, fmt.Sprintf("CREATE TABLE %s (id int PRIMARY KEY, v %s)", table, c.column))
		sink := newRestartedSink(s, nil)
		sink.mustPut(t, c.value.in(table, 1))
		sink.mustPut(t, c.value.in(table, 2))
		s.expect(t, "SELECT DISTINCT v FROM "+table, c.want)
	}
}

var printedAlteration = regexp.MustCompile(`ALTER TABLE [^,]*`)

// testRetypeRemedy has a sink that may not alter its table.
func testRetypeRemedy(t *testing.T, s system) {
	sink := newRestartedSink(s, map[string]string{"auto.evolve": "false"})
	batch := []*connect.Record{anInteger.in("frozen", 1), anInterval.in("frozen", 1)}
	rejected, _ := sink.put(t, batch...).(connect.Rejected)
	if len(rejected) != 1 {
		t.Fatalf("got %v, want the interval rejected", rejected)
	}
	s.run(t, printedAlteration.FindString(rejected[1].Error()))
	sink.mustPut(t, batch...)
	s.expect(t, "SELECT v FROM frozen", anInterval.text)
}

func TestSQLiteStopsAtTextThatARetypedColumnWouldChange(t *testing.T) {
	s := newSQLite(t)
	sink := newRestartedSink(s, nil)
	sink.mustPut(t, anInteger.in("t", 1), aText("7").in("t", 2), aText("seven").in("t", 3))
	if err := sink.put(t, aText("1.0").in("t", 4)); err == nil {
		t.Error("the sink has written 1.0 to an INTEGER column")
	}
	s.expect(t, "SELECT v FROM t", "90 7 seven")
}
