package registry_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
)

// written lists records as Confluent Schema Registry writes them. Each line has a key, a tab and a value. A tombstone
// has no value.
const written = `{"keytype":"SCHEMA","subject":"b","version":1,"magic":1}	{"subject":"b","version":1,"id":1,"schemaType":"PROTOBUF","schema":"syntax = \"proto3\";\n\nmessage B {}\n","deleted":false}
{"keytype":"SCHEMA","subject":"s-value","version":1,"magic":1}	{"subject":"s-value","version":1,"id":2,"schemaType":"AVRO","schema":"\"int\"","deleted":false}
{"keytype":"CONFIG","subject":"s-value","magic":0}	{"subject":"s-value","compatibilityLevel":"NONE"}
{"keytype":"SCHEMA","subject":"s-value","version":2,"magic":1}	{"subject":"s-value","version":2,"id":3,"schemaType":"PROTOBUF","references":[{"name":"b.proto","subject":"b","version":1}],"schema":"syntax = \"proto3\";\n\nimport \"b.proto\";\n\nmessage A {\n  B b = 1;\n}\n","deleted":false}
{"keytype":"SCHEMA","subject":"s-value","version":1,"magic":1}	{"subject":"s-value","version":1,"id":2,"schemaType":"AVRO","schema":"\"int\"","deleted":true}
{"keytype":"SCHEMA","subject":"s-value","version":1,"magic":1}	
{"keytype":"MODE","subject":"s-value","magic":0}	{"subject":"s-value","mode":"READONLY"}
{"keytype":"MODE","subject":"s-value","magic":0}	
{"keytype":"CONTEXT","tenant":"default","context":".x","magic":0}	{"tenant":"default","context":".x"}
{"keytype":"SCHEMA","subject":":.x:t","version":1,"magic":1}	{"subject":":.x:t","version":1,"id":1,"schemaType":"JSON","schema":"{\"const\":\"<&>\"}","deleted":false}
{"keytype":"DELETE_SUBJECT","subject":":.x:t","magic":0}	{"subject":":.x:t","version":1}
{"keytype":"CONFIG","magic":0}	{"compatibilityLevel":"FULL"}
`

func TestRecordsMatchConfluentFormat(t *testing.T) {
	t.Parallel()
	broker := gregortest.Start(t)
	run(t, start(t, broker, nil), []step{
		{"POST /subjects/b/versions", `{"schemaType":"PROTOBUF","schema":"syntax = \"proto3\"; message B {}"}`, `200 …`},
		{"POST /subjects/s-value/versions", `{"schema":"\"int\""}`, `200 …`},
		{"PUT /config/s-value", `{"compatibility":"NONE"}`, `200 …`},
		{"POST /subjects/s-value/versions", `{"schemaType":"PROTOBUF","schema":"syntax = \"proto3\"; import \"b.proto\"; message A { B b = 1; }","references":[{"name":"b.proto","subject":"b","version":1}]}`, `200 …`},
		{"DELETE /subjects/s-value/versions/1", "", `200 …`},
		{"DELETE /subjects/s-value/versions/1?permanent=true", "", `200 …`},
		{"PUT /mode/s-value", `{"mode":"READONLY"}`, `200 …`},
		{"DELETE /mode/s-value", "", `200 …`},
		{"POST /subjects/:.x:t/versions", `{"schemaType":"JSON","schema":"{\"const\": \"<&>\"}"}`, `200 …`},
		{"DELETE /subjects/:.x:t", "", `200 …`},
		{"PUT /config", `{"compatibility":"FULL"}`, `200 …`},
	})
	client := newClient(t, broker, kgo.ConsumeTopics("_schemas"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	var got strings.Builder
	for strings.Count(got.String(), "\n") < strings.Count(written, "\n") {
		fetches := client.PollFetches(t.Context())
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) { got.WriteString(string(r.Key) + "\t" + string(r.Value) + "\n") })
	}
	if got.String() != written {
		t.Errorf("got\n%swant\n%s", got.String(), written)
	}
}

func newClient(t *testing.T, broker *gregortest.Broker, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(broker.Addr()))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// TestRecordsOfOtherRegistries reads records that other schema registry implementations have written. Some registries
// order the fields differently, omit some of them, or write additional record types.
func TestRecordsOfOtherRegistries(t *testing.T) {
	t.Parallel()
	broker := gregortest.Start(t)
	client := newClient(t, broker, kgo.DefaultProduceTopic("_schemas"))
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, "_schemas"); err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(written + `{"keytype":"NOOP","magic":0}	
{"magic":1,"version":7,"subject":"old","keytype":"SCHEMA"}	{"subject":"old","version":7,"id":40,"schema":"\"long\""}
{"keytype":"CLEAR_SUBJECT","subject":":.x:t","magic":0}	{"subject":":.x:t"}
not a record	{}
`) {
		key, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		r := &kgo.Record{Key: []byte(key), Value: []byte(value)}
		if value == "" {
			r.Value = nil
		}
		if err := client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	run(t, start(t, broker, nil), []step{
		{"GET /subjects?deleted=true", "", `200 ["b","old","s-value"]`},
		{"GET /subjects/s-value/versions?deleted=true", "", `200 [2]`},
		{"GET /subjects/old/versions/7", "", `200 {"subject":"old","version":7,"id":40,"schemaType":"AVRO","schema":"\"long\"","deleted":false}`},
		{"GET /config/s-value", "", `200 {"compatibilityLevel":"NONE"}`},
		{"GET /config", "", `200 {"compatibilityLevel":"FULL"}`},
		{"GET /contexts", "", `200 [".",".x"]`},
		{"POST /subjects/new/versions", order, `200 {"version":1,"id":41,…`},
	})
}
