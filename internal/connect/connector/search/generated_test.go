//go:build integration

package search_test

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/connector/search"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

var seeds = flag.Int("seeds", 10, "the number of random schemas")

// call sends a request that has to succeed, and returns the response body.
func call(t *testing.T, server *connecttest.OpenSearch, method, path, body string) []byte {
	t.Helper()
	request, _ := http.NewRequest(method, server.URL()+path, strings.NewReader(body))
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	if response.StatusCode >= 300 {
		t.Fatalf("%s %s: %s", method, path, text)
	}
	return text
}

func testGenerated(t *testing.T, server *connecttest.OpenSearch) {
	// The server infers the types of a map's values from the first one.
	judge := connecttest.Judge{Refusals: `cannot hold NaN|does not accept the field name|(failed to parse field|mapper) \[f\d(\.f\d)*\.([^f]|$)`}
	for seed := range *seeds {
		records := connecttest.Generated(fmt.Sprint("seed", seed), seed, 30)
		sink := open(t, server, map[string]string{"write.method": []string{"INSERT", "UPSERT"}[seed%2]})
		err := sink.Put(t.Context(), records)
		var ids []string
		for i := range records {
			ids = append(ids, fmt.Sprintf(`"%d"`, i))
		}
		path := "/" + records[0].Topic
		stored := connecttest.ParseJSON(t, call(t, server, "POST", path+"/_mget", `{"ids":[`+strings.Join(ids, ",")+`]}`)).(map[string]any)["docs"].([]any)
		judge.Check(t, records, err, func(i int) any { return stored[i].(map[string]any)["_source"] })
		call(t, server, "DELETE", path+"?ignore_unavailable=true", "")
	}
	judge.Finish(t)
}

func testChanges(t *testing.T, server *connecttest.OpenSearch) {
	text := &connect.Schema{Type: connect.TypeString}
	change := func(offset int, key, op, a, large string) *connect.Record {
		return connecttest.Record("toast", offset, key, connecttest.Envelope(op, connecttest.Row("a", text, a, "large", text, large)))
	}
	unsent := string(debezium.DefaultPlaceholder)
	for _, method := range []string{"INSERT", "UPSERT"} {
		sink := open(t, server, map[string]string{"write.method": method})
		records := []*connect.Record{change(0, method, "c", "0", "kept"), change(1, method, "u", "1", unsent), change(2, method, "u", "2", unsent), change(3, "moved", "c", "3", unsent)}
		for _, from := range []int{0, 1} { // the second round is as after a crash
			rejected, _ := sink.Put(t.Context(), records[from:]).(connect.Rejected)
			if got := get(t, server, "/toast/_source/"+method); got != `{"a":"2","large":"kept"}` || len(rejected) != 1 || !strings.Contains(fmt.Sprint(rejected[3-from]), "large:") {
				t.Errorf("%s: got %s, %v", method, got, rejected)
			}
		}
	}

	numeric := connect.NewStruct(debezium.VariableScaleSchema).Set("scale", int32(3)).Set("value", []byte{0x30, 0x39})
	clock, at := debezium.Named(connect.TypeInt64, "time.MicroTime"), debezium.Named(connect.TypeInt64, "time.MicroTimestamp")
	call(t, server, "PUT", "/older", `{"mappings":{"properties":{"n":{"properties":{"scale":{"type":"integer"},"value":{"type":"binary"}}}}}}`)
	for i, test := range []struct {
		index string
		row   *connect.Struct
		want  string // empty if the record is rejected
	}{
		{"toast", connecttest.Row("n", numeric.Schema, numeric), `{"n":12.345}`},
		{"older", connecttest.Row("n", numeric.Schema, numeric), `{"n":{"scale":3,"value":"MDk="}}`},
		{"toast", connecttest.Row("time", clock, int64(-443045e6)), `{"time":"-123:04:05"}`},
		{"toast", connecttest.Row("day", debezium.Named(connect.TypeInt32, "time.Date"), int32(-735160)), `{"day":"-0043-03-15"}`},
		{"toast", connecttest.Row("at", at, int64(debezium.InfiniteTimestamp)), ""},
		{"toast", connecttest.Row("a", text, "\xff"), ""},
	} {
		err := open(t, server, nil).Put(t.Context(), []*connect.Record{connecttest.Record(test.index, 0, int32(i), test.row)})
		got := get(t, server, fmt.Sprintf("/%s/_source/%d", test.index, i))
		if test.want != "" && got != test.want || test.want == "" && (connecttest.Outcome(err) != "rejected" || !strings.Contains(err.Error(), test.row.Schema.Fields[0].Name+": ")) {
			t.Errorf("%d: got %s, %v; want %s", i, got, err, test.want)
		}
	}
}

