//go:build integration

package search_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/connector/search"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
)

// get returns the response body of a GET request.
func get(t *testing.T, server *connecttest.OpenSearch, path string) string {
	t.Helper()
	response, err := http.Get(server.URL() + path)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return string(text)
}

// open starts the sink with the given options and defaults for the rest.
func open(t *testing.T, server *connecttest.OpenSearch, options map[string]string) connect.Sink {
	t.Helper()
	plugin, config := search.Plugins("1")[0], connect.Config{"connection.url": server.URL()}
	for _, o := range plugin.Options {
		if config[o.Name] == "" {
			config[o.Name] = o.Default
		}
	}
	for key, value := range options {
		config[key] = value
	}
	sink, err := plugin.Sink(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { sink.Close() })
	return sink
}

func record(topic string, offset int64, key, value any) *connect.Record {
	var partition int32
	r := &connect.Record{Topic: topic, Partition: &partition, Offset: &offset, Key: key, Value: value, Timestamp: time.UnixMilli(1_700_000_000_000)}
	if s, ok := value.(*connect.Struct); ok {
		r.ValueSchema = s.Schema
	}
	return r
}

func TestSink(t *testing.T) {
	t.Setenv("JAVA_TOOL_OPTIONS", "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC") // starts faster
	server := connecttest.StartOpenSearch(t, "testdata/Server.java")
	t.Run("types", func(t *testing.T) {
		field := func(name string, schema *connect.Schema) connect.Field {
			return connect.Field{Name: name, Schema: schema}
		}
		schema := &connect.Schema{Type: connect.TypeStruct, Fields: []connect.Field{
			field("n", &connect.Schema{Type: connect.TypeInt32}), field("day", connect.DateSchema()), field("at", connect.TimestampSchema()), field("price", connect.DecimalSchema(2)),
			field("text", &connect.Schema{Type: connect.TypeString}), field("raw", &connect.Schema{Type: connect.TypeBytes}),
		}}
		price, _ := connect.ParseDecimal("1.50")
		at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
		value := connect.NewStruct(schema).Set("n", int32(1)).Set("day", at.Truncate(24*time.Hour)).Set("at", at).Set("price", price).Set("text", "tea").Set("raw", []byte{1})
		if err := open(t, server, nil).Put(t.Context(), []*connect.Record{record("Types", 0, "a", value)}); err != nil {
			t.Fatal(err)
		}
		if got, want := get(t, server, "/types/_source/a"), `{"at":"2026-01-02T03:04:05Z","day":"2026-01-02","n":1,"price":1.50,"raw":"AQ==","text":"tea"}`; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		for _, want := range []string{`"day":{"type":"date"}`, `"n":{"type":"integer"}`, `"price":{"type":"double"}`, `"raw":{"type":"binary"}`} {
			if mapping := get(t, server, "/types/_mapping"); !strings.Contains(mapping, want) {
				t.Errorf("%s lacks %s", mapping, want)
			}
		}
	})
	t.Run("repeated records", func(t *testing.T) {
		sink := open(t, server, map[string]string{"behavior.on.null.values": "DELETE"})
		old, recent := record("again", 5, "a", map[string]any{"n": 5}), record("again", 6, "a", map[string]any{"n": 6})
		for _, records := range [][]*connect.Record{{old, recent}, {old}, {record("again", 7, "b", map[string]any{"n": 7}), record("again", 8, "b", nil)}} {
			if err := sink.Put(t.Context(), records); err != nil {
				t.Fatal(err)
			}
		}
		if got := get(t, server, "/again/_source/a"); got != `{"n":6}` {
			t.Errorf("got %s", got)
		}
		if got := get(t, server, "/again/_doc/b"); !strings.Contains(got, `"found":false`) {
			t.Errorf("got %s", got)
		}
	})
	t.Run("updates", func(t *testing.T) {
		sink := open(t, server, map[string]string{"write.method": "UPSERT"})
		if err := sink.Put(t.Context(), []*connect.Record{record("up", 0, int64(1), map[string]any{"a": 1, "b": 1}), record("up", 1, int64(1), map[string]any{"b": 2})}); err != nil {
			t.Fatal(err)
		}
		if got := get(t, server, "/up/_source/1"); got != `{"a":1,"b":2}` {
			t.Errorf("got %s", got)
		}
	})
	t.Run("refused documents", func(t *testing.T) {
		records := []*connect.Record{record("bad", 0, "a", map[string]any{"n": 1})}
		for i := int64(1); i < 100; i++ {
			value := map[string]any{"n": any(i)}
			if i%10 == 0 {
				value["n"] = "no number"
			}
			records = append(records, record("bad", i, fmt.Sprint(i), value))
		}
		err := open(t, server, map[string]string{"bulk.size.bytes": "1000"}).Put(t.Context(), records)
		rejected, ok := err.(connect.Rejected)
		if !ok || len(rejected) != 9 || rejected[10] == nil || rejected[90] == nil {
			t.Errorf("got %v", err)
		}
	})
	t.Run("generated values", func(t *testing.T) { testGenerated(t, server) })
	t.Run("change records", func(t *testing.T) { testChanges(t, server) })
	t.Run("errors", func(t *testing.T) { testErrors(t, server) })
	t.Run("skipped records", func(t *testing.T) { testSkipped(t, server) })
	t.Run("versions", func(t *testing.T) { testVersions(t, server) })
	t.Run("a crash", func(t *testing.T) { testCrash(t, server) })
}

// testCrash kills the server while records are being written.
func testCrash(t *testing.T, server *connecttest.OpenSearch) {
	const count = 10_000
	broker := gregortest.Start(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.AllowAutoTopicCreation(), kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	write := func(from, to int) {
		var records []*kgo.Record
		for n := from; n < to; n++ {
			records = append(records, &kgo.Record{Topic: "crash", Key: fmt.Append(nil, n%1000), Value: fmt.Appendf(nil, `{"n": %d}`, n)})
		}
		if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	write(0, count/2)
	url, _ := workertest.Start(t, broker.Addr(), search.Plugins("1")...)
	connecttest.Create(t, url, "s", map[string]string{
		"connector.class": "OpensearchSinkConnector", "topics": "crash", "connection.url": server.URL(), "key.converter": "StringConverter",
		"value.converter": "JsonConverter", "value.converter.schemas.enable": "false",
	})
	newest := func() (documents, recent int) {
		response, err := http.Post(server.URL()+"/crash/_refresh", "application/json", nil)
		if err != nil {
			return 0, 0
		}
		response.Body.Close()
		count1 := func(query string) int {
			var answer struct{ Count int }
			_ = json.Unmarshal([]byte(get(t, server, "/crash/_count"+query)), &answer)
			return answer.Count
		}
		return count1(""), count1(fmt.Sprintf("?q=n:>=%d", count-1000))
	}
	connecttest.Eventually(t, func() bool { documents, _ := newest(); return documents > 0 }, "no documents arrived")
	server.Kill()
	write(count/2, count)
	server.Start()
	connecttest.Eventually(t, func() bool { documents, recent := newest(); return documents == 1000 && recent == 1000 }, "the last values are missing")
}
