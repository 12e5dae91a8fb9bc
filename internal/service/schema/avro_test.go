package schema

import (
	"fmt"
	"strings"
	"testing"
)

// TestAvroParserAgreesWithJava uses results recorded from Avro 1.12.0 for Java. New is what Java prints with strict names
// and checked defaults, and Stored is what it prints without these checks. They are empty if Java refuses the schema.
func TestAvroParserAgreesWithJava(t *testing.T) {
	type recorded struct{ Schema, New, Stored string }
	for _, c := range readLines[recorded](t, "avro-java.jsonl") {
		got := ""
		s, err := Parse(Source{Format: Avro, Text: c.Schema})
		if err == nil {
			got = s.Canonical()
		}
		if got != c.New {
			t.Errorf("%s\n got %s %v\nwant %s", c.Schema, got, err, c.New)
		}
		if c.Stored == "" {
			continue
		}
		if s, err = Parse(Source{Format: Avro, Text: c.Schema, Lenient: true}); err != nil || s.Canonical() != c.Stored || (s.Flaw() == nil) != (c.New != "") {
			t.Errorf("stored %s: %v, want %s", c.Schema, err, c.Stored)
		}
	}
}

func TestJSONErrorsNameLineAndColumn(t *testing.T) {
	for text, want := range map[string]string{
		"{\n  \"type\": \"é\" \"x\"\n}": `line 2, column 15: expected ',' or '}', got '"'`,
		"{\"type\":\"int\",\n}":         "line 2, column 1: expected a name in double quotes",
		"[\"int\"":                      "line 1, column 7: unexpected end of input",
		"\"int\"\n\n x":                 "line 3, column 2: expected the end of the text",
		"\"in\nt\"":                     "line 1, column 4: a string contains the control character",
		`"\x"`:                          "line 1, column 3: expected an escape",
		"[1.]":                          "line 1, column 4: expected a digit",
	} {
		for _, format := range []Format{Avro, JSON} {
			if _, err := Parse(Source{Format: format, Text: text}); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s %q: %v, want %s", format, text, err, want)
			}
		}
	}
}

// TestTypesUsedBeforeDefinitionHaveLimits uses a flat schema whose canonical text would be nested too deeply.
func TestTypesUsedBeforeDefinitionHaveLimits(t *testing.T) {
	text := "[" + repeat(1000, func(i int) string {
		return fmt.Sprintf(`{"type":"record","name":"R%d","fields":[{"name":"a","type":"R%d"}]}`, i, (i+1)%1000)
	}) + "]"
	if _, err := Parse(Source{Format: Avro, Text: text}); err == nil || !strings.Contains(err.Error(), "too large") {
		t.Error(err)
	}
}

func TestStoredSchemasMayHaveFlaws(t *testing.T) {
	for _, c := range []struct {
		format     Format
		text, data string
	}{
		{Avro, `{"type":"record","name":"R-1","namespace":"my-shop","fields":[{"name":"a b","type":"string","default":null}]}`, `{"a b":"x"}`},
		{Avro, `{"type":"enum","name":"E","symbols":["1st"],"default":"none"}`, `"1st"`},
		{JSON, `{"title":"a","title":"b"}`, `1`},
		{JSON, `{"properties":{"a":{"$ref":"https://example.org/a.json"}}}`, `{"b":1}`},
		{JSON, `{"if":{"required":["a"]},"then":{"type":"text"}}`, `{"b":1}`},
	} {
		if _, err := Parse(Source{Format: c.format, Text: c.text}); err == nil {
			t.Errorf("%s is valid as a new schema", c.text)
		}
		s, err := Load(Stored{Format: c.format, Text: c.text}, nil)
		if err != nil {
			t.Fatal(c.text, err)
		}
		if got := roundTrip(t, s, c.data); got != c.data {
			t.Errorf("%s: got %s", c.text, got)
		}
		if problems, err := Compare(s, s, "FULL", false); err != nil || len(problems) > 0 {
			t.Errorf("%s: %v %v", c.text, problems, err)
		}
	}
	for _, text := range []string{"", " \n", "// nothing\n"} {
		if _, err := Parse(Source{Format: Protobuf, Text: text}); err == nil || !strings.Contains(err.Error(), "empty") {
			t.Errorf("%q: %v", text, err)
		}
	}
}
