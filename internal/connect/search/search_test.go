package search_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/search"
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
