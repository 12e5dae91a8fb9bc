package sql

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// register returns a function that encodes JSON with a new schema.
func (n *node) register(format schema.Format, text string) func(json string) string {
	s, err := schema.Parse(schema.Source{Format: format, Text: text})
	n.must(err)
	id := len(n.schemas) + 1
	n.schemas[id] = s
	return func(json string) string {
		data, err := s.Encode([]byte(json), schema.Readable)
		n.must(err)
		return string(append(schema.AppendID(nil, id), data...))
	}
}

func avroRecord(name, fields string) string {
	return `{"type":"record","name":"` + name + `","fields":[` + fields + `]}`
}

func TestAvro(t *testing.T) {
	n := start(t)
	const lasting = `{"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":30,"scale":2}},
		{"name":"made","type":{"type":"long","logicalType":"timestamp-micros"}},{"name":"born","type":{"type":"int","logicalType":"date"}},`
	first := n.register(schema.Avro, avroRecord("R", lasting+`{"name":"id","type":"int"},{"name":"gone","type":"float"}`))
	second := n.register(schema.Avro, avroRecord("R", lasting+`{"name":"id","type":"long"},{"name":"note","type":["null","string"]},
		{"name":"m","type":{"type":"map","values":"bytes"}},{"name":"either","type":["long","string"]}`))
	n.topic("t", "", first(`{"price":1234567890123456789012.50,"made":"2027-01-31T10:00:00.000001Z","born":"1969-12-31","id":1,"gone":0.1}`),
		second(`{"price":-0.05,"made":"2027-01-31T10:00:00Z","born":"2027-01-31","id":9007199254740993,"note":"é","m":{},"either":"x"}`))
	n.checkTypes("t", "price DECIMAL(30, 2), made TIMESTAMP_LTZ, born DATE, id BIGINT, gone DOUBLE, note STRING, m MAP<STRING, BYTES>, either JSON, _key STRING")

	key, sameKey := n.register(schema.Avro, avroRecord("K", `{"name":"id","type":"int"}`)), n.register(schema.Avro, avroRecord("K", `{"name":"id","type":"long"}`))
	n.topic("keyed", compacted, key(`{"id":1}`)+" => 1", key(`{"id":2}`)+" => 2", sameKey(`{"id":1}`)+" => 3", sameKey(`{"id":2}`)+" => ")
	n.topic("unknown", "", key(`{"id":1}`), "\x00\x00\x00\x00\x63\x02", key(`{"id":1}`)[:5])
	n.check(
		outcome{script: "SELECT * FROM t", rows: `-0.05 2027-01-31T10:00:00Z 2027-01-31 9007199254740993 NULL é {} "x"; ` +
			"1234567890123456789012.50 2027-01-31T10:00:00.000001Z 1969-12-31 1 0.1 NULL NULL NULL",
			warning: "has dropped the column gone"},
		outcome{script: "SELECT _key.id, _value FROM keyed", rows: "1 3", warning: "two encodings"},
		outcome{script: "SELECT id FROM unknown", err: "offset 1 of unknown/0: the value has a schema id that the registry does not know"},
		outcome{script: "SELECT id FROM unknown WHERE _offset = 2", err: "does not match its schema"},
	)
}

func TestProtobuf(t *testing.T) {
	n := start(t)
	first := n.register(schema.Protobuf, `syntax = "proto3"; message M { int32 id = 1; oneof pay { string card = 2; int64 cash = 3; } }`)
	second := n.register(schema.Protobuf, `syntax = "proto3"; import "google/protobuf/timestamp.proto";
		message M { int32 id = 1; oneof pay { string card = 2; int64 cash = 3; } repeated string tags = 4; google.protobuf.Timestamp made = 5;
		uint64 large = 6; }`)
	n.topic("t", "", first(`{"id":1,"card":"visa"}`), first(`{"cash":0}`),
		second(`{"id":3,"tags":["a"],"made":"2027-01-31T10:00:00.000000001Z","large":"18446744073709551615"}`))
	n.check(
		outcome{script: "SELECT id, card, cash + 1 FROM t", rows: "0 NULL 1; 1 visa NULL; 3 NULL NULL"},
		outcome{script: "SELECT tags[1], made, large + 1 FROM t WHERE made > '2027-01-01'", rows: "a 2027-01-31T10:00:00.000000001Z 18446744073709551616"},
	)
}

