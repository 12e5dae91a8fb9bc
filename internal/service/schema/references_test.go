package schema

import (
	"strings"
	"testing"
)

func TestReferences(t *testing.T) {
	named := func(format Format, name, text string, imports ...*Schema) *Schema {
		t.Helper()
		s, err := Parse(Source{Format: format, Name: name, Text: text, Imports: imports})
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	inner := named(Avro, "a.Money", `{"type":"record","name":"Money","namespace":"a","fields":[{"name":"units","type":"long"}]}`)
	price := named(Avro, "a.Price", `{"type":"record","name":"Price","namespace":"a","fields":[{"name":"m","type":"Money"}]}`, inner)
	const order = `{"type":"record","name":"Order","namespace":"b","fields":[{"name":"p","type":"a.Price"},{"name":"m","type":"a.Money"}]}`
	if got := named(Avro, "", order, price).Canonical(); got != order {
		t.Errorf("the canonical form inlines referenced types: %s", got)
	}

	common := named(Protobuf, "common.proto", `syntax = "proto3"; package c; message Money { int64 units = 1; }`)
	wider := named(Protobuf, "common.proto", `syntax = "proto3"; package c; message Money { string units = 1; }`)
	const message = `syntax = "proto3"; import "common.proto"; import "google/type/date.proto"; import "confluent/meta.proto";
		import "google/protobuf/timestamp.proto"; message Order { c.Money price = 1; google.type.Date day = 2; google.protobuf.Timestamp at = 3;
		string name = 4 [(confluent.field_meta).doc = "a name"]; }`
	before, after := named(Protobuf, "", message, common), named(Protobuf, "", message, wider)
	if problems, err := Compare(before, after, "BACKWARD", false); err != nil || len(problems) != 1 || problems[0].Type != "FIELD_SCALAR_KIND_CHANGED" {
		t.Errorf("a field in a referenced file has changed, but Compare returned %v, %v", problems, err)
	}

	address := named(JSON, "https://example.org/address.json", `{"$id":"https://example.org/address.json","type":"object","properties":{"city":{"type":"string"}},"definitions":{"zip":{"type":"integer"}}}`)
	customer := named(JSON, "", `{"$id":"https://example.org/customer.json","properties":{"home":{"$ref":"address.json"},"zip":{"$ref":"address.json#/definitions/zip"}}}`, address)
	plain := named(JSON, "", `{"properties":{"home":{"type":"object","properties":{"city":{"type":"string"}}},"zip":{"type":"integer"}}}`)
	if problems, err := Compare(customer, plain, "FULL", false); err != nil || len(problems) > 0 {
		t.Errorf("a schema with references differs from one without: %v, %v", problems, err)
	}

	for _, c := range []struct {
		format     Format
		text, want string
	}{
		{Avro, `{"type":"array","items":"a.Price"}`, "a.Price"},
		{Protobuf, `import "common.proto"; message M {}`, "common.proto"},
		{Protobuf, `message M { optional N n = 1; }`, "N"},
		{JSON, `{"$ref":"https://example.org/address.json"}`, "address.json"},
		{JSON, `{"$ref":"#/definitions/x"}`, "definitions/x"},
		{"XML", `<a/>`, "XML"},
	} {
		if _, err := Parse(Source{Format: c.format, Text: c.text}); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: want an error that mentions %s, got %v", c.text, c.want, err)
		}
	}
	if _, err := Parse(Source{Format: Avro, Text: order, Imports: []*Schema{address}}); err == nil {
		t.Error("Parse accepted an Avro schema that references a JSON Schema")
	}
}

func TestCompiledProtobuf(t *testing.T) {
	const text = `syntax = "proto3";
package a;

import "google/protobuf/timestamp.proto";

option java_package = "b";

message M {
  reserved 9, 20 to max;
  reserved "q";

  map<string, .a.M.N> m = 2;
  repeated int32 n = 3 [
    packed = false,
    json_name = "z"
  ];
  optional bool b = 4;
  .google.protobuf.Timestamp t = 5;

  oneof o {
    string s = 6;
    .a.E e = 7;
  }

  message N {}
}
enum E {
  A = 0;
}
`
	compiled, err := parse(t, Protobuf, text).Compile()
	if err != nil {
		t.Fatal(err)
	}
	if got := parse(t, Protobuf, compiled).Canonical(); got != text {
		t.Errorf("the compiled schema decompiles to\n%s\nwant\n%s", got, text)
	}
}

func TestInvalidSchemasAreRefused(t *testing.T) {
	for format, all := range map[Format][]string{
		Avro: {"", "{", "1", `"a" "b"`, `{"type":"record"}`, `{"type":"record","name":"R"}`, `{"type":"record","name":"1R","fields":[]}`, `"strin"`, `["int","int"]`,
			`[["int"]]`, `{"type":"enum","name":"E","symbols":["A","A"]}`, `{"type":"enum","name":"E","symbols":["A"],"default":"B"}`, `{"type":"fixed","name":"F"}`,
			`{"type":"record","name":"R","fields":[{"name":"a","type":"int"},{"name":"a","type":"int"}]}`, `{"type":"array"}`, `{"a":1,"a":2}`,
			`{"type":"record","name":"R","fields":[{"name":"a","type":"int","default":"x"}]}`, `{"type":"record","name":"int","fields":[]}`},
		Protobuf: {"x", "message M {", `syntax = "proto3"; message M { int32 a = 1; int32 b = 1; }`, "message M {} message M {}", `syntax = "proto4";`},
		JSON: {"", "1", `{"type":"text"}`, `{"type":[]}`, `{"type":"object","properties":[]}`, `{"properties":{"a":1}}`, `{"minLength":"1"}`, `{"required":"a"}`,
			`{"allOf":{}}`, `{"oneOf":[]}`, `{"$ref":1}`, `{"enum":1}`, `{"pattern":1}`, `{"type":"string","type":"string"}`},
	} {
		for _, text := range all {
			if s, err := Parse(Source{Format: format, Text: text}); err == nil {
				t.Errorf("invalid %s schema %s was accepted as %s", format, text, s.Canonical())
			}
		}
	}
}
