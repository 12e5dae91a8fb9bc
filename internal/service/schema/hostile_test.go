package schema

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
)

// repeat calls text(i) for each i in [0, n), and joins the results with commas.
func repeat(n int, text func(i int) string) string {
	all := make([]string, n)
	for i := range all {
		all[i] = text(i)
	}
	return strings.Join(all, ",")
}

// cycle returns an Avro schema of n records, each of which refers to the next one, and the last one to the first. The
// records are nested, because Avro requires a name to be defined before it is used.
func cycle(n int) string {
	s := `"R0"`
	for i := n - 1; i >= 0; i-- {
		s = fmt.Sprintf(`{"type":"record","name":"R%d","fields":[{"name":"next","type":["null",%s]}]}`, i, s)
	}
	return s
}

// TestHostileSchemasHaveLimits parses and compares schemas that would need an extreme amount of time or memory without
// this package's limits.
func TestHostileSchemasHaveLimits(t *testing.T) {
	deepest := maxDepth/2 - 1
	records := func(field string) string { // a union of 300 records with one field each
		return "[" + repeat(300, func(i int) string {
			return fmt.Sprintf(`{"type":"record","name":"R%d","fields":[{"name":"%s","type":"int"}]}`, i, field)
		}) + "]"
	}
	allOf := `{"type":"string"}`
	for range 40 {
		allOf = fmt.Sprintf(`{"allOf":[%s,%s]}`, `{"$ref":"#/definitions/a"}`, allOf)
	}
	// Each definition refers to the next one twice, so there are 2^60 paths.
	chain := func(last string) string {
		return `{"$ref":"#/definitions/d0","definitions":{` + repeat(60, func(i int) string {
			return fmt.Sprintf(`"d%d":{"oneOf":[{"properties":{"a":{"$ref":"#/definitions/d%d"}}},{"properties":{"b":{"$ref":"#/definitions/d%d"}}}]}`, i, i+1, i+1)
		}) + `,"d60":{"type":"` + last + `"}}}`
	}
	// The default value has 60 levels, and each level fits all 8 records of the union. The innermost value fits none, so
	// there are 8^60 combinations to try.
	defaults := strings.Repeat(`{"x":{"a":`, 60) + "1" + strings.Repeat("}}", 60)
	unions := `{"type":"record","name":"Top","fields":[{"name":"a","type":[` + repeat(8, func(i int) string {
		return fmt.Sprintf(`{"type":"record","name":"U%d","fields":[{"name":"x","type":["null","Top"]}]}`, i)
	}) + `],"default":` + defaults + `}]}`
	for _, c := range []struct {
		name     string
		format   Format
		old, new string
	}{
		{"nested arrays", JSON, strings.Repeat("[", MaxBytes/2), ""},
		{"nested schemas", JSON, strings.Repeat(`{"not":`, 100_000), ""},
		{"nested types", Avro, strings.Repeat(`{"type":"array","items":`, 40_000), ""},
		{"nested options", Protobuf, "option (x) = {" + strings.Repeat("a{", 400_000), ""},
		{"nested messages", Protobuf, strings.Repeat("message M{", 90_000), ""},
		{"circular references", JSON, `{"$ref":"#/definitions/a","definitions":{"a":{"$ref":"#/definitions/b"},"b":{"$ref":"#/definitions/a"}}}`, `{"type":"string"}`},
		{"a type that contains itself", Avro, cycle(1), cycle(1)},
		{"type cycles of different lengths", Avro, cycle(deepest / 4), cycle(deepest/4 - 1)},
		{"unions of records", Avro, records("a"), records("b")},
		{"defaults for many unions", Avro, unions, ""},
		{"allOf in allOf", JSON, strings.Replace(allOf, "{", `{"definitions":{"a":{"type":"string"}},`, 1), strings.Replace(allOf, "{", `{"definitions":{"a":{"type":"integer"}},`, 1)},
		{"definitions with many paths", JSON, chain("string"), chain("integer")},
		{"many large regular expressions", JSON, `{"patternProperties":{` + repeat(30_000, func(i int) string { return fmt.Sprintf(`"a%d(x{900}){5}":{}`, i) }) + `}}`, ""},
		{"a huge enum", JSON, `{"enum":[` + repeat(100_000, func(i int) string { return fmt.Sprint(i) }) + `]}`, `{"enum":[` + repeat(100_000, func(i int) string { return fmt.Sprint(i + 1) }) + `]}`},
		{"huge numbers", JSON, `{"type":"number","maximum":1e999999999,"multipleOf":1e-999999999}`, `{"type":"number","maximum":1e999999998,"multipleOf":1e999999999}`},
		{"a huge anyOf", JSON, `{"anyOf":[` + repeat(20_000, func(i int) string { return fmt.Sprintf(`{"const":%d}`, i) }) + `]}`, `{"anyOf":[` + repeat(20_000, func(i int) string { return fmt.Sprintf(`{"const":%d}`, -i) }) + `]}`},
	} {
		t.Run(c.name, func(t *testing.T) {
			old, err := Parse(Source{Format: c.format, Text: c.old})
			if err != nil {
				t.Log(err)
				return
			}
			if c.new == "" {
				return
			}
			problems, err := Compare(old, parse(t, c.format, c.new), "FULL", false)
			if len(problems) > 2*maxProblems {
				t.Errorf("%d problems", len(problems))
			}
			if err != nil && !errors.Is(err, ErrTooLarge) {
				t.Error(err)
			}
		})
	}
	if _, err := Parse(Source{Format: JSON, Text: strings.Repeat(" ", MaxBytes+1)}); !errors.Is(err, ErrTooLarge) {
		t.Errorf("a schema that is too large: %v", err)
	}
}

