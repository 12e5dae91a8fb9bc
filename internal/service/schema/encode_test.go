package schema

import (
	"fmt"
	"strings"
	"testing"
)

// encoding is a test case for Encode. want is what Decode returns or, if it begins with "!", a substring of the error.
type encoding struct {
	format             Format
	schema, data, want string
}

var encodings = []encoding{
	{Avro, `"int"`, `7`, `7`},
	{Avro, `"int"`, `2147483648`, "!field /: expected int, got 2147483648"},
	{Avro, `"long"`, `-9223372036854775808`, `-9223372036854775808`},
	{Avro, `"long"`, `1.5`, "!expected long"},
	{Avro, `"float"`, `0.5`, `0.5`},
	{Avro, `"double"`, `"NaN"`, `"NaN"`},
	{Avro, `"double"`, `"1"`, "!expected double"},
	{Avro, `"boolean"`, `true`, `true`},
	{Avro, `"string"`, `"é\u0000"`, `"é\u0000"`},
	{Avro, `"bytes"`, `"\u00ff\u0000"`, `"ÿ\u0000"`},
	{Avro, `"bytes"`, `"€"`, "!expected bytes"},
	{Avro, `{"type":"fixed","name":"F","size":2}`, `"ab"`, `"ab"`},
	{Avro, `{"type":"fixed","name":"F","size":2}`, `"a"`, "!expected 2 bytes"},
	{Avro, `{"type":"enum","name":"E","symbols":["A","B"]}`, `"B"`, `"B"`},
	{Avro, `{"type":"enum","name":"E","symbols":["A","B"]}`, `"C"`, "!expected one of A, B"},
	{Avro, `{"type":"array","items":"int"}`, `[1,2]`, `[1,2]`},
	{Avro, `{"type":"array","items":"int"}`, `[1,"x"]`, `!field /1: expected int, got "x"`},
	{Avro, `{"type":"map","values":"int"}`, `{"a":1}`, `{"a":1}`},
	{Avro, `["null","string"]`, `null`, `null`},
	{Avro, `["null","string"]`, `"a"`, `"a"`},
	{Avro, `["null","string"]`, `{"string":"a"}`, `"a"`},
	{Avro, `["int","string"]`, `"a"`, `"a"`},
	{Avro, `["int","string"]`, `null`, "!expected int or string, got null"},
	{Avro, `{"type":"record","name":"R","fields":[{"name":"a","type":"int"},{"name":"b","type":["null","R"],"default":null}]}`, `{"b":{"a":2},"a":1}`, `{"a":1,"b":{"a":2,"b":null}}`},
	{Avro, `{"type":"record","name":"R","fields":[{"name":"a","type":"int"}]}`, `{}`, "!field /a is missing"},
	{Avro, `{"type":"record","name":"R","fields":[{"name":"a","type":"int"}]}`, `{"a":1,"b":2}`, "!unknown field /b"},
	{Avro, `{"type":"record","name":"R","fields":[{"name":"a","type":"R","default":{}}]}`, `{}`, "!too large"}, // the default contains itself
	{Protobuf, `syntax = "proto3"; message M { int32 a = 1; repeated string b = 2; }`, `{"a":1,"b":["x"]}`, `{"a":1,"b":["x"]}`},
	{Protobuf, `syntax = "proto2"; message M { extensions 5; } extend M { optional int32 e = 5; }`, `{"[e]":1}`, `{"[e]":1}`},
	{Protobuf, `syntax = "proto3"; message M { int32 a = 1; }`, `{"c":1}`, `!unknown field "c"`},
	{JSON, `{"type":"object","properties":{"a":{"type":"integer"}},"additionalProperties":false}`, `{"a": 1}`, `{"a":1}`},
	{JSON, `{"type":"object","properties":{"a":{"type":"integer"}},"additionalProperties":false}`, `{"a":1.5}`, "!field /a: expected integer, got 1.5"},
	{JSON, `{"type":"object","properties":{"a":{"type":"integer"}},"additionalProperties":false}`, `{"b":1}`, "!field /b is not allowed"},
	{JSON, `{"required":["a"]}`, `{"b":1}`, "!field /a is missing"},
	{JSON, `{"required":["a"]}`, `7`, `7`},
	{JSON, `{"items":{"$ref":"#/definitions/p"},"definitions":{"p":{"minimum":3,"multipleOf":0.1}}}`, `[3,4.2]`, `[3,4.2]`},
	{JSON, `{"items":{"$ref":"#/definitions/p"},"definitions":{"p":{"minimum":3,"multipleOf":0.1}}}`, `[3,2]`, "!field /1 is 2, but minimum is 3"},
	{JSON, `{"maximum":3,"exclusiveMaximum":true}`, `3`, "!but maximum is 3"},
	{JSON, `{"exclusiveMinimum":3}`, `3`, "!but exclusiveMinimum is 3"},
	{JSON, `{"pattern":"^a+$","maxLength":2}`, `"aa"`, `"aa"`},
	{JSON, `{"pattern":"^a+$","maxLength":2}`, `"ab"`, "!does not match the pattern"},
	{JSON, `{"pattern":"^a+$","maxLength":2}`, `"aaa"`, "!but maxLength is 2"},
	{JSON, `{"enum":[1,{"a":[1.0]}]}`, `{"a":[1]}`, `{"a":[1]}`},
	{JSON, `{"const":"a"}`, `"b"`, `!expected "a"`},
	{JSON, `{"oneOf":[{"type":"null"},{"type":"string"}]}`, `7`, "!matches no schema in oneOf"},
	{JSON, `{"oneOf":[{"minimum":1},{"maximum":9}]}`, `7`, "!matches 2 schemas in oneOf"},
	{JSON, `{"anyOf":[{"type":"null"},{"type":"string"}]}`, `"a"`, `"a"`},
	{JSON, `{"not":{"type":"string"}}`, `"a"`, `!must not match the "not" schema`},
	{JSON, `{"if":{"required":["a"]},"then":{"required":["b"]},"else":{"required":["c"]}}`, `{"a":1}`, "!field /b is missing"},
	{JSON, `{"uniqueItems":true,"minItems":1,"contains":{"const":1}}`, `[1,2]`, `[1,2]`},
	{JSON, `{"uniqueItems":true}`, `[1,2,1]`, "!field /2 occurs twice"},
	{JSON, `{"contains":{"const":1}}`, `[2]`, "!no item"},
	{JSON, `{"patternProperties":{"^x":{"type":"integer"}},"additionalProperties":{"type":"string"}}`, `{"x1":1,"y":"a"}`, `{"x1":1,"y":"a"}`},
	{JSON, `{"dependencies":{"a":["b"]}}`, `{"a":1}`, "!field /b is missing"},
	{JSON, `{"$schema":"https://json-schema.org/draft/2020-12/schema","allOf":[{"properties":{"a":{}}}],"unevaluatedProperties":false}`, `{"a":1}`, `{"a":1}`},
	{JSON, `{"$schema":"https://json-schema.org/draft/2020-12/schema","allOf":[{"properties":{"a":{}}}],"unevaluatedProperties":false}`, `{"b":1}`, "!field /b is not allowed"},
	{JSON, `{"$schema":"https://json-schema.org/draft/2020-12/schema","properties":{"a":{}},"dependentSchemas":{"a":{"properties":{"b":{}}}},"unevaluatedProperties":false}`, `{"a":1,"b":1}`, `{"a":1,"b":1}`},
	{JSON, `{"$schema":"https://json-schema.org/draft/2020-12/schema","contains":{"type":"string"},"unevaluatedItems":{"type":"integer"}}`, `["a",1]`, `["a",1]`},
	{JSON, `{"uniqueItems":true}`, `[1,1.0]`, "!field /1 occurs twice"},
	{JSON, `{"$ref":"#"}`, `1`, "!too large"}, // the schema refers to itself
	{JSON, `{}`, `{`, "!invalid JSON"},
}