func TestEvolvedSchemas(t *testing.T) {
	n := start(t)
	const oldFields = `{"name":"id","type":"int"},{"name":"amt","type":"int"}`
	const newFields = `{"name":"id","type":"long"},{"name":"amount","type":"int","aliases":["amt"]},{"name":"cur","type":"string","default":"EUR"},
		{"name":"tag","type":["string","null"],"default":"x"},{"name":"made","type":{"type":"long","logicalType":"timestamp-micros"},"default":1}`
	const oldRow, newRow = `{"id":1,"amt":10}`, `{"id":2,"amount":20,"cur":"EUR","tag":null,"made":"2027-01-31T10:00:00Z"}`
	envelope := func(fields string) func(string) string {
		return n.register(schema.Avro, avroRecord("shop.t.Envelope", `{"name":"before","type":["null",`+avroRecord("Value", fields)+`]},
			{"name":"after","type":["null","Value"]},{"name":"source","type":`+avroRecord("Source", `{"name":"table","type":"string"}`)+`},
			{"name":"op","type":"string"}`))
	}
	first, second := n.register(schema.Avro, avroRecord("R", oldFields)), n.register(schema.Avro, avroRecord("R", newFields))
	third := n.register(schema.Avro, avroRecord("R", `{"name":"total","type":"int","aliases":["amount"]}`))
	other := n.register(schema.Avro, avroRecord("Other", oldFields))
	qty := n.register(schema.Protobuf, `syntax = "proto3"; message M { int32 qty = 2; int32 gone = 3; }`)
	quantity := n.register(schema.Protobuf, `syntax = "proto3"; message M { int64 quantity = 2; string reused = 3; }`)
	n.topic("t", "", first(oldRow), second(newRow))
	n.topic("chain", "", first(oldRow), second(newRow), third(`{"total":5}`))
	n.topic("types", "", other(oldRow), second(newRow))
	n.topic("unsampled", "", withUnsampled(second(newRow), first(oldRow))...)
	n.topic("events", "", "1 => "+envelope(oldFields)(change("c", "null", oldRow)), "2 => "+envelope(newFields)(change("c", "null", newRow)))
	n.topic("pb", "", qty(`{"qty":3,"gone":1}`), quantity(`{"quantity":4,"reused":"x"}`))
	const sums = "SELECT SUM(amount), COUNT(*) FILTER (WHERE cur = 'EUR') FROM "
	n.check(
		outcome{script: sums + "t", rows: "30 2"},
		outcome{script: "CREATE TEMPORARY TABLE t WITH ('follow-renames' = 'false'); " + sums + "t", err: "the column amount has another name"},
		outcome{script: sums + "events", rows: "30 2"},
		outcome{script: sums + "types", rows: "20 1"},
		outcome{script: sums + "unsampled", rows: "200010 10001"},
		outcome{script: "SELECT * FROM t WHERE id = 1", rows: "1 10 10 EUR x 1970-01-01T00:00:00.000001Z"},
		outcome{script: "SELECT amount, _value FROM t WHERE id = 1", rows: "10 " + oldRow},
		outcome{script: "SELECT SUM(amt), SUM(amount), SUM(total) FROM chain", rows: "35 35 35"},
		outcome{script: "SELECT qty, quantity, gone, reused FROM pb", rows: "3 3 1 ; 4 4 NULL x", warning: "has dropped the column gone"},
	)
}

