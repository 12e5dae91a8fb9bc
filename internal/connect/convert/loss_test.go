package convert_test

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/testkit/recorded"
)

// registerFor registers a schema for the values of a topic, and returns the header of such values.
func registerFor(t *testing.T, url, topic, class, text string) []byte {
	t.Helper()
	body, err := json.Marshal(map[string]string{"schema": text, "schemaType": strings.ToUpper(strings.TrimSuffix(class, "Schema"))})
	if err != nil {
		t.Fatal(err)
	}
	var registered struct{ ID uint32 }
	answer := ask(t, "POST", url+"/subjects/"+topic+"-value/versions", string(body))
	if err := json.Unmarshal([]byte(answer), &registered); err != nil || registered.ID == 0 {
		t.Fatal(answer)
	}
	return binary.BigEndian.AppendUint32([]byte{0}, registered.ID)
}

// outcome returns the text of a value, or of the error if there is one.
func outcome(_ *connect.Schema, value any, err error) string {
	if err != nil {
		return "error: " + err.Error()
	}
	return strings.ReplaceAll(strings.TrimPrefix(recorded.Text(nil, value), "null "), "*connect.Struct", "")
}

// rowOf returns a struct with the single field "a".
func rowOf(s *connect.Schema, value any) *connect.Struct {
	return &connect.Struct{Schema: &connect.Schema{Type: connect.TypeStruct, Fields: []connect.Field{{Name: "a", Schema: s}}}, Values: []any{value}}
}

func TestLatestSchemaGetsTheSameValueOrNone(t *testing.T) {
	url := startRegistry(t)
	number, _ := connect.ParseDecimal("12.34")
	price, long := rowOf(connect.DecimalSchema(2), number), &connect.Schema{Type: connect.TypeInt64}
	micros := &connect.Schema{Type: connect.TypeInt64, Name: "io.debezium.time.MicroTimestamp"}
	noon := rowOf(connect.TimestampSchema(), time.Unix(43200, 0))
	avro := func(field string) string {
		return `{"type":"record","name":"R","fields":[{"name":"a","type":` + field + `}]}`
	}
	object := func(property string) string { return `{"type":"object","properties":{"a":` + property + `}}` }
	for i, c := range []struct {
		class, schema string
		value         any
		want          string
	}{
		{"Avro", avro(`{"type":"bytes","logicalType":"decimal","precision":10,"scale":4}`), price, "{a: connect.Decimal(12.3400)}"},
		{"Avro", avro(`{"type":"fixed","name":"F","size":8,"logicalType":"decimal","precision":10,"scale":4}`), price, "{a: connect.Decimal(12.3400)}"},
		{"Avro", avro(`{"type":"bytes","logicalType":"decimal","precision":10,"scale":1}`), price, "error: a: the number 12.34 does not fit"},
		{"Avro", avro(`{"type":"bytes","logicalType":"decimal","precision":3,"scale":2}`), price, "error: a: the number 12.34 does not fit"},
		{"Avro", avro(`"bytes"`), price, "error: a: a decimal number does not match"},
		{"Avro", avro(`{"type":"long","logicalType":"timestamp-micros"}`), noon, "{a: int64(43200000000)}"},
		{"Avro", avro(`{"type":"int","logicalType":"date"}`), noon, "error: a: "},
		{"Avro", avro(`{"type":"long","logicalType":"timestamp-millis"}`), rowOf(micros, int64(2e6)), "{a: 1970-01-01T00:00:02Z}"},
		{"Avro", avro(`{"type":"long","logicalType":"timestamp-millis"}`), rowOf(micros, int64(2e6+1)), "error: a: "},
		{"Avro", `{"type":"record","name":"R","fields":[{"name":"b","type":"int","default":7}]}`, price, "error: a: the schema has no such field"},
		{"Avro", `{"type":"record","name":"R","fields":[{"name":"b","type":"int","default":7}]}`, map[string]any{"a": nil}, "{b: int32(7)}"},
		{"Avro", avro(`"long"`), map[string]any{"a": int64(1), "b": "x"}, "error: b: the schema has no such field"},
		{"JsonSchema", object(`{"type":"number","connect.type":"bytes","title":"` + connect.DecimalName + `","connect.parameters":{"scale":"4"}}`), price, "error: a: the registered schema has no decimal with scale 2"},
		{"JsonSchema", object(`{"type":"integer","title":"` + connect.TimestampName + `"}`), rowOf(micros, int64(1)), "error: a: the record has the type"},
		{"JsonSchema", object(`{"type":"string"}`), rowOf(long, int64(1)), "error: the value does not fit the registered schema: a: "},
		{"JsonSchema", object(`{"type":"integer"}`), map[string]any{"a": int64(1)}, "{a: int64(1)}"},
		{"Protobuf", `syntax = "proto3"; message M { uint64 a = 1; }`, rowOf(long, int64(-1)), "error: a: "},
		{"Protobuf", `syntax = "proto3"; message M { int64 a = 1; }`, map[string]any{"a": nil}, "error: a: the value is null"},
		{"Protobuf", `syntax = "proto3"; import "google/type/date.proto"; message M { google.type.Date a = 1; }`, noon, "error: a: the date"},
	} {
		topic := fmt.Sprint("t", i)
		registerFor(t, url, topic, c.class, c.schema)
		converter := convert.ForTopic(newConverter(t, c.class, url, "use.latest.version", "true"), topic)
		var s *connect.Schema
		if row, ok := c.value.(*connect.Struct); ok {
			s = row.Schema
		}
		data, err := converter.Encode(s, c.value)
		got := outcome(nil, nil, err)
		if err == nil {
			got = strings.Replace(outcome(converter.Decode(data)), "error", "unreadable", 1)
		}
		if !strings.HasPrefix(got, c.want) {
			t.Errorf("%s\n got %s\nwant %s", c.schema, got, c.want)
		}
	}
}