func TestEncode(t *testing.T) {
	for _, c := range encodings {
		s, err := Parse(Source{Format: c.format, Text: c.schema})
		if err != nil {
			t.Fatal(c.schema, err)
		}
		data, err := s.Encode([]byte(c.data), Readable)
		got := ""
		if err != nil {
			got = "!" + err.Error()
		} else if decoded, err := s.Decode(data, Readable); err != nil {
			t.Fatalf("%s: %q cannot be decoded: %v", c.schema, data, err)
		} else {
			got = string(decoded)
		}
		if got != c.want && !(strings.HasPrefix(c.want, "!") && strings.HasPrefix(got, "!") && strings.Contains(got, c.want[1:])) {
			t.Errorf("%s with %s: %s, want %s", c.data, c.schema, got, c.want)
		}
	}
}

// TestUnionsKeepTheirTypeNames decodes unions for clients that expect Avro's JSON encoding.
func TestUnionsKeepTheirTypeNames(t *testing.T) {
	s, err := Parse(Source{Format: Avro, Text: `{"type":"array","items":["null","string",{"type":"record","name":"a.R","fields":[]}]}`})
	if err != nil {
		t.Fatal(err)
	}
	const text = `[null,{"string":"x"},{"a.R":{}}]`
	data, err := s.Encode([]byte(text), Standard)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := s.Decode(data, Standard); err != nil || string(got) != text {
		t.Errorf("%s %v", got, err)
	}
}

