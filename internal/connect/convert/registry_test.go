package convert_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/testkit/recorded"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/registry"
)

// startRegistry returns the address of a new schema registry.
func startRegistry(t *testing.T) string {
	t.Helper()
	g := registry.New(registry.Options{Client: kit.Clients(gregortest.Start(t).Addr(), nil), Logger: slog.New(slog.NewTextHandler(t.Output(), nil))})
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { g.Serve(w, r, r.URL.EscapedPath(), nil) }))
	t.Cleanup(func() {
		web.Close()
		g.Close()
	})
	return web.URL
}

// ask sends a request to a registry, and returns the body of the response.
func ask(t *testing.T, method, url, body string) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func newConverter(t *testing.T, class, url string, options ...string) convert.Converter {
	t.Helper()
	config := map[string]string{"schema.registry.url": url}
	for i := 0; i < len(options); i += 2 {
		config[options[i]] = options[i+1]
	}
	c, err := convert.New(class, config, convert.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// asJSON returns a value with its schema in JsonConverter's format. It omits the schema version, which can come
// from the registry.
func asJSON(t *testing.T, s *connect.Schema, value any) string {
	t.Helper()
	plain, err := convert.New("JsonConverter", nil, convert.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if s != nil {
		copied := *s
		copied.Version = 0
		s = &copied
	}
	text, err := plain.Encode(s, value)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// TestRegistryConvertersKeepValues round-trips all values in the recorded JsonConverter test data.
func TestRegistryConvertersKeepValues(t *testing.T) {
	url := startRegistry(t)
	for _, class := range []string{"AvroConverter", "JsonSchemaConverter"} {
		c := convert.ForTopic(newConverter(t, class, url, "scrub.invalid.names", "true"), class)
		ask(t, "PUT", url+"/config/"+class+"-value", `{"compatibility":"NONE"}`)
		compared, refused := 0, 0
		for _, line := range recorded.Read(t, "../testkit/recorded/testdata/converters.jsonl.gz") {
			if line.Kind != "encode" || !strings.HasSuffix(line.Class, "JsonConverter") || len(line.Config) > 0 || line.Error != "" {
				continue
			}
			s, value := recorded.Typed(t, line.Input)
			if s == nil || value == nil {
				continue
			}
			data, err := c.Encode(s, value)
			if err != nil {
				t.Logf("%s rejects %s: %v", class, line.Input, err)
				refused++
				continue
			}
			gotSchema, got, err := c.Decode(data)
			if err != nil {
				t.Errorf("%s cannot read %s: %v", class, line.Input, err)
				continue
			}
			compared++
			want := asJSON(t, s, value)
			if class == "AvroConverter" { // this converter replaces invalid characters in names
				want = strings.ReplaceAll(want, `"d.e"`, `"d_e"`)
			}
			if got := asJSON(t, gotSchema, got); !sameJSON([]byte(got), []byte(want)) {
				t.Errorf("%s\n got %s\nwant %s", class, got, want)
			}
		}
		if compared == 0 || refused > compared/10 {
			t.Errorf("%s: compared %d values, and the converter rejected %d", class, compared, refused)
		}
	}
}

var person = &connect.Schema{Type: connect.TypeStruct, Name: "shop.Person", Fields: []connect.Field{
	{Name: "name", Schema: &connect.Schema{Type: connect.TypeString}},
	{Name: "age", Schema: &connect.Schema{Type: connect.TypeInt16, Optional: true}},
	{Name: "balance", Schema: connect.DecimalSchema(2)},
	{Name: "born", Schema: &connect.Schema{Type: connect.TypeInt32, Name: connect.DateName, Version: 1, Optional: true}},
	{Name: "seen", Schema: connect.TimestampSchema()},
	{Name: "tags", Schema: &connect.Schema{Type: connect.TypeArray, Items: &connect.Schema{Type: connect.TypeString}}},
	{Name: "scores", Schema: &connect.Schema{Type: connect.TypeMap, Keys: &connect.Schema{Type: connect.TypeString}, Items: &connect.Schema{Type: connect.TypeInt64}}},
	{Name: "home", Schema: &connect.Schema{Type: connect.TypeStruct, Name: "shop.Address", Optional: true, Fields: []connect.Field{{Name: "city", Schema: &connect.Schema{Type: connect.TypeString}}}}},
}}

func ann() *connect.Struct {
	balance, _ := connect.ParseDecimal("-12.50")
	home := person.Fields[7].Schema
	return connect.NewStruct(person).Set("name", "Ann").Set("age", int16(42)).Set("balance", balance).Set("born", time.Date(1984, 2, 29, 0, 0, 0, 0, time.UTC)).
		Set("seen", time.UnixMilli(1_700_000_000_123).UTC()).Set("tags", []any{"a", "b"}).Set("scores", map[string]any{"chess": int64(7)}).
		Set("home", connect.NewStruct(home).Set("city", "Bonn"))
}

// TestRegisteredSchemas checks that the converters register the same schemas as Confluent's converters.
func TestRegisteredSchemas(t *testing.T) {
	url := startRegistry(t)
	for class, want := range map[string][]string{
		"AvroConverter": {`"type":"record","name":"Person","namespace":"shop"`, `{"name":"age","type":["null",{"type":"int","connect.type":"int16"}],"default":null}`,
			`{"type":"bytes","scale":2,"precision":64,"connect.version":1,"connect.parameters":{"scale":"2"},"connect.name":"org.apache.kafka.connect.data.Decimal","logicalType":"decimal"}`,
			`"connect.name":"shop.Person"`},
		"ProtobufConverter": {"package shop;", "message Person {", "string name = 1;", "confluent.type.Decimal balance = 3", "google.protobuf.Timestamp seen = 5;",
			"repeated string tags = 6;", "map<string, int64> scores = 7;", "message Address {"},
		"JsonSchemaConverter": {`"title":"shop.Person"`, `"age":{"oneOf":[{"type":"null"},{"type":"integer","connect.type":"int16"}],"connect.index":1}`,
			`"scores":{"type":"object","additionalProperties":{"type":"integer","connect.type":"int64"},"connect.type":"map","connect.index":6}`},
	} {
		c := convert.ForTopic(newConverter(t, class, url), class)
		data, err := c.Encode(person, ann())
		if err != nil {
			t.Errorf("%s: %v", class, err)
			continue
		}
		text := ask(t, "GET", url+"/subjects/"+class+"-value/versions/1/schema", "")
		for _, part := range want {
			if !strings.Contains(text, part) {
				t.Errorf("%s: the schema lacks %s: %s", class, part, text)
			}
		}
		s, value, err := c.Decode(data)
		if err != nil {
			t.Errorf("%s: %v", class, err)
			continue
		}
		if got, want := recorded.Text(nil, value), recorded.Text(nil, ann()); got != want || s.Version != 1 {
			t.Errorf("%s: version %d\n got %s\nwant %s", class, s.Version, got, want)
		}
	}
}

func TestNullWithRegistryConverters(t *testing.T) {
	url := startRegistry(t)
	for class, options := range map[string][]string{"AvroConverter": nil, "ProtobufConverter": {"optional.for.nullables", "true"}, "JsonSchemaConverter": nil} {
		c := convert.ForTopic(newConverter(t, class, url, options...), class)
		if data, err := c.Encode(person, nil); data != nil || err != nil {
			t.Errorf("%s: null becomes %q, %v", class, data, err)
		}
		if s, value, err := c.Decode(nil); s != nil || value != nil || err != nil {
			t.Errorf("%s: null becomes %v, %v, %v", class, s, value, err)
		}
		partly := ann().Set("age", nil).Set("born", nil).Set("home", nil)
		data, err := c.Encode(person, partly)
		if err != nil {
			t.Errorf("%s: %v", class, err)
			continue
		}
		if _, value, err := c.Decode(data); err != nil || recorded.Text(nil, value) != recorded.Text(nil, partly) {
			t.Errorf("%s: got %s, %v", class, recorded.Text(nil, value), err)
		}
		if data, err := c.Encode(person, ann().Set("name", nil)); err == nil && class != "ProtobufConverter" {
			t.Errorf("%s accepts null for a field that is not optional: %q", class, data)
		}
	}
}

// TestForeignSchemas reads and writes values with schemas that other programs have registered.
func TestForeignSchemas(t *testing.T) {
	url := startRegistry(t)
	register := func(subject, body string) {
		t.Helper()
		if answer := ask(t, "POST", url+"/subjects/"+subject+"/versions", body); !strings.Contains(answer, `"id":`) {
			t.Fatal(answer)
		}
	}
	register("money", `{"schema":"{\"type\":\"record\",\"name\":\"Money\",\"fields\":[{\"name\":\"cents\",\"type\":\"long\"}]}"}`)
	register("orders-value", `{"schema":"{\"type\":\"record\",\"name\":\"Order\",\"fields\":[{\"name\":\"id\",\"type\":\"int\"},{\"name\":\"price\",\"type\":\"Money\"},`+
		`{\"name\":\"note\",\"type\":[\"null\",\"string\",\"int\"],\"default\":null}]}","references":[{"name":"Money","subject":"money","version":1}]}`)
	register("tree-value", `{"schema":"{\"type\":\"record\",\"name\":\"Node\",\"fields\":[{\"name\":\"next\",\"type\":[\"null\",\"Node\"]}]}"}`)

	c := newConverter(t, "AvroConverter", url, "use.latest.version", "true")
	order := map[string]any{"id": int64(5), "price": map[string]any{"cents": int64(250)}, "note": "gift"}
	data, err := convert.ForTopic(c, "orders").Encode(nil, order)
	if err != nil {
		t.Fatal(err)
	}
	if want := "\x00\x00\x00\x00\x02\x0a\xf4\x03\x02\x08gift"; string(data) != want {
		t.Errorf("got %q, want %q", data, want)
	}
	_, value, err := convert.ForTopic(c, "orders").Decode(data)
	if got, want := recorded.Text(nil, value), `null *connect.Struct{id: int32(5), price: *connect.Struct{cents: int64(250)}, note: *connect.Struct{string: string(gift), int: null}}`; got != want || err != nil {
		t.Errorf("got %s, %v", got, err)
	}
	for what, bad := range map[string]string{"no header": "x", "unknown schema": "\x00\x00\x00\x00\x63", "truncated": string(data[:8]), "rest": string(data) + "x", "recursive": "\x00\x00\x00\x00\x03\x00", "empty": ""} {
		if _, value, err := c.Decode([]byte(bad)); err == nil {
			t.Errorf("%s: got %v", what, value)
		}
	}
	if _, err := convert.ForTopic(newConverter(t, "AvroConverter", url), "orders").Encode(nil, order); err == nil {
		t.Error("a value without a schema was written")
	}
	if _, err := convert.ForTopic(newConverter(t, "AvroConverter", url), "orders").Encode(person, ann()); err == nil || !strings.Contains(err.Error(), "incompatible") {
		t.Errorf("incompatible schema: %v", err)
	}
	if _, err := convert.ForTopic(newConverter(t, "AvroConverter", url, "auto.register.schemas", "false"), "new").Encode(person, ann()); err == nil {
		t.Error("the converter used a schema that is not registered")
	}
	var temporary *connect.RetryError
	if _, _, err := newConverter(t, "AvroConverter", "http://127.0.0.1:1").Decode(data); !errors.As(err, &temporary) {
		t.Errorf("without a registry: %v", err)
	}
}

// TestSubjectNames registers schemas with each strategy.
func TestSubjectNames(t *testing.T) {
	url := startRegistry(t)
	for strategy, want := range map[string]string{"": "people-value", "io.confluent.kafka.serializers.subject.RecordNameStrategy": "shop.Person", "TopicRecordNameStrategy": "people-shop.Person"} {
		c := newConverter(t, "io.confluent.connect.avro.AvroConverter", url, "value.subject.name.strategy", strategy)
		if _, err := convert.ForTopic(c, "people").Encode(person, ann()); err != nil {
			t.Fatal(err)
		}
		if subjects := ask(t, "GET", url+"/subjects", ""); !strings.Contains(subjects, `"`+want+`"`) {
			t.Errorf("%s: got %s", strategy, subjects)
		}
	}
}

func TestInvalidRegistryOptions(t *testing.T) {
	for _, config := range []map[string]string{
		{}, {"schema.registry.url": "localhost"}, {"schema.registry.url": "http://h", "auto.register.schemas": "perhaps"}, {"schema.registry.url": "http://h", "value.subject.name.strategy": "x"},
	} {
		if _, err := convert.New("AvroConverter", config, convert.Options{}); err == nil {
			t.Errorf("%v was accepted", config)
		}
	}
}

// TestEnumWithoutType decodes values for JSON schemas that list enum values without specifying their type.
func TestEnumWithoutType(t *testing.T) {
	url := startRegistry(t)
	c := newConverter(t, "JsonSchemaConverter", url)
	for i, one := range []struct {
		enum, value string
		want        any
	}{{`[1,2]`, `2`, int64(2)}, {`[1,2.5]`, `1`, 1.0}, {`[true]`, `true`, true}, {`["a"]`, `"a"`, "a"}} {
		ask(t, "POST", fmt.Sprintf("%s/subjects/%d/versions", url, i), fmt.Sprintf(`{"schemaType":"JSON","schema":"{\"enum\":%s}"}`, strings.ReplaceAll(one.enum, `"`, `\"`)))
		_, got, err := c.Decode(append([]byte{0, 0, 0, 0, byte(i + 1)}, one.value...))
		if err != nil || got != one.want {
			t.Errorf("%s with the schema %s: %#v, %v", one.value, one.enum, got, err)
		}
	}
}

// TestAllOf decodes values for JSON schemas that combine several parts.
func TestAllOf(t *testing.T) {
	url := startRegistry(t)
	c := newConverter(t, "JsonSchemaConverter", url)
	for i, one := range []struct{ schema, value, want string }{
		{`{"allOf":[{"$ref":"#/definitions/Base"},{"properties":{"b":{"type":"string"},"a":{"minimum":1}}}],"properties":{"c":{"type":"boolean"}},
			"definitions":{"Base":{"type":"object","title":"Base","properties":{"a":{"type":"integer"}}}}}`, `{"a":1,"b":"x","c":true}`, `*connect.Struct{a: int64(1), b: string(x), c: bool(true)}`},
		{`{"allOf":[{"type":"object","required":["a"]},{"type":"object","properties":{"a":{"type":"integer"}}}]}`, `{"a":1}`, `*connect.Struct{a: int64(1)}`},
		{`{"allOf":[{"maxLength":5},{"type":"string"}]}`, `"x"`, `string(x)`},
		{`{"allOf":[{"properties":{"a":{"oneOf":[{"type":"null"},{"type":"integer"}]}}},{"properties":{"a":{"oneOf":[{"type":"null"},{"type":"integer"}]}}}]}`, `{"a":1}`, `*connect.Struct{a: int64(1)}`},
	} {
		body, err := json.Marshal(map[string]string{"schema": one.schema, "schemaType": "JSON"})
		if err != nil {
			t.Fatal(err)
		}
		ask(t, "POST", fmt.Sprintf("%s/subjects/%d/versions", url, i), string(body))
		_, value, err := c.Decode(append([]byte{0, 0, 0, 0, byte(i + 1)}, one.value...))
		if got := recorded.Text(nil, value); err != nil || got != "null "+one.want {
			t.Errorf("%s with the schema %s: %s, %v", one.value, one.schema, got, err)
		}
	}
}