func TestForeignValuesAreReadWholeOrNotAtAll(t *testing.T) {
	url := startRegistry(t)
	const closed, amount = `{"type":"object","additionalProperties":false,"properties":`, `"amount":{"type":"integer"}`
	for i, c := range []struct{ class, schema, data, want string }{
		{"JsonSchema", `{"oneOf":[` + closed + `{` + amount + `}},` + closed + `{` + amount + `,"iban":{"type":"string"}}}]}`, `{"amount":5,"iban":"DE1"}`, "field.1: {amount: int64(5), iban: string(DE1)}"},
		{"JsonSchema", `{"type":"object","additionalProperties":{"type":"string"}}`, `{"color":"red"}`, "{string(color): string(red)}"},
		{"JsonSchema", `{"type":"object"}`, `{"n":[1]}`, "{string(n): []interface {}{int64(1)}}"},
		{"JsonSchema", `{"type":"object","properties":{` + amount + `}}`, `{}`, "{amount: null}"},
		{"JsonSchema", `{"type":"object","properties":{` + amount + `},"required":["amount"]}`, `{}`, "error: amount: "},
		{"JsonSchema", `{"type":"object","properties":{` + amount + `}}`, `{"amount":1,"iban":"DE1"}`, "error: iban: the schema has no such field"},
		{"JsonSchema", `{"type":"object","properties":{"a":{"type":"number"}}}`, `{"a":9007199254740993}`, "error: a: the number 9007199254740993 does not fit"},
		{"Protobuf", `syntax = "proto3"; message M { uint64 a = 1; }`, "\x00\x08" + strings.Repeat("\xff", 9) + "\x01", "error: a: the number 18446744073709551615 is out of range"},
		{"Protobuf", `syntax = "proto3"; message M { int32 a = 1; }`, "\x00\x10\x01", "error: field number 2: "},
		{"Protobuf", `syntax = "proto3"; import "google/type/date.proto"; message M { google.type.Date a = 1; }`, "\x00\x0a\x02\x08\x05", "error: a: 5-00-00"},
		{"Avro", `{"type":"record","name":"R","fields":[{"name":"a","type":{"type":"int","connect.type":"int8"}}]}`, "\x80\x04", "error: a: the number 256 is out of range"},
		{"Avro", `{"type":"record","name":"R","fields":[{"name":"a","type":"string"}]}`, "\x02\xff", "error: a: the string"},
	} {
		header := registerFor(t, url, fmt.Sprint("t", i), c.class, c.schema)
		if got := outcome(newConverter(t, c.class, url).Decode(append(header, c.data...))); !strings.Contains(got, c.want) {
			t.Errorf("%s\n got %s\nwant %s", c.schema, got, c.want)
		}
	}
}

// TestProtobufNullsNeedNoNewSubject checks that a subject whose schema has no optional fields accepts the schema that
// keeps nulls.
func TestProtobufNullsNeedNoNewSubject(t *testing.T) {
	url := startRegistry(t)
	row := rowOf(&connect.Schema{Type: connect.TypeInt32, Optional: true}, nil)
	for i, options := range [][]string{{"optional.for.nullables", "false"}, nil} {
		c := convert.ForTopic(newConverter(t, "Protobuf", url, options...), "t")
		data, err := c.Encode(row.Schema, row)
		if err != nil {
			t.Fatal(err)
		}
		if got, want := outcome(c.Decode(data)), []string{"{a: int32(0)}", "{a: null}"}[i]; got != want {
			t.Errorf("%v: got %s, want %s", options, got, want)
		}
	}
}

func TestInvalidUTF8IsNotWrittenAsText(t *testing.T) {
	url := startRegistry(t)
	text := &connect.Schema{Type: connect.TypeString}
	for _, class := range []string{"Json", "Avro", "Protobuf", "JsonSchema"} {
		for i, row := range []*connect.Struct{rowOf(text, "M\xfcller"), rowOf(&connect.Schema{Type: connect.TypeMap, Keys: text, Items: text}, map[string]any{"\xff": ""})} {
			_, err := convert.ForTopic(newConverter(t, class, url), fmt.Sprint(class, i)).Encode(row.Schema, row)
			if got := outcome(nil, nil, err); !strings.HasPrefix(got, "error: a: ") || !strings.Contains(got, "not valid UTF-8") {
				t.Errorf("%s: got %s", class, got)
			}
		}
	}
}