// TestValidationIsLimited uses a schema in which exponentially many paths of references lead to the same definition.
func TestValidationIsLimited(t *testing.T) {
	text := `{"$ref":"#/definitions/s0","definitions":{"s40":{"type":"string"}`
	for i := range 40 {
		text += fmt.Sprintf(`,"s%d":{"anyOf":[{"$ref":"#/definitions/s%d"},{"$ref":"#/definitions/s%[2]d"}]}`, i, i+1)
	}
	s, err := Parse(Source{Format: JSON, Text: text + "}}"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Encode([]byte("1"), Readable); err == nil || !strings.Contains(err.Error(), "too large") {
		t.Error(err)
	}
}

// TestEncodingIsLimited checks that Encode gives up when small data and a small schema together would take a lot of
// work or memory.
func TestEncodingIsLimited(t *testing.T) {
	repeat := func(text string, n int) string {
		return "[" + strings.TrimSuffix(strings.Repeat(text+",", n), ",") + "]"
	}
	long := strings.Repeat("x", 100_000)
	for name, c := range map[string]encoding{
		"long defaults": {Avro, `{"type":"array","items":{"type":"record","name":"R","fields":[{"name":"a","type":"string","default":"` + long + `"}]}}`, repeat("{}", 1000), ""},
		"long enums":    {JSON, `{"items":{"enum":` + repeat("0", 10_000)[:20_000] + `,1]}}`, repeat("1", 2000), ""},
		"unique items":  {JSON, `{"allOf":` + repeat(`{"uniqueItems":true}`, 2000) + `}`, `["` + long + `"]`, ""},
		"long lists":    {JSON, `{"allOf":` + repeat(`{}`, 2000) + `}`, repeat("0", 50_000), ""},
	} {
		s, err := Parse(Source{Format: c.format, Text: c.schema})
		if err != nil {
			t.Fatal(name, err)
		}
		if _, err := s.Encode([]byte(c.data), Readable); err == nil || !strings.Contains(err.Error(), "too large") {
			t.Errorf("%s: %.100v", name, err)
		}
	}
}

// TestErrorsAreShort checks that error messages stay short even if the schema and the data are large.
func TestErrorsAreShort(t *testing.T) {
	s, err := Parse(Source{Format: JSON, Text: `{"anyOf":[{"anyOf":[{"enum":["` + strings.Repeat("é", 10_000) + `"]}]}]}`})
	if err != nil {
		t.Fatal(err)
	}
	_, err = s.Encode([]byte(`{"a":["`+strings.Repeat("é", 10_000)+`"]}`), Readable)
	if want := `field / matches no schema in anyOf; last error: field /: expected one of ["ééééééééééééééééééé…, got {"a":["éééééééééééééééé…`; err == nil || err.Error() != want {
		t.Errorf("%.500v, want %s", err, want)
	}
}