func TestRenamesInFrozenAndMaskedTables(t *testing.T) {
	n := start(t)
	schemas := func(_ context.Context, of schema.Identity) (*schema.Schema, error) { return n.schemas[of.ID], nil }
	record := func(format schema.Format, text, json string) tables.Record {
		return tables.Record{Value: []byte(n.register(format, text)(json))}
	}
	bigint := value.Of(value.Bigint)
	infer := func(masks [][]string, sample ...tables.Record) *tables.Table {
		table, err := tables.Infer(t.Context(), "t", sample, schemas)
		n.must(err)
		table.Hide(masks)
		return table
	}
	read := func(table *tables.Table, r tables.Record) (string, error) {
		row := make([]value.Value, 1)
		_, err := tables.NewDecoder(table, []tables.Use{{Path: []string{"a"}, Type: bigint}}, false, schemas, time.UTC).Decode(t.Context(), &r, row)
		return string(value.AppendJSON(nil, row[0], bigint, time.UTC)), err
	}
	for format, texts := range map[schema.Format][2]string{
		schema.Avro:     {avroRecord("R", `{"name":"a","type":"int"}`), avroRecord("R", `{"name":"b","type":"int","aliases":["a"]}`)},
		schema.Protobuf: {`syntax = "proto3"; message M { int32 a = 1; }`, `syntax = "proto3"; message M { int32 b = 1; }`},
	} {
		old, renamed := record(format, texts[0], `{"a":1}`), record(format, texts[1], `{"b":2}`)
		thawed, err := tables.Thaw(infer(nil, old).Frozen(), planversion.Newest)
		n.must(err)
		if got, err := read(thawed[0], renamed); got != "2" || err != nil {
			t.Errorf("%s: the old name gives %s, %v", format, got, err)
		}
		if got, err := read(infer([][]string{{"value", "b"}}, old), renamed); err == nil || !strings.Contains(err.Error(), "console.mask") {
			t.Errorf("%s: the old name of a masked field gives %s, %v", format, got, err)
		}
		for masked, other := range map[string]string{"a": "b", "b": "a"} {
			if !infer([][]string{{"value", masked}}, old, renamed).IsMasked([]string{other}, bigint) {
				t.Errorf("%s: the mask for %s does not hide %s", format, masked, other)
			}
		}
	}
}

func TestMasksFollowRenamesBelowColumns(t *testing.T) {
	n := start(t)
	schemas := func(_ context.Context, of schema.Identity) (*schema.Schema, error) { return n.schemas[of.ID], nil }
	avro := func(outer, inner string) string {
		pay := avroRecord("Pay", `{"name":`+inner+`,"type":"string"},{"name":"bank","type":"string"}`)
		return avroRecord("R", `{"name":`+outer+`,"type":`+pay+`}`)
	}
	protobuf := func(outer, inner string) string {
		return `syntax = "proto3"; message M { Pay ` + outer + ` = 1; message Pay { string ` + inner + ` = 1; string bank = 2; } }`
	}
	const payment, pan = `"payment","aliases":["pay"]`, `"pan","aliases":["card"]`
	text := value.Of(value.String)
	for format, texts := range map[schema.Format][3]string{
		schema.Avro:     {avro(`"pay"`, `"card"`), avro(payment, pan), avro(`"pay"`, pan)},
		schema.Protobuf: {protobuf("pay", "card"), protobuf("payment", "pan"), protobuf("pay", "pan")},
	} {
		old := tables.Record{Value: []byte(n.register(format, texts[0])(`{"pay":{"card":"1","bank":"b"}}`))}
		renamed := tables.Record{Value: []byte(n.register(format, texts[1])(`{"payment":{"pan":"2","bank":"b"}}`))}
		unsampled := tables.Record{Value: []byte(n.register(format, texts[2])(`{"pay":{"pan":"3","bank":"b"}}`))}
		infer := func(mask string, sample ...tables.Record) *tables.Table {
			table, err := tables.Infer(t.Context(), "t", sample, schemas)
			n.must(err)
			table.Hide([][]string{strings.Split(mask, ".")})
			return table
		}
		for _, mask := range []string{"value.pay.card", "value.payment.pan", "value.*.card"} {
			table := infer(mask, old, renamed)
			for _, path := range []string{"pay.card", "pay.pan", "payment.card", "payment.pan", "pay.bank"} {
				if isMasked := path != "pay.bank"; table.IsMasked(strings.Split(path, "."), text) != isMasked {
					t.Errorf("%s: with the mask %s, that %s is masked should be %v", format, mask, path, isMasked)
				}
			}
		}
		d := tables.NewDecoder(infer("value.pay.pan", old), []tables.Use{{Path: []string{"pay", "card"}, Type: text}}, false, schemas, time.UTC)
		if _, err := d.Decode(t.Context(), &unsampled, make([]value.Value, 1)); err == nil || !strings.Contains(err.Error(), "console.mask") {
			t.Errorf("%s: the old name of a masked field gives %v", format, err)
		}
	}
}