func TestTextIsReadWithoutChange(t *testing.T) {
	for _, c := range []struct {
		class      string
		key        bool
		data, want string
	}{
		{"Json", false, "{\"a\":\"M\xfcller\"}", `error: the JSON text has invalid Unicode after "{\"a\":\"M"`},
		{"Json", false, `"\ud800x"`, "error: the JSON text has invalid Unicode"},
		{"Json", false, `"\ud83d\ude00\\ud800"`, "string(\U0001F600\\ud800)"},
		{"Json", false, `0.12345678901234567890123`, "connect.Decimal(0.12345678901234567890123)"},
		{"Json", false, `1e-400`, "connect.Decimal(1E-400)"},
		{"Json", false, `0.10000000000000001`, "float64(0.1)"},
		{"String", false, "\x01\x80", "error: the value"},
		{"String", true, "\x01\x80", "[]uint8([1 128])"},
		{"SimpleHeader", false, "\x01\x80", "[]uint8([1 128])"},
		{"SimpleHeader", false, "007", "string(007)"},
		{"SimpleHeader", false, "12e4", "string(12e4)"},
	} {
		converter, err := convert.New(c.class, map[string]string{"schemas.enable": "false"}, convert.Options{Key: c.key})
		if err != nil {
			t.Fatal(err)
		}
		if got := outcome(converter.Decode([]byte(c.data))); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s %q: got %s, want %s", c.class, c.data, got, c.want)
		}
	}
}

func TestPlainKeepsNull(t *testing.T) {
	row := rowOf(&connect.Schema{Type: connect.TypeInt32, Optional: true, Default: int32(1)}, nil)
	if got, err := convert.NewPlain().Encode(row.Schema, row); string(got) != `{"a":null}` {
		t.Errorf("got %s, %v", got, err)
	}
	if got := convert.FormatText(row.Schema, row); got != `{"a":null}` {
		t.Errorf("as text: got %s", got)
	}
}

func TestBinaryKeysHaveDifferentTexts(t *testing.T) {
	for key, want := range map[string]string{"\x01\x80": "base64:AYA", "\x01\x81": "base64:AYE", "Müller": "Müller"} {
		if got, err := convert.KeyUTF8(rowOf(&connect.Schema{Type: connect.TypeBytes}, []byte(key))); got != want {
			t.Errorf("%q: got %q, %v", key, got, err)
		}
	}
}

// TestUnusualScales writes decimals whose scale PostgreSQL allows, but Avro's logical type does not.
func TestUnusualScales(t *testing.T) {
	url := startRegistry(t)
	for _, class := range []string{"Json", "Avro", "Protobuf", "JsonSchema"} {
		for i, text := range []string{"1.2E+4", "0.00012"} {
			number, _ := connect.ParseDecimal(text)
			s := connect.DecimalSchema(number.Scale)
			s.Parameters["connect.decimal.precision"] = "2"
			c, row := convert.ForTopic(newConverter(t, class, url), fmt.Sprint(class, i)), rowOf(s, number)
			data, err := c.Encode(row.Schema, row)
			if got := outcome(c.Decode(data)); err != nil || got != outcome(nil, row, nil) {
				t.Errorf("%s: %s became %s, %v", class, text, got, err)
			}
		}
	}
}

func TestProtobufNamesTheFieldWithAnInvalidName(t *testing.T) {
	s := &connect.Schema{Type: connect.TypeStruct, Fields: []connect.Field{{Name: "a-b", Schema: &connect.Schema{Type: connect.TypeInt32}}}}
	_, err := convert.ForTopic(newConverter(t, "Protobuf", startRegistry(t)), "t").Encode(s, connect.NewStruct(s).Set("a-b", int32(1)))
	if got := outcome(nil, nil, err); !strings.HasPrefix(got, "error: a-b: ") {
		t.Errorf("got %s", got)
	}
}

func TestAvroAcceptsUnusualDefaults(t *testing.T) {
	url, items := startRegistry(t), connect.DecimalSchema(2)
	items.Optional = true
	for i, row := range []*connect.Struct{
		rowOf(&connect.Schema{Type: connect.TypeArray, Items: items, Default: []any{nil}}, []any{nil}),
		rowOf(&connect.Schema{Type: connect.TypeFloat64, Optional: true, Default: math.NaN()}, 1.5),
	} {
		c := convert.ForTopic(newConverter(t, "Avro", url), fmt.Sprint("t", i))
		data, err := c.Encode(row.Schema, row)
		if err != nil {
			t.Fatal(err)
		}
		if got, want := outcome(c.Decode(data)), outcome(row.Schema, row, nil); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
