//go:build integration && bento

package plugin_test

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

var bentoDir = flag.String("plugins", "../../../bin", "directory of gregor-connector-bento")

// TestBento generates 100 records with a Bento input and sends them to an HTTP server with a Bento output. The server
// rejects every tenth record.
func TestBento(t *testing.T) {
	programs, err := filepath.Abs(*bentoDir)
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	var received []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil || strings.HasSuffix(string(body), "0") {
			http.Error(w, "refused", http.StatusBadRequest)
			return
		}
		mu.Lock()
		defer mu.Unlock()
		received = append(received, string(body))
	}))
	defer server.Close()
	broker := gregortest.Start(t)
	url, _ := workertest.StartWith(t, broker.Addr(), func(o *worker.Options) { o.PluginPath = []string{programs} })
	api := rest{t, url}
	api.until("/health", "healthy")
	create := func(name, config string) {
		if got := api.call("PUT", "/connectors/"+name+"/config", config); !strings.HasPrefix(got, "201") {
			t.Fatalf("create %s: %s", name, got)
		}
	}
	create("generate", config("connector.class", "bento", "topic", "numbers", "key", "${! content() }", "bento.input.generate.mapping", "root = counter()",
		"bento.input.generate.count", "100", "bento.input.generate.interval", "1ms"))
	create("send", config("connector.class", "io.bento.HttpClientSink", "topics", "numbers", "bento.output.http_client.url", server.URL,
		"errors.tolerance", "all", "errors.deadletterqueue.topic.name", "refused"))
	var want, got []string
	for i, r := range consume(t, broker.Addr(), "numbers", 100) {
		if number := fmt.Sprint(i + 1); string(r.Key) != number || string(r.Value) != number {
			t.Errorf("record %d has key %s and value %s", i, r.Key, r.Value)
		}
		if i%10 == 9 {
			want = append(want, string(r.Value))
		}
	}
	for _, r := range consume(t, broker.Addr(), "refused", 10) {
		got = append(got, string(r.Value))
	}
	slices.Sort(want)
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("the dead letters are %v", got)
	}
	api.until("/connectors/send/status", `"state":"RUNNING"`)
	mu.Lock()
	defer mu.Unlock()
	if slices.Sort(received); len(slices.Compact(received)) != 90 {
		t.Errorf("the server received %v", received)
	}
}