func testErrors(t *testing.T, server *connecttest.OpenSearch) {
	document := map[string]any{"n": int64(1)}
	err := open(t, server, nil).Put(t.Context(), []*connect.Record{
		record("keys", 0, []byte{1, 0x80}, document), record("keys", 1, strings.Repeat("k", 513), document), record("keys", 2, "", document), record("keys", 3, []byte{1, 0x81}, map[string]any{"n": 2.0}),
	})
	if rejected, _ := err.(connect.Rejected); len(rejected) != 2 || get(t, server, "/keys/_source/base64:AYA") != `{"n":1}` || get(t, server, "/keys/_source/base64:AYE") != `{"n":2.0}` {
		t.Errorf("got %v", err)
	}

	lenient := map[string]string{"behavior.on.malformed.documents": "WARN"}
	for _, block := range []struct{ method, begin, end, on, off string }{
		{"POST", "/keys/_close", "/keys/_open", "", ""},
		{"PUT", "/keys/_settings", "/keys/_settings", `{"index.blocks.write":true}`, `{"index.blocks.write":false}`},
	} {
		sink, records := open(t, server, lenient), []*connect.Record{record("keys", 4, block.method, document)}
		call(t, server, block.method, block.begin, block.on)
		if err := sink.Put(t.Context(), records); connecttest.Outcome(err) != "retried" {
			t.Errorf("%s: got %v", block.begin, err)
		}
		call(t, server, block.method, block.end, block.off)
		if err := sink.Put(t.Context(), records); err != nil || get(t, server, "/keys/_source/"+block.method) != `{"n":1}` {
			t.Errorf("%s: got %v", block.end, err)
		}
	}

	call(t, server, "POST", "/_aliases", `{"actions":[{"add":{"index":"keys","alias":"frozen","is_write_index":false}}]}`)
	for _, index := range []string{"frozen", "_invalid"} {
		if err := open(t, server, lenient).Put(t.Context(), []*connect.Record{record(index, 0, "k", document)}); connecttest.Outcome(err) != "failed" {
			t.Errorf("%s: got %v", index, err)
		}
	}
	reserved := connecttest.Row("_id", &connect.Schema{Type: connect.TypeString}, "x")
	if err := open(t, server, nil).Put(t.Context(), []*connect.Record{record("reserved", 0, "k", reserved)}); connecttest.Outcome(err) != "rejected" {
		t.Errorf("a field named _id: got %v", err)
	}

	// A key has moved to a partition with lower offsets.
	moved := record("keys", 0, "PUT", map[string]any{"n": int64(5)})
	moved.Headers = []connect.Header{{Name: "v", Value: int8(100)}}
	if err := open(t, server, map[string]string{"behavior.on.version.conflict": "report"}).Put(t.Context(), []*connect.Record{moved}); connecttest.Outcome(err) != "rejected" {
		t.Errorf("a lower offset: got %v", err)
	}
	if err := open(t, server, map[string]string{"external.version.header": "v"}).Put(t.Context(), []*connect.Record{moved}); err != nil || get(t, server, "/keys/_source/PUT") != `{"n":5}` {
		t.Errorf("a version in a header: got %v", err)
	}
}

func testSkipped(t *testing.T, server *connecttest.OpenSearch) {
	call(t, server, "PUT", "/skipped/_doc/newer?version=100&version_type=external", `{"n":1}`)
	broker := gregortest.Start(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("skipped"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(t.Context(), kgo.KeyStringRecord("a", `{"n":"x"}`), kgo.KeyStringRecord("newer", `{"n":2}`), &kgo.Record{Key: []byte("b")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	url, log := connecttest.StartLogged(t, broker.Addr(), search.Plugins("1")...)
	connecttest.Create(t, url, "s", map[string]string{
		"connector.class": "OpensearchSinkConnector", "topics": "skipped", "connection.url": server.URL(), "key.converter": "StringConverter",
		"value.converter": "JsonConverter", "value.converter.schemas.enable": "false", "behavior.on.malformed.documents": "warn", "behavior.on.null.values": "ignore",
		"behavior.on.version.conflict": "warn",
	})
	connecttest.Eventually(t, func() bool {
		return log.Has(`offset 0 .*field \[n\]`) && log.Has(`offset 1 .*version conflict`) && log.Has(`offset 2 .*no value`)
	}, "the log lacks a skipped record")
}
