package search_test

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/connector/search"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

// TestMissingPermissionStopsTask checks that Put fails if the user lacks write permission on an index. If Put skipped
// the documents instead, they would be lost.
func TestMissingPermissionStopsTask(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/_bulk" {
			fmt.Fprint(w, `{"items":[{"index":{"status":403,"error":{"type":"security_exception","reason":"no permissions for [indices:data/write/index]"}}}]}`)
		}
	}))
	defer server.Close()
	plugin, config := search.Plugins("1")[0], connect.Config{"connection.url": server.URL, "behavior.on.malformed.documents": "IGNORE"}
	for _, o := range plugin.Options {
		if config[o.Name] == "" {
			config[o.Name] = o.Default
		}
	}
	sink, err := plugin.Sink(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	defer sink.Close()
	var partition int32
	var offset int64
	err = sink.Put(t.Context(), []*connect.Record{{Topic: "t", Partition: &partition, Offset: &offset, Key: "k", Value: map[string]any{"n": 1}}})
	if _, rejected := err.(connect.Rejected); err == nil || rejected {
		t.Errorf("got %v", err)
	}
}

// TestRoutedRecordsKeepTheirIdentity writes records from two topics that a transformation has routed to one topic.
func TestRoutedRecordsKeepTheirIdentity(t *testing.T) {
	ids := make(chan string, 10)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/_bulk" {
			body, _ := io.ReadAll(r.Body)
			ids <- string(body)
			fmt.Fprint(w, `{"items":[{"index":{"status":201}}]}`)
		}
	}))
	defer server.Close()
	plugin, config := search.Plugins("1")[0], connect.Config{"connection.url": server.URL, "key.ignore": "true"}
	for _, o := range plugin.Options {
		config[o.Name] = cmp.Or(config[o.Name], o.Default)
	}
	sink, err := plugin.Sink(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	defer sink.Close()
	for _, origin := range []string{"eu", "us"} {
		r := &connect.Record{Topic: "all", Origin: origin, Partition: new(int32), Offset: new(int64), Value: map[string]any{}}
		if err := sink.Put(t.Context(), []*connect.Record{r}); err != nil {
			t.Fatal(err)
		}
		if id := <-ids; !strings.Contains(id, origin+"+0+0") {
			t.Errorf("the record from %s was sent as %s", origin, id)
		}
	}
}

// TestOneDocumentFailsWholeRequest writes to a server that answers 400 if any document of a request is bad.
func TestOneDocumentFailsWholeRequest(t *testing.T) {
	written := 0
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if strings.Contains(string(body), `"_id":"7"`) {
			http.Error(w, `{"error":{"type":"action_request_validation_exception","reason":"Validation Failed"}}`, http.StatusBadRequest)
			return
		}
		count := strings.Count(string(body), "_id")
		written += count
		fmt.Fprintf(w, `{"items":[%s]}`, strings.TrimSuffix(strings.Repeat(`{"index":{"status":201}},`, count), ","))
	}))
	defer server.Close()
	var records []*connect.Record
	for i := range 20 {
		records = append(records, connecttest.Record("t", i, int32(i), map[string]any{}))
	}
	err := connecttest.OpenSink(t, search.Plugins("1")[0], connect.Config{"connection.url": server.URL}).Put(t.Context(), records)
	if rejected, _ := err.(connect.Rejected); len(rejected) != 1 || rejected[7] == nil || written != 19 {
		t.Errorf("wrote %d documents: %v", written, err)
	}
}

func TestItemsThatDependOnStatus(t *testing.T) {
	for item, want := range map[string]string{
		`"status":500,"error":{"type":"mapper_exception"}`:         "retried",
		`"status":429,"error":{"type":"mapper_parsing_exception"}`: "retried",
		`"status":400,"error":{"type":"mapper_exception"}`:         "rejected",
		`"status":500,"error":{"type":"not_x_content_exception"}`:  "rejected",
		`"status":201,"failure_store":"used"`:                      "rejected",
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			shown := item
			if !strings.Contains(r.URL.Query().Get("filter_path"), "items.*.failure_store") {
				shown, _, _ = strings.Cut(item, `,"failure_store"`)
			}
			fmt.Fprintf(w, `{"items":[{"index":{%s}}]}`, shown)
		}))
		defer server.Close()
		sink := connecttest.OpenSink(t, search.Plugins("1")[0], connect.Config{"connection.url": server.URL})
		err := sink.Put(t.Context(), []*connect.Record{connecttest.Record("t", 0, "k", map[string]any{})})
		if connecttest.Outcome(err) != want {
			t.Errorf("%s: the record is not %s: %v", item, want, err)
		}
	}
}

func TestDataStreamNames(t *testing.T) {
	long := strings.Repeat("x", 101)
	for _, c := range []struct{ topic, option, value, want string }{
		{"Web-Logs", "data.stream.dataset", "shop", "logs-shop-web-logs"},
		{"web-logs", "data.stream.namespace", "eu-${topic}", "logs-web_logs-eu-web-logs"},
		{long, "data.stream.dataset", "shop", "logs-shop-" + long[:100]},
		{"web-logs", "data.stream.replace.dashes", "true", "logs-web_logs-web_logs"},
		{long, "data.stream.replace.dashes", "true", "logs-" + long + "-" + long},
	} {
		var body []byte
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ = io.ReadAll(r.Body)
			fmt.Fprint(w, `{"items":[{"create":{"status":201}}]}`)
		}))
		config := connect.Config{"connection.url": server.URL, "data.stream.type": "logs", c.option: c.value}
		sink := connecttest.OpenSink(t, search.Plugins("1")[0], config)
		err := sink.Put(t.Context(), []*connect.Record{connecttest.Record(c.topic, 0, "k", map[string]any{})})
		server.Close()
		if err != nil || !strings.Contains(string(body), `"_index":"`+c.want+`"`) {
			t.Errorf("want the stream %s, got %s, %v", c.want, body, err)
		}
	}
}

func TestOnlyAnIndexWithDeletionsIsACopy(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer server.Close()
	for setting, want := range map[string]bool{
		"key.ignore=false": true, "topic.key.ignore=t": false, "data.stream.type=logs": false, "behavior.on.null.values=ignore": false,
	} {
		config := connect.Config{"connection.url": server.URL, "behavior.on.null.values": "delete"}
		option, value, _ := strings.Cut(setting, "=")
		config[option] = value
		sink := connecttest.OpenSink(t, search.Plugins("1")[0], config).(host.KeyedSink)
		if got, err := sink.DeletesByKey(t.Context(), connecttest.Record("t", 0, "k", nil)); got != want || err != nil {
			t.Errorf("%s: got %v, %v", setting, got, err)
		}
	}
}
