package convert_test

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/convert"
)

// repeated returns n copies of text, joined by a separator. In each copy, %d becomes the copy's zero-based index.
func repeated(n int, text, separator string) string {
	all := make([]string, n)
	for i := range all {
		all[i] = strings.ReplaceAll(text, "%d", fmt.Sprint(i))
	}
	return strings.Join(all, separator)
}

// TestHostileRecords reads records with attacker-chosen schemas. Reading them must neither exhaust memory nor crash the
// worker.
func TestHostileRecords(t *testing.T) {
	url := startRegistry(t)
	doubled := `{"type":"record","name":"R0","fields":[{"name":"a","type":"int"}]}`
	for i := range 40 {
		doubled = fmt.Sprintf(`{"type":"record","name":"R%d","fields":[{"name":"a","type":%s},{"name":"b","type":"R%d"}]}`, i+1, doubled, i)
	}
	many := string(binary.AppendVarint(nil, 100_000))
	for _, c := range []struct {
		name, class, schema, data string
		valid                     bool
	}{
		{"zero-byte elements", "Avro", `{"type":"array","items":{"type":"record","name":"E","fields":[]}}`, string(binary.AppendVarint(nil, 1<<40)), false},
		{"negative number of elements", "Avro", `{"type":"array","items":{"type":"record","name":"E","fields":[]}}`, string(binary.AppendVarint(nil, -1<<63)) + "\x00", false},
		{"a few zero-byte elements", "Avro", `{"type":"array","items":{"type":"record","name":"E","fields":[]}}`, "\x0a\x00", true},
		{"wide union", "Avro", `{"type":"array","items":[` + repeated(5000, `{"type":"record","name":"R%d","fields":[]}`, ",") + `]}`, many + strings.Repeat("\x00", 100_001), false},
		{"schema that doubles", "Avro", doubled, "\x00", false},
		{"reused enum", "Avro", `{"type":"record","name":"R","fields":[{"name":"e","type":{"type":"enum","name":"E","symbols":[` + repeated(5000, `"S%d"`, ",") + `]}},` +
			repeated(5000, `{"name":"f%d","type":"E"}`, ",") + `]}`, strings.Repeat("\x00", 5001), false},
		{"reused parameters", "Avro", `{"type":"record","name":"R","fields":[{"name":"e","type":{"type":"fixed","name":"F","size":0,"connect.parameters":{` + repeated(5000, `"p%d":"x"`, ",") + `}}},` +
			repeated(5000, `{"name":"f%d","type":"F"}`, ",") + `]}`, "", false},
		{"union of types with the same short name", "Avro", `["null",{"type":"record","name":"a.X","fields":[]},{"type":"record","name":"b.X","fields":[{"name":"i","type":"int"}]}]`, "\x04\x02", true},
		{"record named union", "Avro", `["null",{"type":"record","name":"R","connect.name":"io.confluent.connect.avro.Union","fields":[{"name":"i","type":"int"}]}]`, "\x02\x02", true},
		{"error", "Avro", `{"type":"error","name":"E","fields":[{"name":"message","type":"string"}]}`, "\x02x", true},
		{"wide messages", "Protobuf", `syntax = "proto3"; message M { repeated W w = 1; } message W {` + repeated(5000, "int32 f%d = 1%d;", "") + `}`, "\x00" + strings.Repeat("\x0a\x00", 100_000), false},
		{"field named like a union", "Protobuf", `syntax = "proto3"; message A { oneof a { int32 x = 1; } B a_0 = 2; } message B { int32 y = 1; }`, "\x00\x12\x02\x08\x05", true},
		{"message that contains itself", "Protobuf", `syntax = "proto3"; message A { A a = 1; }`, "\x00", false},
		{"no such message", "Protobuf", `syntax = "proto3"; message A { int32 a = 1; }`, "\x02\x08", false},
		{"wide objects", "JsonSchema", `{"type":"array","items":{"type":"object","properties":{` + repeated(5000, `"p%d":{"oneOf":[{"type":"null"},{"type":"integer"}]}`, ",") + `}}}`,
			"[" + repeated(100_000, "{}", ",") + "]", false},
		{"allOf that contains itself", "JsonSchema", `{"allOf":[{"$ref":"#"},{"$ref":"#"}],"properties":{"a":{"type":"integer"}}}`, "{}", false},
		{"schema that contains itself", "JsonSchema", `{"type":"object","properties":{"a":{"$ref":"#"},"b":{"$ref":"#"}}}`, "{}", false},
	} {
		class := map[string]string{"Avro": "AVRO", "Protobuf": "PROTOBUF", "JsonSchema": "JSON"}[c.class]
		body, err := json.Marshal(map[string]string{"schema": c.schema, "schemaType": class})
		if err != nil {
			t.Fatal(err)
		}
		var registered struct{ ID uint32 }
		answer := ask(t, "POST", url+"/subjects/"+strings.ReplaceAll(c.name, " ", "-")+"/versions", string(body))
		if err := json.Unmarshal([]byte(answer), &registered); err != nil || registered.ID == 0 {
			t.Errorf("%s: %.500s", c.name, answer)
			continue
		}
		converter := convert.ForTopic(newConverter(t, c.class+"Converter", url), "t")
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, value, err := converter.Decode(append(binary.BigEndian.AppendUint32([]byte{0}, registered.ID), c.data...))
		runtime.ReadMemStats(&after)
		if (err == nil) != c.valid {
			t.Errorf("%s: got %.100v, %v", c.name, value, err)
		}
		if used := after.TotalAlloc - before.TotalAlloc; used > 500<<20 {
			t.Errorf("%s: allocated %d MiB", c.name, used>>20)
		}
	}
}