// describedEvent returns an insertion as JsonConverter writes it. Its table has an id, and the other columns.
func describedEvent(columns, row string, capturedAt int) string {
	return fmt.Sprintf(`{"schema":{"type":"struct","name":"shop.t.Envelope","fields":[{"field":"op","type":"string"},`+
		`{"field":"ts_ns","type":"int64"},{"field":"after","type":"struct","fields":[{"field":"id","type":"int32"}%s]}]},`+
		`"payload":{"op":"c","ts_ns":%d,"after":%s}}`, columns, capturedAt, row)
}

func TestAddedColumnsOfJSONEvents(t *testing.T) {
	n := start(t)
	const added = `,{"field":"plan","type":"string","optional":true},{"field":"n","type":"string","default":"it's"}`
	const changed = `,{"field":"plan","type":"string","optional":true,"default":"pro"},{"field":"n","type":"string","default":"other"}`
	first, second := describedEvent("", `{"id":1}`, 10), describedEvent(added, `{"id":2,"plan":null,"n":"a"}`, 20)
	third := describedEvent(changed, `{"id":3,"plan":"pro","n":"b"}`, 30)
	n.create("spread", 3, "")
	for partition, record := range []string{"3 => " + third, "2 => " + second, "1 => " + first} {
		n.produce(n.client, "spread", int32(partition), record)
	}
	fullSample := slices.Repeat([]string{"1 => " + first + strings.Repeat(" ", 100<<10)}, 60)
	n.topic("large", "", slices.Concat(fullSample, []string{"2 => " + second}, slices.Repeat([]string{"3 => " + third}, 9))...)
	const rows = "1 NULL it's; 2 NULL a; 3 pro b"
	n.check(outcome{script: "SELECT * FROM spread", rows: rows}, outcome{script: "SELECT * FROM large", rows: rows})

	// read returns the column n of a record, and the findings of a stored query that has sampled some others.
	read := func(record string, sampled ...string) (got, findings string) {
		var sample []tables.Record
		for _, text := range sampled {
			sample = append(sample, tables.Record{Value: []byte(text)})
		}
		table, err := tables.Infer(t.Context(), "t", sample, nil)
		n.must(err)
		thawed, err := tables.Thaw(table.Frozen(), planversion.Newest)
		n.must(err)
		row, text := make([]value.Value, 1), value.Of(value.String)
		d := tables.NewDecoder(thawed[0], []tables.Use{{Path: []string{"n"}, Type: text}}, false, nil, time.UTC)
		_, err = d.Decode(t.Context(), &tables.Record{Value: []byte(record)}, row)
		n.must(err)
		return string(value.AppendJSON(nil, row[0], text, time.UTC)), fmt.Sprint(d.Findings())
	}
	if got, findings := read(first, first, second, third); got != `"it's"` || findings != "[]" {
		t.Errorf("an old row gives %s and %s", got, findings)
	}
	afterDrop := describedEvent("", `{"id":4}`, 40)
	if got, findings := read(afterDrop, first, second, third); got != "null" || !strings.Contains(findings, "lack the column n") {
		t.Errorf("a row after the column was dropped gives %s and %s", got, findings)
	}
	if _, findings := read(second, first, third); !strings.Contains(findings, "the column n of t may be wrong") {
		t.Errorf("the first schema of a column, which the sample has missed, gives %s", findings)
	}
}

