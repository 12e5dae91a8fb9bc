package pipeline

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

const typedSink = host.TypesOptionName + "=key,value"

// newPipeline has a node's defaults, and settings of the form NAME=VALUE.
func newPipeline(t testing.TB, settings ...string) *Pipeline {
	t.Helper()
	config := connect.Config{
		"key.converter": "Json", "key.converter.schemas.enable": "false",
		"value.converter": "Json", "value.converter.schemas.enable": "false", "header.converter": "SimpleHeader",
	}
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		config[name] = value
	}
	p, err := New(config, convert.Registry{})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// lifeOfRow returns the events of PostgreSQL for an insert, an update, a deletion with its tombstone, and a truncation.
func lifeOfRow(t testing.TB, last connect.Field, lastValue any) (all []connect.SourceRecord) {
	t.Helper()
	text, number := connect.TypeString, connect.TypeInt64
	changes := debezium.NewChanges(connect.Config{"topic.prefix": "shop", "tombstones.on.delete": "true"}, "postgresql",
		debezium.Field("schema", text), debezium.Field("table", text), debezium.Optional("txId", number), debezium.Optional("lsn", number),
		debezium.Optional("xmin", number), debezium.Optional("origin", text), debezium.Optional("origin_lsn", number))
	variable := *debezium.VariableScaleSchema
	variable.Optional = true
	table, err := changes.NewTable("public", "orders", []connect.Field{
		debezium.Field("id", number), debezium.Optional("customer", text), {Name: "price", Schema: debezium.DecimalSchema(10, 2)},
		{Name: "day", Schema: debezium.Named(connect.TypeInt32, "time.Date")}, {Name: "weight", Schema: &variable}, last,
	}, []string{"id"})
	if err != nil {
		t.Fatal(err)
	}
	price, _ := connect.ParseDecimal("19.95")
	row := &connect.Struct{Schema: table.Row, Values: []any{int64(1), "ann", price, int32(20574), nil, lastValue}}
	origin := changes.Origin(time.Now(), "false", "shop").Set("schema", "public").Set("table", "orders")
	return slices.Concat(
		changes.Records(table, "c", nil, row, nil, origin), changes.Records(table, "u", row, row, table.Key(row), origin),
		changes.Records(table, "d", row, nil, table.Key(row), origin), changes.Records(table, "t", nil, nil, nil, origin))
}

func pass(t *testing.T, source, sink *Pipeline, r *connect.Record) (*kgo.Record, *connect.Record) {
	t.Helper()
	written, err := source.ToKafka(r)
	if err != nil {
		t.Fatal(err)
	}
	read, err := sink.FromKafka(written)
	if err != nil {
		t.Fatal(err)
	}
	return written, read
}

// describe has a value with its Go types, and what sinks need of its schema.
func describe(s *connect.Schema, value any) string {
	if s == nil {
		return fmt.Sprintf("%T %[1]v", value)
	}
	parameters := maps.Clone(s.Parameters)
	delete(parameters, "allowed")
	text := fmt.Sprint(s.Type, s.Optional, s.Name, parameters)
	if s.Type != connect.TypeStruct {
		return text + describe(nil, value)
	}
	for i, f := range s.Fields {
		var field any
		if fields, isStruct := value.(*connect.Struct); isStruct {
			field = fields.Values[i]
		}
		text += " " + f.Name + "(" + describe(f.Schema, field) + ")"
	}
	return text
}

func TestSinkGetsSchemasOfPlainJSON(t *testing.T) {
	source, sink := newPipeline(t), newPipeline(t, typedSink)
	for _, r := range slices.Concat(
		lifeOfRow(t, debezium.Optional("note", connect.TypeString), nil),
		lifeOfRow(t, debezium.Optional("renamed", connect.TypeString), nil),
		lifeOfRow(t, debezium.Optional("renamed", connect.TypeBytes), []byte("retyped")),
	) {
		_, read := pass(t, source, sink, &r.Record)
		got := describe(read.KeySchema, read.Key) + describe(read.ValueSchema, read.Value)
		if want := describe(r.KeySchema, r.Key) + describe(r.ValueSchema, r.Value); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
		if _, again := pass(t, source, sink, &r.Record); again.KeySchema != read.KeySchema || again.ValueSchema != read.ValueSchema {
			t.Error("equal records do not share their schemas")
		}
	}
}

func TestOtherSinksDoNotNoticeTypes(t *testing.T) {
	r := &lifeOfRow(t, debezium.Field("n", connect.TypeInt32), int32(1))[0].Record
	for _, sink := range []*Pipeline{newPipeline(t), newPipeline(t, host.TypesOptionName+"=none")} {
		_, read := pass(t, newPipeline(t), sink, r)
		if read.KeySchema != nil || read.ValueSchema != nil || len(read.Headers) != len(r.Headers) {
			t.Errorf("got %+v", read)
		}
	}
	_, read := pass(t, newPipeline(t), newPipeline(t, host.TypesOptionName+"=value"), r)
	if read.KeySchema != nil || read.ValueSchema == nil {
		t.Errorf("got %+v", read)
	}
}

func TestOnlyDroppedSchemasGetAHeader(t *testing.T) {
	event := &lifeOfRow(t, debezium.Field("n", connect.TypeInt32), int32(1))[0].Record
	bytes := &connect.Schema{Type: connect.TypeBytes}
	for _, c := range []struct {
		record   *connect.Record
		settings []string
	}{
		{event, []string{"key.converter.schemas.enable=true", "value.converter.schemas.enable=true"}},
		{&connect.Record{Value: map[string]any{"a": "b"}}, nil},
		{&connect.Record{ValueSchema: &connect.Schema{Type: connect.TypeString}, Value: "line"}, nil},
		{&connect.Record{ValueSchema: bytes, Value: []byte("{}")}, []string{"key.converter=ByteArray", "value.converter=ByteArray"}},
	} {
		if written, err := newPipeline(t, c.settings...).ToKafka(c.record); err != nil || len(written.Headers) != len(c.record.Headers) {
			t.Errorf("%v: got %+v, %v", c.settings, written, err)
		}
	}
}

func TestTypesAreSmall(t *testing.T) {
	written, _ := pass(t, newPipeline(t), newPipeline(t), &lifeOfRow(t, debezium.Field("n", connect.TypeInt32), int32(1))[0].Record)
	others, types := len(written.Key)+len(written.Value), 0
	for _, h := range written.Headers {
		if h.Key == record.TypesHeader {
			types = len(h.Key) + len(h.Value)
			t.Logf("%s", h.Value)
		} else {
			others += len(h.Key) + len(h.Value)
		}
	}
	t.Logf("the types add %d bytes to %d", types, others)
	if types == 0 || types > others/8 {
		t.Fail()
	}
}

func BenchmarkTypes(b *testing.B) {
	r := &lifeOfRow(b, debezium.Field("n", connect.TypeInt32), int32(1))[0].Record
	source := newPipeline(b)
	written, err := source.ToKafka(r)
	if err != nil {
		b.Fatal(err)
	}
	plain, typed := newPipeline(b), newPipeline(b, typedSink)
	for name, step := range map[string]func(){
		"whole write": func() { _, _ = source.ToKafka(r) },
		"header":      func() { source.addTypes(r, &kgo.Record{Key: written.Key, Value: written.Value}) },
		"plain read":  func() { _, _ = plain.FromKafka(written) },
		"typed read":  func() { _, _ = typed.FromKafka(written) },
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				step()
			}
		})
	}
}