// fuzz parses arbitrary input. If it is a valid schema, its canonical and normal forms must not change when they are
// parsed again, and the schema must be compatible with itself.
func fuzz(f *testing.F, format Format) {
	for _, c := range readLines[compatCase](f, "compat-cases.jsonl") {
		if c.Format == format && c.Old != "" {
			f.Add(c.Old, c.New)
		}
	}
	f.Fuzz(func(t *testing.T, one, other string) {
		a, err := Parse(Source{Format: format, Text: one})
		if err != nil {
			return
		}
		again, err := Parse(Source{Format: format, Text: a.Canonical()})
		if err != nil || again.Canonical() != a.Canonical() {
			t.Fatalf("%q becomes %q: %v", one, a.Canonical(), err)
		}
		normal, err := Parse(Source{Format: format, Text: a.Normal()})
		if err != nil || normal.Normal() != a.Normal() {
			t.Fatalf("%q is normalized to %q: %v", one, a.Normal(), err)
		}
		if problems, err := Compare(a, again, "FULL", false); err == nil && len(problems) > 0 {
			t.Fatalf("%q is not compatible with itself: %v", one, problems)
		}
		if b, err := Parse(Source{Format: format, Text: other}); err == nil {
			_, _ = Compare(a, b, "FULL", false)
		}
	})
}

// A client can send a descriptor instead of Protobuf source. Such a descriptor can be malformed in ways that a
// compiler's output never is.
func TestInvalidDescriptorsAreRejected(t *testing.T) {
	groups := `name: "G"`
	for range 40 {
		const field = `field { name: "g" number: 1 type: TYPE_GROUP type_name: "G" }`
		groups = `name: "G" ` + field + field + `nested_type {` + groups + `}`
	}
	for name, text := range map[string]string{
		"unknown oneof":   `message_type { name: "M" field { name: "f" number: 1 type: TYPE_BOOL oneof_index: 3 } }`,
		"negative oneof":  `message_type { name: "M" field { name: "f" number: 1 type: TYPE_BOOL oneof_index: -1 } }`,
		"unknown option":  `options { optimize_for: 99 } message_type { name: "?" }`,
		"repeated groups": `message_type {` + groups + `}`,
		"deep nesting":    `message_type {` + strings.Repeat(`name: "M" nested_type {`, 5000) + strings.Repeat(`}`, 5001),
		"wide and deep":   `message_type {` + strings.Repeat(`nested_type {`, 390) + strings.Repeat(`field {}`, 100_000) + strings.Repeat(`}`, 391),
		"repeated map entry": `message_type {` + strings.Repeat(`field { label: LABEL_REPEATED type_name: "E" }`, 30_000) +
			`nested_type { name: "E" options { map_entry: true } field {} field { type_name: "` + strings.Repeat("x", 300_000) + `" } } }`,
		"empty map entry": `message_type { name: "M" field { name: "f" number: 1 label: LABEL_REPEATED type_name: "E" }
			nested_type { name: "E" options { map_entry: true } } }`,
	} {
		file := new(descriptorpb.FileDescriptorProto)
		if err := prototext.Unmarshal([]byte(text), file); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		compiled, err := proto.Marshal(file)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if _, err := Parse(Source{Format: Protobuf, Text: base64.StdEncoding.EncodeToString(compiled)}); err == nil {
			t.Errorf("%s: the descriptor was accepted", name)
		}
	}
}

// FuzzProtobufDescriptor covers descriptors, which FuzzProtobuf hardly ever reaches because they are base64-encoded.
func FuzzProtobufDescriptor(f *testing.F) {
	for _, c := range readLines[compatCase](f, "compat-cases.jsonl") {
		if c.Format != Protobuf || c.New == "" {
			continue
		}
		if text, err := parse(f, Protobuf, c.New).Compile(); err == nil {
			compiled, _ := base64.StdEncoding.DecodeString(text)
			f.Add(compiled)
		}
	}
	f.Fuzz(func(t *testing.T, compiled []byte) {
		_, _ = Parse(Source{Format: Protobuf, Text: base64.StdEncoding.EncodeToString(compiled)})
	})
}

func FuzzAvro(f *testing.F)       { fuzz(f, Avro) }
func FuzzProtobuf(f *testing.F)   { fuzz(f, Protobuf) }
func FuzzJSONSchema(f *testing.F) { fuzz(f, JSON) }