func TestContinuousQueryWithMasksFollowsNoRenames(t *testing.T) {
	n := start(t)
	n.topic("t", "", `{"a":1,"b":2}`)
	rules, err := browse.ParseMaskRules([]string{"t:value.b"})
	n.must(err)
	session, script := NewSession(&tables.Cluster{Client: n.client, Timeout: time.Minute, Masks: rules}, n.options), ""
	session.Options.Warn = func(string) {}
	session.EnableQueries(Queries{Notice: func(string) {}, Connect: func(_ context.Context, _, _ string, body, _ any) error {
		if created, isCreation := body.(map[string]any); isCreation {
			script = created["config"].(map[string]string)[wire.QueryOption]
		}
		return nil
	}})
	session.Text = "CREATE TEMPORARY TABLE t WITH ('follow-renames' = 'true'); CREATE TABLE copied AS SELECT a FROM t"
	statements, err := syntax.Parse(session.Text)
	n.must(err)
	for _, statement := range statements {
		n.must(session.Run(t.Context(), statement, &lines{}))
	}
	if !strings.HasSuffix(script, "('follow-renames' = 'false');\nCREATE TABLE copied AS SELECT a FROM t;") {
		t.Errorf("the worker gets %s", script)
	}
}

func TestJSONSchema(t *testing.T) {
	n := start(t)
	first := n.register(schema.JSON, `{"type":"object","properties":{"id":{"type":"integer"},"n":{"type":"integer"}}}`)
	second := n.register(schema.JSON, `{"type":"object","properties":{"id":{"type":"integer"},"n":{"type":"number"},"s":{"type":"string"}}}`)
	free := n.register(schema.JSON, `{"type":"object"}`)
	n.topic("t", "", first(`{"id":1,"n":2}`), second(`{"id":2,"n":0.5,"s":"x"}`))
	n.topic("free", "", free(`{"a":1.10}`))
	n.topic("open", "", first(`{"id":1,"more":"x"}`))
	n.check(
		outcome{script: "SELECT id, n * 2, s FROM t", rows: "1 4 NULL; 2 1.0 x"},
		outcome{script: "SELECT a FROM free", rows: "1.10"},
		outcome{script: "CREATE TEMPORARY TABLE open (more STRING); SELECT id, more FROM open", rows: "1 x"},
	)
}

func TestJSONSchemaAgreesWithPlainJSON(t *testing.T) {
	n := start(t)
	described := n.register(schema.JSON, `{"type":"object","properties":{"big":{"type":"number"},"born":{"type":"string","format":"date"},
		"made":{"type":["string","null"],"format":"date-time"},"n":{"oneOf":[{"type":"null"},{"type":"number"}]}}}`)
	for topic, encode := range map[string]func(string) string{"plain": strings.Clone, "described": described} {
		n.topic(topic, "", encode(`{"big":9007199254740993.01,"born":"2027-01-31","made":"2027-01-31T12:00:00+05:00","n":0.1}`),
			encode(`{"big":1e2,"born":"2027-02-01","made":"2027-01-31T10:00:00Z","n":0.20}`))
		n.checkTypes(topic, "big DECIMAL, born DATE, made TIMESTAMP_LTZ, n DECIMAL, _key STRING")
		n.check(
			outcome{script: "SELECT MAX(big), MAX(made), SUM(n) FROM " + topic, rows: "9007199254740993.01 2027-01-31T10:00:00Z 0.30"},
			outcome{script: "CREATE TEMPORARY TABLE " + topic + " (made STRING); SELECT MAX(made) FROM " + topic, rows: "2027-01-31T12:00:00+05:00"},
		)
	}
}

func TestSchemaAndPayload(t *testing.T) {
	n := start(t)
	const described = `{"schema":{"type":"struct","fields":[{"field":"id","type":"int64"},{"field":"price","type":"bytes","optional":true,
		"name":"org.apache.kafka.connect.data.Decimal","version":1,"parameters":{"scale":"2"}}]},"payload":`
	n.topic("t", compacted, `{"schema":{"type":"string"},"payload":"a"} => `+described+`{"id":1,"price":"BNI="}}`,
		`{"schema":{"type":"string"},"payload":"b"} => `+described+`{"id":2,"price":null}}`)
	n.topic("schemaless", "", `{"schema":null,"payload":{"id":1}}`)
	n.topic("lookalike", "", `{"schema":"public","payload":{"id":1}}`)
	n.check(
		outcome{script: "SELECT _key, * FROM t", rows: "a 1 12.34; b 2 NULL"},
		outcome{script: "SELECT id FROM schemaless", rows: "1"},
		outcome{script: "SELECT schema, payload.id FROM lookalike", rows: "public 1"},
	)
}
